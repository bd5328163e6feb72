"""Forward auth at a real node.

    python3 test_forward_auth.py BUILD"""
import pathlib
import re
import signal
import time
import unittest

from http_node import NodeCase, cluster, request

HOURLY = "algorithm: sliding_log, rate: 2/h"
MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs/reference/http.md"


def auth(headers=(), target="/v1/auth", method="GET"):
    return request(method, target, headers)


class Defaults(NodeCase):
    LIMITS = f"""rules:
  - {{name: closed, when: {{path: [/closed, "/private/*"]}}, action: deny}}
  - {{name: open, when: {{path: [/health, "/public/*"]}}, action: allow}}
limits:
  - {{name: per-key, key: [api_key], when: {{path: /}}, {HOURLY}}}
  - {{name: watched, key: [api_key], when: {{path: /}}, mode: shadow, {HOURLY}}}
  - {{name: burst, key: [api_key], when: {{path: /}}, algorithm: token_bucket, rate: 5/d, burst: 10}}
  - {{name: line, when: {{method: PUT, host: shop.example, path: /cart}}, algorithm: sliding_log, rate: 100/h}}
  - {{name: per-ip, key: [ip], when: {{path: /ip}}, {HOURLY}}}
  - {{name: slot, when: {{path: /slot}}, algorithm: concurrency, slots: 1, ttl: 1h}}
  - {{name: smooth, when: {{path: /smooth}}, algorithm: leaky_bucket, rate: 5/s, burst: 5}}
  - {{name: guess, key: [api_key], when: {{path: /guess}}, rate: 100/s,
     penalty: {{within: 1h, on_status: [401], steps: [{{after: 2, do: block, for: 1h}}]}}}}
  - {{name: files, key: [api_key], when: {{path: "/files/*"}}, {HOURLY}}}
  - {{name: shop, when: {{path: "/shop/*"}}, quota: 100/year, cost: [{{when: {{path: "/shop/bulk/*"}}, cost: 10}}],
     overrides: [{{when: {{path: /shop/outlet}}, quota: 1000/year}}]}}
  - {{name: trial, when: {{path: "/trial/*"}}, mode: shadow, {HOURLY}}}
  - {{name: bucket, key: [api_key], when: {{path: /bucket}}, rate: 24/d}}
  - {{name: backend, when: {{path: /bucket}}, quota: 3/year, hidden: true}}
  - {{name: tenant, key: [api_key], when: {{path: /shared}}, rate: 1/d, borrow_from: pool}}
  - {{name: pool, when: {{path: /shared}}, rate: 24/d, burst: 4, hidden: true}}
  - {{name: quick, when: {{path: /quick}}, rate: 1/s}}
  - {{name: priced, when: {{path: /priced}}, cost: {{from: api_key}}, {HOURLY}}}
""" + "".join(f"  - {{name: many-{i}, when: {{path: /many}}, algorithm: sliding_log, rate: {50 - i}/h}}\n"
              for i in range(20))

    def statuses(self, *requests):
        return [self.send(one).status for one in requests]

    def test_headers_of_both_answers(self):
        first, _, third = (self.send(auth({"X-Api-Key": "headers"})) for _ in range(3))
        self.assertEqual((first.status, first.body), (200, b""))
        self.assertEqual(first.headers["RateLimit-Policy"], '"per-key";q=2;w=3600, "burst";q=10;w=172800')
        self.assertEqual(first.headers["RateLimit"], '"per-key";r=1;t=3600, "burst";r=9;t=17280')
        self.assertNotIn("Retry-After", first.headers)
        self.assertNotIn("X-RateLimit-Limit", first.headers)
        self.assert_problem(third, 429, "per-key")
        self.assertEqual(int(third.headers["Retry-After"]), -(-third.json()["retry_after_ms"] // 1000))
        self.assertTrue(third.headers["RateLimit"].startswith(f'"per-key";r=0;t={third.headers["Retry-After"]}, '))

    def test_a_borrower_sees_its_own_bucket_and_the_wait_for_a_loan(self):
        _, loan, refused = (self.send(auth({"X-Api-Key": "t"}, "/v1/auth/shared")) for _ in range(3))
        self.assertEqual((loan.status, loan.headers["RateLimit-Policy"]), (200, '"tenant";q=1;w=86400'))
        self.assertRegex(loan.headers["RateLimit"], '^"tenant";r=0;')
        self.assert_problem(refused, 429, "tenant")
        self.assertIn(int(refused.headers["Retry-After"]), range(3500, 3601))
        self.assertEqual(refused.headers["RateLimit"], f'"tenant";r=0;t={refused.headers["Retry-After"]}')

    def test_a_client_cannot_ask_to_wait_for_tokens(self):
        asked = auth({"max_wait_ms": "5000", "X-Max-Wait-Ms": "5000"}, "/v1/auth/quick?max_wait_ms=5000")
        self.assertIn(429, self.statuses(*[asked] * 10))

    def test_headers_name_the_tightest_limits(self):
        policies = self.send(auth(target="/v1/auth/many")).headers["RateLimit-Policy"].split(", ")
        self.assertEqual(policies, [f'"many-{i}";q={50 - i};w=3600' for i in range(19, 11, -1)])

    def test_an_outcome_has_the_attributes_of_its_check(self):
        asked = {"X-Api-Key": "guesser", "X-Forwarded-Uri": "//%67uess?a"}
        ok, failed, bad = (auth({**asked, "X-Headroom-Status": status}, "/v1/outcome", "POST")
                           for status in ("200", "401", "x"))
        self.assertEqual(self.statuses(ok, failed, bad, auth(asked, "/v1/outcome", "POST")), [200, 200, 400, 400])
        self.assertEqual(self.statuses(auth({**asked, "X-Headroom-Status": "401"}), auth(asked)), [200, 200])
        self.assertEqual(self.statuses(failed, auth(asked)), [200, 429])

    def test_t_is_a_buckets_next_unit_and_a_hidden_limit_shows_only_its_wait(self):
        *_, third, fourth = (self.send(auth({"X-Api-Key": "t"}, "/v1/auth/bucket")) for _ in range(4))
        self.assertEqual(third.headers["RateLimit-Policy"], '"bucket";q=24;w=86400')
        self.assertRegex(third.headers["RateLimit"], r'^"bucket";r=21;t=(3600|35\d\d)$')
        self.assertEqual((fourth.status, fourth.headers["RateLimit-Policy"]), (429, '"bucket";q=24;w=86400'))
        self.assertGreater(int(fourth.headers["Retry-After"]), 0)

    def test_an_allow_rule_must_hold_for_the_literal_path_too(self):
        for path, last in (("/files/a%2Fb", 429), ("/public/a%2Fb", 200), ("/public/../files/a", 429),
                           ("/files/a/../b", 429), ("/x/../y", 200)):
            data = auth({"X-Api-Key": path, "X-Forwarded-Uri": path})
            self.assertEqual(self.statuses(data, data, data), [200, 200, last], path)

    def test_dot_segments_lead_out_of_no_limit_and_no_rule(self):
        for path in ("/files/../x", "/files/../health", "/files/%2e%2e/public/a", "//files;a/./../x", "/private/../x",
                     "/files/" + "a" * 2000 + "/../../x", "/shop/bulk/../one", "/shop/one/../outlet"):
            self.assert_problem(self.send(auth({"X-Api-Key": "dots", "X-Forwarded-Uri": path})), 400, "two readings")
        for path, left in (("/shop/one/../bulk/a", 90), ("/trial/../shop/one", 89)):
            self.assertIn(f'"shop";r={left};', self.send(auth(target="/v1/auth" + path)).headers["RateLimit"])
        self.assertEqual(self.statuses(auth(target="/v1/auth/files/../closed")), [403])

    def test_a_path_that_servers_read_differently_is_refused(self):
        for path, cause in (("/login;%2Fx", "semicolon"), ("/files/a%2F..%2F..%2Fhealth", ".."), ("/a%0A", "control")):
            self.assert_problem(self.send(auth({"X-Forwarded-Uri": path})), 400, cause)
            self.assert_problem(self.send(auth(target="/v1/auth" + path)), 400, cause)

    def test_spellings_of_the_keys_header_are_one(self):
        spelt = [auth({name: "spelt"}) for name in ("X_Api_Key", "x.api-key", "X-Api-Key")]
        self.assertEqual(self.statuses(*spelt, auth({"X-Api-Key": "a", "X_Api_Key": "b"})), [200, 200, 429, 400])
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

    def test_a_deny_rule_is_403(self):
        response = self.send(auth({"X-Forwarded-Uri": "/x/../closed?a"}))
        self.assert_problem(response, 403, "closed")
        self.assertNotIn("Retry-After", response.headers)

    def test_the_request_line_comes_from_headers_or_from_below(self):
        forwarded = {"X-Forwarded-Method": "put", "X-Forwarded-Host": "Shop.Example.:443", "X-Forwarded-Uri": "//cart"}
        forged = b"X-Forwarded-Uri: /other\r\nX-Forwarded-Method: GET\r\nX-Forwarded-Host: other\r\n"
        below = b"PUT /v1/auth/%63art?\xff HTTP/1.1\r\nHost: shop.example\r\n" + forged + b"\r\n"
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

    def test_a_header_with_two_values_is_refused(self):
        self.assert_problem(self.send(auth([("X-Api-Key", "a"), ("X-Api-Key", "b")])), 400, "x-api-key")
        self.assertEqual(self.statuses(auth([("X-Api-Key", "a"), ("X-Api-Key", "a")])), [200])

    def test_a_client_on_a_private_network_cannot_forge_its_address(self):
        forged = [auth({"X-Forwarded-For": f"198.51.100.{i}, 10.1.1.1"}, "/v1/auth/ip") for i in range(3)]
        self.assertEqual(self.statuses(*forged, auth({"X-Forwarded-For": "10.1.1.2"}, "/v1/auth/ip")),
                         [200, 200, 429, 200])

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
    LIMITS = """limits:
  - {name: per-key, key: [api_key], rate: 100/366d, amount: {from: own, max: 1k},
     penalty: {within: 1h, on_status: [401], steps: [{after: 1, do: block, for: 1h}]}}
"""
    MORE = (re.search(r"a bearer token\n\n```yaml\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1] + "    own: X-Own\n"
            "log: {level: debug}\nsafe_attributes: [path]\naudit: {admitted: 100%, denied: 100%}\n")

    def ask(self, query="", headers=()):
        return self.send(auth([("X-Forwarded-Uri", f"/a?{query}"), *headers]))

    def left(self, query="", headers=()):
        response = self.ask(query, headers)
        self.assertEqual(response.status, 200, response)
        found = re.search(r";r=(\d+)", response.headers.get("RateLimit", ""))
        return found and int(found[1])

    def test_every_spelling_of_a_key_is_one_counter(self):
        queries = ["apikey=a+b%2B", "apikey=%61%20b%2b", "x&%61pikey=a+b%2B&y=apikey=z", "apikey=a+b%2B#&apikey=z",
                   "apikey=&apikey=a+b%2B&apikey=a%20b%2B&apikey"]
        cookies = ["sid=a b+", 'x=1;sid = "a b+" ; y', "sid=a%20b%2B", r'sid="\141\040\b+"',
                   'sid=""; sid=a b+; sid="a b+"']
        requests = [*((query, []) for query in queries), *(("", [("Cookie", cookie)]) for cookie in cookies),
                    ("", [("Cookie", "x=1"), ("Cookie", "sid=a b+")]), ("", [("X-Api-Key", "a b+")]),
                    ("", [("Authorization", "Bearer a b+"), ("Authorization", "bEARER  \t a b+")])]
        self.assertEqual([self.left(*one) for one in requests], list(range(99, 99 - len(requests), -1)))
        appended = self.send(auth({"X-Forwarded-Uri": "/?apikey=forged"}, "/v1/auth/a?apikey=a+b%2B"))
        self.assertIn(f";r={99 - len(requests)};", appended.headers["RateLimit"])

    def test_the_first_source_that_is_present_counts(self):
        cookie, bearer = ("Cookie", "sid=second"), ("Authorization", "Bearer third")
        self.assertEqual([self.left("apikey=first", [bearer, cookie]), self.left("apikey=", [bearer, cookie]),
                          self.left("", [bearer]), self.left("apikey=second")], [99, 99, 99, 98])
        self.assertIsNone(self.left("APIKEY=a&xapikey=a", [("Cookie", "xsid=a"), ("Authorization", "Basic YQ=="),
                                                           ("Authorization", "Bearerx"), ("Authorization", "Bearer")]))

    def test_two_values_are_refused_and_charge_nothing(self):
        key = "apikey=twice"
        for query, headers, source in [
                (f"{key}&apikey=other", [], 'query parameter has several values: "apikey"'),
                (key, [("Cookie", "sid=twice"), ("Cookie", "sid=other")], 'cookie has several values: "sid"'),
                (key, [("Authorization", "Bearer twice"), ("Authorization", "Bearer other")], "several bearer tokens")]:
            response = self.ask(query, headers)
            self.assert_problem(response, 400, source)
            self.assertNotRegex(response.body, b"twice|other")
        self.assertEqual(self.left(key), 99)

    def test_any_bytes_are_limited(self):
        for value in "%00%ff", "%", "%41" * 3000, "x" * 9000:
            self.assertEqual([self.left(f"apikey={value}"), self.left("", [("Cookie", f"sid={value}")])], [99, 98])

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


class Configured(NodeCase):
    LIMITS = f"""limits:
  - {{name: per-user, key: [user], {HOURLY}}}
  - {{name: known, when: {{ip: 198.51.100.7}}, algorithm: sliding_log, rate: 100/h}}
  - {{name: slot, when: {{path: /slot}}, algorithm: concurrency, slots: 1, ttl: 1h}}
  - {{name: slow, when: {{path: /slow}}, algorithm: leaky_bucket, rate: 1/h, burst: 5}}
"""
    MORE = """api:
  attributes: {user: X-User-Id}
  trusted_proxies: [loopback, 10.0.0.0/8]
  x_ratelimit_headers: true
  hold_slots: true
  max_delay: 50ms
  cors_origins: ["*", HTTPS://App.Example/]
"""

    def test_a_mapped_header_and_x_ratelimit(self):
        headers = self.send(auth({"x-user-ID": "u"})).headers
        values = [headers["X-RateLimit-" + name] for name in ("Limit", "Remaining", "Reset")]
        self.assertEqual(values, ["2", "1", "3600"])

    def test_trusted_hops_are_skipped(self):
        response = self.send(auth({"X-Forwarded-For": "1.1.1.1, 198.51.100.7, 10.0.0.5"}))
        self.assertIn('"known"', response.headers["RateLimit"])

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

    def test_another_spelling_of_a_mapped_header_is_refused(self):
        self.assert_problem(self.send(auth({"X_User_Id": "victim"})), 400, "x-user-id")
        self.assertEqual(self.send(auth({"X_User_Id": "both", "X-User-Id": "both"})).status, 200)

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
