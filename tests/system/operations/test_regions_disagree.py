"""docs/operate/runbook/regions.md: one region reloads other limits, and then the old ones."""
import customers
import deployment
import cluster
import region_steps
import runbook
import scrape

BACKEND = "  - {name: backend, key: [backend], algorithm: token_bucket, rate: 30/s, scope: global}\n"
LIMITS = customers.LIMITS + BACKEND
TYPO = LIMITS.replace("30/s", "3/s").replace("/month, scope: global, cap: loose", "0/month, scope: global, cap: loose")


def base_share(node):
    return next(limit["home"] for limit in node.ask("status")["caps"]["limits"] if limit["name"] == "backend")


def dissenters(node):
    return {labels["about"]: count for labels, count in scrape.Samples([node]).find("disagreeing_nodes")}


class Disagree(deployment.Case):
    def test_a_typo_in_one_region_is_reported_and_undone(self):
        [reload] = runbook.blocks("regions", "Nodes disagree")
        _, wait = runbook.blocks("regions", "Change weights")
        where = self.deploy(LIMITS, eu=1, us=1).start()
        eu, us = where.nodes
        people = customers.Customers(where)
        people.spend_half()
        for undo in (lambda: eu.follow(reload), lambda: eu.systemctl("restart")):
            eu.put("limits.yaml", TYPO)
            with people.load():
                eu.follow(reload)
                cluster.until("eu uses the lower cap", lambda: base_share(eu) == 1)
                cluster.until("us counts eu", lambda: dissenters(us) == {"strict": 1, "loose": 1, "regions": 0})
                cluster.until("us warns", lambda: "nodes_disagree about=loose nodes=1 member=eu-1" in us.read_log())
            eu.put("limits.yaml", LIMITS)
            undo()
            with people.load():
                cluster.until("eu has its share again", lambda: base_share(eu) == 15)
                eu.follow(wait)
            cluster.until("eu admits its share", lambda: people.ask("eu", "backend", "b", cost=15)["allowed"])
            self.assertEqual(dissenters(us), {"strict": 0, "loose": 0, "regions": 0})
        self.assertIn("event=nodes_agree about=strict", us.read_log())
        region_steps.assert_only_told_to_retry(people)
        people.count()

    def test_a_node_that_was_stopped_learns_of_a_lower_cap_before_it_serves(self):
        where = self.deploy(customers.LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE).start()
        first, _, stopped = where.of("eu")
        people = customers.Customers(where, count=10)
        people.spend_half()
        first.ask("limits.put", name="strict", key=["strict"], quota=f"{2 * customers.QUOTA}/month", scope="global")
        cluster.until("the raise has arrived", lambda: stopped.ask("status")["caps"]["epoch"] == 2)
        stopped.systemctl("stop")
        first.ask("limits.put", name="strict", key=["strict"], quota=f"{customers.QUOTA}/month", scope="global")
        stopped.systemctl("start")
        people.count()


if __name__ == "__main__":
    deployment.main()
