"""usage and keep_previous on real nodes: in a region, over regions, and through `headroom usage`.

The quotas are daily, in a zone where it is about noon. The nodes spend with their clocks set to the evening before.
"""
import csv
import io
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

DAILY = f"quota: 1000/day, time_zone: Etc/GMT{time.gmtime().tm_hour - 12:+d}, keep_previous: true"
HOUR_MS = 3_600_000
LIMITS = f"""
rules:
  - {{name: banned, when: {{banned: "true"}}, action: deny}}
limits:
  - {{name: calls, key: [api_key], {DAILY}, overrides: [{{when: {{plan: pro}}, scale: 500%}}]}}
  - {{name: exports, key: [api_key], when: {{route: export}}, {DAILY}, amount: {{from: exports, max: 10k}}}}
  - {{name: rate, key: [org], rate: 100 per 360d}}
  - {{name: shared, key: [site], {DAILY.replace("1000", "1M")}}}
  - {{name: metered, key: [meter], {DAILY}, mode: shadow}}
  - {{name: placed, key: [user], rate: 100 per 360d, shard_by: team}}
"""
KEYS = [f"k{i}" for i in range(12)]  # enough for every worker and node to own some counters


def allow_clock_changes(nodes):
    for node in nodes:
        with open(node.file, "a", encoding="utf-8") as file:
            file.write("chaos: true\n")


def set_clocks(nodes, hours):
    for node in nodes:
        node.ask("chaos.clock", wall_offset_ms=hours * HOUR_MS)


def go_to_yesterday(nodes):
    """A node ignores a step of its clock until it has heard that most of its region has made it too."""
    def is_evening(node, key):
        rows = node.ask("usage", attributes={"api_key": key}, limits=["calls", "exports"])["limits"]
        return all(row["reset_after_ms"] < 6 * HOUR_MS for row in rows)

    set_clocks(nodes, -16)
    cluster.until("it is yesterday", lambda: all(is_evening(node, key) for node in nodes for key in KEYS))


def figures(node, key, accuracy="exact"):
    """(used, previous) of both quotas, or None while `used` has another accuracy."""
    try:
        rows = node.ask("usage", attributes={"api_key": key}, limits=["calls", "exports"])["limits"]
    except rpc.Refused:
        return None
    marks = {(row.get("accuracy", "exact"), row.get("estimate", False)) for row in rows}
    return [(row["used"], row.get("previous")) for row in rows] if marks == {(accuracy, accuracy != "exact")} else None


def headroom(node, *arguments, stdin=None):
    return subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), *arguments, *node.options()],
                          input=stdin, capture_output=True, check=False, timeout=120)


class Figures(case.Case):
    def charge(self, node, cost):
        for key in KEYS:
            self.assertEqual(node.ask("charge", attributes={"api_key": key, "route": "export"}, cost=cost),
                             {"charged": True})

    def await_figures(self, nodes, used, previous, accuracy="exact"):
        for node, client in zip(nodes, self.pool(nodes).clients):
            for key in KEYS:
                cluster.until(f"{key} has {used} and {previous} at {node.region} {node.name}",
                              lambda client=client, key=key: figures(client, key, accuracy) == [(used, previous)] * 2)
            client.close()


