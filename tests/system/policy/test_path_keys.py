"""Keys from the path at three real nodes: every door, the operator's commands, a restart and a failover."""
import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import rpc  # noqa: E402

QUOTA = 100
FILE = f"""attributes: {{order: {{of: path, match: "/orders/{{}}/*"}}}}
limits: [{{name: per-order, key: [order], quota: {QUOTA}/year, durability: reserved, on_unavailable: deny}}]
"""
SPELLINGS = ["/orders/7", "/orders/7/", "/orders/7/items/1", "/ORDERS/7", "//orders//7", "/orders/007", "/orders/+7.0",
             "/orders/%37", "/orders/%2537", "/%6frders/%207", "/orders%2F7%2fitems", "/orders/7;a=b/items",
             "/orders/7?order=8", "/orders/./7", "/x/../orders/7", "/orders/7/%FF", "/orders/7/" + "x" * 3000,
             "/orders/" + "0" * 700 + "7"]


def forward_auth(node, path):
    return node.fetch("/v1/auth", headers={"X-Forwarded-Uri": path, "X-Order": "9"}, door="api").status


def envoy(node, path):
    entries = [{"key": "order", "value": "9"}, {"key": ":path", "value": path}]
    return node.fetch("/json", json.dumps({"domain": "edge", "descriptors": [{"entries": entries}]}), door="api").status


