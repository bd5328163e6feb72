"""Protocol levels beside a node of release 0.4.0, which neither states nor relays them."""
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "operations"))
import customers
import deployment
from deployment import cluster
from releases import released


def levels(node: deployment.Machine) -> list[int]:
    return [member["level"] for member in sorted(node.ask("members")["members"], key=lambda one: one["name"])]


class MemberLevels(deployment.Case):
    def test_levels_are_learned_past_an_old_seed_and_follow_a_rollback(self) -> None:
        where = self.deploy(customers.LIMITS, eu=3)
        old, new, third = where.nodes
        old.program = os.path.join(released("level-six"), "headroomd")
        for node in where.nodes:
            node.write(cluster={"join": [old.gossip]})
        where.start()
        cluster.until("the levels are known", lambda: levels(new) == levels(third) == [6, 7, 7])
        self.assertEqual([line.split()[-1] for line in new.shell("headroom members").splitlines()[1:]],
                         ["level", "6", "7", "7"])
        self.assertNotIn("level", old.shell("headroom members"))

        third.program = old.program
        third.systemctl("restart")
        cluster.until("the rollback is known", lambda: levels(new) == [6, 7, 6])

        new.put("limits.yaml", customers.LIMITS.replace("1000/", "900/", 1))
        new.systemctl("reload")
        cluster.until("both levels still compare their limits",
                      lambda: all("limits_differ" in str(node.ask("status")["problems"]) for node in (old, new)))


if __name__ == "__main__":
    deployment.main()
