"""charge, refund, reset and report on real nodes: with several workers, in a region, and under global caps."""
import os
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

# Nothing drains, and no period is likely to end, while the test runs.
LIMITS = """
rules:
  - {name: staff, when: {staff: "true"}, action: allow}
limits:
  - {name: calls, key: [org], rate: 60 per 360d}
  - {name: tokens, key: [org], quota: 1000/year, cost: {from: tokens, default: 0}, warn_at: 80%}
  - {name: slots, key: [org], slots: 2, ttl: 1h, cost: 1}
  - {name: kept, key: [account], quota: 1000/year, durability: reserved}
  - name: login
    key: [user]
    when: {route: login}
    rate: 100 per 360d
    penalty: {within: 1h, on_status: [401], steps: [{after: 2, do: challenge, for: 1h}]}
  - {name: all-logins, when: {route: login}, rate: 10000 per 360d}
  - {name: retries, key: [caller], algorithm: retry_budget, retry_when: {retry: "1"}, ratio: 10%, min_retries: 3,
     window: 1h}
"""
ALGORITHMS = ("token_bucket", "fixed_window", "sliding_window", "sliding_log")
GLOBAL_LIMITS = case.limits_file(
    *(f"name: {name}, key: [user], algorithm: {name}, rate: 90 per 360d, scope: global, cap: loose"
      for name in ALGORITHMS),
    "name: quota, key: [user], quota: 90/year, scope: global, cap: loose",
    "name: bill, key: [account], quota: 90/month, anchor_day: {from: day}, scope: global, cap: loose",
    'name: retries, key: [caller], algorithm: retry_budget, retry_when: {retry: "1"}, ratio: 10%, min_retries: 3, '
    "window: 1h, scope: global, cap: loose",
    "name: backend, key: [service], quota: 90/year, scope: global")
KEYS = range(8)  # enough for every worker and node to own some counters


def left(node, **attributes):
    answer = node.ask("check", attributes=attributes, cost=0, peek=True)
    return {row["name"]: row["remaining"] for row in answer["limits"]} if "degraded" not in answer else None


class Adjustments:
    """For a case that has `nodes`."""

    def ask(self, method, **params):
        return self.dice.choice(self.nodes).ask(method, **params)

    def test_a_charge_goes_into_debt_once(self):
        for org in KEYS:
            first = self.ask("check", attributes={"org": org, "tokens": 900, "plan": None})
            self.assertEqual([row["remaining"] for row in first["limits"]], [59, 100, 1])
            self.assertTrue(first["warning"])
            for _ in range(3):
                self.assertEqual(self.ask("charge", attributes={"org": org, "tokens": 300}, limits=["tokens"],
                                          id=f"call-{org}"), {"charged": True})
            self.assertEqual(self.ask("check", attributes={"org": org})["decided_by"], "tokens")
            exempt = self.ask("check", attributes={"org": org, "staff": True})
            self.assertEqual((exempt["allowed"], exempt["decided_by"], exempt["reason"]), (True, "staff", "rule"))
            self.assertEqual(self.ask("refund", attributes={"org": org, "tokens": 250}, cost=1, age_ms=5),
                             {"refunded": True})
            self.assertEqual(left(self.nodes[0], org=str(org)), {"calls": 60, "tokens": 50, "slots": 1})

    def test_reports_lead_to_a_challenge_and_a_reset_ends_it(self):
        for user in KEYS:
            login = {"user": user, "route": "login"}
            for status in (200, 401, 401):
                self.assertTrue(self.ask("check", attributes=login)["allowed"])
                self.assertEqual(self.ask("report", attributes=login, status=status), {"reported": True})
            self.assertEqual(self.ask("check", attributes=login)["reason"], "challenge")
            self.assertEqual(self.ask("reset", attributes={"user": user}, limits=["login"]), {"reset": True})
            self.assertEqual(left(self.nodes[0], **login), {"login": 100, "all-logins": 10000 - 3 * (user + 1)})
            self.assertTrue(self.ask("check", attributes=login, peek=True)["allowed"])

    def test_a_reset_clears_both_counts_of_a_retry_budget(self):
        for caller in KEYS:
            first, retry = {"caller": caller}, {"caller": caller, "retry": "1"}
            self.assertTrue(self.ask("check", attributes=first, cost=100)["allowed"])
            self.assertTrue(self.ask("check", attributes=retry, cost=12)["allowed"])
            self.assertEqual(left(self.nodes[0], **retry), {"retries": 1})
            self.ask("reset", attributes=retry if caller % 2 else first, limits=["retries"])
            self.assertEqual(left(self.nodes[0], **retry), {"retries": 3})

    def test_a_throttle_key_is_refunded_and_reset(self):
        for key in KEYS:
            rule = {"key": f"k{key}", "rate": "10 per 360d", "algorithm": "fixed_window"}
            self.assertTrue(self.ask("throttle", cost=8, **rule)["allowed"])
            self.assertFalse(self.ask("throttle", cost=3, count_denied=True, **rule)["allowed"])
            refund = self.ask("refund", cost=5, **rule)
            self.assertEqual((refund["refunded"], refund["limits"][0]["remaining"]), (True, 4))
            self.assertEqual([self.ask("reset", key=rule["key"])["reset"] for _ in range(2)], [True, False])
            self.assertEqual(self.ask("throttle", peek=True, **rule)["limits"][0]["remaining"], 10)
        self.assertEqual(self.ask("throttle", key="closed", rate="0/s")["retry_after_ms"], -1)

    def test_a_mistake_is_named_and_changes_nothing(self):
        for method, params, words in (("charge", {"limits": ["calls", "tokns"]}, "NOT_FOUND.*tokns"),
                                      ("reset", {"limits": ["login"]}, "INVALID_ARGUMENT.*user"),
                                      ("charge", {"attributes": {"org": "typo", "tokens": "many"}},
                                       "INVALID_ARGUMENT.*tokens")):
            with self.assertRaisesRegex(rpc.Refused, words):
                self.ask(method, **{"attributes": {"org": "typo"}, **params})
        self.assertEqual(left(self.nodes[0], org="typo")["calls"], 60)


