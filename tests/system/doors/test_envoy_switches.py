"""The environment variables of envoyproxy/ratelimit, its metadata and its metrics."""
import datetime
import os
import re
import subprocess
import time
import unittest
import unittest.mock

from envoy_nodes import brief, build_folder, descriptor, post_json, request, running, until
import scrape

BUILD = build_folder()
CONFIG = """domain: app
descriptors:
  - {key: small, rate_limit: {unit: hour, requests_per_unit: 1}, metadata: {to: small, more: {a: [1, "2", null]}}}
  - {key: large, rate_limit: {unit: day, requests_per_unit: 10}, metadata: {to: large, more: {b: 1.5}}}
  - {key: strict, rate_limit: {unit: day, requests_per_unit: 10, scope: global}}
  - {key: user, detailed_metric: true, shadow_mode: true, rate_limit: {unit: day, requests_per_unit: 1}}
  - key: route
    value_to_metric: true
    descriptors: [{key: method, value: GET, descriptors: [{key: ip, rate_limit: {unit: day, requests_per_unit: 9}}]}]
  - {key: month, rate_limit: {unit: month, requests_per_unit: 2}}
  - {key: week, rate_limit: {unit: week, requests_per_unit: 2}}
---
"""
STRICT = """domain: strict
descriptors:
  - {key: month, rate_limit: {unit: month, requests_per_unit: 2, scope: global}}
  - {key: week, rate_limit: {unit: week, requests_per_unit: 2, scope: global}}
"""
DAY_S = 86400


def midnight(year, month, day):
    return int(datetime.datetime(year, month, day, tzinfo=datetime.UTC).timestamp())