class PathKeys(case.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.region(FILE, deadline=cluster.COUNTING_DEADLINE)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.write(more="api: {attributes: {order: X-Order}}\nenvoy: {native_domains: [edge]}\n")
        self.cluster.start()

    def command(self, *arguments):
        node = self.nodes[0]
        result = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), *arguments], capture_output=True,
                                env=node.variables(), text=True, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def used(self, order):
        """What each node says."""
        return {node.ask("usage", attributes={"order": order})["limits"][0]["used"] for node in self.nodes}

    def check(self, path, **params):
        return self.dice.choice(self.cluster.running()).ask("check", attributes={"path": path, "order": 9}, **params)

    def test_all(self):
        for part in (self.doors_share_one_counter, self.readings_of_middleware, self.written_paths, self.commands,
                     self.offline, self.a_new_pattern_keeps_the_counts, self.a_spent_order_stays_spent):
            with self.subTest(part.__name__):
                part()

    def doors_share_one_counter(self):
        for door in (forward_auth, envoy):
            for path in SPELLINGS:
                self.assertEqual(door(self.dice.choice(self.nodes), path), 200, path)
        self.assertEqual(self.check("/orders/07")["limits"][0]["remaining"], QUOTA - 2 * len(SPELLINGS) - 1)
        self.assertEqual(self.check("/orders")["limits"], [])
        self.assertEqual((self.used("007"), self.used(9)), ({2 * len(SPELLINGS) + 1}, {0}))
        self.assertEqual([door(self.nodes[0], "/orders/7/../8") for door in (forward_auth, envoy)], [400, 400])
        self.assertEqual(forward_auth(self.nodes[0], "/orders/8/a/../b"), 200)

    def readings_of_middleware(self):
        self.check("/20", full_path="/orders/20")
        self.check("/orders/20", full_path="/api/orders/20")
        self.nodes[0].ask("check", attributes={"path": "/orders/20"}, invalid_attributes={"order": "two values"})
        self.assertEqual(self.used(20), {3})
        self.assertTrue(self.check("/orders/ab", other_path="/Orders/aB/")["allowed"])
        with self.assertRaisesRegex(rpc.Refused, "two readings"):
            self.check("/21", full_path="/orders/21", other_path="/20/../21", other_full_path="/orders/20/../21")
        with self.assertRaisesRegex(rpc.Refused, "two values"):
            self.nodes[0].ask("check", attributes={"order": 9}, invalid_attributes={"path": "two values"})

    def written_paths(self):
        for order in (f"Ab{i}" for i in range(12)):  # enough for every node to own some
            path, written = f"/orders/{order.lower()}", f"/Orders/{order}/"
            routed = {"attributes": {"path": path}, "written_path": written}
            mounted = {"attributes": {"path": "/"}, "full_path": path, "written_full_path": written}
            self.assertEqual(forward_auth(self.nodes[0], written), 200)
            for node in self.nodes:
                node.ask("check", id=order, **routed)  # counts once
                node.ask("check", other_path=written, **routed)
                node.ask("charge", cost=10, **mounted)
                node.ask("refund", cost=2, **routed)
                node.ask("report", status=500, **mounted)
            self.assertEqual((self.used(order), self.used(order.lower())), ({1 + 1 + 3 * (1 + 10 - 2)}, {0}))
            self.assertEqual(self.nodes[0].ask("usage", **mounted)["limits"][0]["used"], 29)
        self.command("override", "set", "per-order", "0", f"order={order}")
        cluster.until("the override holds", lambda: not self.nodes[0].ask("check", **routed)["allowed"])
        explained = self.nodes[0].ask("explain", **routed)
        self.assertEqual(explained["attributes"], {"path": path, "order": order})
        self.assertEqual(explained["limits"][0]["run_time_override"]["amount"], 0)
        with self.assertRaisesRegex(rpc.Refused, "two readings"):
            self.check("/orders/b", written_path="/orders/B", other_path="/orders/a/../b")

    def commands(self):
        self.check("/orders/30", cost=QUOTA)
        self.assertRegex(self.command("usage", "order=30"), rf"per-order.*\b{QUOTA}\b")
        self.command("override", "set", "per-order", str(QUOTA + 1), "order=030")
        cluster.until("the override holds", lambda: self.check("/orders/30")["allowed"])
        self.command("reset", "order=30", "--limits", "per-order")
        self.assertEqual(self.used(30), {0})
        cluster.until("the log has the reset", lambda: "reset" in self.command("audit", "order=030"))
        self.assertIn('order is "30"', self.command("explain", "path=/orders/030"))
        self.assertIn("order is absent: a check has it only if path matches /orders/{}/*",
                      self.command("explain", "order=30"))
        changed = pathlib.Path(self.folder, "changed.yaml")
        changed.write_text(FILE.replace("{}/*", "{}.*/*"))
        diff = json.loads(self.command("limits", "diff", str(changed), "--json"))
        self.assertEqual((diff["sections"], diff["changes"]), (["attributes"], []))

    def a_new_pattern_keeps_the_counts(self):
        def policy_of_reset(order):
            self.check(f"/orders/{order}")
            self.command("reset", f"order={order}", "--limits", "per-order")
            entry = cluster.until("the log has the reset", lambda: self.command("audit", f"order={order}", "--json"))
            return json.loads(entry.splitlines()[0])["policy_version"]

        self.check("/orders/40", cost=QUOTA)
        before = policy_of_reset(41)
        self.cluster.set_limits(FILE.replace("{}/*", "{}.*/*"))
        for node in self.nodes:
            node.ask("reload")
        self.assertEqual(case.admitted([self.check("/orders/40.json")]), 0)
        self.assertNotEqual(policy_of_reset(42), before)

    def offline(self):
        log, limits = pathlib.Path(self.folder, "access.log"), pathlib.Path(self.folder, "one.yaml")
        limits.write_text(FILE.replace(f"{QUOTA}/year", "1/year"))
        log.write_text("".join(f'192.0.2.1 - - [01/Mar/2024:08:00:00 +0000] "GET {path} HTTP/1.1" 200 5 "-" "-"\n'
                               for path in [*SPELLINGS, "/orders/8"]))
        lines = self.command("replay", "--limits", str(limits), "--format", "combined", str(log)).splitlines()
        self.assertEqual([json.loads(line)["allowed"] for line in lines], [True, *[False] * (len(SPELLINGS) - 1), True])

    def a_spent_order_stays_spent(self):
        orders = range(100, 130)  # enough for every node to own some
        self.assertEqual(case.admitted([self.check(f"/orders/{order}", cost=QUOTA) for order in orders]), len(orders))

        def all_are_denied(new_order):
            self.cluster.settle()
            self.assertEqual(case.admitted([self.check(f"/orders/0{order}/items") for order in orders]), 0)
            self.assertEqual(case.admitted([self.check(f"/orders/{new_order}")]), 1)

        self.nodes[1].stop()
        self.nodes[1].start()
        all_are_denied(200)
        self.nodes[2].kill()
        all_are_denied(201)


if __name__ == "__main__":
    case.main()
