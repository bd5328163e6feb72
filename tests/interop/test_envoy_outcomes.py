"""The recipes in real Envoy, with their own timeouts: what a client or one node's failure cannot switch off, what is
charged, reported and released after a response, and envoyproxy/ratelimit's switches.

    python3 test_envoy_outcomes.py BUILD [CLASS[.TEST]...]"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import resource
import sys
import tempfile
import time
import unittest
import unittest.mock

import gateway
import programs
from envoy_sites import NATIVE, PROTECTED, Sites
from gateway import PASSWORD, cluster, expect, new_key, new_source

BUILD = sys.argv.pop(1)
LIMITS = """signals:
  backend: {when: {path: "/backend*"}, errors: [401], above: 50%, min_requests: 3, window: 1h, cool_down: 1h}
rules:
  - {name: open, when: {path: /health}, action: allow}
  - {name: closed, when: {path: /closed}, action: deny}
  - {name: broken, when: {signal.backend: open, path: "/backend*"}, action: deny}
""" + gateway.LIMITS + gateway.OUTCOME_LIMITS + """\
  - {name: items, key: [api_key], algorithm: sliding_log, rate: 5/h, cost: {from: items}, when: {path: /items}}
  - {name: smooth, key: [api_key], algorithm: leaky_bucket, rate: 10/h, burst: 200, when: {path: /smooth}}
  - {name: cap, algorithm: sliding_log, rate: 3/h, hidden: true, when: {path: /keyed/capped}}
  - {name: slots, key: [api_key], slots: 1, ttl: 1h, when: {path: [/slow, /quick]}}
  - {name: more-slots, key: [ip, api_key], slots: 1, ttl: 1h, when: {path: [/slow, /quick]}}
  - {name: tokens, key: [token_key], quota: 1000/year, when: {path: /chat}}
  - {name: chats, key: [api_key], algorithm: sliding_log, rate: 4/h, when: {path: /chat}}
  - {name: all-chats, algorithm: sliding_log, rate: 100/h, cost: 1, when: {path: /chat}}
  - {name: guesses, key: [ip], rate: 1000/s, when: {path: /guess},
     penalty: {within: 1h, on_status: [401], steps: [{after: 3, do: block, for: 1h}]}}
  - {name: yearly, key: [api_key], quota: 1000/year, when: {path: /yearly}}
  - {name: strict, key: [api_key], quota: 1/year, scope: global, when: {path: /strict}}
"""
PATH_ACTION = '{descriptor_key: ":path", header_name: ":path"}'
ITEMS = {PATH_ACTION + "}]": PATH_ACTION + "}]\n                        - actions: [{request_headers: "
                                           "{descriptor_key: items, header_name: x-items}}]"}


class Upstream(gateway.Upstream):
    """It returns the request's X-Echo-NAME as X-NAME, and its RateLimit-Remaining or X_Api_Key as X-Seen."""

    class Handler(gateway.Upstream.Handler):
        def end_headers(self):
            for name, value in getattr(self, "headers", {}).items():
                if name.lower().startswith("x-echo-"):
                    self.send_header("X-" + name[7:], value)
                elif name.lower() in ("ratelimit-remaining", "x_api_key"):
                    self.send_header("X-Seen", value)
            super().end_headers()


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.upstream = cls.enterClassContext(Upstream())
        cls.sites = Sites(programs.pypi("envoy", gateway.HERE / "envoy.txt") / "envoy", cls.folder, cls.upstream,
                          cls.enterClassContext(contextlib.ExitStack()))

    @classmethod
    def region(cls, name, limits=LIMITS, more=NATIVE, size=1):
        (cls.folder / name).mkdir(exist_ok=True)
        return cls.enterClassContext(gateway.RecipeRegion(BUILD, cls.folder / name, limits, more, size=size)).start()


def look(node, **attributes):
    return node.ask("check", attributes=attributes, cost=0, peek=True)


def remaining(node, **attributes):
    return {row["name"]: row["remaining"] for row in look(node, **attributes)["limits"]}