class Switches(unittest.TestCase):
    def start(self, files=None, **environment):
        with unittest.mock.patch.dict(os.environ, environment):
            self.doors = self.enterContext(running(BUILD, {"app.yaml": CONFIG, **(files or {})}, workers=2,
                                                   more="chaos: true"))
        self.node = self.doors.nodes[0]

    def ask(self, *descriptors, domain="app", **options):
        return post_json(self.node, request(domain, *descriptors, **options))[1]

    def expect(self, *steps):
        self.assertEqual([brief(self.ask(*entries.split())) for entries, _ in steps], [answer for _, answer in steps])

    def metrics(self):
        page = scrape.text(self.node)
        return {name: int(value)
                for name, value in re.findall(r"^((?:ratelimit_|headroom_envoy).*) (\d+)$", page, re.M)}

    def test_without_switches_there_is_nothing_more(self):
        self.start()
        self.assertEqual(set(self.ask("small=a")), {"overallCode", "statuses"})
        self.assertEqual([name for name in self.metrics() if name.startswith("ratelimit_")], [])
        self.assertNotIn("has no effect", self.node.read_log())

    def test_shadow_mode(self):
        self.start(SHADOW_MODE="true")
        self.expect(("small=a", "OK: 0/1"), ("small=a", "OK: over/1"))

    def test_quota_mode(self):
        self.start(QUOTA_MODE="1")
        self.expect(("small=a", "OK: 0/1"), ("small=a small=b", "OK: over/1 0/1"),
                    ("small=a small=b none=c", "OVER_LIMIT: over/1 over/1 -"))

    def test_a_denied_request_spares_the_other_limits(self):
        self.start(STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT="true")
        self.expect(("small=a large=a strict=a", "OK: 0/1 9/10 9/10"), ("small=a large=a", "OVER_LIMIT: over/1 9/10"))
        self.ask("strict=a", "small=a")
        self.expect(("large=a strict=a", "OK: 8/10 8/10"))

    def check_windows(self, unit, starts, domains):
        """Each window admits 2, from a minute after its start until a minute before its end."""
        for begin, end in zip(starts, starts[1:]):
            for now, left in ((begin + 60, "1/2"), ((begin + end) // 2, "0/2"), (end - 60, "over/2")):
                offset_ms = int((now - time.time()) * 1000)
                self.node.ask("chaos.clock", steady_offset_ms=offset_ms, wall_offset_ms=offset_ms)
                for domain in domains:
                    response = self.ask(f"{unit}=a", domain=domain)
                    self.assertEqual(brief(response).split()[1], left, (domain, unit, now))
                    self.assertAlmostEqual(int(response["statuses"][0]["durationUntilReset"][:-1]), end - now, delta=30)

    def test_calendar_months(self):
        self.start({"strict.yaml": STRICT}, USE_CALENDAR_MONTH_RATE_LIMIT="true")
        today = time.gmtime()
        months = [divmod(today.tm_year * 12 + today.tm_mon + i, 12) for i in range(11)]
        self.check_windows("month", [midnight(year, month + 1, 1) for year, month in months], ["app", "strict"])

    def test_the_day_on_which_a_week_starts(self):
        for day, shift, files in (("sunday", 3, {}), ("Monday", 4, {"strict.yaml": STRICT})):
            self.start(files, WEEK_RATE_LIMIT_RESET_DAY=day)
            week = int(time.time()) // (7 * DAY_S) + 1
            self.check_windows("week", [((week + i) * 7 + shift) * DAY_S for i in range(4)],
                               ["app", "strict"] if files else ["app"])
        self.assertIn("the week of a strict cap starts on Monday or Thursday",
                      self.check_folder(WEEK_RATE_LIMIT_RESET_DAY="Sunday").stderr)

    def check_folder(self, **environment):
        return subprocess.run([os.path.join(BUILD, "headroom"), "config", "check", self.doors.config],
                              env=environment, capture_output=True, text=True, check=False)

    def test_headers(self):
        self.start(LIMIT_RESPONSE_HEADERS_ENABLED="true", LIMIT_LIMIT_HEADER="X-Limit", LIMIT_RESET_HEADER="a b",
                   LIMIT_PER_UNIT_HEADERS_ENABLED="true", LIMIT_REQUEST_HEADERS_ENABLED="true")
        response = self.ask("large=a", "small=a", "none=a")
        reset = response["statuses"][1]["durationUntilReset"][:-1]
        self.assertEqual({one["key"]: one["value"] for one in response["responseHeadersToAdd"]},
                         {"X-Limit": "1", "RateLimit-Remaining": "0", "RateLimit-Reset": reset,
                          "RateLimit-Limit-Hours": "1", "RateLimit-Remaining-Hours": "0",
                          "RateLimit-Limit-Days": "10", "RateLimit-Remaining-Days": "9"})
        self.assertEqual({one["key"]: one["value"] for one in response["requestHeadersToAdd"]},
                         {"RateLimit-Limit": "1", "RateLimit-Remaining": "0", "RateLimit-Reset": reset})

    def test_metadata_of_the_descriptors_that_are_within_their_limits(self):
        self.start(RESPONSE_DYNAMIC_METADATA="true")
        descriptors = ("small=a", descriptor("large=a", hitsAddend=2))
        self.assertEqual(self.ask(*descriptors, hitsAddend=1)["dynamicMetadata"],
                         {"domain": "app", "hitsAddend": 1,
                          "descriptors": [{"entries": ["small=a"]}, {"entries": ["large=a"], "hitsAddend": 2}],
                          "metadata": {"to": "small", "more": {"a": [1, "2", None], "b": 1.5}}})
        self.assertEqual(self.ask(*descriptors)["dynamicMetadata"]["metadata"], {"to": "large", "more": {"b": 1.5}})

    def test_metadata_names_the_first_backend_with_quota_left(self):
        self.start(RESPONSE_DYNAMIC_METADATA="true", QUOTA_MODE="true")
        looks, chosen = [descriptor(f"{name}=a", hitsAddend=0) for name in ("small", "large")], []
        while (response := self.ask(*looks))["overallCode"] == "OK" and len(chosen) < 20:
            chosen.append(response["dynamicMetadata"]["metadata"]["to"])
            self.ask(f"{chosen[-1]}=a")
        self.assertEqual(chosen, ["small"] * 2 + ["large"] * 11)

    def test_metrics(self):
        self.start(USE_PROMETHEUS="true")
        for _ in range(12):
            self.ask("large=a", 'user=1.2.3.4"\n')
        self.ask(descriptor("route=/pay", "method=GET", "ip=1"), descriptor("route=/pay", "method=GET", "ip=2"))
        metrics = self.metrics()
        for labels, hits in (('key1="large"', [12, 10, 2, 2, 0]), ('key1="user_1_2_3_4__"', [12, 1, 1, 11, 11]),
                             ('key1="route_/pay",key2="method_GET"', [2, 2, 0, 0, 0])):
            self.assertEqual([metrics[f'ratelimit_service_rate_limit_{name}{{domain="app",{labels}}}'] for name in
                              ("total_hits", "within_limit", "near_limit", "over_limit", "shadow_mode")], hits, labels)
        self.assertEqual(metrics['ratelimit_service_total_requests{grpc_method="ShouldRateLimit"}'], 13)

    def test_a_dot_begins_the_next_label_unless_it_is_sanitized(self):
        for switch, labels in (("false", ['key1="route_/v1",key2="2/pay"', 'key1="user_api",key2="example"']),
                               ("true", ['key1="route_/v1_2/pay",key2="method_GET"', 'key1="user_api_example_com"'])):
            self.start(USE_PROMETHEUS="true", SANITIZE_DESCRIPTOR_METRIC_DOTS=switch)
            self.ask(descriptor("route=/v1.2/pay", "method=GET", "ip=1"), "user=api.example.com", "user=x10.0.0.1:80")
            self.assertEqual(sorted(name.split(",", 1)[1][:-1] for name in self.metrics() if "total_hits" in name),
                             [*labels, 'key1="user_x10_0_0_1_80"'])

    def test_detailed_metrics_are_bounded_and_lose_no_hits(self):
        self.start(USE_PROMETHEUS="true")
        for batch in range(6):
            self.ask(*[f"user={batch}-{i}" for i in range(1000)])
        totals = {name: hits for name, hits in self.metrics().items() if "total_hits" in name}
        self.assertEqual((len(totals), sum(totals.values())), (4097, 6000))

    def test_an_unknown_domain_is_counted_and_logged_at_a_bounded_rate(self):
        self.start()
        asked = 0
        for wanted in ("envoy_unknown_domain domain=typo", "files_reloaded"):
            def has_logged(wanted=wanted):
                nonlocal asked
                asked += self.ask("small=a", domain="typo")["overallCode"] == "OK"
                return wanted in self.node.read_log()
            until(wanted, has_logged)
            if wanted != "files_reloaded":
                self.assertEqual(self.metrics()["headroom_envoy_unknown_domain_requests_total"], asked)
                (self.doors.config / "other.yaml").write_text("domain: other\n")
        self.assertEqual(self.node.read_log().count("envoy_unknown_domain"), 1)

    def test_what_has_no_effect_is_noted(self):
        environment = {"USE_DOG_STATSD": "true", "CONFIG_TYPE": "FILE", "USE_STATSD": "false",
                       "WEEK_RATE_LIMIT_RESET_DAY": "Mon"}
        self.start(**environment)
        (self.doors.config / "star.yaml").write_text("domain: star\ndescriptors: [{key: 'a*'}]\n")
        checked = self.check_folder(**environment)
        self.assertEqual(checked.returncode, 0)
        for text in (self.node.read_log(), checked.stdout + checked.stderr):
            self.assertEqual(re.findall(r"(\w+) has no effect", text), ["USE_DOG_STATSD", "WEEK_RATE_LIMIT_RESET_DAY"])
        self.assertIn("* is a wildcard only in a value", checked.stdout + checked.stderr)


if __name__ == "__main__":
    unittest.main()
