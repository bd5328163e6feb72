"""What middleware and gateways rely on, at three real nodes: full_path, HEAD and invalid_attributes."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import rpc  # noqa: E402

LIMITS = case.limits_file(
    "name: full, key: [ip], when: {path: /api/login}, quota: 3/year",
    "name: routed, key: [ip], when: {path: /login}, quota: 5/year",
    "name: both, key: [ip], when: {path: [/login, /api/login]}, quota: 100/year,"
    " cost: [{when: {path: /api/login}, cost: 10}]",
    "name: others, key: [ip], when: {path: {not: [/login, '/api/x*']}}, quota: 100/year",
    "name: each-path, key: [user, path], quota: 100/year",
    "name: each-form, key: [user, path], when: {path: [/reset, /join, /de/reset]}, quota: 100/year",
    "name: each-shop, key: [user, path], when: {path: '/shops/*'}, quota: 100/year",
    "name: each-site, key: [user, path], shard_by: path, when: {path: '/sites/*'}, quota: 100/year",
    "name: reads, key: [reader], when: {method: GET}, quota: 4/year",
    "name: heads, key: [reader], when: {method: HEAD}, quota: 100/year",
    "name: writes, key: [reader], when: {method: {not: GET}}, quota: 100/year",
    "name: each-method, key: [caller, method], quota: 100/year",
    "name: each-read, key: [viewer, method], when: {method: [GET, PUT]}, quota: 100/year",
    "name: by-method, key: [buyer], quota: 100/year, cost: [{when: {method: GET, page: report}, cost: 10},"
    " {when: {method: GET, page: list}, cost: 5}, {when: {method: HEAD, page: list}, cost: 1},"
    " {when: {method: [GET, HEAD]}, cost: 2}]",
    "name: session, key: [sid], when: {page: cart}, quota: 100/year",
    "name: pair, key: [sid, org], quota: 100/year",
    "name: anonymous, when: {page: search, sid: {not: '*'}}, quota: 100/year",
    "name: plans, when: {page: export}, quota: 100/year, overrides: [{when: {sid: vip}, scale: 200%}]",
    "name: priced, when: {page: print}, quota: 100/year, cost: {from: sid, default: 1}",
    "name: trial, key: [sid], quota: 100/year, mode: shadow")
POLICY = """attributes: {path: {fold_case: true}, method: {fold_case: true}}
rules:
  - {name: health, when: {path: /api/health}, action: allow}
  - {name: closed, when: {path: '/api/closed/*'}, action: deny}
  - {name: banned, when: {page: forum, sid: troll}, action: deny}
  - {name: read-only, when: {page: archive, method: {not: GET}}, action: deny}
  - {name: public, when: {page: [news, feed], method: GET}, action: allow}
  - {name: private, when: {page: news}, action: deny}
  - {name: no-dumps, when: {page: dump, method: GET}, action: deny}
