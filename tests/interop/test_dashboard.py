"""The dashboard in Debian's Chromium, served by real nodes."""
import base64
import hashlib
import pathlib
import sys

import browser
import programs

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "system" / "doors"))
import door_clients as doors
from door_clients import TOKENS, case

LIMITS = case.limits_file(
    "name: per-user, key: [user], algorithm: sliding_log, rate: 20/day",
    "name: trial, when: {route: /search}, algorithm: sliding_log, rate: 5/day, mode: shadow",
    "name: uploads, key: [user], when: {route: upload}, rate: 5/day")
MARKUP = '<img src=x onerror="document.title=1"></td><script>document.title=1</script>&amp;'
USER = "<b>ann-the-customer</b>"


class Dashboard(doors.Case):
    def open(self, node, *flags):
        tab = self.closing(browser.Browser(self.folder, *flags))
        self.url = f"{'https' if node.context else 'http'}://{node.host}:{doors.port(node, 'http')}/"
        self.load(tab)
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

    def test_one_node_shows_its_whole_region(self):
        nodes = self.nodes(size=3, limits=LIMITS, more="safe_attributes: [route]")
        nodes[0].cluster.start()
        self.send(nodes, 10, user=USER, route=MARKUP)
        for i in range(12):
            self.send(nodes[:1], 1, user=f"user-{i}", route="/search")

        tab = self.open(nodes[1])
        tab.wait_for("#total", "32 admitted 10 denied")
        tab.wait_for("#health", "Healthy")
        tab.wait_for("#subtitle", "3 of 3 nodes reporting, seen from n2")
        tab.wait_for("#limits", "per-user 20/d per user 32 admitted 10 denied")
        tab.wait_for("#rollout", "trial shadow 12 0 7 58%")
        tab.wait_for("#routes", f"{MARKUP} 30 33% /search 12 0%")
        self.assertRegex(tab.wait_for("#keys", "per-user 30 33%"), "[0-9a-f]{8} per-user 30 33%")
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
            backgrounds = set()
            for width, scheme in ((1200, "light"), (1200, "dark"), (360, "light")):
                tab.emulate(width, scheme)
                self.assertLessEqual(tab.evaluate("document.documentElement.scrollWidth"), width)
                backgrounds.add(tab.evaluate("getComputedStyle(document.body).backgroundColor"))
            self.assertEqual(len(backgrounds), 2)

        nodes[2].kill()
        tab.wait_for("#notices", "n3 is down")
        self.assertIn("32 admitted 10 denied", tab.text("#total"))
        nodes[1].kill()
        tab.wait_for("#health", "Not connected")
        nodes[1].start()
        tab.wait_for("#subtitle", "seen from n2")
        tab.wait_for("#nodes", "n2 serving")
        self.assert_well_behaved(tab)

    def test_it_asks_for_a_token_over_tls_and_hashes_routes(self):
        node = self.node(has_auth=True, tls="", limits=LIMITS)
        self.send([node], 3, user="ann", route="/private-route")
        key = programs.run(["openssl", "pkey", "-in", f"{node.cluster.folder}/server.key", "-pubout"])
        pin = base64.b64encode(hashlib.sha256(base64.b64decode("".join(key.splitlines()[1:-1]))).digest()).decode()
        tab = self.open(node, f"--ignore-certificate-errors-spki-list={pin}")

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


if __name__ == "__main__":
    if browser.PROGRAM is None:
        programs.skip("chromium is not installed")
    case.main()
