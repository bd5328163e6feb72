"""Loose caps on three regions of real nodes, 40 ms apart, while regions are cut off, crash and stop."""
import collections
import itertools
import os
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case
import cluster
import far

LOOSE = {"scope": "global", "cap": "loose"}
RATES = ("token_bucket", "gcra", "leaky_bucket", "fixed_window", "sliding_window", "sliding_log")


def limit(name, **numbers):
    """Its key is an attribute of the same name."""
    return {"name": name, "key": [name], **numbers, **LOOSE}


def check(name, customer, cost=1, **more):
    return "check", {"attributes": {name: customer}, "cost": cost, **more}


class Regions(case.Case):
    LIMITS = ()
    SIZE = 3

    def setUp(self):
        super().setUp()
        self.world = far.World(case.OPTIONS.build, self.folder, f"limits: {list(self.LIMITS)}\n", size=self.SIZE,
                               delay="40ms", deadline=cluster.COUNTING_DEADLINE)
        self.enterContext(self.world)
        self.addCleanup(self.assert_none_has_ended)
        self.await_links()

    def assert_none_has_ended(self):
        """Otherwise a node's crash shows only as a broken connection."""
        for node in self.world.all:
            if node.process is not None and node.process.poll() is not None:
                self.fail(f"{node.name} ended with {node.process.returncode}:\n{node.read_log()[-3000:]}")

    def await_loose(self, what, condition, regions=None):
        nodes = [node for region in regions or self.world.names for node in self.world.nodes(region)]
        cluster.until(what, lambda: all((loose := node.ask("status")["loose"]) and condition(loose) for node in nodes))

    def await_links(self):
        self.await_loose("all regions are linked",
                         lambda loose: loose["share_percent"] == 100 and all(one["up"] for one in loose["regions"]))

    def await_share(self, percent, *regions):
        self.await_loose(f"{regions} have {percent} %", lambda loose: loose["share_percent"] == percent, regions)

    def await_stopped(self, name):
        self.await_loose(f"{name} counts as stopped", lambda loose: loose["share_percent"] == 100 and
                         {"name": name, "up": False, "stopped": True} in loose["regions"])

    def stop(self, nodes):
        """All at once."""
        for node in nodes:
            node.process.send_signal(signal.SIGTERM)
        for node in nodes:
            self.assertEqual(node.process.wait(far.END_S_MAX), 0)
            node.process = None

    def crash(self, region):
        for node in self.world.nodes(region):
            node.kill()

    def start(self, region):
        nodes = [node for node in self.world.all if node.region == region]
        for node in nodes:
            node.start()
        cluster.until(f"{region} is ready", lambda: all(node.ask("status")["ready"] for node in nodes))


