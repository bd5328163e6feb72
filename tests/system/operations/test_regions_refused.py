"""docs/operate/runbook/regions.md, "A change is refused": slips in retiring a region reopen no strict quota."""
import time

import customers
import deployment
import region_steps
import runbook
from deployment import cluster

_, WAIT = runbook.blocks("regions", "Change weights")
UNWEIGH, STOP, UNNAME = runbook.blocks("regions", "Retire a region")
ADOPTION_S = 10  # new weights begin 5 s after the last restart


def refusals(node: deployment.Machine) -> str:
    return " ".join(f"{problem['what']} {problem['advice']}" for problem in node.ask("status")["problems"]
                    if problem["kind"] == "regions_refused")


def reload(where: deployment.Deployment, limits: str) -> None:
    for node in where.nodes:
        node.put("limits.yaml", limits)
        node.systemctl("reload")


class TwoRegions(deployment.Case):
    def setUp(self) -> None:
        super().setUp()
        self.where = self.deploy(customers.LIMITS, eu=1, us=1).start()
        self.eu, self.us = self.where.nodes
        self.people = customers.Customers(self.where, count=4, kinds=("strict",))
        self.people.spend_half()

    def skip_the_weight(self) -> None:
        self.us.follow(STOP)
        region_steps.roll(self.where, UNNAME)
        self.assertFalse(self.people.charge("eu", "strict", "c0", customers.QUOTA // 2 + 1)["allowed"])
        self.assertTrue(self.people.charge("eu", "strict", "c1", 1)["allowed"])
        self.assertRegex(refusals(self.eu), "keeps the region us.*weight set to 0.*--lost")

    def finish(self) -> None:
        self.eu.follow(WAIT)
        self.us.follow(STOP)
        region_steps.roll(self.where, UNNAME)
        self.assertEqual(refusals(self.eu), "")
        self.people.count()


class KeptRegion(TwoRegions):
    def test_a_region_is_kept_until_it_has_given_up_its_share(self) -> None:
        self.skip_the_weight()
        self.eu.systemctl("restart")
        self.assertIn("still has a share", refusals(self.eu))
        self.us.follow(UNWEIGH)
        self.us.systemctl("start")
        cluster.until("the next step is named", lambda: "restart the others" in refusals(self.eu))
        self.finish()

    def test_a_kept_region_can_be_removed_as_lost_but_not_by_leaving_the_cluster(self) -> None:
        self.skip_the_weight()
        self.eu.follow(STOP)
        joined = self.eu.make_standalone()
        with self.assertRaisesRegex(deployment.CommandFailed, "(?s)status 2 .*lacks the region us.*weight 0"):
            self.eu.shell("headroomd --config node.yaml")
        self.eu.write(**joined)
        self.eu.systemctl("start")
        self.eu.follow(runbook.blocks("regions", "Remove a lost region")[0])
        for kind, customer in self.people.counters:  # only the lost region knew what it had admitted
            self.people.spent[kind, customer, None] -= customers.QUOTA // 4
        self.finish()


class Weights(TwoRegions):
    def test_new_weights_wait_until_a_missing_quota_is_back(self) -> None:
        reload(self.where, customers.LIMITS.split("  - {name: strict", maxsplit=1)[0])
        region_steps.roll(self.where, UNWEIGH)
        for command in "stop", "start":  # only the stores remember the quota now
            for node in self.where.nodes:
                node.systemctl(command)
        time.sleep(ADOPTION_S)
        for node in self.where.nodes:
            self.assertFalse(node.ask("status")["caps"]["adopted"])
            cluster.until("the step is named", lambda node=node: "Put it back into the limits file" in refusals(node))
        reload(self.where, customers.LIMITS)
        self.finish()


if __name__ == "__main__":
    deployment.main()
