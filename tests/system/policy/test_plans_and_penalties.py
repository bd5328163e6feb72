"""Overrides, costs and penalties on real nodes: over several owners, through kill -9 and restart, in two regions."""
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402
import scrape  # noqa: E402

KEYS = 24  # so that every node owns some, and most requests span several

# Two weeks away, so that no billing month ends during a test.
BILLING_DAY = str((time.gmtime().tm_mday + 13) % 28 + 1)
LIMITS = """
limits:
  - name: tokens
    key: org
    quota: 100/month
    anchor_day: {from: day}
    cost: {from: tokens, default: 1}
    overrides: [{when: {plan: pro}, quota: 1000/month}]
    warn_at: 50%
    SCOPE
  - name: login
    key: user
    rate: 2/366d
    penalty:
      within: 1h
      on_status: [401]
      steps:
        - {after: 1, do: reduce, to: 50%, for: 1h}
        - {after: 2, do: challenge, for: 1h}
        - {after: 3, do: block, for: 1d}
    SCOPE
  - {name: attempts, key: ip, rate: 100/366d, count_denied: true}
"""
REGIONAL = LIMITS.replace("SCOPE", "")
LOOSE = LIMITS.replace("SCOPE", "scope: global\n    cap: loose")


def org(key, plan, tokens=1):
    return {"org": f"o{key}", "plan": plan, "day": BILLING_DAY, "tokens": str(tokens)}


def peek(node, attributes):
    """The owner's answer, or None while there is none."""
    try:
        answer = node.ask("check", attributes=attributes, peek=True)
    except rpc.Refused:
        return None
    return None if "degraded" in answer else answer


def summary(answer):
    row = answer["limits"][0]
    return answer["allowed"], answer.get("reason"), row["limit"], row["remaining"]


def wait_for(node, attributes, expected):
    def holds():
        answer = peek(node, attributes)
        return answer is not None and summary(answer) == expected
    cluster.until(f"{node.name} says {expected} of {attributes}", holds)


def is_replicated(nodes, counters):
    """Changes go to the standby when they go to the store."""
    return (scrape.Samples(nodes).sum("store_lag_seconds") == 0 and
            sum(node.ask("status")["counters"] for node in nodes) >= 2 * counters)


class Region(case.Case):
    def spend_and_escalate(self, nodes):
        for key in range(KEYS):
            ask = [nodes[(key + i) % len(nodes)].ask for i in range(8)]
            self.assertEqual(summary(ask[0]("check", attributes=org(key, "free", 100))), (True, None, 100, 0))
            attributes = {**org(key, "pro", 200), "user": f"u{key}", "ip": f"192.0.2.{key}"}
            answers = [ask[i]("check", attributes=attributes) for i in range(1, 8)]
            self.assertTrue(all(len(one["limits"]) == 3 and "degraded" not in one for one in answers), answers)
            self.assertEqual([(one["allowed"], one.get("warning", False), one.get("reason"), one["limits"][1]["limit"])
                              for one in answers],
                             [(True, False, None, 2), (True, True, None, 2), (False, False, None, 2),
                              (False, False, None, 1), (False, False, "challenge", 1), (False, False, "block", 1),
                              (False, False, "block", 1)])
            self.assertEqual([one["limits"][2]["remaining"] for one in answers], list(range(99, 92, -1)))
            self.assertEqual(answers[-1]["decided_by"], "login")

    def assert_kept(self, node):
        for key in range(KEYS):
            wait_for(node, org(key, "pro"), (True, None, 1000, 500))
            self.assertEqual(summary(peek(node, org(key, "free"))), (False, None, 100, 0))
            self.assertEqual(summary(peek(node, {"user": f"u{key}"})), (False, "block", 1, 0))

    def test_plans_and_blocks_survive_a_crash_and_a_restart(self):
        region = self.region(REGIONAL, deadline=cluster.COUNTING_DEADLINE, workers=2)
        region.start()
        self.spend_and_escalate(region.nodes)
        with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT.*tokens"):
            region.nodes[0].ask("check", attributes=org(0, "pro", "1.5"))

        cluster.until("standbys have every counter", lambda: is_replicated(region.nodes, 4 * KEYS))
        region.nodes[0].kill()
        region.settle()
        self.assert_kept(region.nodes[1])

        for node in region.running():
            node.stop()
        region.start()
        self.assert_kept(region.nodes[0])
        for key in range(KEYS):
            region.nodes[key % 3].ask("reset", attributes={"user": f"u{key}"}, limits=["login"])
            self.assertEqual(summary(peek(region.nodes[0], {"user": f"u{key}"})), (True, None, 2, 2))


class TwoRegions(case.Case):
    def test_a_loose_cap_shares_plans_strikes_and_resets(self):
        world = regions.World(case.OPTIONS.build, self.folder, LOOSE, names=("eu", "us"), size=1)
        self.enterContext(world).start()
        eu, us = world.nodes("eu")[0], world.nodes("us")[0]
        user = {"user": "ann"}

        self.assertTrue(eu.ask("check", attributes=org(0, "free", 100))["allowed"])
        wait_for(us, org(0, "pro"), (True, None, 1000, 900))
        self.assertTrue(us.ask("check", attributes=org(0, "pro", 400))["allowed"])
        wait_for(eu, org(0, "pro"), (True, None, 1000, 500))

        eu.ask("report", attributes=user, status=401)
        wait_for(us, user, (True, None, 1, 1))
        us.ask("report", attributes=user, status=401)
        wait_for(eu, user, (False, "challenge", 1, 0))
        eu.ask("report", attributes=user, status=401)
        wait_for(us, user, (False, "block", 1, 0))

        us.stop()
        us.start()
        wait_for(us, user, (False, "block", 1, 0))
        us.ask("reset", attributes=user, limits=["login"])
        wait_for(eu, user, (True, None, 2, 2))


if __name__ == "__main__":
    case.main()
