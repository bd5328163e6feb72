"""What Envoy's service answers: the matching rules on a region of three nodes, native domains, and /json's dialect."""
import contextlib
import time
import unittest

from envoy_nodes import brief, build_folder, connect, descriptor, post_json, request, running, timeless
import cluster

BUILD = build_folder()

CONFIG = """
domain: DOMAIN
descriptors:
  - {key: guest, rate_limit: {unit: hour, requests_per_unit: 3, name: guests}}
  - {key: guest, value: owner, rate_limit: {unlimited: true}}
  - {key: guest, value: barred, rate_limit: {unit: hour}}
  - {key: guest, value: nobody}
  - {key: bulk, rate_limit: {unit: day, requests_per_unit: 500}}
  - key: page
    value: "docs/*"
    descriptors:
      - {key: verb, value: PUT, rate_limit: {unit: hour, requests_per_unit: 4}}
  - {key: page, value: "*.pdf", rate_limit: {unit: hour, requests_per_unit: 5}}
  - {key: page, value: docs/index, rate_limit: {unit: hour, requests_per_unit: 6}}
  - {key: page, rate_limit: {unit: hour, requests_per_unit: 7}}
  - key: team
    value: "ops-*"
    share_threshold: true
    descriptors:
      - {key: job, value: "*", rate_limit: {unit: hour, requests_per_unit: 8}}
  - {key: pass, rate_limit: {unit: hour, requests_per_unit: 9, name: passes, replaces: [{name: guests}]}}
  - {key: fair, shadow_mode: true, rate_limit: {unit: hour, requests_per_unit: 1, replaces: [{name: passes}]}}
  - {key: pool, quota_mode: true, rate_limit: {unit: hour, requests_per_unit: 1}}
  - {key: weekly, rate_limit: {unit: week, requests_per_unit: 2}}
  - {key: loose, rate_limit: {unit: hour, requests_per_unit: 2, scope: global, cap: loose, on_partition: observed}}
  - {key: strict, rate_limit: {unit: hour, requests_per_unit: 2, scope: global}}
  - {key: durable, rate_limit: {unit: hour, requests_per_unit: 2, durability: reserved}}
  - key: fleet
    rate_limit: {unit: day, requests_per_unit: 60}
    descriptors:
      - {key: depot, rate_limit: {unit: day, requests_per_unit: 50}}
      - key: depot
        value: north
        rate_limit: {unit: day, requests_per_unit: 40}
        descriptors: [{key: depot, rate_limit: {unit: day, requests_per_unit: 30}}]
  - key: canary
    shadow_mode: true
    rate_limit: {unit: hour, requests_per_unit: 4}
    descriptors: [{key: bird, rate_limit: {unit: hour}}]
  - {key: canary, value: silent, shadow_mode: true, rate_limit: {unit: hour}}
  - {key: visitor, rate_limit: {unit: hour, requests_per_unit: 11, name: guests}}
  - {key: staff, rate_limit: {unlimited: true, replaces: [{name: absent}, {name: guests}]}}
  - {key: sku, value: "no*on", rate_limit: {unit: hour, requests_per_unit: 12}}
  - {key: sku, value: "toot*toot", rate_limit: {unit: hour, requests_per_unit: 13}}
  - {key: sku, value: "eu-*-size-*!", rate_limit: {unit: hour, requests_per_unit: 14}}
  - {key: sku, value: "[0-9]?", rate_limit: {unit: hour, requests_per_unit: 15}}
  - {key: code, value: 0x1F, rate_limit: {unit: hour, requests_per_unit: 16}}
  - {key: code, value: off, rate_limit: {unit: hour, requests_per_unit: 17}}
  - {key: code, value: +12, rate_limit: {unit: hour, requests_per_unit: 18}}
  - {key: code, value: "", rate_limit: {unit: hour, requests_per_unit: 19}}
  - {key: ":Größe / Art", value: 10.0.0.0/8, rate_limit: {unit: hour, requests_per_unit: 20}}
  - {key: span, value: d, rate_limit: {unit: DAY, requests_per_unit: 21}}
  - {key: span, value: w, rate_limit: {unit: Week, requests_per_unit: 21}}
  - {key: span, value: m, rate_limit: {unit: mOnTh, requests_per_unit: 21}}
  - {key: span, value: y, rate_limit: {unit: year, requests_per_unit: 21}}
  - {key: vast, rate_limit: {unit: day, requests_per_unit: 4294967295}}
  - key: probe
    detailed_metric: true
    value_to_metric: true
    metadata: {cost_center: {id: 7, sites: [lab]}}
    rate_limit: {unit: hour, requests_per_unit: 22, name: All probes}
"""

