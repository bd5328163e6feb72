"""The dashboard in Debian's Chromium, served by real nodes."""
import base64
import functools
import hashlib
import http.server
import json
import pathlib
import sys
import threading

import browser
import programs

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "system" / "doors"))
import door_clients as doors
import fixtures
import regions
from door_clients import TOKENS, case, cluster, rpc

# isort: split
import credentials

LIMITS = case.limits_file(
    "name: per-user, key: [user], algorithm: sliding_log, rate: 20/day",
    "name: trial, when: {route: /search}, algorithm: sliding_log, rate: 5/day, mode: shadow",
    "name: uploads, key: [user], when: {route: upload}, rate: 5/day")
MARKUP = '<img src=x onerror="document.title=1"></td><script>document.title=1</script>&amp;'
USER = "<b>ann-the-customer</b>"

FLOODER = "203.0.113.9"
SUPPORT = """
attributes: {ip: {type: ip, v6_prefix: 64}}
lists: {banned: []}
rules: [{name: no-abuse, when: {ip: {in: banned}}, action: deny}]
limits:
  - {name: per-ip, key: [ip], algorithm: sliding_log, rate: 30/day}
  - {name: yearly, key: [org], quota: 10/year, scope: global, cap: loose,
     overrides: [{when: {plan: pro}, quota: 20/year}]}
  - {name: per-key, key: [api_key], algorithm: sliding_log, rate: 1/day}
  - name: logins
    key: [account]
    algorithm: sliding_log
    rate: 4/day
    penalty: {within: 1h, steps: [{after: 1, do: reduce, to: 50%, for: 1h}, {after: 3, do: block, for: 5h}]}
"""
SAFE = "safe_attributes: [ip, org, plan, account]\n"
ACME = {"org": "acme", "plan": "pro"}
CHANGES = {"lists.add": {"name": "banned", "values": [FLOODER]},
           "lists.remove": {"name": "banned", "values": ["192.0.2.1"]},
           "overrides.set": {"limit": "yearly", "attributes": ACME, "amount": 99},
           "overrides.delete": {"limit": "yearly", "attributes": {"org": "other"}},
           "reset": {"attributes": ACME, "limits": ["yearly"]}}


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):  # noqa: N802  the base class names it
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        pass


def changes(node):
    """Those in its decision log, oldest first."""
    lines = node.ask("audit.search", kind="changes")["lines"]
    return [(entry["action"], entry["token"], entry["result"]) for entry in map(json.loads, reversed(lines))
            if entry["event"] == "change"]


def pinned(key_file):
    """The flag with which the browser trusts the certificate of this key."""
    key = programs.run(["openssl", "pkey", "-in", key_file, "-pubout"])
    pin = base64.b64encode(hashlib.sha256(base64.b64decode("".join(key.splitlines()[1:-1]))).digest()).decode()
    return f"--ignore-certificate-errors-spki-list={pin}"


def peek(node, **attributes):
    return node.ask("check", attributes=attributes, peek=True)


class Case(doors.Case):
    def open(self, node):
        tab = self.closing(browser.Browser(self.folder, pinned(credentials.identity(node.host)["key"])))
        self.url = f"{'https' if node.tls_context('http') else 'http'}://{node.host}:{node.http_port}/"
        self.load(tab)
        return tab

    def sign_in(self, node, role):
        tab = self.open(node)
        tab.wait_for("#login", "This node needs a token")
        tab.submit("#token", TOKENS[role])
        tab.wait_for("#subtitle", "reporting")
        return tab

    def load(self, tab):
        """With the longest range, so that nothing drops out of it on a slow machine."""
        tab.open(self.url)
        tab.evaluate("document.querySelector('#range label:last-child input').click()")

    def send(self, nodes, count, **attributes):
        for node in nodes:
            self.closing(node.client()).ask_all([("check", {"attributes": attributes})] * count)

    def assert_well_behaved(self, tab):
        self.assertEqual(tab.problems(), [])
        urls = {event["request"]["url"] for event in tab.reported("Network.requestWillBeSent")}
        self.assertEqual([url for url in urls if not url.startswith(self.url)], [])

    def assert_fits(self, tab):
        backgrounds = set()
        for width, scheme in ((360, "light"), (1200, "dark"), (1200, "light")):
            tab.emulate(width, scheme)
            self.assertLessEqual(tab.evaluate("document.documentElement.scrollWidth"), width)
            backgrounds.add(tab.evaluate("getComputedStyle(document.body).backgroundColor"))
        self.assertEqual(len(backgrounds), 2)