"""
REASON = 'a cookie has several values: "sid"'


class Requests(case.Case):
    FILE = LIMITS

    def setUp(self):
        super().setUp()
        self.nodes = self.region(self.FILE, deadline=cluster.COUNTING_DEADLINE).start().nodes

    def ask(self, method, attributes, **params):
        return self.dice.choice(self.nodes).ask(method, attributes=attributes, **params)

    def left(self, attributes, **params):
        return [(row["name"], row["remaining"]) for row in self.ask("check", attributes, **params)["limits"]]

    def test_all(self):
        for part in (self.both_paths_apply, self.keys_with_a_path, self.overrides_with_a_path, self.head_is_a_get,
                     self.invalid_attributes):
            with self.subTest(part.__name__):
                part()

    def both_paths_apply(self):
        for ip in range(6):
            login = {"ip": ip, "path": "/login"}
            self.assertEqual(self.left(login, full_path="/api/login"), [("full", 2), ("routed", 4), ("both", 90)])
            self.assertEqual([self.ask("check", login, full_path="/api/login")["allowed"] for _ in range(3)],
                             [True, True, False])
            self.ask("refund", login, cost=1, full_path="/api/login")
            self.assertEqual(self.left(login, full_path="/api/login"), [("full", 0), ("routed", 2), ("both", 70)])
            self.assertEqual(self.left(login), [("routed", 1), ("both", 69)])
        self.assertEqual(self.left({"ip": 0, "path": "/x"}, full_path="/api/x"), [])
        self.assertEqual(self.left({"ip": 0, "path": "/y"}, full_path="/api/y"), [("others", 99)])
        with self.assertRaisesRegex(rpc.Refused, "two readings"):
            self.ask("check", {"ip": 9, "path": "/x"}, full_path="/api/x", other_full_path="/api/login")

    def keys_with_a_path(self):
        form = {"user": "a", "path": "/reset"}
        self.assertEqual(self.left(form), [("each-path", 99), ("each-form", 99)])
        for left, prefix in (98, "/de"), (97, "/en"):
            self.assertEqual(self.left(form, full_path=prefix + "/reset"), [("each-path", left), ("each-form", left)])
        for left, prefix in (96, "/shops/a"), (95, "/shops/b"):
            self.assertEqual(self.left(form, full_path=prefix + "/reset"),
                             [("each-path", left), ("each-form", left), ("each-shop", 99)])
        for name, path in ("each-shop", "/shops/c/cart"), ("each-site", "/sites/c/cart"):
            self.assertIn((name, 99), self.left({"user": "a", "path": path}))
            self.assertIn((name, 98), self.left({"user": "a", "path": "/cart"}, full_path=path))
        usage = self.ask("usage", form, full_path="/shops/a/reset", limits=["each-path", "each-form", "each-shop"])
        self.assertEqual([row["used"] for row in usage["limits"]], [5, 5, 1])
        text = self.ask("explain", form, full_path="/shops/a/reset", detail=True)["text"]
        for name, path in ("each-path", "/reset"), ("each-shop", "/shops/a/reset"):
            self.assertRegex(text, f'{name}: touched\n  key user.*\n  key path.*"{path}"')

    def overrides_with_a_path(self):
        node, cart = self.nodes[0], {"user": "b", "path": "/cart"}
        for name, path, amount in ("each-path", "/cart", 7), ("each-shop", "/shops/a/cart", 9):
            node.ask("overrides.set", limit=name, attributes=cart | {"path": path}, amount=amount)
        cluster.until("the overrides have reached the counters' owners", lambda: [7, 9] == [
            row["limit"] for row in node.ask("usage", attributes=cart, full_path="/shops/a/cart")["limits"]])

    def head_is_a_get(self):
        for reader in range(6):
            get, head = ({"reader": reader, "method": method} for method in ("GET", "HEAD"))
            self.assertEqual(self.left(get), [("reads", 3)])
            self.assertEqual(self.left(head), [("reads", 2), ("heads", 99), ("writes", 99)])
            self.assertEqual([self.ask("check", head)["allowed"] for _ in range(3)], [True, True, False])
        self.assertEqual([self.nodes[0].ask("check", attributes={"caller": "a", "method": method})["limits"][0][
            "remaining"] for method in ["GET"] * 8 + ["HEAD"] * 8 + ["PUT"]], [*range(99, 91, -1)] * 2 + [99])
        self.assertEqual([self.left({"viewer": "a", "method": method}) for method in ("GET", "HEAD", "PUT")],
                         [[("each-read", left)] for left in (99, 98, 99)])
        self.assertEqual([self.left({"buyer": "a", "method": "HEAD", "page": page}) for page in ("list", "report")],
                         [[("by-method", 99)], [("by-method", 89)]])

    def refuses(self, **attributes):
        try:
            self.assertTrue(self.ask("check", attributes, invalid_attributes={"sid": REASON})["allowed"])
        except rpc.Refused as refusal:
            self.assertEqual(str(refusal), f"INVALID_ARGUMENT: {REASON}")
            return True
        return False

    def invalid_attributes(self):
        self.assertEqual([page for page in ("logout", "cart", "search", "export", "print") if self.refuses(page=page)],
                         ["cart", "search", "export", "print"])
        self.assertTrue(self.refuses(page="logout", org="o"))
        self.assertEqual(self.left({"page": "export"}), [("plans", 99)])
        self.assertEqual(self.left({"page": "cart"}, invalid_attributes={"sid": REASON}, limits=["plans"]), [])
        with self.assertRaisesRegex(rpc.Refused, "invalid_attributes too"):
            self.ask("check", {"sid": "a"}, invalid_attributes={"sid": REASON})


class UnderAPolicy(Requests):
    FILE = POLICY + LIMITS

    def invalid_attributes(self):
        super().invalid_attributes()
        self.assertTrue(self.refuses(page="forum"))
        self.assertFalse(self.refuses(page="cart", path="/api/health"))

    def head_is_a_get(self):
        super().head_is_a_get()
        self.assertEqual([self.ask("check", {"page": page, "method": "HEAD"})["decided_by"]
                          for page in ("archive", "news", "dump")], ["read-only", "private", "no-dumps"])
        self.assertEqual(self.left({"page": "feed", "method": "HEAD", "reader": "x"}), [("heads", 99), ("writes", 99)])

    def both_paths_apply(self):
        super().both_paths_apply()
        self.assertEqual([self.ask("check", {"path": "/x"}, full_path=path)["decided_by"]
                          for path in ("/API/health", "/Api/closed/x")], ["health", "closed"])


if __name__ == "__main__":
    case.main()
