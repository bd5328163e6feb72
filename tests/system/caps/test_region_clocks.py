"""All wall clocks of one region step, or are wrong from its start."""
import json
import os
import re
import sys
import time

for folder in "region", "upgrade":
    sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", folder))
import case
import cluster
import regions
import releases
import scrape
import wall_clock

LIMITS = """lists: {banned: {values: []}}
rules:
  - {name: banned, when: {caller: {in: banned}}, action: deny}
limits:
  - {name: loose, key: [loose], quota: 100/month, scope: global, cap: loose}
  - {name: strict, key: [strict], quota: 100/month, scope: global, cap: strict}
  - {name: regional, key: [regional], quota: 100/month}
  - {name: noticed, key: [noticed], quota: 100/month, warn_at: 50%}
"""
KINDS = ("loose", "strict", "regional")
CUSTOMERS = 30
DAY_S = 86_400
STEP_S = 32 * DAY_S
STEP_LASTS_S = 5


def clock_problems(node):
    return [problem["what"] for problem in node.ask("status")["problems"] if problem["kind"] == "clock_wrong"]


class Regions(case.Case):
    def start(self, names=("eu", "us"), size=1, old=(), offsets_s=None, workers=1):
        """Each region has a real clock of its own, in `clocks`."""
        world = regions.World(case.OPTIONS.build, self.folder, LIMITS, names, size,
                              deadline=cluster.COUNTING_DEADLINE, workers=workers)
        self.world = self.enterContext(world)
        self.clocks = {name: wall_clock.WallClock(case.OPTIONS.build, self.folder, (offsets_s or {}).get(name, 0))
                       for name in names}
        for name, region in world.regions.items():
            if name in old:
                releases.install(region, releases.released("level-five"))
            for node in region.nodes:
                node.environment = self.clocks[name].environment
                world.write(node, more="chaos: true")
        world.start()
        self.eu, self.us = world.nodes("eu")[0], world.nodes("us")[0]

    def step_by_rpc(self, name, offset_s):
        for node in self.world.nodes(name):
            node.ask("chaos.clock", wall_offset_ms=offset_s * 1000)

    def step_real_clock(self, name, offset_s):
        self.clocks[name].set(offset_s)

    def spend(self, name, kind, group):
        """Each customer asks for 10 units, 12 times. Returns the units that each got."""
        nodes = self.world.nodes(name)
        calls = [(i % len(nodes), "check", case.check({kind: f"{group}{i % CUSTOMERS}"}, 10))
                 for i in range(12 * CUSTOMERS)]
        answers = self.pool(nodes).ask_all(calls)
        return [10 * sum(answer["allowed"] for answer in answers[i::CUSTOMERS]) for i in range(CUSTOMERS)]

    def await_spent(self, node, group):
        cluster.until(f"{node.region} knows that the loose quotas are spent",
                      lambda: all(node.ask("check", attributes={"loose": f"{group}{i}"}, peek=True)["limits"][0]
                                  ["remaining"] == 0 for i in range(CUSTOMERS)))

    def is_banned(self, caller):
        return all(not node.ask("check", attributes={"caller": caller})["allowed"]
                   for name in self.world.names for node in self.world.nodes(name))

    def goes_by(self, node, offset_s):
        """Whether a new counter's month ends when it would by a clock that is so far ahead."""
        row = node.ask("check", attributes={"regional": f"probe{time.monotonic_ns()}"})["limits"][0]
        ends_at = time.time() + offset_s + row["reset_after_ms"] / 1000
        end = time.gmtime(ends_at + 30)
        return (end.tm_mday, end.tm_hour, end.tm_min) == (1, 0, 0)

    def await_report(self, node, pattern):
        cluster.until(f"{node.region} reports: {pattern}",
                      lambda: any(re.search(pattern, what) for what in clock_problems(node)))

    def await_no_report(self):
        cluster.until("no clock is reported", lambda: not any(clock_problems(node) for name in self.world.names
                                                              for node in self.world.nodes(name)))

    def check_that_a_step_changes_nothing(self, step):
        first = {kind: self.spend("us", kind, "old") for kind in KINDS}
        self.assertEqual(first["loose"] + first["regional"], [100] * 2 * CUSTOMERS)
        self.await_spent(self.eu, "old")
        self.eu.ask("lists.add", name="banned", values=["before"], ttl="1h")
        self.eu.ask("overrides.set", limit="regional", attributes={"regional": "raised"}, amount=500, ttl="1h")
        cluster.until("the ban has arrived", lambda: self.is_banned("before"))
        cluster.until("the override has arrived", lambda: case.remaining(self.us, {"regional": "raised"}) == 500)

        step("us", STEP_S)
        ends_at = time.monotonic() + STEP_LASTS_S
        self.await_report(self.us, rf"region us have stepped {STEP_S} s ahead of its time")
        self.await_report(self.eu, r"region us are 276(4799|4800) s ahead of the time of eu")
        during = {kind: (self.spend("us", kind, "old"), self.spend("us", kind, "new")) for kind in KINDS}
        self.us.ask("lists.add", name="banned", values=["brief"], ttl="1s")
        self.eu.ask("lists.add", name="banned", values=["during"], ttl="1h")
        cluster.until("the second ban has arrived", lambda: self.is_banned("during"))
        time.sleep(max(0, ends_at - time.monotonic()))
        self.assertTrue(self.is_banned("before") and self.is_banned("during"))
        self.assertEqual(case.remaining(self.us, {"regional": "raised"}), 500)
        step("us", 0)
        self.await_no_report()

        for kind in "loose", "regional":
            self.assertEqual(during[kind], ([0] * CUSTOMERS, [100] * CUSTOMERS), kind)
            self.assertEqual(self.spend("us", kind, "new"), [0] * CUSTOMERS, kind)
        self.await_spent(self.eu, "new")
        for group, earlier in ("old", [first["strict"], during["strict"][0]]), ("new", [during["strict"][1]]):
            later = [self.spend(name, "strict", group) for name in self.world.names]
            totals = [sum(units) for units in zip(*earlier, *later)]
            self.assertTrue(all(0 < total <= 100 for total in totals), totals)
        self.assertTrue(self.is_banned("before"))
        cluster.until("the brief ban is over", lambda: self.eu.ask("check", attributes={"caller": "brief"})["allowed"])

    def check_that_steps_of_all_nodes_are_in_force_at_once(self):
        nodes = [node for name in self.world.names for node in self.world.nodes(name)]
        for offset_s in STEP_S + DAY_S // 2, 2 * STEP_S + DAY_S // 4, 3 * STEP_S + DAY_S // 8:
            for node in self.dice.sample(nodes, len(nodes)):
                self.assertEqual(node.ask("chaos.clock", wall_offset_ms=offset_s * 1000), {"set": True})
            self.assertEqual([self.goes_by(node, offset_s) for node in nodes], [True] * len(nodes))