class Dashboard(Case):
    def test_a_limit_that_never_applies_is_noted(self):
        node = self.nodes(size=3, limits=LIMITS.replace("per-user, key: [user]", "per-user, key: [USER]"),
                          deadline=cluster.COUNTING_DEADLINE)[0]
        node.cluster.start()
        self.send([node], 100, user="ann", route="/search")
        tab = self.sign_in(node, "read")
        text = tab.wait_for("#unused", "per-user has applied to none of 100 requests. Its key is USER.")
        self.assertIn("Its key is user. It has conditions on route.", text)
        self.assertNotIn("trial", text)
        tab.wait_for("#health", "Healthy")
        self.assert_fits(tab)
        self.assert_well_behaved(tab)

    def test_one_node_shows_its_whole_region(self):
        nodes = self.nodes(size=3, limits=LIMITS, more="safe_attributes: [route]", deadline=cluster.COUNTING_DEADLINE)
        nodes[0].cluster.start()
        self.send(nodes, 10, user=USER, route=MARKUP)
        for i in range(12):
            self.send(nodes[:1], 1, user=f"user-{i}", route="/search")

        tab = self.sign_in(nodes[1], "read")
        tab.wait_for("#total", "32 admitted 10 denied")
        tab.wait_for("#health", "Healthy")
        tab.wait_for("#subtitle", "3 of 3 nodes reporting, seen from n2")
        tab.wait_for("#limits", "per-user 20/d per user 32 admitted 10 denied")
        tab.wait_for("#rollout", "trial shadow 12 0 7 58%")
        tab.wait_for("#routes", f"{MARKUP} 30 33% /search 12 0%")
        self.assertRegex(tab.wait_for("#keys", "per-user 30 33%"),
                         "[0-9a-f]{8} per-user 30 33% .* Shown as a hash: user. .* add it to safe_attributes")
        self.assertNotIn("ann-the-customer", tab.evaluate("document.documentElement.outerHTML"))

        with self.subTest("explain"):
            tab.submit("#attributes", f"user='{USER}' route='{MARKUP}'")
            text = tab.wait_for("#explanation", "Would be denied by per-user")
            self.assertIn("per-user denies 0 of 20", text)
            self.assertIn("route does not match", tab.evaluate("document.querySelector('details').textContent"))
            tab.submit("#attributes", '{"user": "user-1"}')
            self.assertIn("per-user admits 19 of 20", tab.wait_for("#explanation", "Would be admitted"))
            tab.submit("#attributes", "user=a <i>")
            tab.wait_for("#explanation", "expected NAME=VALUE, not <i>")
            self.assertEqual(tab.evaluate("document.querySelectorAll('img, body script').length"), 0)

        with self.subTest("light, dark and narrow"):
            self.assert_fits(tab)

        tab.wait_for("#incidents", "No crash, failover or loss")
        nodes[2].kill()
        tab.wait_for("#incidents", "ongoing failover brief eu n3")
        self.assert_fits(tab)
        self.assertIn("Runbook: docs/operate/troubleshooting.md#a-node-is-down",
                      tab.wait_for("#notices", "n3 is down"))
        self.assertIn("32 admitted 10 denied", tab.text("#total"))
        nodes[1].kill()
        tab.wait_for("#health", "Not connected")
        nodes[1].start()
        tab.wait_for("#subtitle", "seen from n2")
        tab.wait_for("#nodes", "n2 serving")
        self.assert_well_behaved(tab)

    def test_it_asks_for_a_token_over_tls_and_hashes_routes(self):
        node = self.node(limits=LIMITS)
        self.send([node], 3, user="ann", route="/private-route")
        tab = self.open(node)

        tab.wait_for("#login", "This node needs a token")
        tab.submit("#token", "wrong")
        tab.wait_for("#login-error", "not valid")
        tab.submit("#token", TOKENS["check"])
        tab.wait_for("#login-error", "does not have the role read")
        tab.submit("#token", TOKENS["read"])
        self.assertRegex(tab.wait_for("#routes", " 3 0%"), r"#[0-9a-f]{12} .* add that attribute to safe_attributes")
        self.assertNotIn("private-route", tab.evaluate("document.documentElement.outerHTML"))
        self.assert_well_behaved(tab)

        self.load(tab)
        tab.wait_for("#total", "3 admitted")
        tab.submit("#attributes", "user=ann")
        tab.wait_for("#explanation", "per-user admits 17 of 20")
        self.assertEqual(case.remaining(node, {"user": "ann"}), 17)


