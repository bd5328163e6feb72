"""The nodes that an application's own tests use."""
import asyncio
import os
import unittest
import unittest.mock

import flask
import headroom
from headroom.testing import DevNode, FakeNode
from headroom.wsgi import RateLimitMiddleware
from support import BUILD, ROOT

LIMITS = "limits: [{name: one, key: api_key, rate: 1/d}]"


class Dev(unittest.TestCase):
    def test_it_limits_and_its_client_never_fails_open(self):
        for environment in {"HEADROOMD": f"{BUILD}/headroomd"}, {"HEADROOMD": "", "PATH": BUILD}:
            with unittest.mock.patch.dict(os.environ, environment), DevNode(LIMITS) as node:
                client = node.client()
                self.assertTrue(client.check({"api_key": "k"}))
                self.assertEqual(asyncio.run(node.async_client().check({"api_key": "k"})).decided_by, "one")
            self.assertRaises(headroom.Unavailable, client.check, {"api_key": "k"})

    def test_it_takes_the_path_of_a_file_that_names_a_list_file(self):
        path = ROOT / "docs/examples/login/limits.yaml"
        for limits in path, os.path.relpath(path):
            with DevNode(limits, program=f"{BUILD}/headroomd") as node:
                self.assertEqual(node.client().check({"ip": "203.0.113.1"}).decided_by, "banned")

    def test_a_missing_program_and_bad_limits_are_errors_with_their_cause(self):
        self.assertRaisesRegex(FileNotFoundError, "HEADROOMD", DevNode, LIMITS, program=f"{BUILD}/absent")
        self.assertRaisesRegex(RuntimeError, "raet", DevNode, LIMITS.replace("rate", "raet"),
                               program=f"{BUILD}/headroomd")


class Fake(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(FakeNode())

    def test_middleware_follows_the_script(self):
        app = flask.Flask(__name__)
        app.get("/")(lambda: "ok")
        app.wsgi_app = RateLimitMiddleware(app.wsgi_app, self.node.client())
        self.node.allow()
        self.node.deny("per-key", retry_after=30, times=2)
        responses = [app.test_client().get("/", headers={"X-Api-Key": "k1"}) for _ in range(4)]
        self.assertEqual([one.status_code for one in responses], [200, 429, 429, 200])
        self.assertEqual((responses[1].headers["Retry-After"], responses[1].json["decided_by"]), ("30", "per-key"))
        self.assertEqual([(call.method, call.params["attributes"]["api_key"]) for call in self.node.calls],
                         [("check", "k1")] * 4)

    def test_a_second_instance_takes_a_decision_only_if_it_charges(self):
        for limits, statuses in (None, [200, 429, 200]), (["export"], [429, 200, 200]):
            app, client = flask.Flask(__name__), self.node.client()
            app.get("/")(lambda: "ok")
            app.wsgi_app = RateLimitMiddleware(RateLimitMiddleware(app.wsgi_app, client, limits=limits), client)
            self.node.allow()
            self.node.deny("export")
            self.assertEqual([app.test_client().get("/").status_code for _ in range(3)], statuses)

    def test_a_peek_leaves_the_script(self):
        client = self.node.client()
        self.node.deny()
        self.assertEqual([client.check({}, peek=peek).allowed for peek in (True, False, False)], [False, False, True])

    def test_other_calls(self):
        client = self.node.client(token="any")
        with client.reserve({"org": 7}, 10) as reservation:
            self.assertTrue(reservation.settle(25))
        method, params = self.node.calls[-1]
        self.assertEqual((method, params["attributes"], params["cost"]), ("charge", {"org": "7"}, 15))
        self.node.deny(times=2)
        self.assertFalse(client.throttle("k", "1/s"))
        self.assertEqual([one.allowed for one in client.check_many([{"attributes": {"k": 1}}] * 2)], [False, True])
        self.assertRaisesRegex(headroom.Error, "UNIMPLEMENTED.*DevNode", client.usage, {"k": 1})

    def test_closing_is_an_outage(self):
        with headroom.Client(self.node.address, timeout=40) as client:
            self.assertIsNone(client.check({}).failure)
            self.node.close()
            self.assertTrue(client.check({}).failure)
