"""Forward auth and each middleware give the same statuses, headers and bodies, hold slots and report outcomes.

    python3 test_answers.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import concurrent.futures
import contextlib
import math
import re
import time
import unittest

import servers
import suite

SCENARIOS = suite.load("answers.json")
QUEUE = {"only": "middleware", "options": {"max_delay_ms": 2000, "cost": 2, "inner": {"cost": 3}}}


def is_full(node, host):
    """Sends a batch of new keys."""
    requests = [{"attributes": {"api_key": suite.new_key(), "host": host}} for _ in range(500)]
    return all("error" in answer for answer in node.ask("check_many", requests=requests))


class Answers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.sites = servers.Sites(cls.enterClassContext(contextlib.ExitStack()), "answers.yaml", [*SCENARIOS, QUEUE])

    def run_scenario(self, scenario):
        site, chosen = self.sites.of(scenario)
        for server in chosen:
            key = "key-" + suite.new_key()
            with self.subTest(server.name), server.held:
                servers.skip_if_left_out(self, server, scenario)
                if server.name in scenario.get("except", ()) or not all(map(server.can_send, scenario["steps"])):
                    self.skipTest("this server cannot get such a request")
                site.relays.sent.clear()
                for step in scenario["steps"]:
                    if "until" in step:
                        self.wait_for(site.node, step["until"], scenario["host"], key)
                    elif "used" in step:
                        attributes = {"api_key": key, "account": key, "host": scenario["host"]}
                        self.assertEqual({limit: suite.used(site.node, limit, attributes) for limit in step["used"]},
                                         step["used"])
                    elif "refuse" in step:
                        site.relays.refuse(step["refuse"], step.get("after", 0))
                    elif "spend" in step:
                        for limit, cost in step["spend"].items():
                            site.node.ask("check", attributes={"api_key": key, "host": scenario["host"]},
                                          limits=[limit], cost=cost)
                    elif "sent" in step:
                        self.assert_sent(site.relays.sent, step, server)
                    elif "fill" in step:
                        suite.cluster.until("the node is full", lambda: is_full(site.node, scenario["host"]))
                    elif "hang_up" in step:
                        server.held.close()
                    elif "outlast_ms" in step:
                        time.sleep(step["outlast_ms"] / 1000)
                    elif "logged" in step:
                        suite.cluster.until(step, lambda log=server.read_log, text=step["logged"]: text in log())
                    else:
                        headers = [(step.get("key_in", "X-Api-Key"), key), *step.get("more_headers", ())]
                        self.send(server, {"host": scenario["host"], "headers": headers, **step})
                site.relays.assert_struck()

    def test_a_second_instance_gives_back_no_turn_that_a_call_is_behind(self):
        site, chosen = self.sites.of(QUEUE)
        playing = [server for server in chosen if not server.why_left_out(QUEUE)]
        results = dict(zip(playing, suite.at_once(lambda one: self.book_behind(site.node, one), playing)))
        for server in chosen:
            with self.subTest(server.name):
                servers.skip_if_left_out(self, server, QUEUE)
                results[server].result()

    def book_behind(self, node, server):
        """Books 100 seconds while the first instance waits for its turn."""
        key = suite.new_key()

        def book(cost, **more):
            return node.ask("check", attributes={"api_key": key, "host": "queue"}, cost=cost, **more)
        book(1)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            response = pool.submit(server.send, {"host": "queue", "headers": [("X-Api-Key", key)]})
            suite.cluster.until("the first instance has booked", lambda: response.done() or
                                book(0, peek=True)["limits"][0]["reset_after_ms"] > 1000)
            ends_at = time.monotonic() + book(100)["delay_ms"] / 1000 + 100
            self.assertIn(response.result().status, (200, 429))
        self.assertGreaterEqual(book(1)["delay_ms"] / 1000 + time.monotonic(), ends_at - 0.002)

    def assert_sent(self, sent, step, server):
        """A request that is answered before its check may be charged after its answer."""
        expected = {**step["sent"], "check": step["sent"]["check"] + step.get("peeks", {}).get(server.name, 0)}
        suite.cluster.until(expected, lambda: sent["check"] >= expected["check"])
        self.assertEqual(sent, expected)

    def wait_for(self, node, states, host, key):
        attributes = {"api_key": key, "user": key, "account": key, "host": host, "path": "/guess"}

        def state(limit):
            answer = node.ask("check", attributes=attributes, limits=[limit], cost=0, peek=True)
            return "blocked" if answer.get("reason") == "block" else answer["limits"][0]["remaining"]
        suite.cluster.until(states, lambda: states == {limit: state(limit) for limit in states})

    def send(self, server, step):
        began_at = time.monotonic()
        for _ in range(step.get("times", 1)):
            response = server.send(step)
            self.assertEqual(response.status, step.get("status", response.status), (step, response))
            for name, expected in step.get("has", {}).items():
                self.assert_alike(response.headers.get(name.lower()), expected, (name, step, response))
            if "problem" in step and server.name != "grpc":
                self.assertIsNotNone(response.problem, (step, response))
                for name, expected in {"type": "about:blank", "status": str(step["status"]), **step["problem"]}.items():
                    value = response.problem.get(name)
                    self.assert_alike(value if value is None else str(value), expected, (name, step, response))
                if (wait_ms := response.problem.get("retry_after_ms", -1)) > 0:
                    self.assertEqual(response.headers["retry-after"], str(math.ceil(wait_ms / 1000)))
        self.assertGreaterEqual((time.monotonic() - began_at) * 1000, step.get("takes_ms", 0))

    def assert_alike(self, text, expected, context):
        """In what is expected, ~N is a time that has counted down from N by at most 5%."""
        if text is None or expected is None:
            self.assertEqual(text, expected, context)
            return
        found = re.fullmatch(r"(\d+)".join(map(re.escape, re.split(r"~\d+", expected))), text)
        self.assertTrue(found, context)
        for number, most in zip(map(int, found.groups()), map(int, re.findall(r"~(\d+)", expected))):
            self.assertTrue(0.95 * most <= number <= most, context)


for one in SCENARIOS:
    suite.add_test(Answers, one["name"], lambda self, one=one: self.run_scenario(one))

if __name__ == "__main__":
    suite.main()
