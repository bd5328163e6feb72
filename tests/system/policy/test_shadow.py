"""Settling on real nodes, under limits in shadow: one that denied was not charged, and is not settled."""
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402

RATE = "key: [customer], rate: 5000 per 360d"
SHADOWS = {
    "bucket": f"{RATE}, mode: shadow",
    "fixed": f"{RATE}, algorithm: fixed_window, mode: shadow",
    "sliding": f"{RATE}, algorithm: sliding_window, mode: shadow",
    "log": f"{RATE}, algorithm: sliding_log, mode: shadow",
    "canary": f"{RATE}, canary: 0%",
}
LIMITS = case.limits_file("name: enforced, key: [customer], quota: 1M/year",
                          *(f"name: {name}, {limit}" for name, limit in SHADOWS.items()))
CUSTOMERS = [{"customer": f"c{i}"} for i in range(9)]  # each limit has counters at every node
APART_S = 0.5  # longer than a call takes on a loaded machine


class Shadow(case.Case):
    def setUp(self):
        super().setUp()
        self.clients = self.pool(self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes)

    def ask(self, method, **params):
        return self.clients.ask_all([(self.dice.randrange(3), method, {"attributes": attributes, **params})
                                     for attributes in CUSTOMERS])

    def reserve(self, fits):
        for answer in self.ask("check", cost=4000):
            self.assertEqual({row["name"]: row["allowed"] for row in answer["limits"]},
                             {"enforced": True, **dict.fromkeys(SHADOWS, fits)})
        return time.monotonic()

    def refund(self, cost, reserved_at):
        self.ask("refund", cost=cost, settle=True, age_ms=int(1000 * (time.monotonic() - reserved_at)))

    def assert_used(self, enforced, shadow):
        for answer in self.ask("usage"):
            self.assertEqual({row["name"]: row["used"] for row in answer["limits"]},
                             {"enforced": enforced, **dict.fromkeys(SHADOWS, shadow)})

    def test_only_what_was_charged_is_settled(self):
        admitted_at = self.reserve(fits=True)
        time.sleep(APART_S)
        self.refund(3500, self.reserve(fits=False))
        self.assert_used(4500, 4000)

        self.reserve(fits=False)
        self.ask("charge", cost=600, settle=True)
        self.assert_used(9100, 4000)

        self.reserve(fits=False)
        self.ask("refund", cost=4000)  # as a client cancels
        self.assert_used(9100, 4000)

        denied_at = self.reserve(fits=False)
        self.refund(1000, admitted_at)
        self.assert_used(12100, 3000)
        self.refund(4000, denied_at)
        self.assert_used(8100, 3000)


if __name__ == "__main__":
    case.main()
