"""docs/operate/runbook/backup.md, on regions under load."""
import pathlib
import shutil

import deployment
import cluster
import customers
import runbook

FOLDER = "/var/backups/headroom"


class Backup(deployment.Case):
    def command(self, heading):
        [block] = runbook.blocks("backup", heading)
        if "restore" in block.text:
            block = block.replace("eu-20260301T0900.backup", max(pathlib.Path(self.folder, "backups").iterdir()).name)
        return block.replace(FOLDER, self.folder + "/backups")

    @staticmethod
    def lose(nodes):
        for node in nodes:
            node.kill()
        for node in nodes:
            shutil.rmtree(node.data)

    def test_a_backup_under_load_outlasts_a_node_and_a_restore_charges_nothing_twice(self):
        where = self.deploy(customers.LIMITS, eu=3, us=1).start()
        people = customers.Customers(where)
        people.spend_half()
        first, second, third = where.of("eu")
        with people.load():
            self.assertIn("60 counters", first.follow(self.command("Back up a region")))
            self.assertNotIn("note", second.follow(self.command("Restore a region")))
            third.follow(self.command("Get the shares of strict quotas back"))
        people.assert_none_denied()
        people.count()
        third.kill()
        self.assertIn("60 counters", first.follow(self.command("Back up a region")))

    def test_a_region_that_lost_all_stores_comes_back_smaller_with_every_count(self):
        where = self.deploy(customers.LIMITS, eu=3, us=1).start()
        people = customers.Customers(where)
        people.spend_half()
        nodes = where.of("eu")
        people.closed.add("eu")
        with people.load():
            nodes[1].follow(self.command("Back up a region"))
            self.lose(nodes)
            for node, workers in zip(nodes, (3, 2)):
                node.write(node={"workers": workers})
                node.start()
            where.settle()
            self.assertIn("--reclaim-shares", nodes[0].follow(self.command("Restore a region")))
            self.assertEqual(people.ask("eu", "strict", "c0", peek=True)["limits"][0]["region_remaining"], 0)
            self.assertNotIn("note", nodes[0].follow(self.command("Get the shares of strict quotas back")))
            people.closed.clear()
            nodes[1].follow(self.command("Get the shares of strict quotas back"))
        people.assert_none_denied()
        people.count()

    @staticmethod
    def reload(where, limits):
        for node in where.nodes:
            node.put("limits.yaml", limits)
            node.systemctl("reload")

    def test_dormant_counters_are_restored_and_keep_their_usage_under_a_loose_cap(self):
        where = self.deploy(customers.LIMITS, eu=1, us=1).start()
        people = customers.Customers(where)
        people.spend_half()
        [eu] = where.of("eu")
        self.reload(where, customers.LIMITS.replace("name: ", "name: other-"))
        self.assertIn("60 counters", eu.follow(self.command("Back up a region")))
        eu.follow(self.command("Restore a region"))
        self.lose([eu])
        eu.start()
        where.settle()
        self.assertNotIn("note", eu.follow(self.command("Get the shares of strict quotas back")))
        self.reload(where, customers.LIMITS)
        people.wait_for("the strict counters are back", lambda: [
            (region, customer) for region in ("eu", "us") for _, customer in people.counters
            if people.ask(region, "strict", customer, peek=True)["limits"][0]["region_remaining"] != 250])
        self.reload(where, customers.LIMITS.replace("scope: global}", "scope: global, cap: loose}"))
        people.wait_for("the usage of both regions counts", lambda: people.wrong_remainders(0) + [
            customer for _, customer in people.counters
            if people.ask("us", "strict", customer, peek=True)["limits"][0]["remaining"] != 500])

    def test_a_restore_brings_back_the_counts_of_limits_that_were_deleted(self):
        where = self.deploy(customers.LIMITS, eu=1, us=1).start()
        people = customers.Customers(where)
        people.spend_half()
        for node in where.nodes:
            node.shell("headroom backup before")
        for kind in customers.KINDS:
            where.nodes[0].shell(f"headroom limits delete {kind}")
        cluster.until("the counters are gone",
                      lambda: all(": 0 counters" in node.shell("headroom backup after") for node in where.nodes))
        for kind in customers.KINDS:
            where.nodes[0].shell(f"headroom limits revert {kind}")
        for node in where.nodes:
            cluster.until("the limits are back", lambda node=node: len(node.ask("limits.list")) == 3)
            node.shell("headroom restore before")
        people.count()


if __name__ == "__main__":
    deployment.main()