class EachRecipe(Case):
    """Every request passes Envoy's own authentication too."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        region = cls.region("nodes")
        cls.node = region.nodes[0]
        cls.envoys = cls.sites.start_each(region, region.nodes, PROTECTED | ITEMS)
        cls.metered = cls.envoys[2]

    def test_a_cost_that_is_no_number_is_denied(self):
        for envoy in self.envoys[:2]:
            key = new_key() + PASSWORD
            expect(envoy, 200, "/items", [*key, ("X-Items", "5")])
            for items in ("1", "-1", "1.5", "9" * 30, b"\xff", "1" * 5000 + "x", "", "x"):
                denial = expect(envoy, 429, "/items", [*key, ("X-Items", items)])
            self.assertEqual((denial.body, denial.headers["Retry-After"]),
                             (b"limit items: attribute items gives the cost, but is not a whole number", None))
        for envoy in self.envoys:
            self.assertIn(b"is missing", expect(envoy, 429, "/items", new_key() + PASSWORD).body)

    def test_a_key_under_another_spelling_does_not_reach_the_application(self):
        for envoy in self.envoys:
            self.assertIsNone(expect(envoy, 200, "/keyed", [("X_Api_Key", "k"), *PASSWORD]).headers["X-Seen"])

    def test_a_path_with_two_readings_is_refused_or_limited(self):
        for envoy in self.envoys:
            key = new_key() + PASSWORD
            for path in "/login;%2Fx", "/keyed/../health":
                self.assertIn(b"the path has", expect(envoy, 429, path, key).body)
            gateway.spend(envoy, "/x/../keyed", key)
            expect(envoy, 200, "/health", key)

    def test_what_would_have_to_wait_is_denied(self):
        for envoy in self.envoys:
            key = new_key() + PASSWORD
            expect(envoy, 200, "/smooth", key)
            self.assertIn(int(expect(envoy, 429, "/smooth", key).headers["Retry-After"]), range(300, 361))

    def test_headers(self):
        for envoy in self.envoys:
            self.assertIsNone(expect(envoy, 429, "/closed", PASSWORD).headers["Retry-After"])
            shown = expect(envoy, 200, "/keyed/capped", new_key() + PASSWORD).headers
            self.assertEqual((shown["X-RateLimit-Limit"], shown["X-RateLimit-Remaining"]),
                             ('5, 5;w=3600;name="per-key"', "4"))
        hidden = expect(self.metered, 429, "/keyed/capped", new_key() + PASSWORD).headers
        self.assertIsNone(hidden["X-RateLimit-Limit"])
        self.assertGreater(int(hidden["Retry-After"]), 3000)

    def test_slots_are_held_until_the_response_ends(self):
        for envoy in self.envoys:
            key = new_key() + PASSWORD
            self.upstream.leave.clear()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                slow = pool.submit(expect, envoy, 200, "/slow", key)
                self.assertTrue(self.upstream.entered.acquire(timeout=cluster.SETTLE_S_MAX))
                expect(envoy, 429, "/quick", key)
                self.upstream.leave.set()
                slow.result()
            cluster.until("both slots are free", lambda envoy=envoy, key=key: envoy.ask("/quick", key).status == 200)

    def test_used_tokens_are_charged_after_the_response(self):
        key = new_key()
        chat = [*key, *PASSWORD, ("X-Echo-Used-Tokens", "600"), ("X-Used-Tokens", "0")]
        attributes = {"path": "/chat", "api_key": key[0][1], "token_key": key[0][1]}
        before = remaining(self.node, **attributes)["all-chats"]
        for left in (400, 0):
            expect(self.metered, 200, "/chat", chat)
            cluster.until("it is charged", lambda left=left: remaining(self.node, **attributes)["tokens"] == left)
        for _ in range(18):
            expect(self.metered, 429, "/chat", chat)
        self.assertEqual(remaining(self.node, **attributes), {"tokens": 0, "chats": 2, "all-chats": before - 2})

    def test_a_look_at_tokens_leaves_the_other_limits_counting(self):
        key = new_key() + PASSWORD
        self.assertEqual([self.metered.ask("/chat", key).status for _ in range(6)], [200] * 4 + [429] * 2)

    def test_statuses_are_reported(self):
        source = new_source()
        for path in ("/guess", "/backend"):
            for _ in range(3):
                expect(self.metered, 401, path, gateway.WRONG_PASSWORD, source=source)
            cluster.until("it is denied", lambda path=path: not look(self.node, ip=source, path=path)["allowed"])
            expect(self.metered, 429, path, PASSWORD, source=source)
        expect(self.metered, 200, "/guess", PASSWORD, source=new_source())


class Refunds(Case):
    TOKENS = "  - {name: spent, key: [token_key], quota: 1000/year, refund_on: [2xx], when: {path: /status/201}}\n" \
             "  - {name: calls, key: [api_key], quota: 1000/year, refund_on: [2xx], when: {path: /status/201}}\n"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        region = cls.region("nodes", LIMITS + cls.TOKENS)
        cls.node, cls.envoy = region.nodes[0], cls.sites.start_each(region, region.nodes, names=["metered"])[0]

    def test_by_status_and_not_after_a_hang_up(self):
        gateway.check_refunds(self.envoy, self.upstream, self.node)

    def test_not_into_a_later_window(self):
        gateway.check_late_refund(self.envoy, self.upstream, self.node)

    def test_used_tokens_stay_charged(self):
        key = new_key()
        attributes = {"path": "/status/201", "api_key": key[0][1], "token_key": key[0][1]}
        for _ in range(2):
            self.assertEqual(self.envoy.ask("/status/201", [*key, ("X-Echo-Used-Tokens", "300")]).status, 201)
        cluster.until("calls are free", lambda: remaining(self.node, **attributes) == {"spent": 400, "calls": 1000})


class Rewrites(Case):
    """What follows a response has the attributes of the check, whatever the router has made of the headers."""
    ROUTE = "                        - {match: {prefix: /}, route: {cluster: app}}\n"
    ROUTES = {ROUTE: """\
                        - match: {prefix: /v1/}
                          route: {cluster: app, prefix_rewrite: /, host_rewrite_literal: inner}
                          request_headers_to_remove: [x-api-key]
                        - {match: {prefix: /v2/}, route: {cluster: app, prefix_rewrite: /}}
