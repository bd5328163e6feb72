"""Attributes with `type: integer` at three real nodes, and in the offline commands."""
import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import rpc  # noqa: E402
from test_path_keys import envoy, forward_auth  # noqa: E402

FILE = """attributes:
  order: {of: path, match: "/orders/{}/*", type: integer}
  draft: {of: path, match: "/drafts/{}", type: integer}
  shop: {of: path, match: "/shops/{}", type: integer}
  user: {type: integer}
rules: [{name: closed, when: {shop: "013"}, action: deny}]
limits:
  - {name: per-order, key: [order], when: {path: {not: /orders/2fa}}, quota: 100/year, on_unavailable: allow}
  - {name: per-user, key: [user], quota: 100/year, overrides: [{when: {user: "+7"}, quota: 700/year}]}
  - {name: per-draft, key: [draft], quota: 100/year, mode: shadow}
  - {name: all, quota: 1000/year}
"""
UNTYPED = FILE.replace(", type: integer", "").replace("type: integer", "trim: false")
PLAIN = ["42", "042", "+42", "42.0", "%34%32", "%2042/items"]
INVALID = ["4_2", "0_42", "%D9%A4%D9%A2", "%EF%BC%94%EF%BC%92", "42abc", "0x2a", "4.2e1", "42.5", str(2**64 + 42),
           "0" * 800 + "42"]
NOT_INTEGER = "attribute order must be an integer"


def headroom(*arguments, node=None):
    env = node.variables() if node else {}
    return subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), *map(str, arguments)], capture_output=True,
                          env=env, text=True, check=False)


