"""Prepaid credits, and a week with an anchor day, on real nodes: through restarts, a failover and a split."""
import os
import pathlib
import re
import shlex
import subprocess
import time
import types

import case
import cluster
import links
import regions

GUIDE = pathlib.Path(__file__).resolve().parents[3] / "docs/guides/plans-and-usage.md"
CREDITS = "name: credits, key: [customer], quota: 0/lifetime, amount: {from: bought}"
WEEKLY = "name: weekly, key: [team], quota: 5/week, anchor_day: {from: day}"
CUSTOMERS = [f"c{i}" for i in range(30)]  # so many that each node owns some
DAY_S = 86400


def spend(node, bought, customer="acme", cost=1):
    return node.ask("check", attributes={"customer": customer, "bought": bought}, cost=cost)


def usage(node, **attributes):
    return node.ask("usage", attributes=attributes)["limits"][0]


def spend_all(node, bought):
    """How many single credits are admitted, and the denial that follows."""
    for count in range(bought + 1):
        answer = spend(node, bought)
        if not answer["allowed"]:
            return count, answer
    raise AssertionError(f"more than {bought} were admitted")


def edit(node, pattern, replacement, new_line):
    """Changes the node file."""
    path = pathlib.Path(node.file)
    path.write_text(re.sub(pattern, replacement, path.read_text(encoding="utf-8")) + new_line + "\n", encoding="utf-8")


def prints(node, *arguments, status=0):
    program = os.path.join(case.OPTIONS.build, "headroom")
    done = subprocess.run([program, *arguments, *node.options()], check=False, text=True,
                          capture_output=True, timeout=30)
    assert done.returncode == status, done
    return done.stdout


class Credits(case.Case):
    def assert_final(self, answer):
        self.assertEqual((answer["allowed"], answer["retry_after_ms"], answer["limits"][0]["reset_after_ms"]),
                         (False, -1, -1), answer)

    def test_a_spent_balance_outlasts_a_restart_and_a_failover(self):
        region = self.region(case.limits_file(CREDITS, WEEKLY), deadline=cluster.COUNTING_DEADLINE).start()
        first, second, third = region.nodes
        ends_s = (int(time.time()) // DAY_S + 3) * DAY_S
        team = {"team": "t", "day": time.strftime("%a", time.gmtime(ends_s))}

        def assert_spent(node, bought):
            for customer in CUSTOMERS:
                self.assert_final(spend(node, bought, customer))
            before_s, answer = time.time(), node.ask("check", attributes=team)
            self.assertFalse(answer["allowed"])
            self.assertTrue(before_s - 1 <= ends_s - answer["retry_after_ms"] / 1000 <= time.time() + 1, answer)

        self.assertEqual(case.admitted([spend(first, 100, one, 100) for one in CUSTOMERS]), len(CUSTOMERS))
        self.assertTrue(first.ask("check", attributes=team, cost=5)["allowed"])
        assert_spent(second, 100)
        for node in region.nodes:
            node.stop()
        region.start()
        assert_spent(third, 100)

        first.kill()
        region.settle()
        assert_spent(second, 100)
        self.assertEqual(case.admitted([spend(second, 150, one, 40) for one in CUSTOMERS]), len(CUSTOMERS))
        for customer in CUSTOMERS:  # each turns out to have cost 60
            third.ask("charge", attributes={"customer": customer, "bought": 150}, cost=20)
        first.start()
        region.settle()
        assert_spent(first, 160)
        self.assertEqual({spend(first, 200, one)["limits"][0]["remaining"] for one in CUSTOMERS}, {39})

    def test_two_regions_share_a_top_up_during_a_split(self):
        limits = case.limits_file(CREDITS + ", scope: global, cap: loose")
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, limits, ("eu", "us"), size=1))
        nodes = eu, us = [region.nodes[0] for region in world.regions.values()]
        us.host, us.rpc_port, us.gossip_port = eu.host, eu.rpc_port + 2, eu.gossip_port + 2  # relays have one host
        us.gossip = f"tcp://{us.host}:{us.gossip_port}"
        both = types.SimpleNamespace(nodes=nodes, host=eu.host, seeds=[])
        network = links.Links(both)
        self.addCleanup(network.close)
        for node in nodes:
            edit(node, r"join: \[.*?\]", f"join: {both.seeds}", "regions: {eu: {}, us: {}}")
        world.start()

        def await_used(customer, expected):
            cluster.until(f"both regions count {expected} for {customer}",
                          lambda: all(usage(node, customer=customer)["used"] == expected for node in nodes))

        self.assertTrue(spend(eu, 100, cost=60)["allowed"] and spend(eu, 10, "spent", 10)["allowed"])
        await_used("acme", 60)
        await_used("spent", 10)
        network.cut(us)
        probes = (f"probe {i}" for i in range(1_000_000))
        for node in nodes:
            cluster.until(f"{node.region} presumes the other's usage",
                          lambda node=node: spend(node, 10, next(probes))["limits"][0]["remaining"] == 8)
        for bought, half in (100, 20), (200, 50):
            for node in nodes:
                count, denial = spend_all(node, bought)
                self.assertEqual(count, half)
                self.assertTrue(denial["degraded"] and 0 < denial["retry_after_ms"] <= 2000, denial)
                self.assert_final(spend(node, 10, "spent"))
        network.heal()
        await_used("acme", 200)
        for node in nodes:
            self.assert_final(spend(node, 200))
        us.ask("reset", attributes={"customer": "acme"}, limits=["credits"])
        await_used("acme", 0)

    def test_the_guide_and_the_headers(self):
        guide = GUIDE.read_text(encoding="utf-8").partition("## Prepaid credits")[2].partition("\n## ")[0]
        region = self.region(re.search(r"```yaml\n(.*?)```", guide, re.DOTALL)[1], size=1)
        node, = region.nodes
        node.write(more="api: {x_ratelimit_headers: true, attributes: {customer: X-Customer}}")
        region.start()
        commands = re.findall(r"(?m)^    \$ headroom (.*)\n(?:    (?!\$)(.*)\n)?", guide)
        self.assertGreaterEqual(len(commands), 4)
        for i, (command, shown) in enumerate(commands):
            self.assertIn(shown, prints(node, *shlex.split(command)))
            if i == 0:
                self.assertTrue(node.ask("check", attributes={"customer": "acme"}, cost=700)["allowed"])

        def headers():
            response = node.fetch("/v1/auth", headers={"X-Customer": "acme"}, door="api")
            return response.status, *map(response.getheader, ("RateLimit-Policy", "RateLimit", "X-RateLimit-Reset",
                                                              "Retry-After"))
        self.assertTrue(node.ask("check", attributes={"customer": "acme"}, cost=499)["allowed"])
        self.assertEqual([headers(), headers()],
                         [(status, '"credits";q=1200', '"credits";r=0', None, None) for status in (200, 429)])
        self.assertIn("do not retry: too little is left", prints(node, "check", "customer=acme", status=1))


if __name__ == "__main__":
    case.main()
