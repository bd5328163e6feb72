"""A bucket whose rate is lowered goes on at its old rate until it admits again, however the rate was lowered."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402

HOUR_MS = 3_600_000


def limits(amount):
    return case.limits_file(f"name: api, key: [k], rate: {amount}/60h")


class Lowering(case.Case):
    """Half of 6,000 is spent. At the old rate 2,941 come back in 29.4 h, and all in 30 h; at 60, in 100 times that."""

    def setUp(self):
        super().setUp()
        self.cluster = self.region(limits(6000), size=1).start()
        self.node = self.cluster.nodes[0]
        self.assertTrue(self.check(cost=3000)["allowed"])

    def check(self, **more):
        return self.node.ask("check", attributes={"k": "a"}, **more)

    def assert_old_rate(self, decision):
        row, = decision["limits"]
        self.assertEqual((row["allowed"], row["limit"]), (False, 60))
        self.assertAlmostEqual(row["retry_after_ms"] / HOUR_MS, 29.41, delta=0.05)
        self.assertAlmostEqual(row["reset_after_ms"] / HOUR_MS, 30, delta=0.05)

    def restart(self):
        self.node.stop()
        self.cluster.start()

    def test_by_an_override(self):
        self.node.ask("overrides.set", limit="api", attributes={"k": "a"}, amount=60)
        self.assert_old_rate(self.check())

    def test_by_a_reload(self):
        self.cluster.set_limits(limits(60))
        self.node.ask("reload")
        self.assert_old_rate(self.check())
        self.assertTrue(self.check(cost=0)["allowed"])
        self.restart()
        self.assert_old_rate(self.check())

    def test_by_a_start_with_another_file(self):
        self.cluster.set_limits(limits(60))
        self.restart()
        self.assert_old_rate(self.check())

    def test_by_a_throttle(self):
        self.assertTrue(self.node.ask("throttle", key="a", rate="6000/60h", cost=3000)["allowed"])
        for peek in True, False, False:
            self.assert_old_rate(self.node.ask("throttle", key="a", rate="60/60h", peek=peek))

    def test_by_the_end_of_a_raised_amount(self):
        attributes = {"k": "raised"}
        self.node.ask("limits.put", name="api", key="k", rate="60/60h")
        self.node.ask("overrides.set", limit="api", attributes=attributes, amount=6000, ttl="2s")
        self.assertTrue(self.node.ask("check", attributes=attributes, cost=3000)["allowed"])
        cluster.until("the override has ended",
                      lambda: self.node.ask("usage", attributes=attributes)["limits"][0]["limit"] == 60)
        self.assert_old_rate(self.node.ask("check", attributes=attributes))
        usage, = self.node.ask("usage", attributes=attributes)["limits"]
        self.assertAlmostEqual(usage["reset_after_ms"] / HOUR_MS, 30, delta=0.05)


class CountDenied(case.Case):
    def test_a_denial_by_another_limit_shows_the_rate_that_stays(self):
        nodes = self.region(case.limits_file(
            "name: api, key: [k], rate: 60/60h, count_denied: true, overrides: [{when: {plan: pro}, rate: 6000/60h}]",
            "name: other, key: [o], quota: 1/year"), deadline=cluster.COUNTING_DEADLINE).start().nodes
        for key in range(9):
            self.assertTrue(nodes[0].ask("check", attributes={"o": key})["allowed"])
            self.assertTrue(nodes[0].ask("check", attributes={"k": key, "plan": "pro"}, cost=30)["allowed"])
            for spent, peek in (31, False), (31, True), (32, False):
                row = nodes[key % 3].ask("check", attributes={"k": key, "o": key}, peek=peek)["limits"][0]
                self.assertEqual((row["allowed"], row["remaining"]), (True, 60 - spent))
                self.assertAlmostEqual(row["reset_after_ms"] / HOUR_MS, spent / 100, delta=0.004)


if __name__ == "__main__":
    case.main()