class Integers(case.Case):
    def write(self, name, text):
        path = pathlib.Path(self.folder, name)
        path.write_text(text)
        return path

    def used(self, limit, **attributes):
        return self.nodes[0].ask("usage", attributes=attributes, limits=[limit])["limits"][0]["used"]

    def test_at_nodes(self):
        self.cluster = self.region(FILE, deadline=cluster.COUNTING_DEADLINE)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.write(more="api: {attributes: {user: X-User}}\nenvoy: {native_domains: [edge]}\n")
        self.cluster.start()
        for part in (self.gateways_count_or_refuse, self.only_what_is_used_is_refused, self.a_sent_attribute,
                     self.operators_name_the_key, self.other_limits_are_told_apart):
            with self.subTest(part.__name__):
                part()

    def gateways_count_or_refuse(self):
        for door in (forward_auth, envoy):
            for status, spellings in ((200, PLAIN), (400, INVALID)):
                for order in spellings:
                    self.assertEqual(door(self.dice.choice(self.nodes), f"/orders/{order}"), status, order)
        self.assertEqual((self.used("per-order", order=42), self.used("all", any=1)), (2 * len(PLAIN),) * 2)

    def only_what_is_used_is_refused(self):
        for path in ("/orders/me", "/orders/2fa", "/drafts/4_2", "/shops/12"):
            self.assertEqual(forward_auth(self.nodes[0], path), 200, path)
            rows = self.nodes[0].ask("check", attributes={"path": path})["limits"]
            self.assertEqual([row["name"] for row in rows], ["all"])
        self.assertTrue(self.nodes[0].ask("check", attributes={"path": "/orders/4_2"}, limits=["all"])["allowed"])
        self.assertEqual([forward_auth(self.nodes[0], f"/shops/{shop}") for shop in ("+13", "1_3")], [403, 400])
        self.assertEqual(forward_auth(self.nodes[0], "/orders/42/../me"), 400)

    def a_sent_attribute(self):
        statuses = [self.nodes[1].fetch("/v1/auth", None, {"X-Forwarded-Uri": "/", "X-User": user}, "api").status
                    for user in ("7", "007", "0_7", "me")]
        self.assertEqual(statuses, [200, 200, 400, 400])
        row = self.nodes[2].ask("check", attributes={"user": 7}, limits=["per-user"])["limits"][0]
        self.assertEqual((row["limit"], row["remaining"]), (700, 697))

    def operators_name_the_key(self):
        node = self.nodes[0]
        node.ask("overrides.set", limit="per-order", attributes={"order": "+050"}, amount=0)
        cluster.until("the override holds", lambda: forward_auth(node, "/orders/50") == 429)
        node.ask("reset", attributes={"order": "042"}, limits=["per-order"])
        self.assertEqual(self.used("per-order", order=42), 0)
        key, path = {"order": "4_2"}, {"path": "/orders/4_2"}
        for method, params in (("usage", {"attributes": key}),
                               ("reset", {"attributes": key, "limits": ["per-order"]}),
                               ("overrides.set", {"attributes": {"order": "me"}, "limit": "per-order", "amount": 1}),
                               ("charge", {"attributes": path}),
                               ("refund", {"attributes": path, "cost": 1})):
            with self.assertRaisesRegex(rpc.Refused, NOT_INTEGER):
                node.ask(method, **params)
        self.assertIn(NOT_INTEGER, node.ask("explain", attributes=path)["error"])

    def other_limits_are_told_apart(self):
        node = self.nodes[0]
        diff = json.loads(headroom("limits", "diff", self.write("untyped.yaml", UNTYPED), "--json", node=node).stdout)
        self.assertEqual(diff["sections"], ["attributes"])
        self.assertEqual([change["name"] for change in diff["changes"] if change.get("restart")], ["per-user"])

        def policy_version(order):
            node.ask("check", attributes={"path": f"/orders/{order}"})
            node.ask("reset", attributes={"order": order}, limits=["per-order"])
            entry = cluster.until("the log has the reset",
                                  lambda: headroom("audit", f"order={order}", "--json", node=node).stdout)
            return json.loads(entry.splitlines()[0])["policy_version"]

        node.ask("charge", attributes={"path": "/orders/60"}, cost=9)
        before = policy_version(61)
        self.cluster.set_limits(FILE.replace('/*", type: integer', '/*"'))
        for each in self.nodes:
            each.ask("reload")
        self.assertEqual(self.used("per-order", order=60), 9)
        self.assertNotEqual(policy_version(62), before)

    def test_offline(self):
        limits, untyped = self.write("typed.yaml", FILE), self.write("untyped.yaml", UNTYPED)
        self.assertEqual(headroom("config", "check", limits).returncode, 0)
        self.assertIn(f"the request is invalid: {NOT_INTEGER}",
                      headroom("explain", "--limits", limits, "path=/orders/4_2").stdout)

        log = self.write("access.log", "".join(
            f'192.0.2.1 - - [01/Mar/2024:08:00:00 +0000] "GET /orders/{order} HTTP/1.1" 200 5 "-" "-"\n'
            for order in [*INVALID, *PLAIN]))
        result = headroom("replay", "--limits", limits, "--format", "combined", log)
        self.assertEqual(result.returncode, 0)
        self.assertEqual(json.loads(result.stdout.splitlines()[-1])["limits"][0]["remaining"], 100 - len(PLAIN))
        self.assertRegex(result.stderr, f"get 400 were skipped: {len(INVALID)}; in the first, {NOT_INTEGER}.*log:1")
        result = headroom("replay", "--limits", untyped, "--against", limits, "--format", "combined", "--json", log)
        self.assertEqual(json.loads(result.stdout)["newly_allowed"], len(INVALID))

        cases = self.write("cases.yaml", "limits: typed.yaml\ntests:\n  - name: a\n    steps:\n"
                                         "      - {attributes: {path: /orders/4_2}, expect: {allowed: true}}\n")
        result = headroom("test", cases)
        self.assertEqual(result.returncode, 2)
        self.assertRegex(result.stderr, f"{NOT_INTEGER}.*cases.yaml:5")


if __name__ == "__main__":
    case.main()
