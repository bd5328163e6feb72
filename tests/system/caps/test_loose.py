"""Loose caps on three regions of real nodes with two workers each, 40 ms apart. Waits for conditions, not for times."""
import os
import pathlib
import signal
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import far  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

# Nothing drains, and no period is likely to end, while the test runs.
RULES = {name: {"algorithm": name, "rate": "90 per 360d"}
         for name in ("token_bucket", "gcra", "leaky_bucket", "fixed_window", "sliding_window", "sliding_log")}
RULES["quota"] = {"algorithm": "quota", "quota": "90/month"}
RULES["concurrency"] = {"algorithm": "concurrency", "slots": 90, "ttl": "1h"}
KINDS = [*RULES, "throttle"]
USERS = 8


def limit(kind, prefix="", **more):
    return {"name": prefix + kind.replace("_", "-"), "key": [prefix + kind], **RULES[kind], "scope": "global",
            "cap": "loose", **more}


def call(kind, user, cost):
    if kind == "throttle":
        return "throttle", {"key": user, "rate": "90 per 360d", "cost": cost, "scope": "global", "cap": "loose"}
    return "check", {"attributes": {kind: user}, "cost": cost}


def is_linked(node):
    loose = node.ask("status")["loose"]
    return loose and loose["share_percent"] == 100 and all(region["up"] for region in loose["regions"])


