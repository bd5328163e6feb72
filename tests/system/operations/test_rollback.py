"""docs/operate/runbook/rollback.md: counts survive a wrong limits file."""
import re

import customers
import deployment
import cluster
import runbook

LOOK, ROLL_BACK = runbook.blocks("rollback", "Roll back")
[RESTART] = runbook.blocks("nodes", "Restart the nodes")
EMPTY = "limits: []\n"
MISTAKES = {
    "no limits": EMPTY,
    "misspelt names": customers.LIMITS.replace("name: ", "name: x"),
    "other keys": customers.LIMITS.replace("key: [", "key: [x"),
    "other algorithms": customers.LIMITS.replace(f"quota: {customers.QUOTA}/month", "rate: 1000/s"),
}


def look(node):
    return {key: int(value) for key, value in re.findall(r"(dormant\w*)\W+(\d+)", node.follow(LOOK))}


def epoch_is_settled(where):
    states = [node.ask("status")["caps"] for node in where.running()]
    return all(state["agreed"] and state["adopted"] for state in states)


class Customers(customers.Customers):
    """A request counts only if the right limit took it."""

    def charge(self, region, kind, customer, cost):
        answer = self.ask(region, kind, customer, cost=cost)
        if answer["allowed"] and any(row["name"] == kind and row["reset_after_ms"] > 1000 for row in answer["limits"]):
            self.spent[self.key(kind, customer, region)] += cost
        return answer


class Rollback(deployment.Case):
    def start(self, **sizes):
        where = self.deploy(customers.LIMITS, deadline=cluster.COUNTING_DEADLINE, **sizes).start()
        for node in where.nodes:
            node.put("limits.yaml.previous", customers.LIMITS)
        people = Customers(where, count=10)
        people.spend_half()
        return where, people

    def test_each_mistake_is_undone_by_a_reload(self):
        where, people = self.start(eu=2, us=1)
        with people.load():
            for name, wrong in MISTAKES.items():
                for node in where.nodes:
                    node.put("limits.yaml", wrong)
                    node.hang_up()
                for node in where.nodes:
                    cluster.until(f"{name}: counters are dormant", lambda node=node: look(node)["dormant"] >= 30)
                cluster.until("the regions agree", lambda: epoch_is_settled(where))
                for node in where.nodes:
                    node.follow(ROLL_BACK)
                cluster.until("the regions agree", lambda: epoch_is_settled(where))
        self.assertEqual([look(node)["dormant_dropped"] for node in where.nodes], [0, 0, 0])
        people.count()

    def test_counts_survive_a_rolling_restart_without_limits_and_a_failover(self):
        where, people = self.start(eu=3, us=1)
        with people.load():
            for node in where.nodes:
                node.put("limits.yaml", EMPTY)
                node.follow(RESTART)
        where.settle()
        cluster.until("the regions agree", lambda: epoch_is_settled(where))
        lost = where.of("eu")[0]
        cluster.until("all counters have their copy", lambda: sum(look(n)["dormant"] for n in where.of("eu")) >= 60)
        lost.kill()
        where.settle()
        lost.start()
        where.settle()
        for node in where.nodes:
            node.follow(ROLL_BACK)
        people.count()

    def test_other_scopes_and_periods_are_undone_after_a_loan(self):
        where, people = self.start(eu=1, us=1)
        for customer in ("c0", "c1"):  # beyond the region's share
            cluster.until("eu borrows", lambda who=customer: people.charge("eu", "strict", who, 350)["allowed"])
        swapped = customers.LIMITS.replace(", scope: global}", "}").replace("[regional],", "[regional], scope: global,")
        for wrong, nodes in ((swapped, where.nodes), (customers.LIMITS.replace("/month", "/year"), where.nodes),
                             (EMPTY, where.of("eu"))):
            cluster.until("the regions agree", lambda: epoch_is_settled(where))
            for node in nodes:
                node.put("limits.yaml", wrong)
                node.hang_up()
                cluster.until(f"{node.name} has dormant counters", lambda node=node: look(node)["dormant"] >= 10)
            if nodes == where.nodes:
                cluster.until("the regions agree", lambda: epoch_is_settled(where))
            else:  # us never follows this epoch
                cluster.until("eu begins an epoch", lambda eu=nodes[0]: not eu.ask("status")["caps"]["adopted"])
                self.assertTrue(people.charge("us", "loose", "c0", 100)["allowed"])
            for node in nodes:
                node.follow(ROLL_BACK)
        people.count()

    def test_a_regional_quota_survives_a_restart_as_a_strict_one(self):
        where, people = self.start(eu=1, us=1)
        for node in where.nodes:
            node.put("limits.yaml", customers.LIMITS.replace("[regional],", "[regional], scope: global,"))
            node.follow(RESTART)
        cluster.until("the regions agree", lambda: epoch_is_settled(where))
        for node in where.nodes:
            self.assertEqual(look(node)["dormant"], 10)
            node.follow(ROLL_BACK)
        people.count()


if __name__ == "__main__":
    deployment.main()