class Support(Case):
    def act(self, tab, place, button, question, outcome, **fields):
        tab.click(f"{place} button", button)
        tab.wait_for("#question", question)
        for name, text in fields.items():
            tab.type(f"#dialog [name={name}]", text)
        tab.click("#confirm")
        tab.wait_for("#outcome", outcome)

    def visit_another_origin(self, tab, node):
        """It has the node's host, and another port."""
        server = self.enterContext(http.server.ThreadingHTTPServer((node.host, 0), EmptyPage))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        tab.open(f"http://{node.host}:{server.server_port}/")

    def post(self, tab, url, body, **options):
        """The status, or 0 if the page may not see it."""
        options = json.dumps({"method": "POST", **options})
        return tab.evaluate(f"fetch({json.dumps(url)}, {{...{options}, body: new Uint8Array({list(body)})}})"
                            ".then((response) => response.status, () => 0)")

    def statuses(self, tab):
        """Of all responses that the browser has received, also those that it keeps from the page."""
        return [event["statusCode"] for event in tab.reported("Network.responseReceivedExtraInfo")]

    def test_an_admin_blocks_an_address_and_raises_a_quota_for_both_regions(self):
        world = regions.World(case.OPTIONS.build, self.folder, SUPPORT, ("eu", "us"), 2, workers=2,
                              deadline=cluster.COUNTING_DEADLINE)
        for region in world.regions.values():
            for node in region.nodes:
                world.write(node, more=SAFE)
        self.enterContext(world).start()
        here, there = world.nodes("eu"), world.nodes("us")
        self.send(here, 50, ip=FLOODER)
        self.send(here, 2, ip="192.0.2.1")
        self.send(here[:1], 23, **ACME)
        cluster.until("us knows that acme's quota is spent", lambda: not peek(there[0], **ACME)["allowed"])

        with self.subTest("the role read sees the customer, and changes nothing"):
            tab = self.sign_in(here[0], "read")
            tab.wait_for("#regions", "urgent 0.0 s, high 0.0 s, medium 0.0 s, low 0.0 s")
            tab.click("#near button", "org=acme")
            tab.wait_for("#usage", "yearly 20 of 20")
            tab.wait_for("#denials", "over the limit yearly 3")
            self.assertEqual(tab.text("#customer-data button"), "")
            for method, params in CHANGES.items():
                self.assertEqual(self.post(tab, f"dashboard/{method}", json.dumps(params).encode(),
                                           headers={"X-Headroom-Token": TOKENS["read"]}), 403)

        with self.subTest("another origin changes nothing, even with an admin's token"):
            self.visit_another_origin(tab, here[0])
            for method, params in CHANGES.items():
                post = functools.partial(self.post, tab, f"{self.url}dashboard/{method}", json.dumps(params).encode())
                post(mode="no-cors")
                post(headers={"X-Headroom-Token": TOKENS["admin"]})
            cluster.until("all were refused", lambda: self.statuses(tab).count(403) == len(CHANGES))
        self.assertEqual(changes(here[0]), [])
        self.assertTrue(peek(there[0], ip=FLOODER)["allowed"])
        self.assertFalse(peek(here[0], **ACME)["allowed"])

        self.load(tab)
        tab.click("#sign-out")
        cluster.until("the page is loaded again", lambda: len(tab.reported("Page.loadEventFired")) == 2)
        tab.wait_for("#login", "This node needs a token")
        tab.submit("#token", TOKENS["admin"])
        tab.wait_for("#keys", f"ip={FLOODER} per-ip 100 70%")
        tab.wait_for("#denied", f"ip={FLOODER} over the limit per-ip 70")
        self.assert_fits(tab)
        tab.click("#keys button", FLOODER)
        tab.wait_for("#usage", "per-ip 30 of 30")
        tab.wait_for("#denials", "over the limit per-ip")
        tab.click("#lists button", "Put on list")
        tab.click("#cancel")
        self.act(tab, "#lists", "Put on list", f"Put {FLOODER} on the list banned, in all regions?",
                 f"Put {FLOODER} on the list banned for 1h.", ttl="1h")
        tab.wait_for("#verdict", "Would be denied by the rule no-abuse")
        for node in there:
            cluster.until("us blocks it", lambda node=node: peek(node, ip=FLOODER)["decided_by"] == "no-abuse")
        self.send(here[:1], 5, ip=FLOODER)
        tab.click("#back")
        tab.wait_for("#denied", f"ip={FLOODER} the rule no-abuse 5")

        tab.submit("#search", "org=acme plan=pro")
        tab.wait_for("#usage", "yearly 20 of 20")
        tab.click("#usage button", "Override")
        tab.submit("#dialog [name=amount]", "plenty")
        tab.wait_for("#dialog-error", "Nothing was changed")
        tab.click("#cancel")
        self.act(tab, "#usage", "Override", "Give org=acme its own amount of yearly, in all regions?",
                 "Set yearly to 1,000 for org=acme, for 7 d.", amount="1k", ttl="7d", note="ticket 4711")
        tab.wait_for("#usage", "yearly 20 of 1,000")
        tab.wait_for("#overrides", "yearly 1,000 in 7 d ticket 4711")
        self.assert_fits(tab)
        for node in there:
            cluster.until("us has the override", lambda node=node: case.remaining(node, ACME) == 980)

        self.act(tab, "#overrides", "Delete", "Delete the override of yearly for org=acme", "Deleted the override")
        tab.wait_for("#overrides", "None is set")
        cluster.until("us denies again", lambda: not peek(there[0], **ACME)["allowed"])
        self.act(tab, "#usage", "Reset", "Reset yearly for org=acme, in all regions?", "Reset yearly for org=acme")
        cluster.until("us has the reset", lambda: case.remaining(there[0], ACME) == 20)
        tab.submit("#search", FLOODER)
        tab.click("#choices button", "ip")
        self.act(tab, "#lists", "Take off list", f"Take {FLOODER} off", f"Took {FLOODER} off the list banned.")
        cluster.until("us admits it", lambda: peek(there[0], ip=FLOODER)["allowed"])

        cluster.until("all is logged", lambda: len(changes(here[0])) == 6)
        self.assertEqual([(action, token, result.replace("forwarded", "ok"))
                          for action, token, result in changes(here[0])], [
            ("lists.add", "operator", "ok"), ("overrides.set", "operator", "INVALID_ARGUMENT"),
            *((action, "operator", "ok")
              for action in ("overrides.set", "overrides.delete", "reset", "lists.remove"))])
        self.assert_well_behaved(tab)

    def test_a_reset_warns_only_of_a_billed_quota(self):
        node = self.node(more=SAFE, limits=case.limits_file(
            "name: billed, key: [org], quota: 10/month, keep_previous: true",
            "name: free, key: [user], quota: 10/month"))
        self.send([node], 1, org="acme", user="ann")
        tab = self.sign_in(node, "admin")
        for search, limit in ("org=acme", "billed"), ("user=ann", "free"):
            tab.submit("#search", search)
            tab.wait_for("#usage", f"{limit} 1 of 10")
            tab.click("#usage button", "Reset")
            text = tab.wait_for("#dialog", f"Reset {limit} for {search}")
            for words in "missing from the bill", "headroom override set":
                self.assertEqual(words in text, limit == "billed", text)
            self.assert_fits(tab)
            tab.click("#cancel")
        self.assert_well_behaved(tab)

    def test_markup_networks_penalties_and_hashed_keys(self):
        node = self.node(limits=SUPPORT, more=SAFE)
        self.send([node], 11, org=MARKUP)
        self.send([node], 31, ip="2001:db8::7")
        self.send([node], 2, api_key="a-credential")
        self.send([node], 5, account="reduced")
        self.send([node], 8, account="blocked")
        tab = self.sign_in(node, "admin")
        text = tab.wait_for("#denied", "account=blocked blocked by a penalty of logins 4")
        self.assertRegex(text, "[0-9a-f]{8} over the limit per-key 1 .* Shown as a hash: api_key")
        self.assertNotIn("a-credential", tab.evaluate("document.documentElement.outerHTML"))

        tab.click("#denied button", MARKUP)
        tab.wait_for("#usage", "yearly 10 of 10")
        self.act(tab, "#usage", "Override", MARKUP, MARKUP, amount="12", note="<img src=x>")
        tab.wait_for("#overrides", "yearly 12 never <img src=x>")
        self.assertEqual(case.remaining(node, {"org": MARKUP}), 2)
        self.assertEqual(tab.evaluate("[document.title, document.querySelectorAll('img, body script').length]"),
                         ["Headroom, region eu", 0])
        self.assert_fits(tab)

        tab.click("#back")
        tab.click("#denied button", "ip=2001:db8::/64")
        tab.wait_for("#usage", "per-ip 30 of 30")
        self.act(tab, "#lists", "Put on list", "Put 2001:db8::/64 on", "Put 2001:db8::/64 on the list banned.")
        self.assertEqual(peek(node, ip="2001:db8::8")["decided_by"], "no-abuse")

        tab.submit("#search", "account=reduced")
        tab.wait_for("#penalties", "logins reduced to 2 of 4")
        tab.submit("#search", "account=blocked")
        tab.wait_for("#penalties", "logins blocked for")
        self.act(tab, "#usage", "Reset", "in the region eu?", "Reset logins for account=blocked")
        tab.wait_for("#penalties", "logins none")
        tab.submit("#search", "api_key=a-credential")
        tab.wait_for("#usage", "per-key 1 of 1")
        tab.wait_for("#denials", "over the limit per-key n1")
        self.assertEqual(tab.evaluate("location.href"), self.url)
        self.assert_well_behaved(tab)

    def test_overrides_are_shown_whether_or_not_their_limit_applies(self):
        limits = case.limits_file("name: routed, key: [org, user], when: {route: a}, quota: 5/year",
                                  "name: priced, key: [user], cost: {from: tokens}, quota: 5/year")
        node = self.node(limits=limits + "rules: [{name: banned, when: {user: bob}, action: deny}]\n")
        tab = self.sign_in(node, "admin")
        for user in "ann", "bob":
            node.ask("overrides.set", limit="routed", attributes={"org": "acme", "user": user}, amount=50)
            node.ask("overrides.set", limit="priced", attributes={"user": user}, amount=60)
            tab.submit("#search", f"org=acme user={user}")
            self.assertRegex(tab.wait_for("#overrides", "routed 50 never"), "priced 60 never")
            self.act(tab, "#overrides", "Delete", f"of routed for org=acme user={user},", "Deleted the override")
            cluster.until("the page has it no more", lambda: "routed" not in tab.text("#overrides"))

    def test_an_action_names_the_tenant_that_selects_the_counter(self):
        node = self.node(limits=case.limits_file("name: own, key: [user], shard_by: org, quota: 5/year"))
        keys = [{"user": "ann", "org": org} for org in ("acme", "other")]
        for key in keys:
            self.send([node], 3, **key)
        tab = self.sign_in(node, "admin")
        tab.submit("#search", "user=ann org=acme")
        self.act(tab, "#usage", "Reset", "Reset own for user=ann org=acme,", "Reset own for user=ann org=acme,")
        self.assertEqual([case.remaining(node, key) for key in keys], [5, 2])

    def test_no_page_changes_a_node_without_tokens(self):
        node = self.node(limits=SUPPORT, more=SAFE, omit=cluster.CLIENT_SECURITY)  # as with --dev
        self.send([node], 21, **ACME)
        tab = self.open(node)
        tab.click("#denied button", "org=acme")
        tab.wait_for("#verdict", "This page changes nothing on a node without tokens")
        self.assertEqual(tab.text("#customer-data button"), "")
        for method, params in CHANGES.items():
            self.assertEqual(self.post(tab, f"dashboard/{method}", json.dumps(params).encode()), 403)

        self.visit_another_origin(tab, node)
        for method, params in CHANGES.items():
            for url in f"{self.url}dashboard/{method}", f"http://{node.host}:{node.api_port}/v1/{method}":
                self.post(tab, url, json.dumps(params).encode(), mode="no-cors")
            self.post(tab, f"http://{node.host}:{node.rpc_port}/", rpc.pack([0, 1, method, [params]]), mode="no-cors")
        cluster.until("all were refused", lambda: self.statuses(tab).count(403) == 2 * len(CHANGES))
        self.assertEqual(changes(node), [])
        self.assertTrue(peek(node, ip=FLOODER)["allowed"])
        self.assertFalse(peek(node, **ACME)["allowed"])

    def test_the_problems_of_status_are_shown(self):
        [node] = self.nodes(limits=SUPPORT)
        fixtures.certify(self.folder, "brief", days=2)
        fixtures.edit(node, f"api: {cluster.flow(credentials.identity(node.host))}",
                      f"api: {{certificate: {self.folder}/brief.pem, key: {self.folder}/brief.key}}")
        tab = self.sign_in(node.start(), "read")
        text = tab.wait_for("#notices", "expires within 2 days")
        [problem] = node.ask("status")["problems"]
        self.assertIn(f"n1 – {problem['what']} {problem['advice']}", text)
        self.assertEqual(text.partition(" Runbook: ")[2], problem["runbook"])
        tab.wait_for("#health", "n1: certificate expiring")


if __name__ == "__main__":
    if browser.PROGRAM is None:
        programs.skip("chromium is not installed")
    case.main()
