"""docs/operate/runbook/regions.md: a region is added to a lone one and retired again."""
import itertools
import tempfile

import customers
import deployment
import region_steps
import runbook
from deployment import cluster


class Regions(deployment.Case):
    def test_a_lone_region_gets_a_second_and_loses_it(self):
        name, start = runbook.blocks("regions", "Add a region")
        weigh, wait = runbook.blocks("regions", "Change weights")
        unweigh, stop, unname = runbook.blocks("regions", "Retire a region")
        where = self.deploy(customers.LIMITS, eu=2).start()
        people = customers.Customers(where)
        people.closed.add("us")
        people.spend_half()
        assert people.charge("eu", "strict", "c0", 300)["allowed"]  # more than eu's share will be

        with people.load():
            region_steps.roll(where, name)
        region_steps.assert_remainders(people)
        [us] = where.add_region("us", 1)
        us.write(cluster={"join": [where.nodes[0].gossip]})
        with people.load():
            us.follow(name)
            us.follow(start)
            region_steps.roll(where, weigh)
        people.assert_none_denied()
        us.follow(wait)
        people.closed.clear()
        for kind, customer in people.counters:
            region_steps.charge_after_loan(people, "us", kind, customer, 50)
        region_steps.assert_remainders(people)

        people.closed.add("us")
        with people.load():
            region_steps.roll(where, unweigh)
            us.follow(wait)
            us.follow(stop)
            region_steps.roll(where, unname)
        region_steps.assert_only_told_to_retry(people)
        region_steps.assert_remainders(people)
        region_steps.roll(where, unname)
        people.count()
        for node in where.running():
            self.assertNotIn("records_damaged", node.read_log())

    def test_a_node_without_a_cluster_gets_a_second_region_and_leaves_the_cluster(self):
        name, _ = runbook.blocks("regions", "Add a region")
        where = self.deploy(customers.LIMITS, eu=1)
        [node] = where.nodes
        joined = node.make_standalone()
        node.systemctl("start")
        people = customers.Customers(where)
        people.spend_half()
        node.write(listen=joined["listen"], cluster={"tls": joined["cluster"]["tls"]})
        region_steps.roll(where, name)
        region_steps.assert_remainders(people)
        assert people.charge("eu", "strict", "c0", 100)["allowed"]
        node.make_standalone()
        node.write(regions=None)
        node.systemctl("restart")
        people.count()

    def test_a_strict_window_and_bucket_that_are_missing_while_the_last_region_restarts_keep_their_usage(self):
        names = {"window": "fixed_window", "bucket": "token_bucket"}
        both = customers.LIMITS + "".join(
            f"  - {{name: {name}, key: [{name}], algorithm: {algorithm}, rate: 100/365d, scope: global}}\n"
            for name, algorithm in names.items())
        for size in (1, 2):  # from the node's own store, and by handover
            with self.subTest(size=size), tempfile.TemporaryDirectory(dir=self.folder) as folder, \
                    deployment.Deployment(folder, both, {"eu": size}, deadline=cluster.COUNTING_DEADLINE) as where:
                where.start()
                people = customers.Customers(where)
                region_steps.roll(where, runbook.blocks("regions", "Add a region")[0])
                for name, cost in itertools.product(names, range(1, 9)):
                    self.assertTrue(people.ask("eu", name, f"c{cost}", cost=10 * cost)["allowed"])
                for node in where.nodes:
                    node.put("limits.yaml", customers.LIMITS)
                    node.systemctl("reload")
                for _ in range(2):
                    region_steps.roll(where, runbook.blocks("regions", "Retire a region")[2])
                for node in where.nodes:
                    node.put("limits.yaml", both)
                    node.systemctl("reload")
                for _ in range(2):
                    for name, cost in itertools.product(names, range(9)):
                        [row] = people.ask("eu", name, f"c{cost}", peek=True)["limits"]
                        self.assertEqual(row["remaining"], 100 - 10 * cost, name)
                    where.nodes[0].systemctl("restart")

    def test_config_check_says_what_a_second_region_will_refuse(self):
        many = "".join(f"  - {{name: n{i}, key: [k{i}], quota: 9/day, scope: global, durability: memory}}\n"
                       for i in range(512))
        [node] = self.deploy(customers.LIMITS + many, eu=1).nodes
        printed = node.shell("headroom config check /etc/headroom/node.yaml")
        for note in ("will refuse charge and reset", "it has 513 strict caps", "n511 will deny"):
            self.assertIn(note, printed)
        node.put("limits.yaml", customers.LIMITS)
        node.follow(runbook.blocks("regions", "Add a region")[0])
        self.assertNotIn("with a second region", node.shell("headroom config check /etc/headroom/node.yaml"))


if __name__ == "__main__":
    deployment.main()
