"""docs/operate/runbook/regions.md: one region of three is retired or lost."""
import customers
import deployment
import region_steps
import runbook
from deployment import cluster


def with_third(block):
    """The page's `us` comes first by name, so that the numbers of the other regions change without it."""
    return block.replace("{eu:", "{za: {weight: 1}, zb:")


class Three(deployment.Case):
    def start(self):
        where = self.deploy(customers.LIMITS, us=1, za=1, zb=1).start()
        people = customers.Customers(where)
        people.spend_half()
        return where, people

    def test_a_retired_region_leaves_its_counts_and_splits_nothing(self):
        _, wait = runbook.blocks("regions", "Change weights")
        unweigh, stop, unname = runbook.blocks("regions", "Retire a region")
        where, people = self.start()
        us, za, zb = where.nodes
        people.closed.add("us")
        za.follow(with_third(unweigh))
        za.systemctl("restart")
        with people.load():
            people.wait_for("the nodes warn", lambda: [node.name for node in where.nodes
                                                       if "event=nodes_disagree about=regions" not in node.read_log()])
            for node in where.nodes:
                self.assertEqual(node.ask("status")["loose"]["share_percent"], 100)
                self.assertFalse(node.ask("status")["caps"]["adopted"])
        region_steps.assert_remainders(people)
        for node in (us, zb):
            node.follow(with_third(unweigh))
            node.systemctl("restart")
        with people.load():
            za.follow(wait)
            us.follow(stop)
        region_steps.roll(where, with_third(unname))
        region_steps.assert_only_told_to_retry(people)
        people.count()

    def test_the_others_get_the_share_of_a_lost_region(self):
        remove, wait = runbook.blocks("regions", "Remove a lost region")
        where, people = self.start()
        us, za, _ = where.nodes
        region_steps.assert_remainders(people)
        with self.assertRaisesRegex(deployment.CommandFailed, "(?s)status 2 .*region us is not lost: its node us-1 is"):
            za.follow(remove)
        self.assertEqual([region["removed"] for region in za.ask("status")["caps"]["regions"]], [False, False])
        us.kill()
        with people.load():
            cluster.until("us-1 is dead", lambda: where.states(za)["us-1"] == "dead")
            za.follow(remove)
            za.follow(wait)
        region_steps.assert_only_told_to_retry(people)
        for kind, customer in people.counters:
            if kind == "strict":  # what the lost region admitted from its own share is not known
                people.spent[kind, customer, None] -= customers.QUOTA // 2 // 3
        people.count()
        us.start()
        cluster.until("it knows that it was removed", lambda: "removed as lost" in str(us.ask("status")["problems"]))

    def test_a_node_without_a_majority_removes_no_region(self):
        remove, _ = runbook.blocks("regions", "Remove a lost region")
        last = self.deploy(customers.LIMITS, us=1, za=2).nodes[-1].start()
        with self.assertRaisesRegex(deployment.CommandFailed, "(?s)status 3 .*cannot tell whether another is lost"):
            last.follow(remove)


if __name__ == "__main__":
    deployment.main()
