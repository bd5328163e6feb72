"""A calendar period begins when the region's clocks agree, not when one of them says so."""
import os
import time
import unittest.mock

import case
import cluster

USERS = [{"user": f"u{i}"} for i in range(80)]
LIMITS = case.limits_file("name: calls, key: [user], quota: 1000/day, durability: reserved")
MINUTE_S = 60
DAY_S = 86_400


class Clocks(case.Case):
    def setUp(self):
        super().setUp()
        self.shift_s = DAY_S - 10 * MINUTE_S - int(time.time()) % DAY_S  # to 23:50

    def start(self, node, off_s=0):
        library = os.path.join(os.path.abspath(case.OPTIONS.build), "tests/system/upgrade/libshift_clock.so")
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=library, SHIFT_WALL_S=str(self.shift_s + off_s),
                                      ASAN_OPTIONS="verify_asan_link_order=0"):
            node.start()

    def spent_region(self, size, cost=1000, **settings):
        region = self.region(LIMITS, size=size, deadline=cluster.COUNTING_DEADLINE)
        for node in region.nodes:
            node.write(**settings)
            with open(node.file, "a", encoding="utf-8") as file:
                file.write("chaos: true\n")
            self.start(node)
        region.settle()
        self.assertEqual(self.admitted(region.nodes[0], USERS, cost), len(USERS))
        return region

    def admitted(self, node, users, cost=1000):
        return case.admitted(self.pool([node]).ask_all([(0, "check", case.check(user, cost)) for user in users]))

    @staticmethod
    def step(node, off_s):
        node.ask("chaos.clock", wall_offset_ms=off_s * 1000)

    def test_one_clock_in_the_next_day_reopens_nothing(self):
        for size in (2, 3):
            with self.subTest(size=size), self.spent_region(size) as region:
                for node in region.nodes:
                    self.step(node, 20 * MINUTE_S)
                    time.sleep(0.3)
                    self.assertEqual(self.admitted(node, USERS), 0)
                    self.step(node, 0)
                    time.sleep(0.3)

    def test_the_day_begins_with_a_majority_and_one_clock_does_not_undo_that(self):
        region = self.spent_region(3)
        for node in region.nodes[:2]:
            self.step(node, 20 * MINUTE_S)
        cluster.until("it is tomorrow", lambda: all(case.remaining(region.nodes[2], user) == 1000 for user in USERS))
        new_users = [{"user": f"new{i}"} for i in range(80)]
        self.assertEqual(self.admitted(region.nodes[2], new_users), len(new_users))
        self.step(region.nodes[2], 20 * MINUTE_S)
        self.assertEqual(self.admitted(region.nodes[2], new_users), 0)

    def test_a_node_that_is_left_alone_keeps_the_regions_time(self):
        region = self.spent_region(3)
        self.step(region.nodes[0], DAY_S)
        for node in region.nodes[1:]:
            node.stop()
            region.settle()
        self.assertEqual(self.admitted(region.nodes[0], USERS), 0)

    def test_a_single_owner_that_restarts_in_the_next_day_reopens_nothing(self):
        region = self.spent_region(3, layout="single-owner")
        cluster.until("it is copied", lambda: sum(n.ask("status")["counters"] >= len(USERS) for n in region.nodes) == 2)
        owner = next(node for node in region.nodes if node.name in region.owners(node))
        owner.kill()
        self.start(owner, 20 * MINUTE_S)
        region.settle()
        self.assertEqual(self.admitted(owner, USERS), 0)

    def test_a_restart_with_a_clock_in_the_next_day_loses_nothing(self):
        region = self.spent_region(2, cost=1)
        self.assertEqual(self.admitted(region.nodes[0], USERS, 1), len(USERS))
        for node in region.nodes:
            node.kill()
            self.start(node, 20 * MINUTE_S)
            region.settle()
            for user in USERS:
                row = node.ask("usage", attributes=user)["limits"][0]
                self.assertGreaterEqual(row["used"] + row.get("estimate", False), 1)
                self.assertLess(row["reset_after_ms"], 10 * MINUTE_S * 1000)
            self.step(node, -20 * MINUTE_S)
            time.sleep(0.3)


if __name__ == "__main__":
    case.main()