class Customers(threading.Thread):
    """The customers of one region, who ask in rounds. A round begins at least 125 ms after the last was answered.

    Steady ones send a request in each round: at most 80 % of their rate. Besides, every other round has a new customer
    of each slow limit, who spends 28 of 100 then, a second later, and two more seconds later."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.clients = [node.client() for node in nodes]
        self.region = nodes[0].region
        self.rounds = 0
        self.asked = collections.Counter()
        self.denied = collections.defaultdict(list)  # by on_partition
        self.is_over = threading.Event()
        self.start()

    def calls(self, setting):
        yield from (check(f"{setting}-steady-{kind}", self.region) for kind in RATES)
        for first in (self.rounds, self.rounds - 8, self.rounds - 24):
            if first >= 0 and first % 2 == 0:
                customer = f"{self.region}-{first}"
                yield from (check(f"{setting}-{kind}", customer, 28) for kind in Honest.SLOW)
                yield "throttle", {"key": setting + customer, "rate": "100 per 360d", "cost": 28, **LOOSE,
                                   "on_partition": setting}

    def run(self):
        for client in itertools.cycle(self.clients):
            for setting in ("observed", "share"):
                calls = list(self.calls(setting))
                self.asked[setting] += len(calls)
                self.denied[setting] += [(call, answer) for call, answer in zip(calls, client.ask_all(calls))
                                         if not isinstance(answer, dict) or not answer["allowed"]]
            self.rounds += 1
            if self.is_over.wait(0.125):
                return

    def finish(self):
        assert self.is_alive(), f"the customers of {self.region} lost their node"
        self.is_over.set()
        self.join()
        for client in self.clients:
            client.close()


class Honest(Regions):
    SLOW = {**{kind: {"algorithm": kind, "rate": "100 per 360d"} for kind in RATES},
            "quota": {"quota": "100/month"}, "concurrency": {"slots": 100, "ttl": "1h"}}
    RULES = {**SLOW, **{f"steady-{kind}": {"algorithm": kind, "rate": "40 per 4s"} for kind in RATES}}
    LIMITS = tuple(limit(f"{setting}-{kind}", **rule, on_partition=setting)
                   for kind, rule in RULES.items() for setting in ("observed", "share"))

    def serve(self, rounds):
        ends = [(one, one.rounds + rounds) for one in self.customers.values() if not one.is_over.is_set()]
        cluster.until(f"{rounds} rounds", lambda: all(one.rounds >= end for one, end in ends))

    def test_observed_denies_no_customer_of_one_region_through_a_cut_a_crash_and_a_stop(self):
        self.customers = {region: Customers(self.world.nodes(region)) for region in self.world.names}
        self.serve(12)

        self.world.local("cut", "ap")
        self.await_share(33, "ap")
        self.await_share(66, "eu", "us")
        self.serve(36)
        self.world.local("heal", "ap")
        self.await_links()
        self.serve(26)

        self.customers["us"].finish()
        self.crash("us")
        self.await_share(66, "eu", "ap")
        self.serve(36)
        self.start("us")
        self.await_links()
        self.serve(26)

        self.customers["ap"].finish()
        self.stop(self.world.nodes("ap"))
        self.await_stopped("ap")
        self.serve(36)
        self.start("ap")
        self.await_links()
        self.serve(26)

        self.customers["eu"].finish()
        for region, one in self.customers.items():
            print(f"{region}: denied {len(one.denied['observed'])} of {one.asked['observed']} with observed, "
                  f"{len(one.denied['share'])} with share")
            self.assertEqual(one.denied["observed"][:3], [])
            self.assertTrue(one.denied["share"], "the same load shows the partition")
            self.assertEqual([(call, answer) for call, answer in one.denied["share"]
                              if not answer.get("degraded") or not 0 < answer["retry_after_ms"] <= 2000][:3], [])


class Presumed(Regions):
    """With the default, `share`."""
    SIZE = 2
    LIMITS = (limit("api_key", quota="1000/year"), limit("hot", quota="30000/year"),
              limit("rate", rate="10/s", penalty={"within": "1m", "steps": [{"after": 3, "do": "block", "for": "1h"}]}))

    def ask(self, region, calls, node=0):
        client = self.world.nodes(region)[node].client()
        try:
            return client.ask_all(calls)
        finally:
            client.close()

    def admitted(self, region, customer, requests):
        return sum(answer["allowed"] for answer in self.ask(region, [check("api_key", customer)] * requests))

    def await_remaining(self, region, customer, expected):
        cluster.until(f"{customer} has {expected} left in {region}", lambda: expected == self.ask(
            region, [check("api_key", customer, peek=True)])[0]["limits"][0]["remaining"])

    def assert_presumed(self, answer):
        row = answer["limits"][0]
        self.assertEqual((answer["allowed"], answer.get("degraded"), answer.get("reason"), row.get("share")),
                         (False, True, None, True), answer)
        self.assertTrue(0 < answer["retry_after_ms"] == row["reset_after_ms"] <= 2000, answer)

    def test_denials_are_marked_and_a_returning_region_is_settled_while_a_third_is_down(self):
        self.crash("us")
        self.world.local("cut", "ap")
        self.await_share(33, "eu", "ap")

        self.assertEqual(self.admitted("eu", "ann", 400), 334)
        for node, peek in itertools.product((0, 1), (False, True)):
            self.assert_presumed(self.ask("eu", [check("api_key", "ann", peek=peek)], node)[0])
        denial = self.world.nodes("eu")[0].fetch("/v1/auth", headers={"X-Api-Key": "ann"}, door="api")
        self.assertEqual((denial.status, denial.headers["Retry-After"]), (429, "2"))

        denied = 0
        while denied < 10:  # at 70 % of the rate at most
            answer = self.ask("eu", [check("rate", "bob")])[0]
            if not answer["allowed"]:
                self.assert_presumed(answer)
                denied += 1
            time.sleep(1 / 7)

        answers = [answer for i in range(40) for answer in self.ask("eu", [check("hot", "all")] * 500, i % 2)]
        self.assertFalse(answers[-1]["allowed"])
        for answer in answers:
            if not answer["allowed"]:
                self.assert_presumed(answer)

        self.assertEqual(self.admitted("eu", "cy", 100) + self.admitted("ap", "cy", 20), 120)
        self.await_remaining("eu", "cy", 1000 - 3 * 100)
        self.world.local("heal", "ap")
        for region in ("eu", "ap"):
            self.await_remaining(region, "cy", 1000 - 120 * 3 // 2)
        self.start("us")
        for region in self.world.names:
            self.await_remaining(region, "cy", 1000 - 120)
        self.assertTrue(self.ask("eu", [check("rate", "bob")])[0]["allowed"])

    def test_nothing_is_presumed_for_a_region_that_has_stopped(self):
        customers = [f"c{i}" for i in range(20)]
        for customer in customers:  # too little to be reported at once
            self.assertEqual(self.admitted("us", customer, 3), 3)
        self.stop(self.world.nodes("us"))
        self.await_stopped("us")
        for customer in customers:
            self.await_remaining("eu", customer, 997)
        self.assertEqual(self.admitted("eu", "c0", 1000), 997)

        first, last = self.world.nodes("ap")
        self.stop([first])
        self.assertEqual(self.admitted("ap", "c1", 4), 4)
        self.stop([last])
        self.await_stopped("ap")
        self.assertEqual(self.admitted("eu", "c1", 1000), 993)

        self.start("ap")  # its nodes have not seen us stop
        self.await_stopped("us")
        self.assertEqual(self.admitted("ap", "c2", 1000), 997)

        self.start("us")
        self.await_links()
        self.crash("us")
        self.await_share(66, "eu", "ap")


if __name__ == "__main__":
    case.main()
