"""docs/operate/runbook/rollback.md: the counters of a name that is deleted do not stay dormant."""
import customers
import deployment
import cluster
import runbook

[RESTART] = runbook.blocks("nodes", "Restart the nodes")


class Deleted(deployment.Case):
    def test_a_limit_that_is_deleted_just_before_a_restart_starts_afresh(self):
        where = self.deploy(customers.LIMITS, eu=1)
        [node] = where.nodes
        node.write(listen={"gossip": None}, cluster=None, regions=None, memory=None)
        node.systemctl("start")
        limit = {"name": "put", "key": ["put"], "quota": "1000/month"}
        node.ask("limits.put", **limit)
        people = customers.Customers(where, kinds=("put", "regional"))
        people.spend_half()
        node.ask("limits.delete", name="put")
        node.follow(RESTART)
        node.kill()
        node.systemctl("start")
        node.ask("limits.put", **limit)
        for key in people.spent:
            people.spent[key] *= key[0] != "put"
        self.assertEqual(people.wrong_remainders(0), [])

    def test_a_deleted_limit_starts_afresh(self):
        where = self.deploy(customers.LIMITS, eu=1, us=1).start()
        people = customers.Customers(where, count=10)
        people.spend_half()
        first = where.nodes[0]
        limits = first.ask("limits.list")
        for limit in limits:
            first.ask("limits.delete", name=limit["name"])
        cluster.until("no counter is left", lambda: not any(
            pool["used"] for node in where.nodes for pool in node.ask("status")["memory"]["pools"]
            if pool["name"] in ("counters", "strict_counters")))
        for limit in limits:
            first.ask("limits.put", **limit)
        people.spent.clear()
        people.count()


if __name__ == "__main__":
    deployment.main()