""" + ROUTE}
    LIMITS = gateway.LIMITS + """\
  - {name: paid, key: [api_key], quota: 100/year, refund_on: [5xx], when: {path: "/v*", host: "127.*", method: GET}}
  - {name: keyless, key: [ip], quota: 500/year, refund_on: [5xx], when: {path: "/v*"}}
  - {name: inner, key: [api_key], quota: 100/year, refund_on: [5xx], when: {path: "/status/*"}}
  - {name: tokens, key: [token_key], quota: 1000/year, when: {path: "/v1/*"}}
  - {name: guesses, key: [api_key], rate: 1000/s, when: {path: /v1/status/401},
     penalty: {within: 1h, on_status: [401], steps: [{after: 1, do: block, for: 1h}]}}
"""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        region = cls.region("nodes", cls.LIMITS)
        cls.node, cls.envoy = region.nodes[0], cls.sites.start_each(region, region.nodes, cls.ROUTES, ["metered"])[0]

    def send(self, path, headers, source="127.0.0.1"):
        response = self.envoy.ask(path, headers, source=source)
        self.assertEqual(response.status, int(path[-3:]))
        return response.headers["X-RateLimit-Remaining"]

    def test_a_refund_goes_to_the_counters_that_were_charged(self):
        for prefix in "/v1", "/v2":
            key = new_key()
            for path in "/status/200", prefix + "/status/200", prefix + "/status/503":
                self.send(path, key)
            attributes = {"api_key": key[0][1], "host": self.envoy.address.split(":")[0], "method": "GET"}
            cluster.until("the failure is free", lambda attributes=attributes: remaining(
                self.node, path="/v2/", **attributes) == {"paid": 99})
            self.assertEqual(remaining(self.node, path="/status/200", **attributes), {"inner": 99})

    def test_a_request_without_a_key_or_with_one_that_is_no_utf_8(self):
        source, key = new_source(), [("X-Api-Key", b"\xff" + new_key()[0][1].encode())]
        for headers in [], key:
            self.assertEqual(self.send("/v1/status/503", headers, source), "99" if headers else "499")
            cluster.until("it is free", lambda: remaining(self.node, path="/v1/", ip=source) == {"keyless": 500})
        cluster.until("its key has paid nothing", lambda: self.send("/v1/status/503", key, source) == "99")

    def test_charges_and_reports(self):
        key = new_key()
        path, value = "/v1/status/401", key[0][1]
        self.send(path, [*key, ("X-Echo-Used-Tokens", "300")])
        cluster.until("it is charged", lambda: remaining(self.node, path=path, token_key=value) == {"tokens": 700})
        cluster.until("it is blocked", lambda: not look(self.node, path=path, api_key=value)["allowed"])


class Denials(Case):
    def test_a_denial_is_not_reported(self):
        signals = "signals: {all: {when: {path: /login}, errors: [5xx], min_requests: 99, window: 1h}}\n"
        region, source = self.region("reports", signals + gateway.LIMITS), new_source()
        node, envoy = region.nodes[0], self.sites.start_each(region, region.nodes, names=["metered"])[0]
        gateway.spend(envoy, "/login", source=source)
        for _ in range(20):
            expect(envoy, 429, "/login", source=source)
        expect(envoy, 200, "/login", source=new_source())
        cluster.until("six are reported", lambda: [one["requests"] for one in node.ask("status")["signals"]] == [6])

    def test_made_up_keys_in_a_full_pool_switch_no_limit_off(self):
        region = self.region("full", gateway.LIMITS + "  - {name: yearly, key: [api_key], quota: 1000/year}\n")
        envoys = self.sites.start_each(region, region.nodes, names=["edge", "sidecar"])
        with contextlib.closing(region.nodes[0].client()) as client:
            for batch in range(30):
                client.ask_all([("check", {"attributes": {"api_key": f"{batch}-{i}"}}) for i in range(1000)])
        for envoy in envoys:
            denial = expect(envoy, 429, "/login", new_key(), source=new_source())
            self.assertEqual((denial.headers["Headroom-Reason"], denial.headers["Retry-After"]), ("full", "5"))
            expect(envoy, 200, "/free", [("X-Api-Key", "0-0")])


class OneNodeFails(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.three = cls.region("three", size=3)
        cls.envoys = cls.sites.start_each(cls.three, cls.three.nodes)

    def owner_first(self, **attributes):
        self.three.settle()
        owner = look(self.three.nodes[0], **attributes)["node"]
        return sorted(self.three.nodes, key=lambda node: node.name != owner)

    def test_a_node_hangs_and_a_retry_is_not_charged_again(self):
        for envoy in self.envoys:
            key, served = new_key(), 0
            owner, hung, _ = self.owner_first(path="/yearly", api_key=key[0][1])

            def ask(envoy=envoy, key=key):
                nonlocal served
                served, start = served + 1, time.monotonic()
                headers = expect(envoy, 200, "/yearly", key).headers
                self.assertEqual(headers["X-RateLimit-Remaining"], str(1000 - served))
                return time.monotonic() - start

            def has_retried(hung=hung):
                """Not while Envoy's health check avoids the node."""
                hung.pause()
                try:
                    return any(ask() > 1 for _ in range(3))
                finally:
                    hung.resume()

            cluster.until("a try has timed out", has_retried)
            self.three.settle()
            for _ in range(6):
                ask()
            self.assertEqual(remaining(owner, path="/yearly", api_key=key[0][1]), {"yearly": 1000 - served})

    def test_a_strict_cap_holds_while_its_owner_hangs(self):
        key = new_key()
        cluster.until("the cap has its share", lambda: self.envoys[0].ask("/strict", key).status == 200)
        owner = self.owner_first(path="/strict", api_key=key[0][1])[0]
        owner.pause()
        self.addCleanup(owner.resume)
        with concurrent.futures.ThreadPoolExecutor(9) as pool:
            answers = list(pool.map(lambda envoy: envoy.ask("/strict", key), self.envoys * 3))
        # A node has decided each. The next owner may not have heard of the first request, and admit one.
        self.assertEqual([one for one in answers if "X-RateLimit-Limit" not in one.headers], [])
        self.assertGreaterEqual([one.status for one in answers].count(429), 8)


