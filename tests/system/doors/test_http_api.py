"""The JSON API and the framing of HTTP, at a real node.

    python3 test_http_api.py BUILD"""
import email.utils
import json
import pathlib
import re
import time
import unittest

from http_node import TOKENS, NodeCase, call, cluster, request

ROOT = pathlib.Path(__file__).resolve().parents[3]
LIMITS = """limits:
  - {name: per-key, key: [api_key], algorithm: sliding_log, rate: 100/h}
  - {name: exports, key: [job], algorithm: concurrency, slots: 1, ttl: 1h}
"""


class Api(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = LIMITS

    def remaining(self, key):
        return self.result("check", attributes={"api_key": key}, cost=0)["limits"][0]["remaining"]

    def test_results_are_those_of_the_rpc(self):
        params = {"attributes": {"api_key": "same"}, "peek": True}
        self.assertEqual(self.result("check", **params), self.node.ask("check", **params))
        self.assertEqual(self.result("limits.list"), self.node.ask("limits.list"))
        self.assertEqual(self.send(request("POST", "/v1/status")).json().keys(), self.node.ask("status").keys())

    def test_a_peek_is_a_check_that_spends_nothing(self):
        attributes = {"api_key": "peeking"}
        self.result("check", attributes=attributes, cost=40)
        for cost, allowed in (60, True), (60, True), (61, False):
            self.assertEqual(self.result("peek", attributes=attributes, cost=cost)["allowed"], allowed)
        self.assertEqual(self.send(call("peek", attributes=attributes, peek=False)).status, 400)
        self.assertEqual(self.send(request("GET", "/v1/peek")).status, 405)
        self.assertEqual(self.remaining("peeking"), 60)
        connection = self.connect()
        for method in "peek", "check":
            self.assertEqual(connection.send(call(method, attributes=attributes)).read().status, 200)
        self.assertEqual(self.remaining("peeking"), 59)

    def test_a_denial_is_200(self):
        allowed = [self.result("throttle", key="k", rate="2/h")["allowed"] for _ in range(3)]
        self.assertEqual(allowed, [True, True, False])

    def test_a_throttle_may_start_at_first_use(self):
        answer = self.result("throttle", key="first", rate="2/h", algorithm="fixed_window", starts="first_use")
        self.assertEqual(answer["limits"][0]["reset_after_ms"], 3_600_000)

    def test_methods_share_counters(self):
        attributes = {"api_key": 7, "plan": None, "paid": True}
        self.result("check", attributes=attributes, cost=10.0)
        self.assertEqual(self.result("charge", attributes=attributes, cost=5), {"charged": True})
        self.assertEqual(self.result("refund", attributes=attributes, cost=1), {"refunded": True})
        self.assertEqual(self.remaining("7"), 86)
        self.assertEqual(self.result("reset", attributes=attributes, limits=["per-key"]), {"reset": True})
        self.assertEqual(self.remaining("7"), 100)
        lease = self.result("check_many", requests=[{"attributes": {"job": "j"}}])[0]["limits"][0]["lease"]
        self.assertEqual(self.result("release", lease=lease), {"released": True})

    def test_errors_name_their_cause(self):
        for data, status, detail in [
                (request("POST", "/v1/check", body=b'{"cost": 1,\n x}'), 400, "line 2, column 2"),
                (request("POST", "/v1/check", body=b'{"cost":1,"cost":2}'), 400, "duplicate"),
                (request("POST", "/v1/check", body=b"[]"), 400, "JSON object"),
                (request("POST", "/v1/check", body=b'{"a":' + b"[" * 30 + b"]" * 30 + b"}"), 400, "nested"),
                (request("POST", "/v1/check", body=b'{"a":"\xff"}'), 400, "not JSON"),
                (call("check", attributes={"a": "b"}, cost=1.5), 400, "cost must be a whole number"),
                (call("check", **{'a"\\\r\n': 1}), 400, 'unknown key "a"\\??"'),
                (call("limits.get", name="none"), 404, "no limit of that name"),
                (call("peer"), 404, "no such method"),
                (request("POST", "/v1/limits.delete", {"Authorization": f"Bearer {TOKENS['check']}"},
                         b'{"name": "per-key"}', has_token=False), 403, ""),
                (request("GET", "/v1/check"), 405, "POST"),
                (request("POST", "/readyz"), 405, "GET"),
                (request("GET", "/nothing"), 404, "no such path"),
                (request("POST", "/v1/status", {"Sec-Fetch-Site": "cross-site"}), 403, "other sites"),
                (request("POST", "/v1/status", {"Sec-Fetch-Site": "same-site"}), 403, "other sites"),
                (request("POST", "/v1/status", {"Origin": "http://other.example"}), 403, "other sites"),
                (request("POST", "/json", {"Origin": "http://other.example"}), 403, "other sites"),
                (request("POST", "/v1/status", {"Origin": "http://headroom:2"}), 403, "other sites"),
                (request("POST", "/v1/status", {"Origin": "null"}), 403, "other sites")]:
            with self.subTest(data[:80]):
                connection = self.connect()
                self.assert_problem(connection.send(data).read(), status, detail)
                self.assertEqual(connection.send(request("GET", "/livez")).read().status, 200)

    def test_a_page_of_the_same_origin_may_call(self):
        for headers in ({"Origin": "http://Headroom"},
                        {"X-Forwarded-Host": "front.example", "Origin": "http://front.example"},
                        {"Sec-Fetch-Site": "same-origin", "Origin": "https://front.example"}):
            self.assertEqual(self.send(request("POST", "/v1/status", headers)).status, 200, headers)

    def test_bad_framing_ends_the_connection(self):
        chunked = {"Transfer-Encoding": "chunked"}
        for data, status in [
                (b"\x16\x03\x01\x02", 400),
                (b"GET /livez HTTP/1.1\r\n\r\n", 400),
                (b"POST /v1/status HTTP/1.1\r\nHost: a\r\nContent-Length : 2\r\n\r\n{}", 400),
                (b"POST /v1/status HTTP/1.1\r\nHost: a\r\nTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n", 400),
                (b"GET /v1/auth HTTP/1.1\r\nHost: a\r\nX-Api-Key : k\r\n\r\n", 400),
                (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505),
                (request("POST", "/v1/status", chunked, b"0\r\n\r\n"), 400),
                (request("POST", "/v1/status", {"Content-Length": 1}, b"{}"), 400),
                (request("POST", "/v1/status", {"Transfer-Encoding": "gzip"}), 400),
                (request("POST", "/v1/status", chunked) + b"zz\r\n", 400),
                (request("POST", "/v1/status", {"Content-Length": 2 ** 20 + 1, "Expect": "100-continue"}), 413),
                (request("POST", "/v1/status", chunked) + b"200000\r\n" + b" " * 2 ** 20, 413),
                (request("GET", "/livez", {"X": "x" * 2 ** 21}), 431)]:
            with self.subTest(data[:80]):
                connection = self.connect()
                self.assert_problem(connection.send(data).read(), status, "")
                self.assertTrue(connection.is_closed())

    def test_each_response_has_the_present_date(self):
        connection = self.connect()

        def date_of(path):
            before = int(time.time())
            date = connection.send(request("GET", path)).read().headers["Date"]
            self.assertIn(date, [email.utils.formatdate(second, usegmt=True)
                                 for second in range(before - 1, int(time.time()) + 2)])
            return date

        first = date_of("/livez")
        cluster.until("the date moves on", lambda: date_of("/nothing") != first)

    def test_pipelined_responses_keep_their_order(self):
        kinds = [lambda i: call("throttle", key=f"p{i}", rate=f"{i + 1}/h"), lambda i: request("GET", "/livez"),
                 lambda i: call("status", **{f"none-{i}": 1})]
        connection = self.connect().send(b"".join(kinds[i % 3](i) for i in range(300)))
        for i in range(0, 300, 3):
            self.assertEqual(connection.read().json()["limits"][0]["limit"], i + 1)
            self.assertEqual(connection.read().status, 200)
            self.assert_problem(connection.read(), 400, f"none-{i + 2}")

    def test_chunks_and_continue(self):
        body = json.dumps({"attributes": {"api_key": "chunks"}}).encode()
        connection = self.connect()
        connection.send(request("POST", "/v1/check", {"Transfer-Encoding": "chunked", "Expect": "100-continue"}))
        self.assertEqual(connection.read().status, 100)
        for byte in body:
            connection.send(b"1\r\n%c\r\n" % byte)
        self.assertEqual(connection.send(b"0\r\nTrailer: x\r\n\r\n").read().json()["limits"][0]["remaining"], 99)
        connection.send(request("POST", "/v1/none", {"Content-Length": 2, "Expect": "100-continue"}))
        self.assertEqual(connection.read().status, 404)
        self.assertTrue(connection.is_closed())

    def test_the_largest_batch(self):
        requests = [{"attributes": {"api_key": f"{i:0900}"}} for i in range(1000)]
        self.assertEqual([one["allowed"] for one in self.result("check_many", requests=requests)], [True] * 1000)

    def test_versions_head_and_upgrade(self):
        connection = self.connect().send(b"GET /livez HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
        self.assertEqual(connection.read().headers["Connection"], "keep-alive")
        self.assertEqual(connection.send(request("HEAD", "/openapi.json")).read(has_body=False).status, 200)
        upgrade = {"Connection": "Upgrade, HTTP2-Settings", "Upgrade": "h2c"}
        self.assertEqual(connection.send(request("POST", "/v1/status", upgrade, b"{}")).read().status, 200)
        self.assertEqual(connection.send(b"\r\nGET http://headroom/livez?x HTTP/1.0\r\n\r\n").read().status, 200)
        self.assertTrue(connection.is_closed())

    def test_openapi_has_every_method_and_parameter(self):
        served = self.send(request("GET", "/openapi.json"))
        self.assertEqual(served.body, (ROOT / "node/door/http/openapi.json").read_bytes())
        source = (ROOT / "rpc/api/method.h").read_text()
        methods = set(re.findall(r'X\(\w+, "([\w.]+)", ', source))
        methods -= {"peer", "auth", "backup.begin", "restore.begin", "backup.step", "placement"}
        self.assertEqual({path[4:] for path, item in served.json()["paths"].items() if "post" in item},
                         methods | {"peek"})
        keys = set(re.findall(r'X\(\w+, "(\w+)", ', (ROOT / "rpc/api/params.h").read_text()))
        self.assertIn("id_ttl_ms", keys)
        for name in keys - {"token", "data"}:
            self.assertIn(f'"{name}":'.encode(), served.body)


class Tokens(NodeCase):
    LIMITS = LIMITS

    def test_a_token_holds_for_one_request(self):
        connection = self.connect()
        for token, status in [("bearer {read}", 200), (None, 401), ("Bearer {check}", 403), ("Bearer wrong", 401),
                              ("Bearer {admin}", 200), ("Basic {admin}", 401)]:
            headers = {"Authorization": token.format(**TOKENS)} if token else {}
            response = connection.send(request("POST", "/v1/status", headers, has_token=False)).read()
            self.assertEqual((response.status, "WWW-Authenticate" in response.headers), (status, status == 401))

    def test_forward_auth_has_its_own_header(self):
        for headers, status in [({"Authorization": f"Bearer {TOKENS['check']}"}, 401),
                                ({"Authorization": "Bearer user", "X-Headroom-Token": TOKENS["check"]}, 200)]:
            self.assertEqual(self.send(request("GET", "/v1/auth", headers, has_token=False)).status, status)

    def test_an_admin_changes_limits(self):
        self.result("limits.put", name="new", key=["user"], algorithm="fixed_window", rate="3/h")
        self.assertEqual(self.result("limits.get", name="new")["key"], ["user"])
        self.assertEqual(self.result("limits.delete", name="new"), {"deleted": True})


if __name__ == "__main__":
    unittest.main()