class Steps(Regions):
    def test_a_step_of_the_real_clock_changes_nothing(self):
        self.start()
        self.check_that_a_step_changes_nothing(self.step_real_clock)

    def test_a_step_repeats_no_notice(self):
        def noticed():
            lines = self.us.ask("audit.search", kind="thresholds", count=100)["lines"]
            return sorted(json.loads(line)["remaining"] for line in lines)

        self.start()
        self.us.ask("check", attributes={"noticed": "a"}, cost=60)
        self.step_by_rpc("us", STEP_S)
        self.await_report(self.us, "have stepped")
        self.us.ask("check", attributes={"noticed": "a"}, cost=10)
        self.step_by_rpc("us", 0)
        self.us.ask("check", attributes={"noticed": "b"}, cost=90)
        cluster.until("the last notice is logged", lambda: 10 in noticed())
        self.assertEqual(noticed(), [10, 40])

    def test_a_step_of_all_regions_is_followed(self):
        self.start()
        self.assertEqual(self.spend("us", "loose", "old"), [100] * CUSTOMERS)
        self.step_by_rpc("us", STEP_S + DAY_S // 2)
        self.await_report(self.us, "have stepped")
        self.assertTrue(self.goes_by(self.us, 0))
        self.step_by_rpc("eu", STEP_S + DAY_S // 2)
        self.await_no_report()
        self.assertTrue(all(self.goes_by(node, STEP_S + DAY_S // 2) for node in (self.eu, self.us)))
        self.assertEqual(self.spend("us", "loose", "old"), [100] * CUSTOMERS)

    def test_a_step_of_all_nodes_is_in_force_when_the_last_call_returns(self):
        self.start(("ap", "eu", "us"), workers=2)
        self.check_that_steps_of_all_nodes_are_in_force_at_once()

    def test_a_region_that_starts_behind_is_named_and_can_be_corrected(self):
        self.start(("ap", "eu", "us"), offsets_s={"us": -300})
        self.await_report(self.eu, "The clocks of the region us are (299|300) s behind the time of eu")
        self.await_report(self.us, r"region us is (299|300) s behind the clocks of \w+, and agrees with no other")
        cluster.until("eu has heard the clock of ap", lambda: 'clock_region="ap"' in scrape.text(self.eu))
        self.assertEqual(len(clock_problems(self.eu) + clock_problems(self.us)), 2)
        self.assertRegex(scrape.text(self.eu), r'\nheadroom_region_clock_off_seconds\{clock_region="us"\} (299|300)\n')
        self.assertIn('\nheadroom_region_clock_off_seconds{clock_region="ap"} 0\n', scrape.text(self.eu))
        cluster.until("it is logged", lambda: re.search("clock_wrong.* clock_region=us behind_s=", self.eu.read_log()))

        self.step_real_clock("us", 0)
        self.await_no_report()
        self.assertTrue(self.goes_by(self.us, 0))
        self.assertEqual(self.spend("eu", "loose", "old"), [100] * CUSTOMERS)
        self.await_spent(self.us, "old")
        self.us.ask("reset", limits=["loose"], attributes={"loose": "old0"})
        cluster.until("the reset has travelled", lambda: case.remaining(self.eu, {"loose": "old0"}) == 100)


class Larger(Regions):
    def test_a_step_of_all_nodes_is_in_force_at_once_in_regions_of_three(self):
        self.start(size=3, workers=2)
        self.check_that_steps_of_all_nodes_are_in_force_at_once()

    def test_a_step_changes_nothing_in_regions_of_three(self):
        self.start(size=3)
        self.check_that_a_step_changes_nothing(self.step_by_rpc)

    def test_a_step_of_the_real_clock_changes_nothing_in_regions_of_three(self):
        self.start(size=3)
        self.check_that_a_step_changes_nothing(self.step_real_clock)

    def test_a_node_that_restarts_during_a_step_keeps_the_time_and_the_bans(self):
        self.start(size=3)
        self.assertEqual(self.spend("us", "regional", "old"), [100] * CUSTOMERS)
        self.us.ask("lists.add", name="banned", values=["before"], ttl="1h")
        self.step_real_clock("us", STEP_S)
        for node in self.world.nodes("us"):
            node.stop()
            node.start()
            self.world.regions["us"].settle()
            self.assertTrue(self.is_banned("before"))
        self.assertEqual(self.spend("us", "regional", "old"), [0] * CUSTOMERS)

    def test_a_node_that_crashes_during_a_step_keeps_its_strict_counts(self):
        self.start(size=3)
        spent = [self.spend(name, "strict", "old") for name in ("us", "eu", "us", "eu")]
        self.step_real_clock("us", 2 * STEP_S)  # the count of the last month is kept in any case
        self.await_report(self.us, "region us have stepped")
        peers = self.world.nodes("us")[1:]
        self.us.kill()
        for node in peers:  # so that it runs for a while before it learns the time
            node.pause()
        self.us.start()
        time.sleep(1.5)
        for node in peers:
            node.resume()
        self.world.regions["us"].settle()
        for _ in range(3):
            time.sleep(2)
            spent.append(self.spend("us", "strict", "old"))
        totals = [sum(units) for units in zip(*spent)]
        self.assertTrue(all(0 < total <= 100 for total in totals), totals)

    def test_a_region_that_starts_a_month_ahead_can_be_corrected(self):
        self.start(offsets_s={"us": STEP_S + DAY_S // 2})
        self.await_report(self.eu, "region us are .* ahead")
        self.spend("us", "strict", "old")
        in_eu = self.spend("eu", "strict", "old")
        self.step_real_clock("us", 0)
        self.await_no_report()
        self.assertTrue(self.goes_by(self.us, 0))
        self.assertLessEqual(max(map(sum, zip(in_eu, self.spend("eu", "strict", "old")))), 100)
        self.assertEqual(self.spend("us", "loose", "new"), [100] * CUSTOMERS)
        self.await_spent(self.eu, "new")

    def test_a_correction_that_nobody_can_confirm_applies_after_a_stop_of_the_region(self):
        self.start(size=2, offsets_s={"us": -300})
        for node in self.world.nodes("eu"):
            node.kill()
        self.await_no_report()  # until then, what eu has last said would confirm it
        self.step_real_clock("us", 0)
        self.await_report(self.us, "have stepped 300 s ahead")
        nodes = self.world.nodes("us")
        for node in nodes:
            node.stop()
        cluster.start_all(nodes)
        self.world.regions["us"].settle()
        self.assertTrue(self.goes_by(self.us, 0))
        self.assertEqual(clock_problems(self.us), [])


class Released(Regions):
    def test_a_step_changes_nothing_beside_an_old_region(self):
        self.start(("ap", "eu", "us"), old=["ap"])
        self.check_that_a_step_changes_nothing(self.step_by_rpc)

    def test_with_only_an_old_region_a_step_is_followed_as_before(self):
        self.start(old=["eu"])
        for name in self.world.names:
            self.step_by_rpc(name, STEP_S + DAY_S // 2)
        cluster.until("both follow",
                      lambda: all(self.goes_by(node, STEP_S + DAY_S // 2) for node in (self.eu, self.us)))
        self.assertEqual(clock_problems(self.us), [])


if __name__ == "__main__":
    case.main()
