"""Measures loose caps on three regions of three real nodes, 40 ms apart, on default settings: honest customers are
served, and overload stays close to a central limiter on the same requests. Takes about eight minutes.

    python3 loose_accuracy.py BUILD [UNITTEST-ARGUMENT...]"""
import collections
import os
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import far  # noqa: E402
from test_loose import is_linked  # noqa: E402

Rule = collections.namedtuple("Rule", "text size rate")
RULES = {
    "b100m": Rule("token_bucket, rate: 100/m", 100, 100 / 60),
    "b5m": Rule("token_bucket, rate: 5/m", 5, 5 / 60),
    "b3h": Rule("token_bucket, rate: 3/h", 3, 3 / 3600),
    "b100h": Rule("token_bucket, rate: 100/h", 100, 100 / 3600),
    "b1000s": Rule("token_bucket, rate: 1000/s", 1000, 1000),
    "q1000": Rule("quota, quota: 1000/month", 1000, 0),
    "q1m": Rule("quota, quota: 1000000/month", 10**6, 0),
    "f100h": Rule("fixed_window, rate: 100/h", 100, 0),
    **{name: Rule(f"{name.replace('-', '_')}, rate: 100 per 5s", 100, 20)
       for name in ("gcra", "leaky-bucket", "fixed-window", "sliding-window", "sliding-log")},
}
LIMITS = case.limits_file(*(f"name: {name}, key: [{name}], algorithm: {rule.text}, scope: global, cap: loose"
                            for name, rule in RULES.items()))

# load: requests a second in each region; with 0 seconds, requests at once.
Scenario = collections.namedtuple("Scenario", "name rule load seconds")
SIMULTANEOUS = Scenario("100/m, 100 at one instant in each region", "b100m", (100,) * 3, 0)
HEALTHY = [
    Scenario("100/m, 80 at once in one region", "b100m", (80, 0, 0), 0),
    Scenario("100/m, 20/s in each region, 10 s", "b100m", (20,) * 3, 10),
    Scenario("100/m, 20/s in each region, 120 s", "b100m", (20,) * 3, 120),
    Scenario("100/m, 0.9 of the rate in each region, 300 s", "b100m", (1.5,) * 3, 300),
    SIMULTANEOUS,
    Scenario("5/m, 1/s in each region, 120 s", "b5m", (1,) * 3, 120),
    Scenario("1000/s, 800/s in each region, 20 s", "b1000s", (800,) * 3, 20),
    Scenario("quota 1000, 100/s in each region", "q1000", (100,) * 3, 10),
    Scenario("quota 1M, 10/s in one region, 60 s", "q1m", (10, 0, 0), 60),
]
CUT = [
    Scenario("1000/s, 800/s in each region, cut 30 of 40 s", "b1000s", (800,) * 3, 40),
    Scenario("quota 1000, 20/s in each region, cut 30 of 40 s", "q1000", (20,) * 3, 40),
    Scenario("quota 1000, 40/s in the cut region alone, 60 s", "q1000", (40, 0, 0), 60),
]
STEP_S = 0.01


def central(rule, times):
    level, last, admitted = rule.size, 0, 0
    for at in times:
        level, last = min(rule.size, level + rule.rate * (at - last)), at
        if level >= 1:
            level, admitted = level - 1, admitted + 1
    return admitted


def is_settled(node):
    held = node.ask("status")["cluster"]["partitions_held"]
    return held > 0 and held == cluster.Cluster.owners(node).count(node.name)


