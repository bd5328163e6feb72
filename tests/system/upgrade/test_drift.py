"""A node of release 0.3.0 compares no files, and is not blamed for that."""
import os
import pathlib
import sys
import time

from releases import released

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "operations"))
import drift
from drift import problems, until_told

GLOBAL = "limits: [{name: plan, key: [org], quota: 9/month, scope: global, cap: loose, cost: 2}, "
LIMITS = drift.LIMITS.replace("limits: [", GLOBAL)


class Mixed(drift.Case):
    def test_differences_are_named_only_once_the_node_is_upgraded(self):
        where = self.deploy(LIMITS, eu=2, us=1)
        new, old, old_us = where.nodes
        for node in where.nodes:
            drift.equip(node)
        old.program = old_us.program = os.path.join(released("level-five"), "headroomd")
        old_us.put("tokens", drift.OLD_TOKENS)
        old_us.put("limits.yaml", LIMITS.replace("cost: 2", "cost: 3"))
        where.start()
        drift.move_clocks(where.nodes, 130)
        time.sleep(drift.EXCHANGES_S)
        for node in where.nodes:
            self.assertEqual(problems(node, "files_differ") + problems(node, "nodes_disagree"), [])
            self.assertNotIn("malformed", node.read_log())

        old_us.program = new.program
        old_us.systemctl("restart")
        until_told(new, "nodes_disagree", "It differs from us-1 in the global limit plan.")
        drift.move_clocks([new], 260)
        until_told(new, "files_differ", "1 node has another token file than this node: us-1.")


if __name__ == "__main__":
    drift.main()