def start_region(cls, size, workers):
    folder = cls.enterClassContext(tempfile.TemporaryDirectory())
    region = cluster.Cluster(case.OPTIONS.build, folder, LIMITS, size,
                             deadline=cluster.COUNTING_DEADLINE, workers=workers)
    cls.nodes = cls.enterClassContext(region).start().nodes


class Workers(Adjustments, case.Case):
    @classmethod
    def setUpClass(cls):
        start_region(cls, size=1, workers=3)

    def restart(self, end):
        end()
        self.nodes[0].start().cluster.settle()

    def test_charges_and_resets_are_stored(self):
        node = self.nodes[0]
        for key in KEYS:
            node.ask("charge", attributes={"org": f"o{key}", "account": key, "tokens": 5000}, cost=2000)
        self.restart(node.stop)
        for key in KEYS:
            self.assertFalse(node.ask("check", attributes={"org": f"o{key}"}, cost=0)["allowed"])
            node.ask("reset", attributes={"org": f"o{key}", "account": key}, limits=["calls", "tokens", "kept"])
        self.restart(node.stop)
        for key in KEYS:
            self.assertEqual(left(node, org=f"o{key}", account=key),
                             {"calls": 60, "tokens": 1000, "slots": 2, "kept": 1000})
            node.ask("charge", attributes={"account": key}, cost=1500)
        self.restart(node.kill)
        for key in KEYS:
            self.assertEqual(left(node, account=key), {"kept": 0})


class Region(Adjustments, case.Case):
    @classmethod
    def setUpClass(cls):
        start_region(cls, size=3, workers=1)


class Regions(case.Case):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        world = regions.World(case.OPTIONS.build, folder, GLOBAL_LIMITS, names=("eu", "us"), size=1)
        cls.enterClassContext(world).start()
        cls.eu, cls.us = world.nodes("eu")[0], world.nodes("us")[0]
        cluster.until("the regions are linked", lambda: all(
            (loose := node.ask("status")["loose"]) and loose["share_percent"] == 100 and
            all(region["up"] for region in loose["regions"]) for node in (cls.eu, cls.us)))

    def await_left(self, expected, attributes):
        for node in (self.eu, self.us):
            cluster.until(f"{node.region} has {expected} left",
                          lambda node=node: set(left(node, **attributes).values()) == {expected})

    def test_other_regions_follow_under_a_loose_cap(self):
        ann, names = {"user": "ann"}, [*ALGORITHMS, "quota"]
        self.eu.ask("charge", attributes=ann, cost=120)
        self.await_left(0, ann)
        self.assertFalse(self.us.ask("check", attributes=ann, cost=0)["allowed"])
        self.eu.ask("refund", attributes=ann, cost=50, age_ms=1)
        self.await_left(20, ann)
        self.us.ask("reset", attributes=ann, limits=names)
        self.await_left(90, ann)
        self.assertTrue(self.eu.ask("check", attributes=ann, cost=40)["allowed"])
        self.await_left(50, ann)

    def test_a_reset_clears_usage_that_was_not_reported(self):
        light = {"user": "cy", "account": "cy", "day": 15}
        self.assertTrue(self.eu.ask("check", attributes=light, cost=2)["allowed"])
        self.assertEqual(self.us.ask("reset", attributes={"user": "cy", "account": "cy"},
                                     limits=[*ALGORITHMS, "quota", "bill"]), {"reset": True})
        self.await_left(90, light)
        self.assertTrue(self.eu.ask("check", attributes=light, cost=40)["allowed"])
        self.await_left(50, light)

    def test_resets_in_both_regions_free_once(self):
        dee = {"user": "dee"}
        self.eu.ask("charge", attributes=dee, cost=90)
        self.await_left(0, dee)
        for node in (self.eu, self.us):
            node.ask("reset", attributes=dee, limits=[*ALGORITHMS, "quota"])
        # Usage in the region of the later reset is not cleared by either.
        self.assertTrue(self.us.ask("check", attributes=dee, cost=60)["allowed"])
        self.await_left(30, dee)

    def test_a_reset_clears_both_counts_of_a_loose_retry_budget(self):
        retry = {"caller": "web", "retry": "1"}
        self.assertTrue(self.eu.ask("check", attributes={"caller": "web"}, cost=100)["allowed"])
        self.assertTrue(self.eu.ask("check", attributes=retry, cost=12)["allowed"])
        self.await_left(1, retry)
        self.us.ask("reset", attributes={"caller": "web"}, limits=["retries"])
        self.await_left(3, retry)

    def test_a_strict_cap_refuses_what_would_break_its_bound(self):
        both = {"service": "db", "user": "bob"}
        for method, params in (("charge", {}), ("reset", {"limits": ["quota", "backend"]})):
            with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT.*backend.*strict global cap"):
                self.eu.ask(method, attributes=both, **params)
        self.assertEqual(left(self.eu, user="bob")["quota"], 90)
        self.assertEqual(self.eu.ask("charge", attributes=both, limits=["quota"]), {"charged": True})


if __name__ == "__main__":
    case.main()