class Region(Figures):
    def start(self, size, workers, deadline=None):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        region = self.enterContext(cluster.Cluster(case.OPTIONS.build, folder, LIMITS, size, deadline=deadline,
                                                   workers=workers))
        allow_clock_changes(region.nodes)
        return region.start()

    def test_the_last_day_outlives_a_takeover_a_restart_and_the_whole_region(self):
        region = self.start(3, 2, deadline=cluster.COUNTING_DEADLINE)
        go_to_yesterday(region.nodes)
        self.charge(region.nodes[0], 1300)
        self.await_figures(region.nodes, 1300, None)
        backup = os.path.join(region.folder, "backup")
        self.assertEqual(headroom(region.nodes[0], "backup", backup).returncode, 0)
        set_clocks(region.nodes, 0)
        self.await_figures(region.nodes, 0, 1300)

        region.nodes[2].kill()
        for key in KEYS:
            self.assertIn(figures(region.nodes[0], key), (None, [(0, 1300)] * 2))
        region.settle()
        self.charge(region.nodes[0], 5)
        region.nodes[2].start()
        region.settle()
        self.await_figures(region.nodes, 5, 1300, "brief")
        for node in region.nodes:
            node.stop()
        region.start()
        self.await_figures(region.nodes, 5, 1300, "brief")

        for node in region.nodes:
            node.kill()
            subprocess.run(["rm", "-rf", node.data], check=True)
        region.start()
        self.assertEqual(headroom(region.nodes[0], "restore", backup).returncode, 0)
        self.await_figures(region.nodes, 0, 1300, "loss")

    def test_a_quota_in_shadow_counts_its_excess_while_the_owner_is_silent(self):
        region = self.start(3, 1)
        node = region.nodes[0]

        def used(key):
            try:
                return node.ask("usage", attributes={"meter": key})["limits"][0]["used"]
            except rpc.Refused:
                return 0

        def owner(key):
            return node.ask("check", attributes={"meter": key}, peek=True)["node"]

        # Placement follows from the cluster's random secret, so the victim may own none of KEYS.
        region.await_rest()
        victim = region.nodes[2]
        keys = [*KEYS, next(key for key in (f"m{i}" for i in range(100)) if owner(key) == victim.name)]
        client, = self.pool([node]).clients
        victim.kill()
        answers = []
        for cost in (900, 400):
            answers += client.ask_all([("check", {"attributes": {"meter": key}, "cost": cost}) for key in keys])
        self.assertTrue(all(answer["allowed"] for answer in answers))
        self.assertTrue(any("degraded" in answer for answer in answers), "no check found its owner silent")
        for key in keys:
            cluster.until(f"{key} has used 1300", lambda key=key: used(key) == 1300)

    def test_hot_blocks_are_not_usage(self):
        region = self.start(3, 1, deadline=cluster.COUNTING_DEADLINE)
        pool = self.pool(region.nodes)
        admitted = 0

        def total(key):
            return sum(node.ask("status")["cluster"][key] for node in region.nodes)

        def is_exact(node):
            used = node.ask("usage", attributes={"site": "hot"})["limits"][0]["used"]
            return admitted <= used <= admitted + total("hot_lost")

        def has_recalled():
            nonlocal admitted
            admitted += case.admitted(pool.ask_all([(i % 3, "check", {"attributes": {"site": "hot", "api_key": i}})
                                                    for i in range(600)]))
            before = total("hot_recalls")
            for node in region.nodes:
                cluster.until("usage is what was admitted", lambda node=node: is_exact(node))
            return total("hot_recalls") > before

        cluster.until("usage has recalled a block", has_recalled)