class Loose(case.Case):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        limits = [*map(limit, RULES), limit("quota", "whole-", on_partition="whole")]
        cls.world = far.World(case.OPTIONS.build, folder, f"limits: {limits}\n", delay="40ms",
                              deadline=cluster.COUNTING_DEADLINE)
        for node in cls.world.all:
            node.configure(node={"workers": 2})
        cls.enterClassContext(cls.world)

    def setUp(self):
        self.assertEqual(self.world.all[0].ask("status")["shards"], 2)
        cluster.until("all regions are linked", lambda: all(map(is_linked, self.world.all)))

    def ask(self, region, kinds, cost):
        client = self.world.nodes(region)[0].client()
        try:
            return client.ask_all([call(kind, f"{self.id()}-{i}", cost) for kind in kinds for i in range(USERS)])
        finally:
            client.close()

    def spend(self, region, cost, kinds=KINDS):
        self.assertEqual(case.admitted(self.ask(region, kinds, cost)), len(kinds) * USERS)

    def remaining(self, region, kind, key="remaining"):
        return {answer["limits"][0].get(key) if isinstance(answer, dict) and "degraded" not in answer else None
                for answer in self.ask(region, [kind], 0)}

    def await_remaining(self, expected, kinds=KINDS, key="remaining"):
        for region, kind in ((region, kind) for region in self.world.names for kind in kinds):
            try:
                cluster.until("counts agree",
                              lambda region=region, kind=kind: self.remaining(region, kind, key) == {expected})
            except AssertionError:
                self.fail(f"{kind} in {region} has {self.remaining(region, kind, key)} left, not {expected}")

    def test_the_whole_limit_is_available_anywhere_and_spent_everywhere(self):
        self.spend("eu", 80)
        self.await_remaining(10)
        self.spend("us", 10)
        self.await_remaining(0)
        self.assertEqual(case.admitted(self.ask("ap", KINDS, 1)), 0)
        self.assertGreater(self.world.nodes("eu")[0].metrics()["headroom_loose_reports_sent_total"], 0)

    def test_a_partition_shares_what_is_left_and_healing_restores_the_real_count(self):
        kinds = [*KINDS, "whole-quota"]
        self.world.local("cut", "ap")
        self.addCleanup(self.world.local, "heal", "ap")
        cluster.until("the cut is noticed", lambda: all(
            node.ask("status")["loose"]["share_percent"] == (33 if node.region == "ap" else 66)
            for node in self.world.all))
        self.spend("ap", 20, kinds)
        self.spend("eu", 10, kinds)
        for kind in kinds:
            self.assertEqual(self.remaining("ap", kind), {70 if kind == "whole-quota" else 30}, kind)
            self.assertEqual(self.remaining("eu", kind), {80 if kind == "whole-quota" else 75}, kind)
        self.world.local("heal", "ap")
        self.await_remaining(60, kinds)

    def test_usage_survives_a_hand_over_and_the_loss_of_all_stores_of_a_region(self):
        self.spend("us", 30)
        self.spend("eu", 1)  # too little to be reported at once
        first, second = self.world.nodes("eu")
        first.process.send_signal(signal.SIGTERM)
        self.assertEqual(first.process.wait(far.END_S_MAX), 0)
        first.process = None
        self.await_remaining(59)
        second.kill()
        for node in (first, second):
            os.rename(os.path.join(self.world.folder, node.name), os.path.join(self.world.folder, f"{node.name}.lost"))
            node.start()
        self.await_remaining(59, [kind for kind in KINDS if kind != "concurrency"])
        self.await_remaining(60, ["concurrency"])  # the region's leases are gone

    def put_everywhere(self, kinds, prefix, cap):
        for kind in kinds:
            stored = self.world.all[0].ask("limits.put", **limit(kind, prefix, cap=cap))
            cluster.until("all nodes have the limit",
                          lambda stored=stored: all(stored in node.ask("limits.list") for node in self.world.all))
        cluster.until("the epoch is adopted", lambda: all(map(regions.knows_its_past, self.world.all)))

    def test_changing_cap_keeps_what_was_spent(self):
        names = ["token_bucket", "fixed_window", "sliding_window", "quota", "concurrency"]
        kinds = [f"to-loose-{name}" for name in names]
        self.put_everywhere(names, "to-loose-", "strict")
        self.await_remaining(30, kinds, "region_remaining")
        self.spend("eu", 8, kinds)
        self.spend("eu", 2, kinds)
        self.spend("us", 5, kinds)
        self.put_everywhere(names, "to-loose-", "loose")
        self.await_remaining(75, kinds)

        kinds = [f"to-strict-{name}" for name in names]
        self.put_everywhere(names, "to-strict-", "loose")
        for region in self.world.names:
            self.spend(region, 6, kinds)
        self.await_remaining(72, kinds)
        self.put_everywhere(names, "to-strict-", "strict")
        self.await_remaining(24, kinds, "region_remaining")
        self.spend("ap", 2, kinds)
        self.put_everywhere(names, "to-strict-", "loose")
        self.await_remaining(70, kinds)

        kinds.pop()  # leases stay in their region
        self.spend("eu", 70, kinds)
        self.await_remaining(0, kinds)
        self.put_everywhere(names, "to-strict-", "strict")
        for region in self.world.names:
            self.assertEqual(case.admitted(self.ask(region, kinds, 1)), 0)

    def test_misplaced_keys_are_refused(self):
        loose = {"scope": "global", "cap": "loose"}
        for keys, error in (({"cap": "loose"}, "cap needs .?scope: global"),
                            ({"scope": "global", "cap": "soft"}, "strict.*loose"),
                            ({"scope": "global", "on_partition": "whole"}, "on_partition needs .?cap: loose"),
                            ({**loose, "on_partition": "half"}, "share.*whole")):
            with self.assertRaisesRegex(rpc.Refused, error):
                self.world.all[0].ask("throttle", key="k", rate="1/s", **keys)
            with self.assertRaisesRegex(rpc.Refused, error):
                self.world.all[0].ask("limits.put", name="bad", algorithm="gcra", rate="1/s", **keys)
        with self.assertRaisesRegex(rpc.Refused, 'slack needs "cap: strict"'):
            self.world.all[0].ask("limits.put", **limit("gcra", slack="5%"))

    def test_config_check_suggests_observed_for_a_keyed_loose_cap(self):
        file = pathlib.Path(self.world.folder, "suggest.yaml")
        for one, is_suggested in ((limit("gcra"), True), (limit("gcra", on_partition="observed"), False),
                                  (limit("gcra", on_partition="whole"), False),
                                  ({"name": "all", **RULES["gcra"], "scope": "global", "cap": "loose"}, False)):
            file.write_text(f"limits: {[one]}\n", encoding="utf-8")
            notes = self.world.headroom("config", "check", str(file))
            self.assertEqual("on_partition: observed" in notes, is_suggested)

    def test_config_check_suggests_loose_for_a_keyed_strict_cap(self):
        file = pathlib.Path(self.world.folder, "suggest.yaml")
        for one, is_suggested in ((limit("gcra", cap="strict"), True), (limit("gcra"), False),
                                  ({"name": "all", **RULES["gcra"], "scope": "global"}, False)):
            file.write_text(f"limits: {[one]}\n", encoding="utf-8")
            self.assertEqual("consider cap: loose" in self.world.headroom("config", "check", str(file)), is_suggested)
        file.write_text("limits: [{name: a, key: customer, rate: 5/s, scope: global}]\n", encoding="utf-8")
        self.assertRegex(self.world.headroom("config", "check", str(file)),
                         "a is a strict cap, the default for a global limit without cap, .* consider cap: loose")


if __name__ == "__main__":
    case.main()
