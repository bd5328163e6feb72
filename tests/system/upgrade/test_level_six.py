"""A cluster of release 0.4.0 with TLS, tokens and the default deadlines is upgraded node by node under load."""
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "operations"))
import customers
import deployment
import runbook
from releases import released

[RESTART] = runbook.blocks("nodes", "Restart the nodes")


def is_old(node):
    return node.ask("status")["version"].startswith("0.4.0")


class LevelSix(deployment.Case):
    def test_a_rolling_upgrade_denies_nobody_and_keeps_every_count(self):
        where = self.deploy(customers.LIMITS, eu=3, us=2)
        for node in where.nodes:
            node.program = os.path.join(released("level-six"), "headroomd")
        people = customers.Customers(where.start())
        people.spend_half()
        with people.load():
            for node in where.nodes:
                self.assertTrue(is_old(node))
                node.program = where.program
                node.follow(RESTART)
                self.assertFalse(is_old(node))
        people.assert_none_denied()
        self.assertEqual(where.nodes[0].shell("headroom members").count("tls+tcp://"), len(where.nodes))
        people.count()


if __name__ == "__main__":
    deployment.main()
