"""docs/guides/global-limits.md: a strict cap holds in one region, and a lost region takes no idle loan with it."""
import collections
import itertools
import time

import deployment
import runbook
from deployment import cluster, rpc

CAP = 1000
COST = 50
ALIVE_S = 0.5  # for so long a silent owner and standby may only be busy, and their checks are denied (ADR 0087)
RULES = {"quota": f"quota: {CAP}/year",
         **{name: f"algorithm: {name}, rate: {CAP}/365d, burst: {CAP}"
            for name in ("token_bucket", "gcra", "leaky_bucket")},
         **{name: f"algorithm: {name}, rate: {CAP}/365d" for name in ("fixed_window", "sliding_window")}}
KINDS = (*RULES, "put")
CUSTOMERS = [f"c{i}" for i in range(12)]


def limits(rules):
    return "limits:\n" + "".join(f"  - {{name: {name}, key: [{name}], {rule}, scope: global}}\n"
                                 for name, rule in rules.items())


class OneRegion(deployment.Case):
    def start(self, size):
        """Nothing is flushed during the test, so a crash finds only what the requests have waited for."""
        where = self.deploy(limits(RULES), eu=size)
        for node in where.nodes:
            node.write(storage={"flush_interval": "60s"})
            if size == 1:
                node.make_standalone()
        self.boot(where)
        where.nodes[0].ask("limits.put", name="put", key=["put"], quota=f"{CAP}/year", scope="global")
        for node in where.nodes:
            cluster.until("the limit arrives", lambda node=node: len(node.ask("limits.list")) == len(KINDS))
        self.spent = collections.Counter()
        return where

    @staticmethod
    def boot(where):
        cluster.start_all(where.nodes)
        for node in where.nodes:
            cluster.until(f"{node.name} is ready", node.is_ready)
        if len(where.nodes) > 1:
            where.settle()

    def ask_each(self, node):
        """One check of each counter. True if all were denied by their owners."""
        counters = list(itertools.product(KINDS, CUSTOMERS))
        client = node.client()
        answers = client.ask_all([("check", {"attributes": {kind: one}, "cost": COST}) for kind, one in counters])
        client.close()
        for counter, answer in zip(counters, answers):
            self.spent[counter] += COST * (isinstance(answer, dict) and answer["allowed"])
        self.assertEqual({kind for (kind, _), units in self.spent.items() if units > CAP}, set())
        return all(isinstance(one, dict) and not one["allowed"] and "degraded" not in one for one in answers)

    def spend_all(self, node):
        cluster.until("every cap is spent", lambda: self.ask_each(node))

    def crash_all(self, size):
        where = self.start(size)
        self.spend_all(where.nodes[0])
        for node in where.nodes:
            node.kill()
        self.boot(where)
        self.spend_all(where.nodes[0])
        self.assertGreaterEqual(min(self.spent.values()), CAP - CAP // 4)

    def test_a_standalone_node_crashes(self):
        self.crash_all(1)

    def test_all_nodes_crash(self):
        self.crash_all(3)

    def test_an_owner_crashes(self):
        where = self.start(3)
        for _ in range(CAP // COST // 2):
            self.ask_each(where.nodes[0])
        where.nodes[1].kill()
        self.spend_all(where.nodes[0])
        self.assertGreaterEqual(min(self.spent.values()), CAP - CAP // 4)

    def test_a_node_crashes_while_the_region_gets_a_second(self):
        name, _ = runbook.blocks("regions", "Add a region")
        where = self.start(3)
        first, second, _ = where.nodes
        first.follow(name)
        first.systemctl("restart")
        where.settle()
        self.spend_all(first)
        self.assertGreater(min(self.spent.values()), 0)
        second.kill()
        self.spend_all(first)

    def test_the_limit_can_choose_to_serve_without_its_owner(self):
        rules = {"local": f"{RULES['quota']}, on_unavailable: local", "plain": RULES["quota"]}
        where = self.deploy(limits(rules), eu=3).start()
        for node in where.nodes[1:]:
            node.kill()
        time.sleep(ALIVE_S)

        def degraded(kind):
            try:
                answer = where.nodes[0].ask("check", attributes={kind: "c0"})
            except rpc.Refused:
                return None
            return "degraded" in answer and answer

        self.assertTrue(cluster.until("the owner is silent", lambda: degraded("local"))["allowed"])
        self.assertFalse(cluster.until("the owner is silent", lambda: degraded("plain"))["allowed"])
        self.assertIn("the strict cap local can be exceeded",
                      where.nodes[0].shell("headroom config check /etc/headroom/node.yaml"))


class Loans(deployment.Case):
    def test_a_lost_region_takes_no_idle_loan_with_it(self):
        remove, wait = runbook.blocks("regions", "Remove a lost region")
        where = self.deploy(limits({"quota": RULES["quota"]}), eu=1, us=1).start()
        eu, us = where.nodes

        def holds(node):
            return node.ask("check", attributes={"quota": "c0"}, peek=True)["limits"][0]["region_remaining"]

        self.assertFalse(us.ask("check", attributes={"quota": "c0"}, cost=800)["allowed"])
        cluster.until("us has borrowed", lambda: holds(us) >= 800)
        cluster.until("eu has its share back", lambda: holds(eu) == CAP // 2, 20)
        us.kill()
        cluster.until("us-1 is dead", lambda: where.states(eu)["us-1"] == "dead")
        eu.follow(remove)
        eu.follow(wait)
        cluster.until("eu has the whole quota", lambda: holds(eu) == CAP)
        self.assertTrue(eu.ask("check", attributes={"quota": "c0"}, cost=CAP)["allowed"])
        self.assertFalse(eu.ask("check", attributes={"quota": "c0"})["allowed"])


if __name__ == "__main__":
    deployment.main()