LIMITS = """
limits:
  - {name: everything, algorithm: fixed_window, rate: 1000/d}
  - {name: watched, key: [user], algorithm: fixed_window, rate: 1/h, mode: shadow}
  - {name: per-user, key: [domain, user], when: {path: "/pay*"}, algorithm: token_bucket, rate: 2/h}
  - {name: ip, key: [ip, remote_address], when: {host: a.example, path: /login}, algorithm: sliding_log, rate: 9/90m}
"""


def setUpModule():
    global doors
    files = {f"{name}.yaml": CONFIG.replace("DOMAIN", name) for name in ("grpc", "json")}
    files["empty.yaml"] = "domain: No rules/v2\ndescriptors: []\n"
    doors = unittest.enterModuleContext(running(BUILD, files, limits=LIMITS, size=3, workers=2,
                                                envoy="native_domains: [native-grpc, native-json]",
                                                deadline=cluster.COUNTING_DEADLINE))


class Rules:
    """Each request goes to the next node."""
    domain = None
    turn = 0

    def send(self, node, message):
        raise NotImplementedError

    def ask(self, *descriptors, domain=None, **options):
        self.turn += 1
        return self.send(doors.nodes[self.turn % 3], request(domain or self.domain, *descriptors, **options))

    def expect(self, expected, *descriptors, **options):
        self.assertEqual(brief(self.ask(*descriptors, **options)), expected)

    def test_exactly_the_limit_passes(self):
        for expected in ("OK: 2/3", "OK: 1/3", "OK: 0/3", "OVER_LIMIT: over/3"):
            self.expect(expected, "guest=ann")
        self.expect("OK: 2/3", "guest=Ann")
        self.expect("OK: -", "guest=ann", domain=self.domain.upper())

    def test_exact_then_first_wildcard_then_key_without_backtracking(self):
        self.expect("OK: 5/6 4/5 6/7 - -", "page=docs/index", "page=a/b.pdf", "page=", "page=docs/a.pdf",
                    "guest=nobody")
        self.expect("OK: 3/4 - -", descriptor("page=docs/", "verb=PUT"), descriptor("page=docs/index", "verb=PUT"),
                    descriptor("page=docs/x", "verb=PUT", "more=1"))

    def test_only_the_node_of_the_last_entry_is_charged(self):
        self.expect("OK: 29/30", descriptor("fleet=vans", "depot=north", "depot=gate"))
        self.expect("OK: 39/40 49/50 49/50", descriptor("fleet=vans", "depot=north"),
                    descriptor("fleet=vans", "depot=south"), descriptor("fleet=cars", "depot=south"))
        self.expect("OK: 59/60", "fleet=vans")

    def test_entries_match_in_order_and_to_their_full_depth(self):
        self.expect("OK: - - - - -", descriptor("depot=north", "fleet=bikes"), "depot=north", "team=ops-c",
                    descriptor("fleet=bikes", "lane=1", "depot=north"), descriptor("bulk=deep", "lane=1"))
        self.expect("OK: - - 499/500", descriptor(), "=deep", "bulk=deep")

    def test_a_star_is_the_only_wildcard_and_its_neighbours_do_not_overlap(self):
        self.expect("OK: 11/12 11/12 - - -", "sku=noon", "sku=no/moon", "sku=non", "sku=noons", "sku=NOON")
        self.expect("OK: 12/13 - -", "sku=toottoot", "sku=tootoot", "sku=toot")
        self.expect("OK: 13/14 13/14 -", "sku=eu-hat-size-9!", "sku=eu--size-!", "sku=eu-hat-9!")
        self.expect("OK: 14/15 -", "sku=[0-9]?", "sku=42")

    def test_keys_and_values_are_compared_as_written(self):
        self.expect("OK: 15/16 16/17 17/18", "code=0x1F", "code=off", "code=+12")
        self.expect("OK: 18/19 18/19 18/19 -", "code=31", "code=false", "code=12", "Code=off")
        self.expect("OK: 19/20 -", ":Größe / Art=10.0.0.0/8", ":Größe / Art=10.1.2.3")

    def test_a_missing_value_is_the_empty_one(self):
        self.expect("OK: 499/500 498/500", "bulk=", {"entries": [{"key": "bulk"}]})

    def test_domains_have_their_own_rules_and_counters(self):
        own = descriptor(f"bulk=in-{self.domain}", limit={"requestsPerUnit": 6, "unit": "DAY"})
        self.expect("OK: 5/6", own)
        self.expect("OK: 5/6 -", own, "guest=barred", domain="No rules/v2")
        self.expect("OK: - -", own, "guest=barred", domain="unknown")

    def test_the_cost_of_a_request_is_charged_to_each_descriptor_and_zero_means_one(self):
        self.expect("OK: 475/500 35/60 498/500", "bulk=cost", "fleet=cost", descriptor("bulk=cheap", hitsAddend=2),
                    hitsAddend=25)
        self.expect("OK: 474/500", "bulk=cost", hitsAddend=0)

    def test_a_denied_cost_uses_up_what_was_left(self):
        self.expect("OVER_LIMIT: over/60", "fleet=greedy", hitsAddend=70)
        self.expect("OVER_LIMIT: over/60", "fleet=greedy")
        self.expect("OK: 28/100", descriptor("fleet=greedy", limit={"requestsPerUnit": 100, "unit": "DAY"}))

    def test_a_shadow_limit_counts_and_admits_and_is_not_inherited(self):
        self.expect("OVER_LIMIT: 3/4 over/0", "canary=a", descriptor("canary=a", "bird=finch"))
        self.expect("OK: 0/4 0/0", "canary=a", "canary=silent", hitsAddend=9)
        self.expect("OK: 0/4", "canary=a")

    def test_an_override_is_enforced_on_unlimited_and_shadow_descriptors(self):
        for entry in ("staff=ivy", "canary=ivy"):
            limited = descriptor(entry, limit={"requestsPerUnit": 5, "unit": "MONTH"})
            self.expect("OK: 0/5", limited, hitsAddend=5)
            self.expect("OVER_LIMIT: over/5", limited)
        self.expect("OVER_LIMIT: over/0", descriptor("bulk=ivy", limit={"unit": "YEAR"}))

    def test_replaces_switches_off_every_limit_of_that_name_for_one_request(self):
        self.expect("OK: - unlimited -", "guest=jo", "staff=jo", "visitor=jo", hitsAddend=1000)
        self.expect("OK: 2/3 10/11", "guest=jo", "visitor=jo")

    def test_units_load_in_any_letter_case(self):
        statuses = self.ask("span=d", "span=w", "span=m", "span=y")["statuses"]
        self.assertEqual([(status["currentLimit"], status["limitRemaining"]) for status in statuses],
                         [({"requestsPerUnit": 21, "unit": unit}, 20) for unit in ("DAY", "WEEK", "MONTH", "YEAR")])

    def test_the_largest_limit_is_not_unlimited(self):
        self.expect(f"OK: {2**32 - 4}/{2**32 - 1}", "vast=a", hitsAddend=3)

    def test_metric_options_change_no_answer_and_zeros_are_left_out(self):
        limit = {"name": "All probes", "requestsPerUnit": 22, "unit": "HOUR"}
        answer = self.ask("probe=a", descriptor("probe=b", hitsAddend=22), descriptor("canary=b", "bird=wren"),
                          "guest=owner", "none=a")
        self.assertEqual(timeless(answer), {"overallCode": "OVER_LIMIT", "statuses": [
            {"code": "OK", "currentLimit": limit, "limitRemaining": 21},
            {"code": "OK", "currentLimit": limit},
            {"code": "OVER_LIMIT", "currentLimit": {"unit": "HOUR"}},
            {"code": "OK", "limitRemaining": 2**32 - 1},
            {"code": "OK"}]})

    def test_share_threshold_merges_only_its_level(self):
        self.expect("OK: 7/8 6/8 7/8", descriptor("team=ops-a", "job=x"), descriptor("team=ops-b", "job=x"),
                    descriptor("team=ops-a", "job=y"))

    def test_unlimited_and_zero(self):
        self.expect("OK: unlimited", "guest=owner")
        self.expect("OK: 0/0", descriptor("guest=barred", hitsAddend=0))
        self.expect("OVER_LIMIT: over/0", "guest=barred", hitsAddend=2)
        self.expect("OVER_LIMIT: over/0", descriptor("guest=barred", hitsAddend=0))
        self.expect("OK: 7/10", descriptor("guest=barred", limit={"requestsPerUnit": 10, "unit": "HOUR"}))

    def test_denied_hits_count_and_a_look_tells_full_from_over(self):
        look = descriptor("guest=bob", hitsAddend=0)
        self.expect("OK: 3/3", look, hitsAddend=2)
        self.expect("OK: 0/3", "guest=bob", hitsAddend=3)
        self.expect("OK: 0/3", look)
        self.expect("OVER_LIMIT: over/3 499/500", "guest=bob", "bulk=bob")
        self.expect("OVER_LIMIT: over/3", look)

    def test_the_greatest_cost_does_not_wrap(self):
        for _ in range(3):
            self.expect("OVER_LIMIT: over/3", descriptor("guest=cy", hitsAddend=str(2**64 - 1)))
        self.expect("OVER_LIMIT: over/3", "guest=cy")

    def test_negative_hits_refund(self):
        self.expect("OVER_LIMIT: over/3", "guest=dan", hitsAddend=5)
        self.expect("OK: 0/3", descriptor("guest=dan", hitsAddend=1, isNegativeHits=True))
        self.expect("OK: 1/3", descriptor("guest=dan", hitsAddend=2, isNegativeHits=True))
        self.expect("OK: 3/3", descriptor("guest=dan", hitsAddend=50, isNegativeHits=True))
        self.expect("OK: 2/3", "guest=dan")

    def test_a_repeated_descriptor_is_charged_in_order_wherever_its_counter_is(self):
        for user in range(12):
            self.expect("OK: " + " ".join(f"{499 - i}/500" for i in range(40)), *[f"bulk=order-{user}"] * 40)

    def test_overrides(self):
        hourly = {"requestsPerUnit": 10, "unit": "HOUR"}
        self.expect("OK: 2/3 8/10 9/10", "guest=eve", descriptor("guest=eve", limit=hourly),
                    descriptor("guest=eve", limit={**hourly, "unit": "DAY"}))
        self.expect("OK: 9/10 2/3", descriptor("pass=eve", limit=hourly), "guest=eve2")
        status = self.ask(descriptor("any=x", limit={**hourly, "unitMultiplier": 6}))["statuses"][0]
        self.assertEqual(status["currentLimit"], {**hourly, "unitMultiplier": 6})
        self.assert_window(status, 6 * 3600)

    def test_replaces_holds_for_a_replacer_that_is_shadow_or_replaced(self):
        self.expect("OK: - 8/9", "guest=fay", "pass=fay")
        self.expect("OK: 0/1 - -", "fair=fay", "pass=fay", "guest=fay")
        self.expect("OK: 0/1 2/3", "fair=fay", "guest=fay")

    def test_quota_mode_denies_when_all_are_over(self):
        self.expect("OK: 0/1", "pool=a")
        self.expect("OK: over/1 0/1", "pool=a", "pool=b")
        self.expect("OVER_LIMIT: over/1 over/1 2/3", "pool=a", "pool=b", "guest=gil")

    def assert_window(self, status, window_s):
        self.assertAlmostEqual(int(status["durationUntilReset"][:-1]), window_s - time.time() % window_s, delta=30)

    def test_a_week_is_a_multiple_of_unix_time(self):
        self.assert_window(self.ask(descriptor("weekly=a", hitsAddend=0))["statuses"][0], 7 * 86400)
        self.assert_window(self.ask("weekly=a")["statuses"][0], 7 * 86400)

    def test_any_value_has_a_counter_of_its_own(self):
        values = ["x" * 60000 + "a", "x" * 60000 + "b", "owner\0", "a|b=c", "a%7Cb=c", "é" * 400, "\r\n"]
        for expected in ("OK: 2/3", "OK: 1/3"):
            for value in values:
                self.expect(expected, "guest=" + value)

    def test_scope_cap_and_durability(self):
        for key in ("loose", "strict", "durable"):
            for expected in ("OK: 1/2", "OK: 0/2", "OVER_LIMIT: over/2"):
                self.expect(expected, f"{key}=a")
            self.expect("OVER_LIMIT: over/2", descriptor(f"{key}=a", hitsAddend=0))
            self.expect("OK: 2/2", descriptor(f"{key}=b", hitsAddend=0))
            self.ask(descriptor(f"{key}=a", hitsAddend=9, isNegativeHits=True))
            self.expect("OK: 1/2", f"{key}=a")

    def test_a_native_domain_is_one_request_against_the_limits_file(self):
        native = {"domain": "native-" + self.domain}
        pay = ("USER=ann", descriptor(":path=/pay/" + "x" * 5000, "user=ignored"))
        self.expect("OK: 1/2 " + self.others[1], *pay, **native)
        self.expect("OK: 0/2 " + self.others[0], *pay, **native)
        status = self.ask(*pay, **native)["statuses"][0]
        self.assertEqual(status["currentLimit"], {"name": "per-user", "requestsPerUnit": 2, "unit": "HOUR"})
        self.assertEqual(status["code"], "OVER_LIMIT")
        self.assertAlmostEqual(int(status["durationUntilReset"][:-1]), 1800, delta=60)  # not the 3600 until it is full
        self.expect("OVER_LIMIT: over/2", descriptor("user=ann", "path=/pay", hitsAddend=0), **native)
        self.expect("OK: -", descriptor("user=ann", "path=/pay", isNegativeHits=True), **native)
        self.expect("OK: 0/2 " + self.others[0], *pay, **native)

    def test_a_native_domain_has_the_attributes_of_forward_auth(self):
        status = self.ask(f"remote_address={self.domain}", ":authority=A.Example.:8000", ":path=//x/../%6cogin;a?b",
                          domain="native-" + self.domain)["statuses"][0]
        self.assertEqual(status["currentLimit"],
                         {"name": "ip", "requestsPerUnit": 9, "unit": "SECOND", "unitMultiplier": 5400})