class OneNodeIsUnavailable(Case):
    def test_another_node_decides(self):
        stored = "limits: [{name: stored, key: [api_key], quota: 1000/year, durability: reserved}]\n"
        failing, sound = self.region("failing", stored).nodes[0], self.region("sound")
        resource.prlimit(failing.process.pid, resource.RLIMIT_FSIZE, (0, 0))
        self.assertEqual([gateway.ask(failing.api, path, new_key()).status for path in ("/v1/auth", "/readyz")],
                         [503, 200])
        for envoy in self.sites.start_each(sound, [sound.nodes[0], failing]):
            key = new_key()
            self.assertEqual([envoy.ask("/keyed", key).status for _ in range(20)], [200] * 5 + [429] * 15)


class Switches(Case):
    CONFIG = """domain: edge
descriptors:
  - key: api_key
    rate_limit: {unit: year, requests_per_unit: 2}
    metadata: {plan: {name: free, tier: 3, trial: true}}
---
"""
    SHOW_METADATA = {"                route_config:\n": """                route_config:
                  response_headers_to_add:
                    - header: {key: x-plan, value: "%DYNAMIC_METADATA(envoy.filters.http.ratelimit:metadata:plan)%"}
"""}

    def start(self, name, changes, **environment):
        (self.folder / name / "envoy").mkdir(parents=True)
        (self.folder / name / "envoy" / "edge.yaml").write_text(self.CONFIG)
        with unittest.mock.patch.dict(os.environ, environment):
            region = self.region(name, more="envoy: {config: envoy}\n")
        return region.nodes[0], self.sites.start(name + "-envoy", "envoy-edge.yaml", region, region.nodes, changes)

    def test_shadow_mode_headers_and_metadata(self):
        node, envoy = self.start("on", self.SHOW_METADATA, SHADOW_MODE="true", RESPONSE_DYNAMIC_METADATA="true",
                                 LIMIT_RESPONSE_HEADERS_ENABLED="true", LIMIT_REQUEST_HEADERS_ENABLED="true")
        envoy.wait_for(200)
        cluster.until("it asks the node", lambda: envoy.ask("/", new_key()).headers["RateLimit-Limit"])
        key = [("X-Api-Key", b"not UTF-8: \xff")]
        seen = [expect(envoy, 200, "/", key).headers for _ in range(3)]
        self.assertEqual([(one["RateLimit-Remaining"], one["X-Seen"]) for one in seen], [("1", "1"), *[("0", "0")] * 2])
        self.assertEqual(json.loads(seen[0]["X-Plan"]), {"name": "free", "tier": 3, "trial": True})
        self.assertIsNone(seen[2]["X-Plan"])
        self.assertIn("SHADOW_MODE is on", node.read_log())

    def test_an_unknown_domain_is_logged_and_counted(self):
        node, envoy = self.start("typo", {"domain: edge": "domain: egde"})
        envoy.wait_for(200)
        cluster.until("a warning",
                      lambda: envoy.ask("/") and "event=envoy_unknown_domain domain=egde" in node.read_log())
        self.assertRegex(gateway.ask(node.api, "/metrics").body,
                         rb"\nheadroom_envoy_unknown_domain_requests_total [1-9]")


if __name__ == "__main__":
    unittest.main()
