"""docs/operate/runbook/nodes.md: starting a cluster, and nodes that must not serve."""
import contextlib
import itertools
import shutil

import customers
import deployment
import relay
import runbook
import scrape
from deployment import cluster, rpc


def metric(node, name):
    return scrape.Samples([node]).sum(name)


class Founding(deployment.Case):
    def assert_waits(self, node, why):
        [ask] = runbook.blocks("nodes", "A node is not ready")
        cluster.until("it logs that it waits", lambda: "event=waiting why=" in node.read_log())
        self.assertIn(why, node.follow(ask))
        self.assertFalse(node.is_ready())
        self.assertEqual(metric(node, "has_majority"), 0)
        self.assertEqual(node.ask("status")["cluster"]["partitions_held"], 0)
        for kind in customers.KINDS:
            with self.assertRaisesRegex(rpc.Refused, "UNAVAILABLE: this node is not ready"):
                node.ask("check", attributes={kind: "c0"})

    def test_nodes_that_expect_a_majority_are_started_one_machine_at_a_time(self):
        where = self.deploy(customers.LIMITS, eu=3)
        for node in where.nodes:
            node.write(cluster={"bootstrap_expect": 2})  # as `headroom init` does
        for step in runbook.blocks("nodes", "Start a cluster"):
            for node in where.nodes:
                node.follow(step)
        self.assertTrue(all(node.is_ready() for node in where.nodes))

    def test_a_first_seed_without_its_store_and_with_a_wrong_secret_founds_nothing(self):
        _, start = runbook.blocks("nodes", "Start a cluster")
        where = self.deploy(customers.LIMITS, eu=3, us=1).start()
        first = where.nodes[0]
        people = customers.Customers(where)
        people.spend_half()
        with people.load():
            first.stop()
            shutil.rmtree(first.data)
            first.put("secret", "the secret of another cluster")
            first.start()
            self.assert_waits(first, "another secret")
            first.stop()
            first.put("secret", where.secret)
            first.follow(start)
        people.assert_none_denied()
        people.count()

    def test_a_node_waits_for_late_seeds_and_others_follow_one_at_a_time(self):
        _, start = runbook.blocks("nodes", "Start a cluster")
        where = self.deploy(customers.LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE)
        first, second, third, far = where.nodes
        for node in where.nodes:
            node.write(cluster={"join": [first.gossip]})
        far.start()
        with self.assertRaisesRegex(rpc.Refused, "UNAVAILABLE: this node is not ready"):
            second.start().ask("check", attributes={"regional": "early"})
        for node in far, second:
            self.assert_waits(node, "first seed")
        first.follow(start)
        third.follow(start)
        where.settle()
        people = customers.Customers(where)
        people.spend_half()
        people.count()

    def test_two_groups_in_a_region_merge_their_regional_and_loose_counters(self):
        [restart] = runbook.blocks("nodes", "Restart the nodes")
        where = self.deploy(customers.LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE)
        first, second, stray, far = where.nodes
        for node in first, second, far:
            node.write(cluster={"join": [first.gossip]})
            node.start()
        where.settle()
        stray.write(cluster={"join": None})
        stray.start()
        cluster.until("it has founded a region", lambda: "waiting" not in stray.ask("status"))
        costs = {"main": (200, 0), "stray": (0, 100), "more-main": (200, 100), "more-stray": (100, 200)}
        people = customers.Customers(where, count=0)
        people.counters = list(itertools.product(("regional", "loose"), costs))
        for kind, customer in people.counters:
            for node, cost in zip((first, stray), costs[customer], strict=True):
                self.assertTrue(cost == 0 or node.ask("check", attributes={kind: customer}, cost=cost)["allowed"])
            people.spent[people.key(kind, customer, "eu")] = (sum if kind == "loose" else max)(costs[customer])
        stray.write(cluster={"join": [first.gossip]})
        stray.follow(restart)
        where.settle()
        people.count()

    def test_a_lone_first_seed_knows_itself_by_any_address_and_stays_in_service_without_a_majority(self):
        _, start = runbook.blocks("nodes", "Start a cluster")
        where = self.deploy(customers.LIMITS, eu=3)
        first, second, third = where.nodes
        alias = self.enterContext(contextlib.closing(relay.Relay(where.host, (first.host, first.gossip_port))))
        for node in where.nodes:
            node.write(cluster={"join": [f"tcp://{where.host}:{alias.port}", second.gossip, third.gossip]})
            node.follow(start)
        where.settle()
        self.assertEqual(metric(first, "has_majority"), 1)
        second.kill()
        third.kill()
        cluster.until("it has no majority", lambda: metric(first, "has_majority") == 0)
        self.assertTrue(first.is_ready())
        before = metric(first, "degraded_decisions_total")
        self.assertTrue(first.ask("check", attributes={"regional": "new"})["degraded"])
        self.assertEqual(metric(first, "degraded_decisions_total"), before + 1)


if __name__ == "__main__":
    deployment.main()
