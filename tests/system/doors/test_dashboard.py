"""What the dashboard fetches from the operator's port. tests/interop/test_dashboard.py has the page itself."""
import collections
import json
import pathlib
import re
import subprocess

import door_clients as doors
import scrape
from door_clients import TOKENS, case, cluster

ACTIVITY = "/dashboard/activity/"
LIMITS = case.limits_file(
    "name: day, key: [user], algorithm: sliding_log, rate: 4/day, "
    "overrides: [{when: {user: vip-customer}, rate: 9/day}]",
    "name: by-ip, key: [ip], algorithm: sliding_log, rate: 1000/day",
    "name: trial, key: [team], algorithm: sliding_log, rate: 1/day, canary: 0%"
) + "rules: [{name: banned, when: {user: mallory}, action: deny}]\n"


class Reader:
    """Adds the samples up, as the page does."""

    def __init__(self, client):
        self.client, self.cursor, self.text, self.members = client, 0, "", {}
        self.sums = collections.defaultdict(collections.Counter)

    def poll(self):
        response = self.client.ask(f"{ACTIVITY}{self.cursor}")
        activity = json.loads(response.text)
        self.text += response.text
        self.cursor, self.members = activity["cursor"], {member["name"]: member for member in activity["members"]}
        for _, _, (_, admitted, denied, _, limits, routes, _, others) in activity["samples"]:
            for name, *numbers in [["all", admitted, denied], *limits, *routes, *others]:
                self.sums[name].update(dict(enumerate(numbers)))
        return self

    def sum(self, name):
        return list(self.sums.get(name, {}).values())


