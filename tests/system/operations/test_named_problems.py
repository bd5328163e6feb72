"""Global limits that differ between regions, a region without a standby, and where problems show."""
import re

import drift
import cluster
import runbook
import scrape
from drift import problems, until_told

LOOSE = "quota: 100/month, scope: global, cap: loose"
LIMITS = f"""
attributes: {{email: {{fold_case: true}}}}
limits:
  - {{name: by-mode, key: [a], rate: 10/s, scope: global}}
  - {{name: by-canary, key: [b], {LOOSE}, canary: 50%}}
  - {{name: by-when, key: [c], {LOOSE}, when: {{plan: free}}}}
  - {{name: by-cost, key: [d], {LOOSE}, cost: 2}}
  - {{name: by-previous, key: [e], {LOOSE}, keep_previous: true}}
  - {{name: by-case, key: [email], {LOOSE}}}
  - {{name: same, key: [f], {LOOSE}, when: {{plan: [x, y], ip: {{cidr: "2001:db8::/32"}}}}, cost: {{from: [m, n]}}}}
  - {{name: same-strict, key: [g], rate: 10/s, scope: global}}
  - {{name: regional, key: [h], rate: 10/s}}
"""
OTHER_LIMITS = f"""
limits:
  - {{name: regional, key: [h], rate: 20/s}}
  - {{name: same-strict, key: [g], rate: 10 per 1s, scope: global, durability: reserved, description: Ours.}}
  - {{name: same, key: [f], {LOOSE}, when: {{ip: {{cidr: "2001:0DB8::/32"}}, plan: [y, x]}}, cost: {{from: [n, m]}}}}
  - {{name: by-mode, key: [a], rate: 10/s, scope: global, mode: shadow}}
  - {{name: by-canary, key: [b], {LOOSE}, canary: 60%}}
  - {{name: by-when, key: [c], {LOOSE}, when: {{plan: pro}}}}
  - {{name: by-cost, key: [d], {LOOSE}, cost: 3}}
  - {{name: by-previous, key: [e], {LOOSE}}}
  - {{name: by-case, key: [email], {LOOSE}}}
"""
NAMES = "by-canary, by-case, by-cost, by-mode, by-previous, by-when"


def metric(node):
    return {labels["kind"]: count for labels, count in scrape.Samples([node]).find("problems")}


def reload(node, limits):
    node.put("limits.yaml", limits)
    node.systemctl("reload")


class Named(drift.Case):
    def test_each_global_limit_that_differs_is_named(self):
        where = self.deploy(LIMITS, eu=2, us=1, deadline=cluster.COUNTING_DEADLINE).start()
        eu, _, us = where.nodes
        reload(us, OTHER_LIMITS)
        until_told(eu, "nodes_disagree", f"It differs from us-1 in the global limits {NAMES}.")
        until_told(us, "nodes_disagree", f"It differs from eu-1, eu-2 in the global limits {NAMES}.")
        self.assertEqual(metric(eu)["nodes_disagree"], 1)
        self.assertEqual([100 - node.ask("check", attributes={"d": node.name})["limits"][0]["remaining"]
                          for node in (eu, us)], [2, 3])

        reload(us, LIMITS.replace("cost: 2", "cost: 3"))
        until_told(eu, "nodes_disagree", "It differs from us-1 in the global limit by-cost.")
        reload(us, LIMITS)
        for node in where.nodes:
            until_told(node, "nodes_disagree")

    def test_the_last_of_three_nodes_has_no_standby(self):
        where = self.deploy("limits: []", eu=3, us=1)
        last, second, third, us = where.nodes
        last.write(cluster={"bootstrap_expect": 2}, node={"workers": 2})
        where.start()
        manual = (runbook.SOURCE / "docs/reference/cli-and-status.md").read_text(encoding="utf-8")
        healthy = dict.fromkeys(re.findall(r"(?m)^\| \[`(\w+)`\]\(\.\./operate/runbook/", manual), 0)
        told = "It is the only node left in its region, so no standby has a copy of its counters."
        third.stop()
        where.settle()
        cluster.until("two nodes are healthy", lambda: metric(last) == healthy)
        second.stop()
        until_told(last, "no_standby", told)
        cluster.until("the metric has it", lambda: metric(last) == healthy | {"no_standby": 1})
        self.assertEqual(problems(us, "no_standby"), [])

        second.start()
        where.settle()
        until_told(last, "no_standby")
        last.stop()
        until_told(second, "no_standby", told)  # it has no bootstrap_expect
        second.write(cluster={"bootstrap_expect": 1})
        second.systemctl("restart")
        cluster.until("a region of one is healthy", lambda: second.ask("status")["problems"] == [])

    def test_incidents_warns_of_a_fault_that_has_not_ended(self):
        where = self.deploy("limits: []", eu=3).start()
        survivor, *others = where.nodes
        self.assertEqual(survivor.shell("headroom incidents 2>&1 >/dev/null"), "")
        for node in others:
            node.kill()
        until_told(survivor, "member_down", "2 nodes are down or cut off: eu-2, eu-3.")
        self.assertRegex(survivor.shell("headroom incidents --json 2>&1 >printed"),
                         r"\Awarning: eu-1 reports no_majority now, .*: It is not part of a majority .*\n"
                         r"warning: eu-1 reports member_down now, .*: 2 nodes are down or cut off: eu-2, eu-3.\n\Z")
        self.assertRegex((survivor.etc / "printed").read_text(), r'\A\{"incidents":.*\}\n\Z')


if __name__ == "__main__":
    drift.main()
