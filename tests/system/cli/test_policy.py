"""The policy language in the commands that need no node: test, replay and explain."""
import json
import os

import cli

FOLDER = os.path.join(cli.SOURCE, "tests", "system", "cli", "policy")
LIMITS = os.path.join(FOLDER, "limits.yaml")
SAAS = os.path.join(cli.SOURCE, "docs", "examples", "saas", "limits.yaml")


def lines(*ops):
    return "".join(json.dumps({"at": "2024-01-01T00:00:00Z", **op}) + "\n" for op in ops).encode()


class Tables(cli.Case):
    def test_every_need_is_met(self):
        self.assertRegex(self.prints("test", os.path.join(FOLDER, "cases.yaml")), r"^(\d+) tests, \1 passed, 0 failed")

    def test_differences_name_rules_reasons_and_results(self):
        self.write("cases.yaml", f"""limits: {LIMITS}
tests:
  - name: n
    steps:
      - {{attributes: {{route: payments.x}}, expect: {{decided_by: partners, reason: null, warning: true}}}}
      - {{op: charge, attributes: {{nothing: x}}, expect: {{charged: true}}}}
      - {{attributes: {{trial: t}}, expect: {{limits: {{nobody: {{mode: enforce}}}}}}}}
""")
        differences = self.prints("test", "cases.yaml", status=1).splitlines()[:-1]
        self.assertEqual([line.split(": ", 2)[2] for line in differences],
                         ["decided_by: wanted partners, got critical", "reason: wanted null, got rule",
                          "warning: wanted true, got false", "charged: wanted true, got false",
                          "limits.nobody.mode: wanted enforce, got shadow"])


class Replay(cli.Case):
    OPS = lines({"op": "lists.add", "name": "partners", "values": [8], "ttl": "1h"},
                {"attributes": {"api_key": 8}},
                {"op": "lists.remove", "name": "partners", "values": ["8"]},
                {"op": "signals.set", "name": "cpu", "value": 80.5},
                {"op": "charge", "attributes": {"client": "c"}, "cost": 9, "limits": ["ladder"]},
                {"op": "refund", "attributes": {"client": "c"}, "cost": 1, "age_ms": 0},
                {"attributes": {"client": "c"}},
                {"op": "report", "attributes": {"client": "c"}, "status": "timeout"},
                {"op": "reset", "attributes": {"client": "c"}, "limits": ["ladder"]})

    def test_each_op_is_answered_as_its_method_is(self):
        self.assertEqual(self.prints("replay", "--limits", LIMITS, stdin=self.OPS).splitlines(), [
            '{"added":true}',
            '{"allowed":true,"action":"allow","decided_by":"partners","reason":"rule","retry_after_ms":0,"delay_ms":0,'
            '"limits":[]}',
            '{"removed":true}', '{"set":true}', '{"charged":true}', '{"refunded":true}',
            '{"allowed":true,"action":"allow","decided_by":null,"warning":true,"warning_percent":80,'
            '"retry_after_ms":0,"delay_ms":0,'
            '"limits":[{"name":"ladder","allowed":true,"mode":"enforce","limit":10,"remaining":1,"retry_after_ms":0,'
            '"reset_after_ms":86400000}]}',
            '{"reported":true}', '{"reset":true}'])

    def test_the_summary_counts_rules_and_ops(self):
        summary = json.loads(self.prints("replay", "--limits", LIMITS, "--summary", "--json", stdin=self.OPS))
        self.assertEqual([(rule["name"], rule["admitted"]) for rule in summary["rules"]],
                         [("partners", 1), ("read-only", 0), ("critical", 0)])
        self.assertEqual((summary["total"]["asked"], summary["other_ops"]), (2, 7))
        self.assertRegex(self.prints("replay", "--limits", LIMITS, "--summary", stdin=self.OPS),
                         r"\npartners +rule +1 +1 +0  -\n")

    def test_what_a_node_would_refuse_stops_it(self):
        for message, op in [
            ("limit llm-tokens: attribute tokens gives the cost, but is missing", {"attributes": {"llm": "a"}}),
            ('the limits file has no gauge named "payments"', {"op": "signals.set", "name": "payments", "value": 1}),
            ('the limits file has no list named "tor"', {"op": "lists.add", "name": "tor", "values": ["a"]}),
        ]:
            self.fails(2, f"{message} (standard input:1)", "replay", "--limits", LIMITS, stdin=lines(op))