class Accuracy(case.Case):
    def start(self, names=("ap", "eu", "us")):
        self.world = self.enterContext(
            far.World(case.OPTIONS.build, tempfile.mkdtemp(dir=self.folder), LIMITS, names, size=3, delay="40ms"))
        cluster.until("all regions are linked", lambda: all(map(is_linked, self.world.all)))
        cluster.until("partitions have stopped moving", lambda: all(map(is_settled, self.world.all)))
        self.clients = self.pool([self.world.nodes(name)[0] for name in names])

    def ask(self, requests, **more):
        """requests: (region, rule, user). Whether each was admitted."""
        answers = self.clients.ask_all([(region, "check", {"attributes": {rule: str(user)}, "detail": False, **more})
                                        for region, rule, user in requests])
        if degraded := sum("degraded" in answer for answer in answers):
            print(f"{degraded} answers by on_unavailable: an owner missed its deadline", flush=True)
        return [answer["allowed"] for answer in answers]

    def all_admitted(self, what, requests, together=100, every_s=0.0):
        admitted, begin = 0, time.monotonic()
        for i in range(0, len(requests), together):
            time.sleep(max(0, begin + i // together * every_s - time.monotonic()))
            admitted += sum(self.ask(requests[i:i + together]))
        print(f"{what}: {admitted} of {len(requests)} admitted", flush=True)
        self.assertEqual(admitted, len(requests), what)

    def test_customers_of_three_regions(self):
        self.start()
        self.all_admitted("quota 1000/month, first requests", [(i % 3, "q1000", i) for i in range(50000)])
        self.all_admitted("5/m, first requests", [(i % 3, "b5m", i) for i in range(3000)])
        self.all_admitted("100/m, at once in one region", [(1, "b100m", "burst")] * 80)
        self.assertEqual(self.world.all[0].ask("check", attributes={"b100m": "one"})["limits"][0]["remaining"], 99)
        self.all_admitted("fixed window 100/h, over 4 s", [(1, "f100h", "paced")] * 80, 1, 0.05)

        rules = [name for name, rule in RULES.items() if rule.rate == 20]
        for what, together, rounds in (("evenly", 1, 336), ("in bursts of 12", 12, 28)):
            requests = [(self.dice.randrange(3) if user else 0, rule, f"{what}{user}")
                        for _ in range(rounds * together) for rule in rules for user in range(4)]
            self.all_admitted(f"84 % of 100 per 5s {what}, at home and roaming", requests,
                              len(requests) // rounds, 20 / rounds)

        delays = [self.time_to_denial(rule, f"spent{i}")
                  for rule in ("b100h", "q1000", "sliding-log") for i in range(10)]
        print(f"a spent limit is denied everywhere after {1000 * min(delays):.0f} to {1000 * max(delays):.0f} ms")
        self.assertLess(max(delays), 0.5)

    def time_to_denial(self, rule, user):
        """The slowest case: one region's small part is reported only after the other's large part has arrived."""
        time.sleep(self.dice.random() / 10)
        self.assertEqual(self.ask([(0, rule, user)], cost=2) + self.ask([(1, rule, user)], cost=RULES[rule].size - 2),
                         [True, True])
        begin = time.monotonic()
        cluster.until("denied", lambda: not any(self.ask([(region, rule, user) for region in range(3)], peek=True)))
        return time.monotonic() - begin

    def test_customers_of_two_regions(self):
        self.start(("eu", "us"))
        self.all_admitted("3/h, first requests", [(i % 2, "b3h", i) for i in range(300)])
        self.world.nodes("eu")[2].kill()
        time.sleep(15)
        self.all_admitted("100/h, new users 15 s after a kill", [(i % 2, "b100h", i) for i in range(300)])

    def arrivals(self, scenario, step):
        if scenario.seconds == 0:
            return scenario.load if step == 0 else ()
        return [int(rate * STEP_S + self.dice.random()) for rate in scenario.load if step * STEP_S < scenario.seconds]

    def compare(self, scenarios, excess, events):
        self.start()
        times, admitted, begin = collections.defaultdict(list), collections.Counter(), time.monotonic()
        for step in range(round(max(one.seconds for one in scenarios) / STEP_S)):
            time.sleep(max(0, begin + step * STEP_S - time.monotonic()))
            if step in events:
                self.world.local(events[step], "ap")
            requests = [(region, one.rule, one.name) for one in scenarios
                        for region, count in enumerate(self.arrivals(one, step)) for _ in range(count)]
            at = time.monotonic() - begin
            for (_, _, name), allowed in zip(requests, self.ask(requests), strict=True):
                times[name].append(at)
                admitted[name] += allowed
        for one in scenarios:
            ideal = central(RULES[one.rule], times[one.name])
            print(f"| {one.name} | {admitted[one.name]} | {ideal} | {admitted[one.name] / ideal:.2f} |", flush=True)
            with self.subTest(one.name):
                self.assertGreaterEqual(admitted[one.name], min(0.95 * ideal, ideal - 1))
                self.assertLessEqual(admitted[one.name],
                                     3 * ideal if one is SIMULTANEOUS else max((1 + excess) * ideal, ideal + 3))

    def test_overload(self):
        self.compare(HEALTHY, 0.05, {})

    def test_overload_with_a_cut(self):
        self.compare(CUT, 0.15, {round(5 / STEP_S): "cut", round(35 / STEP_S): "heal"})


if __name__ == "__main__":
    case.main()
