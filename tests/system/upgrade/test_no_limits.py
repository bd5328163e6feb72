"""An upgrade from 0a5154af that also empties the limits file is rolled back without loss."""
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "operations"))
import cluster
import customers
import deployment
import runbook
from releases import released

[RESTART] = runbook.blocks("nodes", "Restart the nodes")
ZONED = "  - {name: zoned, key: [zoned], quota: 1000/year, time_zone: Pacific/Auckland, scope: global, cap: loose}\n"
LIMITS = customers.LIMITS + ZONED


class Rollback(deployment.Case):
    def test_an_upgrade_without_limits_is_rolled_back(self):
        where = self.deploy(LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE)
        for node in where.nodes:
            node.program = os.path.join(released("level-three"), "headroomd")
        people = customers.Customers(where.start(), count=10, kinds=customers.KINDS + ("zoned",))
        people.spend_half()
        for limits in ("limits: []\n", LIMITS):
            for node in where.nodes:
                node.program = where.program
                node.put("limits.yaml", limits)
                node.follow(RESTART)
                where.settle()
        people.count()


if __name__ == "__main__":
    deployment.main()