class OverGrpc(Rules, unittest.TestCase):
    domain, others = "grpc", ("-", "1")  # Envoy would name the policy once for each status with a limit

    @classmethod
    def setUpClass(cls):
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.connections = {node.name: stack.enter_context(connect(node)) for node in doors.nodes}

    def send(self, node, message):
        return self.connections[node.name].should_rate_limit(message)

    def test_refusals(self):
        self.assertEqual(self.send(doors.nodes[0], request("", "guest=a")), 2)
        self.assertEqual(self.ask(), 2)
        self.assertEqual(self.ask(*["none=1"] * 1025), 3)
        self.expect("OVER_LIMIT: - over", "guest=hal", descriptor("a=b", limit={"requestsPerUnit": 1}))
        self.expect("OVER_LIMIT: over", descriptor("a=b", limit={"unit": "YEAR", "unitMultiplier": 2}))
        denial = self.ask(*[f"key{i}=1" for i in range(32)], domain="native-grpc")
        self.assertIn(b"more than 32 attributes", denial["rawBody"])
        self.expect("OK: 2/3", "guest=hal")

    def test_the_most_descriptors(self):
        self.expect("OK:" + " 499/500" * 1024, *[f"bulk=most-{i}" for i in range(1024)])


class OverJson(Rules, unittest.TestCase):
    domain, others = "json", ("0/2", "1/2")

    def send(self, node, message):
        status, response = post_json(node, message)
        self.assertEqual(status, {"OK": 200, "OVER_LIMIT": 429}[response["overallCode"]])
        return response

    def test_spellings(self):
        self.expect("OK: 498/500", "bulk=spelt", hits_addend="2")
        self.expect("OK: 495/500", descriptor("bulk=spelt", hits_addend=3.0, limit=None), hitsAddend=None)
        self.expect("OK: 3/9", descriptor("bulk=spelt", limit={"requests_per_unit": 9, "unit": 4}))

    def test_refusals_name_their_cause(self):
        head = '{"domain": "json", "descriptors": '
        for body, cause in [("", "not valid JSON"), ("[]", "must be an object"), (head + "[]}", "no descriptors"),
                            (head + "{}}", "descriptors must be an array"), (head + "[null]}", "must be an object"),
                            (head + '[{"entries": [{"key": 1}]}]}', "key must be a string"),
                            (head + '[{"entries": [{"name\\r\\n": "a"}]}]}', 'unknown field "name??"'),
                            (head + '[{"hitsAddend": 1.5}]}', "hits_addend must be a whole number"),
                            (head + '[{"hitsAddend": 1, "hits_addend": 1}]}', "repeated field"),
                            (head + '[{"limit": {"unit": "hour"}}]}', "unit must be"),
                            (head + '[{}], "hitsAddend": -3}', "hits_addend must be a whole number"),
                            (head + '[{}], "priority": 2}', 'unknown field "priority"'),
                            ('{"domain": "json"}', "no descriptors"), ('{"descriptors": [{}]}', "domain"),
                            (head + '[{}], "hitsAddend": 4294967296}', "hits_addend must be a whole number")]:
            response = doors.nodes[0].fetch("/json", body, door="api")
            self.assertEqual(response.status, 400, body)
            self.assertIn(cause, response.text)

    def test_healthcheck(self):
        response = doors.nodes[0].fetch("/healthcheck", door="api")
        self.assertEqual((response.status, response.text), (200, "OK"))


if __name__ == "__main__":
    unittest.main()
