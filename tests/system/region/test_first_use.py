"""Windows from first use keep their counts and their ends on three nodes, whatever happens to their owners."""
import os
import subprocess
import time

import case
import cluster
import rpc

HOUR_MS = 3_600_000
WINDOW = "algorithm: fixed_window, starts: first_use"
LIMITS = case.limits_file(f"name: plain, key: [plain], rate: 10/h, {WINDOW}",
                          f"name: reserved, key: [reserved], rate: 10/h, {WINDOW}, durability: reserved",
                          f"name: short, key: [short], rate: 1 per 2s, {WINDOW}",
                          "name: gate, key: [gate], rate: 1/d")
THROTTLE = {"rate": "10/h", "algorithm": "fixed_window", "starts": "first_use"}
KEYS = [(kind, f"k{i}") for kind in ("plain", "reserved", "throttle") for i in range(12)]

# Each move of a counter may delay its end by a message's transit. A window that restarted would be later by the test's
# own duration, so the test lets more than this pass before its first fault.
TRANSIT_MS = 1000


def now_ms():
    return 1000 * time.monotonic()


def ask(node, kind, key, **params):
    if kind == "throttle":
        return node.ask("throttle", key=key, **THROTTLE, **params)
    return node.ask("check", attributes={kind: key}, **params)


class FirstUse(case.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start()
        self.nodes = self.cluster.nodes

    def assert_spent(self, node, opened):
        """opened: by key, the times before and after the request that opened its window."""
        for (kind, key), (earliest, latest) in opened.items():
            before = now_ms()
            answer = ask(node, kind, key)
            self.assertEqual(case.admitted([answer]), 0, (kind, key))
            self.assertGreater(now_ms() + answer["retry_after_ms"], earliest + HOUR_MS - TRANSIT_MS, (kind, key))
            self.assertLess(before + answer["retry_after_ms"], latest + HOUR_MS + TRANSIT_MS, (kind, key))

    def headroom(self, command):
        node = self.nodes[0]
        subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), command, os.path.join(self.folder, "backup"),
                        *node.options()], check=True, stdout=subprocess.DEVNULL, timeout=60)

    def test_a_spent_window_keeps_its_end_through_every_move(self):
        first, second, third = self.nodes
        opened = {}
        for kind, key in KEYS:
            before = now_ms()
            self.assertEqual(case.admitted([ask(first, kind, key, cost=10)]), 1)
            opened[kind, key] = before, now_ms()
        before = now_ms()
        self.assertTrue(ask(first, "short", "k")["allowed"])
        cluster.until("the short window ends", lambda: ask(second, "short", "k")["allowed"])
        self.assertGreaterEqual(now_ms() - before, 2000)
        self.headroom("backup")

        third.kill()
        self.cluster.settle()
        self.assert_spent(first, opened)  # after a failover
        third.start()
        self.cluster.settle()
        self.assert_spent(third, opened)  # after a merge and a hand-over
        for node in self.nodes:
            node.kill()
        self.cluster.start()
        self.assert_spent(second, opened)  # after a restart

        for kind, key in KEYS:
            params = {"key": key} if kind == "throttle" else {"attributes": {kind: key}, "limits": [kind]}
            self.assertTrue(first.ask("reset", **params)["reset"])
            self.assertEqual(case.admitted([ask(first, kind, key)]), 1)
        self.headroom("restore")
        self.assert_spent(first, opened)

    def test_a_denial_by_another_owner_opens_no_window(self):
        node = self.nodes[0]
        self.assertTrue(ask(node, "gate", "g")["allowed"])
        for key in (f"k{i}" for i in range(20)):
            self.assertFalse(node.ask("check", attributes={"plain": key, "gate": "g"})["allowed"])
            cluster.until("the hold is aborted", lambda key=key: case.remaining(node, {"plain": key}) == 10)
            self.assertEqual(ask(node, "plain", key)["limits"][0]["reset_after_ms"], HOUR_MS)

    def test_a_throttle_says_why_it_cannot_start_at_first_use(self):
        for wrong, reason in (({"algorithm": "gcra"}, "starts needs algorithm: fixed_window"),
                              ({"scope": "global", "cap": "loose"}, "each region would open a window of its own"),
                              ({"starts": "noon"}, "clock or first_use")):
            with self.assertRaisesRegex(rpc.Refused, reason):
                self.nodes[0].ask("throttle", key="k", **{**THROTTLE, **wrong})


if __name__ == "__main__":
    case.main()
