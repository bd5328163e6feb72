"""Forward auth at a real node, beyond what it has in common with the middleware (clients/conformance/).

    python3 test_forward_auth.py BUILD"""
import pathlib
import re
import signal
import time
import unittest

from http_node import TOKENS, NodeCase, cluster, request

HOURLY = "algorithm: sliding_log, rate: 2/h"
MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs/reference/http.md"


def auth(headers=(), target="/v1/auth", method="GET"):
    return request(method, target, headers)


class Defaults(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = f"""rules:
  - {{name: closed, when: {{path: /closed}}, action: deny}}
limits:
  - {{name: per-key, key: [api_key], when: {{path: /}}, {HOURLY}}}
  - {{name: line, when: {{method: PUT, host: shop.example, path: /cart}}, algorithm: sliding_log, rate: 100/h}}
  - {{name: slot, when: {{path: /slot}}, algorithm: concurrency, slots: 1, ttl: 1h}}
  - {{name: smooth, when: {{path: /smooth}}, algorithm: leaky_bucket, rate: 5/s, burst: 5}}
  - {{name: guess, key: [api_key], when: {{path: /guess}}, rate: 100/s,
     penalty: {{within: 1h, on_status: [401], steps: [{{after: 2, do: block, for: 1h}}]}}}}
  - {{name: shop, when: {{path: "/shop/*"}}, quota: 100/year, cost: [{{when: {{path: "/shop/bulk/*"}}, cost: 10}}],
     overrides: [{{when: {{path: /shop/outlet}}, quota: 1000/year}}]}}
  - {{name: trial, when: {{path: "/trial/*"}}, mode: shadow, {HOURLY}}}
  - {{name: sliding, when: {{path: /sliding}}, algorithm: sliding_log, rate: 2/h}}
  - {{name: quick, when: {{path: /quick}}, rate: 1/s}}
  - {{name: priced, when: {{path: /priced}}, cost: {{from: api_key}}, {HOURLY}}}
"""

    def statuses(self, *requests):
        return [self.send(one).status for one in requests]

    def test_a_client_cannot_ask_to_wait_for_tokens(self):
        asked = auth({"max_wait_ms": "5000", "X-Max-Wait-Ms": "5000"}, "/v1/auth/quick?max_wait_ms=5000")
        self.assertIn(429, self.statuses(*[asked] * 10))

    def test_t_of_a_sliding_limit_is_when_its_oldest_unit_returns(self):
        def reset_after_ms():
            return self.result("peek", attributes={"path": "/sliding"})["limits"][0]["reset_after_ms"]

        self.assertEqual(self.send(auth(target="/v1/auth/sliding")).headers["RateLimit"], '"sliding";r=1;t=3600')
        cluster.until("a second has passed", lambda: reset_after_ms() < 3_599_000)
        self.assertRegex(self.send(auth(target="/v1/auth/sliding")).headers["RateLimit"], r'^"sliding";r=0;t=35\d\d$')

    def test_tabs_after_a_value_are_no_part_of_it(self):
        keys = "tabbed", "tabbed\t", "\ttabbed \t "
        self.assertEqual(self.statuses(*(auth({"X-Api-Key": key, "X-Forwarded-Uri": "/\t"}) for key in keys)),
                         [200, 200, 429])

    def test_an_outcome_has_the_attributes_of_its_check(self):
        asked = {"X-Api-Key": "guesser", "X-Forwarded-Uri": "//%67uess?a"}
        ok, failed, bad = (auth({**asked, "X-Headroom-Status": status}, "/v1/outcome", "POST")
                           for status in ("200", "401", "x"))
        self.assertEqual(self.statuses(ok, failed, bad, auth(asked, "/v1/outcome", "POST")), [200, 200, 400, 400])
        self.assertEqual(self.statuses(auth({**asked, "X-Headroom-Status": "401"}), auth(asked)), [200, 200])
        self.assertEqual(self.statuses(failed, auth(asked)), [200, 429])

    def test_dot_segments_lead_to_no_lower_cost_and_no_other_override(self):
        for path in "/shop/bulk/../one", "/shop/one/../outlet":
            self.assert_problem(self.send(auth({"X-Forwarded-Uri": path})), 400, "two readings")
        for path, left in (("/shop/one/../bulk/a", 90), ("/trial/../shop/one", 89)):
            self.assertIn(f'"shop";r={left};', self.send(auth(target="/v1/auth" + path)).headers["RateLimit"])

    def test_an_appended_path_that_servers_read_differently_is_refused(self):
        self.assert_problem(self.send(auth(target="/v1/auth/a%0A")), 400, "control")

    def test_the_gateways_headers_have_one_spelling(self):
        self.assertEqual(self.statuses(auth({"X_Forwarded_Uri": "/closed"})), [200])

    def test_no_origin_reads_a_refusal(self):
        response = self.send(auth({"Origin": "https://app.example"}, "/v1/auth/closed"))
        self.assertNotIn("Access-Control-Allow-Origin", response.headers)

    def test_auth403_denies_with_403(self):
        spent = [self.send(auth({"X-Api-Key": "nginx"}, "/v1/auth403")) for _ in range(3)][-1]
        self.assertEqual((spent.status, spent.headers["X-Headroom-Status"]), (403, "429"))
        self.assertIn("Retry-After", spent.headers)
        for data, status in [(auth(target="/v1/auth403/closed"), "403"), (auth(target="/v1/auth403/priced"), "400"),
                             (auth({"Bad Name": "x"}, "/v1/auth403"), "400"),
                             (auth({"X": "x" * 2 ** 21}, "/v1/auth403"), "431")]:
            response = self.send(data)
            self.assertEqual((response.status, response.headers["X-Headroom-Status"]), (403, status))

    def test_the_request_line_comes_from_headers_or_from_below(self):
        forwarded = {"X-Forwarded-Method": "put", "X-Forwarded-Host": "Shop.Example.:443", "X-Forwarded-Uri": "//cart"}
        forged = b"X-Forwarded-Uri: /other\r\nX-Forwarded-Method: GET\r\nX-Forwarded-Host: other\r\n"
        token = f"X-Headroom-Token: {TOKENS['check']}\r\n".encode()
        below = b"PUT /v1/auth/%63art?\xff HTTP/1.1\r\nHost: shop.example\r\n" + token + forged + b"\r\n"
        for data in (auth(forwarded), below):
            self.assertIn('"line"', self.send(data).headers["RateLimit"])

    def test_the_query_sets_nothing(self):
        data = auth({"X-Api-Key": "query"}, "/v1/auth?cost=0&peek=true&api_key=other")
        self.assertEqual(self.statuses(data, data, data), [200, 200, 429])

    def test_any_bytes_are_limited(self):
        for key in (b"\xff", b"\xfe", b"a\x01b", b"k" * 2000 + b"1", b"k" * 2000 + b"2", b"k" * 2 ** 20):
            data = auth({"X-Api-Key": key}, method="BREW")
            self.assertEqual(self.statuses(data, data, data), [200, 200, 429], key[:20])
        self.assertEqual(self.statuses(auth({"X-Forwarded-Uri": "/" + "x/../" * 100000 + "closed"})), [403])

    def test_a_body_is_dropped(self):
        connection = self.connect().send(request("POST", "/v1/auth", body=b"x" * 2 ** 21))
        connection.send(auth(target="/v1/auth/closed"))
        self.assertEqual([connection.read().status, connection.read().status], [200, 403])

    def test_slots_are_not_kept_but_those_of_others_count(self):
        data = auth(target="/v1/auth/slot")
        self.assertEqual(self.statuses(data, data, data), [200] * 3)
        self.assertEqual(self.send(data).headers["RateLimit-Policy"], '"slot";q=1;qu="concurrent-requests"')
        self.assertTrue(self.result("check", attributes={"path": "/slot"})["allowed"])
        self.assertEqual(self.statuses(data), [429])

    def test_a_leaky_bucket_is_waited_out(self):
        start = time.monotonic()
        connection = self.connect().send(auth(target="/v1/auth/smooth") * 3 + request("GET", "/nothing"))
        self.assertEqual([connection.read().status for _ in range(4)], [200, 200, 200, 404])
        self.assertGreaterEqual(time.monotonic() - start, 0.39)


class Sources(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = """limits:
  - {name: per-key, key: [api_key], rate: 100/366d, amount: {from: own, max: 1k},
     penalty: {within: 1h, on_status: [401], steps: [{after: 1, do: block, for: 1h}]}}
"""
    MORE = (re.search(r"a bearer token\n\n```yaml\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1] + "    own: X-Own\n"
            "log: {level: debug}\nsafe_attributes: [path]\naudit: {admitted: 100%, denied: 100%}\n")

    def ask(self, query="", headers=()):
        return self.send(auth([("X-Forwarded-Uri", f"/a?{query}"), *headers]))

    def test_the_query_of_an_appended_path_counts(self):
        self.ask("apikey=appended")
        appended = self.send(auth({"X-Forwarded-Uri": "/?apikey=forged"}, "/v1/auth/a?apikey=appended"))
        self.assertIn(";r=98;", appended.headers["RateLimit"])

    def test_an_outcome_finds_the_same_key(self):
        headers = {"Authorization": "Bearer guesser", "X-Headroom-Status": "401"}
        self.assertEqual(self.send(auth(headers, "/v1/outcome", "POST")).status, 200)
        self.assertEqual(self.ask("apikey=guesser").status, 429)

    def test_an_amount_shows_in_the_headers_and_a_bad_one_is_no_outage(self):
        self.assert_problem(self.ask("apikey=own", [("X-Own", "lots")]), 400, "attribute own gives the amount")
        self.assertEqual(self.ask("apikey=closed", [("X-Own", "0")]).status, 429)
        headers = self.ask("apikey=own", [("X-Own", "5k")]).headers
        self.assertEqual(headers["RateLimit-Policy"], f'"per-key";q=1000;w={366 * 86400}')
        self.assertIn(";r=999;", headers["RateLimit"])

    def test_a_key_in_the_query_reaches_no_file(self):
        def kept():
            files = pathlib.Path(self.node.file).parent.rglob("*")
            return b"".join(file.read_bytes() for file in files if file.is_file())

        self.ask("apikey=zqxjmark&apikey=zqxjmark2")
        self.send(auth({"X-Forwarded-Uri": "/%00?apikey=zqxjmark"}))
        self.send(auth(target="/v1/auth/logged-path?apikey=zqxjmark"))
        cluster.until("the decision is logged", lambda: b"/logged-path" in kept())
        self.assertNotIn(b"zqxjmark", kept())


class Unused(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = f"""limits:
  - {{name: session, key: [sid], when: {{path: /cart}}, {HOURLY}}}
  - {{name: reads, when: {{method: GET, path: /read}}, {HOURLY}}}
"""
    MORE = "api: {attributes: {sid: [{cookie: sid}, {query: sid}], plan: X-Plan}}\n"

    def test_an_ambiguous_source_is_refused_only_where_a_limit_uses_it(self):
        for headers, query, reason in (({"Cookie": "sid=a; sid=b"}, "sid=c", "a cookie has several values"),
                                       ({"Cookie": "sid=a"}, "sid=b&sid=c", "a query parameter has several values")):
            self.assertEqual(self.send(auth(headers, f"/v1/auth/logout?{query}")).status, 200)
            self.assert_problem(self.send(auth(headers, f"/v1/auth/cart?{query}")), 400, reason)
        unused = [("Cookie", "sid=a"), ("X-Plan", "free"), ("X-Plan", "pro"), ("X-Api-Key", "a"), ("X-Api-Key", "b")]
        self.assertEqual([self.send(auth(unused, "/v1/auth/cart")).status for _ in range(3)], [200, 200, 429])

    def test_head_counts_under_a_limit_on_get(self):
        asked = [auth({"X-Forwarded-Uri": "/read", "X-Forwarded-Method": method}) for method in ("HEAD", "GET", "HEAD")]
        self.assertEqual([self.send(one).status for one in asked], [200, 200, 429])


class Configured(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = f"""limits:
  - {{name: per-user, key: [user], {HOURLY}}}
  - {{name: slot, when: {{path: /slot}}, algorithm: concurrency, slots: 1, ttl: 1h}}
  - {{name: slow, when: {{path: /slow}}, algorithm: leaky_bucket, rate: 1/h, burst: 5}}
"""
    MORE = """api:
  attributes: {user: X-User-Id}
  hold_slots: true
  max_delay: 50ms
  cors_origins: ["*", HTTPS://App.Example/]
"""

    def test_the_gateway_releases_slots(self):
        lease = self.send(auth(target="/v1/auth/slot")).headers["X-Headroom-Lease"]
        self.assertEqual(self.send(auth(target="/v1/auth/slot")).status, 429)
        self.assertEqual(self.result("release", lease=lease), {"released": True})
        self.assertEqual(self.send(auth(target="/v1/auth/slot")).status, 200)

    def test_a_longer_delay_is_denied_and_charges_nothing(self):
        first, *others = (self.send(auth({"X-User-Id": "slow"}, "/v1/auth/slow")) for _ in range(6))
        self.assertEqual([response.status for response in (first, *others)], [200] + [429] * 5)
        self.assertIn(int(others[-1].headers["Retry-After"]), range(3500, 3601))
        self.assertIn('"per-user";r=1;', others[-1].headers["RateLimit"])

    def test_listed_origins_read_a_refusal(self):
        def cors(origin, path):
            headers = self.send(auth({"Origin": origin, "X-User-Id": "cors"}, "/v1/auth" + path)).headers
            return [headers["Access-Control-Allow-" + name] for name in ("Origin", "Credentials")]

        self.assertEqual([cors("https://app.example", path) for path in ("/", "/", "/", "/%00")],
                         [[None, None]] * 2 + [["https://app.example", "true"]] * 2)
        self.assertEqual([cors(origin, "/") for origin in ("https://app.example.evil", "")], [["*", None], [None] * 2])


class Manual(NodeCase):
    LIMITS = re.search(r"```yaml\n(rules:.*?)```", MANUAL.read_text(), re.DOTALL)[1]

    def test_a_request_without_a_key_is_refused(self):
        requests = [auth(target="/v1/auth/api/a?key=k"), auth({"X-Api-Key": ""}, "/v1/auth/api/a"),
                    auth({"X-Api-Key": "k"}, "/v1/auth/api/a"), auth(target="/v1/auth/api/a", method="OPTIONS")]
        self.assertEqual([self.send(one).status for one in requests], [403, 403, 200, 200])


class Stopping(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = "limits: [{name: slow, algorithm: leaky_bucket, rate: 1/m, burst: 5}]\n"
    MORE = "api: {max_delay: 1m}\n"

    def test_a_delayed_request_is_answered(self):
        self.send(auth())
        connection = self.connect().send(auth())
        cluster.until("it is charged", lambda: self.result("check", attributes={"a": "b"}, cost=0, peek=True)
                      ["limits"][0]["remaining"] == 3)
        self.assertEqual(self.node.end(signal.SIGTERM), 0)
        response = connection.read()
        self.assertEqual((response.status, response.headers["Connection"]), (200, "close"))


if __name__ == "__main__":
    unittest.main()