class Dashboard(doors.Case):
    def test_any_node_has_the_exact_figures_of_the_region(self):
        nodes = self.nodes(size=3, limits=LIMITS, more="safe_attributes: [route]", deadline=cluster.COUNTING_DEADLINE)
        nodes[0].cluster.start()
        checks = [("check", case.check({"user": f"customer-{i}", "route": "/a"})) for i in range(10)]
        checks += [("check", case.check({"team": f"customer-{i}", "ip": "customer"})) for i in range(10)]
        checks += [("check", case.check({"user": "mallory"})),
                   ("throttle", {"key": "customer", "rate": "2/day", "algorithm": "sliding_log"})]
        for node in nodes * 2:
            self.closing(node.client()).ask_all(checks)
        readers = [Reader(self.closing(doors.Http(node, "http"))) for node in nodes]
        wanted = {"all": [102, 30], "day": [40, 20, 0], "by-ip": [60, 0, 0], "trial": [10, 0, 50], "/a": [40, 20],
                  "rule banned": [0, 6], "throttle": [2, 4]}
        cluster.until("all samples", lambda: all(
            sum(reader.poll().sum(name)) >= sum(wanted[name]) for reader in readers for name in wanted))
        for reader in readers:
            self.assertEqual({name: reader.sum(name) for name in reader.sums}, wanted)
            self.assertNotIn("customer", reader.text)

        nodes[2].kill()
        cluster.until("n3 is dead", lambda: readers[0].poll().members["n3"]["state"] == "dead")
        nodes[2].start().cluster.settle()
        nodes[2].ask("check", attributes={"route": "/b"})
        cluster.until("the sample of n3's second run", lambda: readers[0].poll().sum("/b"))
        self.assertEqual(readers[0].sum("all"), [103, 30])

    def test_degraded_decisions_count_in_their_limits(self):
        limits = case.limits_file(*(f"name: {name}, key: [{name}], algorithm: token_bucket, rate: 9/day, "
                                    f"on_unavailable: {name}" for name in ("local", "allow", "deny")))
        nodes = self.nodes(size=3, limits=limits)
        nodes[0].cluster.start()
        nodes[2].kill()
        nodes[1].kill()  # without a majority no other node takes their counters over
        wanted = {}
        for name in "local", "allow", "deny":
            answers = self.closing(nodes[0].client()).ask_all(
                [("check", case.check({name: f"k{i}"}, 10 if i < 20 else 1)) for i in range(100)])
            self.assertTrue(any("degraded" in answer for answer in answers))
            admitted = sum(answer["allowed"] for answer in answers)
            wanted[name] = [admitted, 100 - admitted, 0]
            if name != "deny":
                self.assertTrue(any(answer["allowed"] and "degraded" in answer for answer in answers), name)
        samples = scrape.Samples(nodes[:1])
        for name, (admitted, denied, _) in wanted.items():
            counted = [samples.sum("decisions_total", limit=name, result=result) for result in ("allowed", "denied")]
            self.assertEqual(counted, [admitted, denied], name)
        reader = Reader(self.closing(doors.Http(nodes[0], "http")))
        cluster.until("all samples", lambda: sum(reader.poll().sum("all")) >= 300)
        self.assertEqual({name: reader.sum(name) for name in wanted}, wanted)

    def test_data_needs_the_role_read_and_files_need_none(self):
        node = self.node()
        for role, status in ((None, 401), ("check", 403), ("read", 200), ("admin", 200)):
            client = self.closing(doors.Http(node, "http", TOKENS.get(role)))
            self.assertEqual(client.ask(f"{ACTIVITY}0").status, status)
            self.assertEqual(client.ask("/dashboard/explain", doors.CHECK).status, status)
            self.assertEqual(client.ask("/dashboard/peek", doors.CHECK).status, status)
            self.assertEqual(client.ask("/dashboard/incidents", {}).status, status)
            self.assertEqual(client.ask("/dashboard/main.js").status, 200)
            self.assertIn("default-src 'none'", client.ask("/").getheader("Content-Security-Policy"))
        api = self.closing(doors.Http(node, "api", TOKENS["admin"]))
        self.assertEqual([api.ask(path).status for path in ("/", "/dashboard/main.js", f"{ACTIVITY}0")], [404] * 3)

    def test_changes_need_the_role_admin_and_the_pages_origin(self):
        node = self.node(limits=LIMITS)
        reset = {**doors.CHECK, "limits": ["day"]}
        clients = {role: self.closing(doors.Http(node, "http", TOKENS.get(role)))
                   for role in (None, "check", "read", "admin")}
        node.ask("check", **doors.CHECK)
        self.assertEqual([json.loads(client.ask("/dashboard/access").text) for client in clients.values()],
                         ["not_admin"] * 3 + ["admin"])
        self.assertNotIn("token_refused", node.read_log())
        for method in "overrides.set", "overrides.delete", "reset", "lists.add", "lists.remove", "audit.search":
            path = f"/dashboard/{method}"
            self.assertEqual([clients[role].ask(path, reset).status for role in (None, "check", "read")],
                             [401, 403, 403])
            for headers in {"Sec-Fetch-Site": "same-site"}, {"Origin": "http://other.example"}, {"Origin": "null"}:
                self.assertIn("pages of other sites", clients["admin"].ask(path, reset, **headers).text)
            self.assertEqual(clients["admin"].ask(path).status, 405)
        for method in "check", "charge", "limits.put", "members.forget":
            self.assertEqual(clients["admin"].ask(f"/dashboard/{method}", doors.CHECK).status, 405)
        self.assertEqual(case.remaining(node, {"user": "ann"}), 3)
        self.assertEqual(clients["admin"].ask("/dashboard/reset", reset).status, 200)
        self.assertEqual(case.remaining(node, {"user": "ann"}), 4)

    def test_top_names_hot_denied_and_nearly_spent_keys(self):
        limits = case.limits_file("name: by-ip, key: [ip, user], algorithm: sliding_log, rate: 10/day",
                                  "name: year, key: [org], quota: 10/year",
                                  "name: secret, key: [token], algorithm: sliding_log, rate: 1/day")
        node = self.node(workers=1, more="safe_attributes: [ip, org, key]",
                         limits=limits + "rules: [{name: banned, when: {org: bad*}, action: deny}]\n")
        self.closing(node.client()).ask_all([
            *[("check", case.check({"ip": "192.0.2.1", "user": "customer"}))] * 200,
            *[("check", case.check({"org": "bad\x1b[2J"}))] * 7,
            *[("throttle", {"key": "k", "rate": "1/day"})] * 4,
            *[("check", case.check({"token": "customer"}))] * 3,
            *(("check", case.check({"org": f"at-{used}"}, used)) for used in (7, 8, 9))])
        command = [f"{case.OPTIONS.build}/headroom", "top", "--once", *node.options()]
        top = subprocess.run(command, capture_output=True, text=True, check=True, env={}).stdout
        self.assertRegex(re.sub(" +", " ", top), r"""(?s)counter \(sampled\) [^\n]*
ip=192.0.2.1 user=# \d+ \d+ 0 by-ip
.*lately denied \(sampled\) [^\n]*
ip=192.0.2.1 user=# 190 limit \d+s by-ip
org=bad\?\[2J 7 rule \d+s banned
key=k 3 limit \d+s throttle
[0-9a-f]{32} 2 limit \d+s secret

near a quota \(sampled\) [^\n]*
org=at-9 9 10 \d+s year
org=at-8 8 10 \d+s year
$""")
        self.assertNotIn("customer", json.dumps(node.ask("hot_keys")))

    def test_the_runbooks_that_the_page_names_exist(self):
        root = pathlib.Path(__file__).resolve().parents[3]
        links = re.findall(r'"(docs/[^"#]+)#?([^"]*)"', (root / "node/door/web/cluster.js").read_text())
        self.assertGreater(len(links), 5)
        for page, anchor in links:
            headings = re.findall("^#+ (.*)", (root / page).read_text(), re.MULTILINE)
            self.assertIn(anchor, ["", *(heading.lower().replace(" ", "-") for heading in headings)], page)

    def test_nothing_is_charged_and_bad_requests_are_told(self):
        node = self.node(limits=LIMITS)
        client = self.closing(doors.Http(node, "http"))
        question = {"attributes": {"user": "ann", "note": "x" * 1024}, "cost": 2}
        for _ in range(3):
            self.assertTrue(json.loads(client.ask("/dashboard/peek", question).text)["allowed"])
        for more in ({"peek": False}, {"peek": None}, {"id": "a"}, {"detail": True}):
            response = client.ask("/dashboard/peek", {**question, **more})
            self.assertEqual((response.status, json.loads(response.text)["detail"]),
                             (400, 'the dashboard takes only "attributes" and "cost"'))
        self.assertEqual(case.remaining(node, {"user": "ann"}), 4)
        self.assertNotIn("vip-customer", client.ask("/dashboard/explain", question).text)
        self.assertIn("attributes", json.loads(client.ask("/dashboard/peek", {}).text)["detail"])
        self.assertEqual(client.ask("/dashboard/peek").status, 405)
        self.assertEqual(client.ask("/v1/check", doors.CHECK).status, 405)
        for cursor, status in (("9" * 16, 200), ("9" * 17, 404), ("", 404), ("-1", 404), ("1x", 404)):
            self.assertEqual(client.ask(ACTIVITY + cursor).status, status)


if __name__ == "__main__":
    case.main()