class Decisions(cli.Case):
    def answers(self, limits, *ops):
        """Of the checks. An op's `at` is in seconds."""
        self.write("l.yaml", limits)
        text = "".join(json.dumps({"at_us": (1704067200 + op.pop("at", 0)) * 10**6, **op}) + "\n" for op in ops)
        answers = map(json.loads, self.prints("replay", "--limits", "l.yaml", stdin=text.encode()).splitlines())
        return [answer for answer in answers if "allowed" in answer]

    def test_any_spelling_edits_a_list_for_a_normalized_attribute(self):
        limits = """attributes: {both: {fold_case: true, trim: true}, fold: {fold_case: true}, trim: {trim: true}}
lists: {l: [Bob@X.com, ann@x.com, " pad "]}
rules: [%s]
limits: []
""" % ", ".join(f"{{name: {name}, when: {{{name}: {{in: l}}}}, action: deny}}"
                for name in ("both", "fold", "trim", "exact"))
        for edits, value, banned_for in [
            ([], "pad", "both trim"),
            (["-bob@x.com", "-Bob@X.com"], "bob@x.com", ""),
            (["-Ann@x.com"], "ann@x.com", "trim exact"),
            (["- ann@x.com "], "ann@x.com", "fold exact"),
            (["+Eve", "-eve"], "Eve", "trim exact"),
            (["-eve", "+Eve "], "eve", "both"),
            (["+ÉVA"], "éva", "both fold"),
            (["+éva", "-ÉVA"], "éva", "trim exact"),
        ]:
            for at in 0, 30 * 86400:
                ops = [{"op": "lists.add" if edit[0] == "+" else "lists.remove", "name": "l", "values": [edit[1:]]}
                       for edit in edits]
                ops += [{"at": at, "attributes": {name: value}} for name in ("both", "fold", "trim", "exact")]
                denials = [answer["decided_by"] for answer in self.answers(limits, *ops) if not answer["allowed"]]
                self.assertEqual(denials, banned_for.split(), (edits, at))

    def test_the_default_burst_is_the_written_amount_rounded_up(self):
        for rate, burst, wait_ms in ("16.67/s", 17, 60), ("0.99/s", 1, 1011), ("0.5/s", 1, 2000), ("1.5k/s", 1500, 1):
            for numbers in f"rate: {rate}", f"rate: 7/h, overrides: [{{when: {{p: x}}, rate: {rate}}}]":
                first, second = self.answers(f"limits: [{{name: a, {numbers}}}]",
                                             {"attributes": {"p": "x"}, "cost": burst}, {"attributes": {"p": "x"}})
                self.assertEqual((first["allowed"], first["limits"][0]["limit"], second["retry_after_ms"]),
                                 (True, burst, wait_ms), numbers)

    def test_an_empty_key_does_not_satisfy_require_limit(self):
        limits = """attributes: {k: {trim: true}}
rules: [{name: keyed, when: {route: pay}, action: require_limit}]
limits: [{name: a, key: k, rate: 2/h}, {name: b, key: [org, user], rate: 9/h}]
"""
        requests = [{"k": ""}, {"k": " "}, {"org": "o", "user": ""}, {"k": "x"}, {"k": "", "org": "o", "user": "u"},
                    {"k": "", "route": "other"}, {"k": "", "org": "o", "user": "u"}]
        answers = self.answers(limits, *({"attributes": {"route": "pay", **request}} for request in requests))
        self.assertEqual([answer["decided_by"] for answer in answers], ["keyed"] * 3 + [None] * 3 + ["a"])
        self.assertIn("\ndenied by rule keyed: each enforced limit has an empty value in its key\n",
                      self.prints("explain", "--limits", "l.yaml", "route=pay", "k="))
        self.assertNotIn("denied", self.prints("explain", "--limits", "l.yaml", "route=pay", "k=", "org=o", "user=u"))

    def test_only_an_admitted_request_slows_the_refill(self):
        for count_denied, plan, spent, left in [("false", "day", 200, 100), ("false", "closed", 200, 100),
                                                ("true", "day", 200, 99), ("false", "day", 9, 190)]:
            limits = f"""limits:
  - {{name: a, rate: 10/s, count_denied: {count_denied}, overrides: [{{when: {{plan: closed}}, rate: 0/s}},
     {{when: {{plan: pro}}, rate: 100/s, burst: 200}}, {{when: {{plan: day}}, rate: 10/day}}]}}
"""
            _, slower, later = self.answers(limits, {"attributes": {"plan": "pro"}, "cost": spent},
                                            {"attributes": {"plan": plan}},
                                            {"at": 1, "attributes": {"plan": "pro"}, "cost": 0})
            self.assertEqual((slower["allowed"], later["limits"][0]["remaining"]), (spent == 9, left), plan)

    def test_charge_and_refund_use_a_limits_own_cost_and_say_so(self):
        limits = "limits: [{name: plain, rate: 100/h}, {name: own, rate: 100/h, cost: {from: n}}]"
        answer, = self.answers(limits, {"op": "charge", "attributes": {"n": 50}, "cost": 9},
                               {"op": "refund", "attributes": {"n": 20}, "cost": 2},
                               {"attributes": {"n": 0}, "cost": 0})
        self.assertEqual([row["remaining"] for row in answer["limits"]], [93, 70])
        for command in "charge", "refund":
            self.assertIn("A limit with its own cost computes the amount from the attributes",
                          " ".join(self.prints(command, "--help").split()))