class Regions(Figures):
    def test_loose_caps_add_up_and_a_silent_region_makes_an_estimate(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        limits = case.limits_file(*(f"name: {name}, key: [api_key], {DAILY}, scope: global, cap: loose"
                                    for name in ("calls", "exports")),
                                  "name: backend, key: [service], quota: 90/year, scope: global")
        world = self.enterContext(regions.World(case.OPTIONS.build, folder, limits, names=("ap", "eu", "us"), size=1))
        ap, eu, us = nodes = [region.nodes[0] for region in world.regions.values()]
        allow_clock_changes(nodes)
        world.start()
        go_to_yesterday(nodes)
        self.charge(eu, 700)
        self.await_figures(nodes, 700, None)

        eu.pause()
        cluster.until("the silence is noticed", lambda: figures(us, "k0") is None)
        self.charge(us, 600)
        set_clocks([ap, us], 0)  # a region follows a step only if another confirms it
        self.charge(us, 5)
        result = headroom(us, "usage", "api_key=k0", "--limits", "calls")
        self.assertRegex(result.stdout.decode(),
                         r"^calls  5 of 1000, resets in .*, previous 1300 \(estimate, pending: .*; ask again\)\n$")
        self.assertEqual(result.returncode, 1)
        eu.resume()
        set_clocks([eu], 0)
        self.await_figures(nodes, 5, 1300)

        self.assertEqual(eu.ask("usage", attributes={"service": "db"}), {"limits": [
            {"name": "backend", "used": None, "limit": 90, "reset_after_ms": None, "strict": True}]})
        result = headroom(eu, "usage", "service=db")
        self.assertEqual((result.returncode, result.stdout),
                         (1, b"backend  unknown: no region knows the total of a strict cap\n"))


class Command(case.Case):
    SPENT = {"k1": 1300, "007": 7, "=1+1": 2, "12345678901234567890": 20, 'a,"b"': 3, "müller": 4, "42": 42}

    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        region = cls.enterClassContext(cluster.Cluster(case.OPTIONS.build, cls.folder, LIMITS, 1, workers=3,
                                                       deadline=cluster.COUNTING_DEADLINE))
        cls.node = region.nodes[0]
        region.start()
        for key, cost in cls.SPENT.items():
            cls.node.ask("charge", attributes={"api_key": key}, cost=cost)

    def table(self, keys, *arguments, status=0):
        result = headroom(self.node, "usage", "--keys", "-", "--csv", *arguments, stdin=keys)
        self.assertEqual(result.returncode, status, result.stderr)
        return list(csv.DictReader(io.StringIO(result.stdout.decode(errors="replace"))))

    def test_the_limit_is_that_of_the_attributes_and_rules_hide_nothing(self):
        body = json.dumps({"attributes": {"api_key": "k1", "plan": "pro", "exports": 77, "banned": True},
                           "limits": ["calls", "exports"]}).encode()
        rows = json.loads(self.node.fetch("/v1/usage", body, door="api").text)["limits"]
        self.assertEqual([(row["used"], row["limit"]) for row in rows], [(1300, 5000), (0, 77)])
        self.node.ask("overrides.set", limit="calls", attributes={"api_key": "vip"}, amount=9000)
        for params in ({}, {"limits": ["calls"]}):
            cluster.until("the override shows", lambda params=params: self.node.ask(
                "usage", attributes={"api_key": "vip"}, **params)["limits"][0]["limit"] == 9000)

    def test_a_mistake_is_named(self):
        for params, words in (({"limits": ["cals"]}, "NOT_FOUND.*cals"), ({"cost": 1}, "INVALID_ARGUMENT.*cost"),
                              ({"limits": ["rate"]}, "INVALID_ARGUMENT.*org")):
            with self.assertRaisesRegex(rpc.Refused, words):
                self.node.ask("usage", attributes={"api_key": "k1"}, **params)
        with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT.*team.*shard_by"):
            self.node.ask("usage", attributes={"user": "ann"})
        strict = pathlib.Path(self.folder, "strict.yaml")
        strict.write_text(case.limits_file("name: a, quota: 1/day, scope: global, keep_previous: true"), "utf-8")
        result = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), "config", "check", strict],
                                capture_output=True, text=True, check=False)
        self.assertRegex(result.stderr, "strict.*keep_previous: no region knows")

    def test_many_keys_keep_their_order(self):
        keys = [key for i in range(1000) for key in (f"idle-{i}", "k1")]
        rows = self.table("\n".join(keys).encode(), "--limits", "calls,exports")
        self.assertEqual([(row["api_key"], int(row["used"])) for row in rows[::2]],
                         [(key, self.SPENT.get(key, 0)) for key in keys])

    def test_text_stays_text_and_is_read_back(self):
        keys = io.StringIO()
        csv.writer(keys).writerows([key] for key in self.SPENT)
        result = headroom(self.node, "usage", "--keys", "-", "--csv", "--attribute", "api_key",
                          stdin=keys.getvalue().encode())
        rows = self.table(result.stdout)
        self.assertEqual([row["api_key"] for row in rows],
                         ["k1", "'007", "'=1+1", "'12345678901234567890", 'a,"b"', "müller", "42"])
        self.assertEqual([int(row["used"]) for row in rows], list(self.SPENT.values()))
        lines = headroom(self.node, "usage", "--keys", "-", "--json", stdin=result.stdout).stdout.splitlines()
        self.assertEqual([json.loads(line)["attributes"]["api_key"] for line in lines], list(self.SPENT))

    def test_files_from_spreadsheets(self):
        text = 'Customers;;\r\n\r\nCompany;API Key;Plan\r\n"A; B";müller ;pro\r\n;;\r\nC;007;\r\n'
        for keys in (text.encode("utf-8-sig"), text.replace(";", "\t").encode("utf-16"),
                     f"\ufeff{text}".replace("A; B", "\u20ac\U0001f600").encode("utf-16-be"),
                     text.replace(";", ",").replace("\r\n", "\r").encode()):
            self.assertEqual([(row["api_key"], row["used"], row["limit"]) for row in self.table(keys)],
                             [("müller", "4", "5000"), ("'007", "7", "1000")])

    def test_dates_in_words_stay_text_and_a_row_of_totals_is_no_key(self):
        rows = self.table(b"api_key,Seats\nMARCH1,1\n1-Sep,1\n5 PM,1\nmarch,1\nmars1,1\nTotal,1\nGrand Total,6\n,\n",
                          status=1)
        self.assertEqual([(row["api_key"], row["used"]) for row in rows],
                         [("'MARCH1", "0"), ("'1-Sep", "0"), ("'5 PM", "0"), ("march", "0"), ("mars1", "0"),
                          ("Total", "0"), ("Grand Total", "")])
        self.assertIn("row of totals", rows[-1]["note"])

    def test_a_failed_key_has_a_row_and_fails_the_command(self):
        rows = self.table(b"api_key,exports\n1.23457E+19,\nm\xfcller,\n,5\nk1,1,2\nk1,many\nk1,\n",
                          "--limits", "exports", status=1)
        for row, words in zip(rows, ("rounded", "UTF-8", "no key", "more fields", "exports.*whole", "^$"), strict=True):
            self.assertRegex(row["note"], words)
        self.assertEqual([row["used"] for row in rows], [""] * 5 + ["0"])

    def test_a_file_that_is_not_understood_is_refused(self):
        for keys, words in ((b"k1\n", "--attribute"), (b"PK\3\4\0", "not a text file"), (b"api_key\n", "no keys"),
                            (b'api_key\nk1\n"k2\n', "quote"), (b"api_key,API key\nk1,k2\n", "two columns")):
            result = headroom(self.node, "usage", "--keys", "-", stdin=keys)
            self.assertEqual((result.returncode, result.stdout), (2, b""))
            self.assertIn(words, result.stderr.decode())
        result = headroom(self.node, "usage", "--keys", "-", "--limits", "calls", stdin=b"Customer,Plan\nk1,pro\n")
        self.assertIn("several columns", result.stderr.decode())


if __name__ == "__main__":
    case.main()
