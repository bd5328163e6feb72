"""Keys with their own amounts on real nodes: over several owners, through kill -9 and restart, in two regions."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402
from test_plans_and_penalties import KEYS, is_replicated, summary, wait_for  # noqa: E402

# At its own rate `bucket` would be full again, and forgotten, within a second.
LIMITS = """
limits:
  - {name: bucket, key: user, rate: 1G/366d, amount: {from: own, max: 1k} SCOPE}
  - {name: window, key: org, algorithm: sliding_log, rate: 2/366d, amount: {from: calls} SCOPE}
"""


def customer(key, own="100", calls=50):
    return {"user": f"u{key}", "org": f"o{key}", "own": own, "calls": calls}


class Region(case.Case):
    def assert_kept(self, node):
        for key in range(KEYS):
            wait_for(node, {"user": f"u{key}", "own": "100"}, (True, None, 100, 70))
            wait_for(node, {"org": f"o{key}", "calls": "31"}, (True, None, 31, 1))

    def test_spending_survives_new_amounts_a_crash_and_a_restart(self):
        region = self.region(LIMITS.replace("SCOPE", ""), deadline=cluster.COUNTING_DEADLINE, workers=2)
        region.start()
        for key in range(KEYS):
            first, second, third = (region.nodes[(key + i) % 3].ask for i in range(3))
            answer = first("check", attributes=customer(key, own="5k"), cost=20, windows=True)
            self.assertEqual([(row["limit"], row["remaining"], row["window_ms"]) for row in answer["limits"]],
                             [(1000, 980, 366 * 86_400_000), (50, 30, 366 * 86_400_000)])
            self.assertEqual(second("check", attributes=customer(key, calls=20))["decided_by"], "window")
            self.assertEqual(second("check", attributes=customer(key, own="0"))["retry_after_ms"], -1)
            with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT.*attribute calls gives the amount"):
                second("check", attributes=customer(key, calls="many"))
            self.assertEqual(summary(third("check", attributes=customer(key), cost=10)), (True, None, 100, 70))

        cluster.until("standbys have every counter", lambda: is_replicated(region.nodes, 2 * KEYS))
        region.nodes[0].kill()
        region.settle()
        self.assert_kept(region.nodes[1])
        for node in region.running():
            node.stop()
        region.start()
        self.assert_kept(region.nodes[0])


class TwoRegions(case.Case):
    def test_a_loose_cap_drains_at_the_keys_own_rate_everywhere(self):
        limits = LIMITS.replace("SCOPE", ", scope: global, cap: loose")
        world = regions.World(case.OPTIONS.build, self.folder, limits, names=("eu", "us"), size=1)
        self.enterContext(world).start()
        eu, us = world.nodes("eu")[0], world.nodes("us")[0]
        small, large = ({"user": "ann", "own": own} for own in ("100", "500"))

        self.assertTrue(eu.ask("check", attributes=small, cost=100)["allowed"])
        wait_for(us, small, (False, None, 100, 0))
        self.assertTrue(us.ask("check", attributes=large, cost=300)["allowed"])
        wait_for(eu, large, (True, None, 500, 100))


if __name__ == "__main__":
    case.main()