class Explain(cli.Case):
    def test_an_amount_is_shown_with_its_source(self):
        def explain(*more):
            return self.prints("explain", "--limits", SAAS.replace("saas", "own-amounts"), "api_key=a", *more)

        self.assertIn("  amount from rpm: not given\n", explain())
        self.assertIn("  amount from rpm: limit 100, 600 per 1m\n", explain("rpm=600"))
        self.assertIn("  amount from rpm, at its max: limit 1667, 10000 per 1m\n", explain("rpm=1M"))
        self.assertRegex(explain("rpm=600", "--json"), '"amount": ?600, ?"limit": ?100')

    def test_max_wait_shows_at_the_buckets(self):
        self.write("l.yaml", "limits: [{name: all, rate: 9/s}, {name: own, key: [k], rate: 1/s, borrow_from: all},"
                             " {name: leaky, algorithm: leaky_bucket, rate: 1/s}, {name: day, quota: 9/day}]")
        explain = "explain", "--limits", "l.yaml", "k=a"
        for option, waits in [([], [None] * 4), (["--max-wait", "2s"], [2000, 2000, 2000, None]),
                              (["--max-wait", "0s"], [None, None, 0, None])]:
            limits = json.loads(self.prints(*explain, *option, "--json"))["limits"]
            self.assertEqual([limit.get("max_wait_ms") for limit in limits], waits)
        self.assertRegex(self.prints(*explain, "--max-wait", "250ms"),
                         r"\Aall: touched\n.*\n  delays for at most 250ms\nown: touched\n.*\n.*\n"
                         r"  delays for at most 250ms, but only without its lender\n")

    def test_text_shows_the_rules_cost_and_override(self):
        text = self.prints("explain", "--limits", SAAS, "org=acme", "plan=pro", "route=batch", "items=7")
        self.assertEqual(text, """\
attributes:
  org is "acme"
  plan is "pro"
  route is "batch"
  items is "7"
rule internal: does not match
  when org is in the list "internal": fails, it is "acme"
rule suspended: does not match
  when org is in the list "suspended": fails, it is "acme"
requests: touched
  key org: it is "acme"
  cost 7
  override 2: limit 200, 100 per 1s
    when plan is "pro": holds, it is "pro"
monthly: touched
  key org: it is "acme"
  override 2: limit 100000
    when plan is "pro": holds, it is "pro"
  warns at 80%
touched: 2 of 2 limits
""")

    def test_text_shows_spellings_canaries_penalties_and_verdicts(self):
        for request, shown in [
            ("ip=2001:DB8::1", '  ip is "2001:db8::1", sent as "2001:DB8::1", keyed as "2001:db8::/64"\n'),
            ("trial=t", "  canary of 0%: shadow for this key\n"),
            ("client=c", "  penalty after 5 strikes within 10m: reduce to 50% for 5m\n"),
            ("llm=a", "  the request is invalid: limit llm-tokens: attribute tokens gives the cost, but is missing\n"),
            ("api_key=k7", "\nallowed by rule partners\n"),
            ("route=payments.x", "\ndenied by rule critical: no enforced limit applies\n"),
        ]:
            self.assertIn(shown, self.prints("explain", "--limits", LIMITS, request))

    def test_json_has_the_same(self):
        told = json.loads(self.prints("explain", "--limits", LIMITS, "--json", "ip=[2001:db8::1]:80", "org=o",
                                      "plan=pro", "billing_day=15", "route=payments.x", "api_key=k", "trial=t"))
        limits = {limit["name"]: limit for limit in told["limits"]}
        self.assertEqual((told["attributes"]["ip"], told["keys"]["ip"]), ("2001:db8::1", "2001:db8::/64"))
        self.assertEqual(told["rule"], {"name": "critical", "action": "require_limit"})
        self.assertEqual([limits["monthly"][key] for key in ("override", "limit", "anchor_day")], [1, 1000, 15])
        self.assertEqual((limits["weighted"]["cost"], limits["nobody"]["mode"]), (1, "shadow"))


if __name__ == "__main__":
    cli.main()
