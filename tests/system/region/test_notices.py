"""warn_at and warn_left on real nodes: in decisions, in the decision log, and at the webhook of the example."""
import collections
import http.server
import json
import os
import pathlib
import sqlite3
import subprocess
import sys
import threading

import case
import cluster
import regions

EXAMPLE = pathlib.Path(__file__).resolve().parents[3] / "docs" / "examples" / "notices"

# A request with `user` has two counters, which mostly have two owners.
LIMITS = (EXAMPLE / "limits.yaml").read_text().replace("1000/month", "1000/year") + """\
  - {name: users, key: [user], quota: 1M/year}
  - {name: trial, key: [org], quota: 10/year, warn_at: 50%, mode: shadow}
  - {name: bought, key: [buyer], quota: 10/year, amount: {from: amount}, warn_at: 99.5%}
  - {name: credits, key: [account], quota: 0/lifetime, amount: {from: amount}, warn_at: 100%}
  - {name: struck, key: [member], quota: 1000/year, warn_at: 80%,
     penalty: {on_status: 401, steps: [{after: 1, do: reduce, to: 70%, for: 1h}]}}
  - {name: world, key: [team], quota: 1000/year, warn_at: [80%, 100%], scope: global, cap: loose}
"""

# `org` is the only attribute that the log shows, so `kind` selects the limit.
BALANCES = """limits:
  - {name: users, key: [user], quota: 1M/year}
  - {name: yearly, key: [org], when: {kind: yearly}, quota: 1000/year, warn_left: [100, 0], refund_on: [5xx]}
  - {name: credits, key: [org], when: {kind: credits}, quota: 0/lifetime, amount: {from: bought}, warn_left: [100, 0]}
  - {name: soft, key: [org], when: {kind: soft}, quota: 1000/year, warn_at: [80%, 100%], mode: shadow,
     warn_in_shadow: true}
  - {name: silent, key: [org], when: {kind: soft}, quota: 1000/year, warn_left: 500, mode: shadow}
  - {name: canary, key: [org], when: {kind: canary}, quota: 1000/year, warn_left: [100, 0], canary: 0%,
     warn_in_shadow: true}
  - {name: loose, key: [org], when: {kind: loose}, quota: 1000/year, warn_left: [100, 0], scope: global, cap: loose}
  - {name: strict, key: [org], when: {kind: strict}, quota: 1000/year, warn_left: [100, 0], scope: global}
"""


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        notice = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_refused, self.server.refuses_next = self.server.refuses_next, False
        if not is_refused:
            self.server.notices.append(notice)
        self.send_response(503 if is_refused else 204)
        self.end_headers()

    def log_message(self, *_):
        pass


def entries(nodes):
    return [entry for node in nodes
            for entry in map(json.loads, node.ask("audit.search", kind="thresholds", count=10000)["lines"])]


def levels(nodes, attribute="org"):
    found = {}
    for entry in entries(nodes):
        found.setdefault(entry["attributes"].get(attribute), set()).add(entry["percent"])
    return found


def add_settings(nodes, audit="{admitted: 0%, denied: 0%}", more=""):
    for node in nodes:
        with open(node.file, "a", encoding="utf-8") as file:
            file.write(f"safe_attributes: [org, team]\naudit: {audit}\n{more}")


class Notices(case.Case):
    def start(self, size=3, audit="{admitted: 0%, denied: 0%}", **options):
        region = self.region(LIMITS, size, deadline=cluster.COUNTING_DEADLINE, **options)
        add_settings(region.nodes, audit)
        return region.start()

    def command(self, node, *options):
        program = os.path.join(case.OPTIONS.build, "headroom")
        return [program, "audit", *node.options(), *options]

    def spawn(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, **options))
        self.addCleanup(process.kill)
        return process

    def test_each_route_finds_the_levels(self):
        nodes = self.start(workers=2).nodes
        wanted = {}
        for i in range(12):
            node, more = nodes[i % 3], {"user": f"u{i}"} if i >= 3 else {}

            def ask(method, org, cost, node=node, more=more, i=i, **params):
                return node.ask(method, attributes={"org": f"{org}{i}", **more}, cost=cost, **params)

            answers = [ask("check", "steps", cost) for cost in (799, 1, 1, 199, 1)]
            self.assertEqual([(one["allowed"], one.get("warning"), one.get("warning_percent")) for one in answers],
                             [(True, None, None), (True, True, 80), (True, True, 80), (True, True, 100),
                              (False, None, None)])
            self.assertEqual([ask("check", "jumps", 1000, id=f"id{i}")["warning_percent"] for _ in "12"], [100, 100])
            self.assertTrue(ask("charge", "charged", 850)["charged"])
            self.assertTrue(ask("charge", "in debt", 2000)["charged"])
            self.assertEqual([ask("check", "stuck", cost)["allowed"] for cost in (950, 60)], [True, False])
            self.assertEqual([ask("check", "large", cost)["allowed"] for cost in (500, 600)], [True, False])
            self.assertEqual(ask("check", "peeks", 1000, peek=True)["warning_percent"], 100)
            if more:
                self.assertTrue(ask("check", "first", 1, limits=["users"])["allowed"])
                self.assertTrue(ask("charge", "first", 10**6, limits=["users"])["charged"])
                self.assertEqual(ask("check", "denied by another", 900)["decided_by"], "users")
            wanted |= {f"{org}{i}": {80, 100} for org in ("steps", "jumps", "in debt", "stuck")} | {f"charged{i}": {80}}
        self.assertEqual(levels(nodes), wanted)
        logged = entries(nodes)
        self.assertEqual({entry["name"] for entry in logged}, {"monthly"})
        self.assertEqual(len({entry["id"] for entry in logged}), sum(map(len, wanted.values())))

        for _ in range(100):
            nodes[0].ask("check", attributes={"org": "steps0"})
        repeats = collections.Counter((entry["node"], entry["id"]) for entry in entries(nodes))
        self.assertLessEqual(max(repeats.values()), 2, "each of a node's two workers logs an id once")

        for amount, cost in (200, 199), (200, 1), (400, 1), (400, 197):
            self.assertTrue(nodes[0].ask("check", attributes={"buyer": "b", "amount": amount}, cost=cost)["allowed"])
        bought = [entry for entry in entries(nodes) if entry["name"] == "bought"]
        self.assertEqual([(entry["percent"], entry["limit"]) for entry in bought], [(99.5, 400), (99.5, 200)])
        self.assertNotEqual(bought[0]["id"], bought[1]["id"])
        self.assertRegex(bought[0]["attributes"]["buyer"], "^#[0-9a-f]{32}$")

    def test_a_large_request_and_a_penalty_bring_no_notice_but_the_end_of_credits_does(self):
        (node,) = self.start(size=1).nodes
        account, member = {"account": "a", "amount": 1005}, {"member": "m"}
        self.assertEqual([node.ask("check", attributes=account, cost=cost)["allowed"] for cost in (500, 600)],
                         [True, False])
        node.ask("check", attributes=member, cost=600)
        node.ask("report", attributes=member, status=401)
        reduced = node.ask("check", attributes=member)
        self.assertEqual((reduced["warning"], reduced.get("warning_percent")), (True, None))
        self.assertEqual(entries([node]), [])
        self.assertEqual([node.ask("check", attributes=account, cost=cost)["allowed"] for cost in (500, 10)],
                         [True, False])
        self.assertEqual([(entry["name"], entry["percent"]) for entry in entries([node])], [("credits", 100)])

    def test_two_regions_agree_on_the_id(self):
        region = self.region(LIMITS, 2)
        eu, us = region.nodes
        us.region = "us"
        us.write(region="us")
        add_settings(region.nodes, more="regions: {eu: {}, us: {}}\n")
        cluster.start_all(region.nodes)
        for node in eu, us:
            cluster.until("it has its partitions", lambda node=node: region.is_settled([node]))
            self.assertTrue(node.ask("check", attributes={"team": "t"}, cost=450)["allowed"])
        for node in eu, us:
            cluster.until("a peek sees what both have spent", lambda node=node: node.ask(
                "check", attributes={"team": "t"}, peek=True) and levels([node], "team") == {"t": {80}})
        self.assertEqual([entry["region"] for entry in entries([eu, us])], ["eu", "us"])
        self.assertEqual(len({entry["id"] for entry in entries([eu, us])}), 1)

    def test_the_webhook_hears_each_once_through_restarts_and_a_failover(self):
        region = self.start()
        nodes = region.nodes
        receiver = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
        receiver.notices, receiver.refuses_next = [], True
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        self.addCleanup(receiver.shutdown)
        database, wanted = os.path.join(self.folder, "sent.db"), []
        follow = self.command(nodes[0], "--follow", "--json", "--warnings", "--all-regions")

        def start_example():
            audit = self.spawn(follow, stdout=subprocess.PIPE)
            script = [sys.executable, "-B", EXAMPLE / "notify.py", f"http://127.0.0.1:{receiver.server_port}", database]
            return audit, self.spawn(script, stdin=audit.stdout, env=os.environ | {"no_proxy": "*"})

        def named(prefix):
            return [f"{prefix}{i}" for i in range(12)]

        def spend(orgs, cost, percents):
            for org in orgs:
                self.assertNotIn("degraded", nodes[2].ask("check", attributes={"org": org}, cost=cost))
                wanted.extend((org, percent) for percent in percents)

        early = named("early")

        def add_early_customer():
            """True once the node that will fail has logged a notice. Which customers it owns depends on the secret."""
            early.append(f"early{len(early)}")
            spend(early[-1:], 800, [80])
            return entries([nodes[1]])

        def expect_all():
            cluster.until("the receiver has all notices", lambda: len(receiver.notices) >= len(wanted))
            self.assertCountEqual([(notice["customer"], notice["percent"]) for notice in receiver.notices], wanted)

        def recorded():
            return sqlite3.connect(database).execute("SELECT count(*) FROM sent").fetchone()[0]

        spend(early, 800, [80])
        cluster.until("the node that will fail owns a customer", add_early_customer)
        stream = pathlib.Path(self.folder, "stream")
        with stream.open("wb") as out:
            self.spawn(follow, stdout=out)
        example = start_example()
        expect_all()

        nodes[1].kill()
        region.settle()
        spend(early, 1, [])  # the new owners log these again
        spend(named("failover"), 1000, [80, 100])
        expect_all()
        nodes[1].start()
        region.settle()

        cluster.until("the example has recorded its posts", lambda: recorded() == len(wanted))
        for process in example:
            process.kill()
            process.wait()
        spend(named("unheard"), 800, [80])
        nodes[0].stop()  # the node that the command asks, with entries that it may not have read
        nodes[0].start()
        region.settle()
        start_example()
        spend(named("late"), 800, [80])
        expect_all()

        logged = entries(nodes)
        self.assertGreater(len(logged), len(wanted))
        cluster.until("the stream has all entries", lambda: stream.read_text().count("\n") >= len(logged))
        self.assertCountEqual(map(json.loads, stream.read_text().splitlines()), logged)

    def test_follow_outlives_a_listed_node_and_ends_with_its_reader(self):
        region = self.start()
        nodes = region.nodes
        alone, listed, errors = (pathlib.Path(self.folder, name) for name in ("alone", "listed", "errors"))
        follow = self.command(nodes[0], "--follow", "--json", "--warnings")
        with_list = [*follow[:3], ",".join(node.address for node in nodes), *follow[4:]]
        with alone.open("wb") as out, errors.open("wb") as error_out, listed.open("wb") as listed_out:
            self.spawn(follow, stdout=out, stderr=error_out)
            self.spawn(with_list, stdout=listed_out)
        piped = self.spawn(follow, stdout=subprocess.PIPE)

        def notice(org, stream):
            self.assertNotIn("degraded", nodes[2].ask("check", attributes={"org": org}, cost=800))
            cluster.until("the stream has it", lambda: f'"{org}"' in stream.read_text())

        notice("first", listed)
        notice("second", alone)
        while b'"second"' not in (line := piped.stdout.readline()):
            self.assertTrue(line)
        piped.stdout.close()
        self.assertEqual(piped.wait(cluster.SETTLE_S_MAX), 0)

        nodes[0].kill()
        region.settle()
        for i in range(4):  # each takes a round
            notice(f"down{i}", listed)
        address = nodes[0].address
        self.assertIn(errors.read_text().count(address), (1, 2), "for the members, and for a search under way")
        nodes[0].start()
        cluster.until("the other stream catches up", lambda: '"down3"' in alone.read_text())

    def test_follow_reads_on_through_rotations(self):
        node = self.start(1, audit="{admitted: 100%, file_max: 64KiB, files: 50}").nodes[0]
        stream = pathlib.Path(self.folder, "stream")
        with stream.open("wb") as out:
            self.spawn(self.command(node, "--follow", "--json", "--since", "1h", "--warnings"), stdout=out)
        pool = self.pool([node])
        for end in 1, 300, 600:
            done = stream.read_text().count("\n")
            pool.ask_all([(0, "check", case.check({"org": f"o{i}"}, 800)) for i in range(done, end)])
            cluster.until("the stream has them", lambda end=end: stream.read_text().count("\n") >= end)
        self.assertEqual([json.loads(line)["attributes"]["org"] for line in stream.read_text().splitlines()],
                         [f"o{i}" for i in range(600)])
        self.assertTrue(os.path.exists(os.path.join(node.data, "audit.jsonl.3")))

        def run(*options):
            return subprocess.run(self.command(node, *options), capture_output=True, text=True, timeout=20, check=False)

        self.assertRegex(run("org=o7", "--warnings").stdout,
                         r"limit monthly has reached 80% of 1000, id \w{32}\n    org=o7\n")
        for wrong in ("--last", "1"), ("--until", "1h"), ("--since", "soon"), ("--warnings", "--denied"):
            self.assertEqual(run("--follow", *wrong).returncode, 2, wrong)

    def test_what_the_disk_or_the_queue_refuses_comes_with_the_next_request(self):
        node = self.start(1, audit="{buffer: 64KiB}").nodes[0]
        pool, log = self.pool([node]), pathlib.Path(node.data, "audit.jsonl")
        orgs = [f"{i:01000}" for i in range(400)]  # their entries fill the queue many times over

        def logged(org):
            node.ask("check", attributes={"org": org}, cost=0)
            return any(entry.get("percent") == 80 for entry in map(json.loads, node.ask(
                "audit.search", kind="thresholds", attributes={"org": org})["lines"]))

        log.unlink()
        log.mkdir()
        node.ask("check", attributes={"org": "disk"}, cost=800)
        cluster.until("the write fails", lambda: "event=audit_failing" in node.read_log())
        log.rmdir()
        cluster.until("it is logged again", lambda: logged("disk"))

        def have_entries(cost):
            pool.ask_all([(0, "check", case.check({"org": org}, cost)) for org in orgs])
            return {entry["attributes"]["org"] for entry in entries([node]) if "id" in entry} >= set(orgs)

        self.assertFalse(have_entries(1000), "the queue has not overflowed")
        cluster.until("all have an entry", lambda: have_entries(0))

    def test_a_node_without_a_log_says_so_and_still_warns(self):
        node = self.start(1, audit="false").nodes[0]
        self.assertEqual(node.ask("check", attributes={"org": "a"}, cost=800)["warning_percent"], 80)
        self.assertRegex(node.read_log(), "event=not_audited .*warn_at")
        check = [os.path.join(case.OPTIONS.build, "headroom"), "config", "check", node.file]
        self.assertIn("no threshold is logged", subprocess.check_output(check, text=True, timeout=20))


def notices(nodes, org, field="left"):
    """(level, amount) for each id."""
    return sorted({entry["id"]: (entry[field], entry["limit"]) for entry in entries(nodes)
                   if entry["attributes"].get("org") == org}.values(), key=lambda one: (one[1], -one[0]))


class Balances(case.Case):
    def start(self, size=3, **options):
        self.cluster = self.region(BALANCES, size, deadline=cluster.COUNTING_DEADLINE, **options)
        add_settings(self.cluster.nodes, more="chaos: true\n")
        return self.cluster.start().nodes

    def routes(self, nodes, kind):
        """A function that asks, for each node, with one counter and with two. It is given the customer's name."""
        for i in range(9):
            def ask(method, name, cost, i=i, **params):
                attributes = {"org": f"{name}{i}", "kind": kind, **({"user": f"u{i}"} if i >= 3 else {})}
                return nodes[i % len(nodes)].ask(method, attributes=attributes, cost=cost, **params)
            yield i, ask

    def test_each_route_finds_the_balance(self):
        nodes = self.start(workers=2)
        low, both = [(100, 1000)], [(100, 1000), (0, 1000)]
        for i, ask in self.routes(nodes, "yearly"):
            answers = [ask("check", "steps", cost) for cost in (899, 1, 99, 1, 1)]
            self.assertEqual([(one["allowed"], one.get("warning_percent")) for one in answers],
                             [(True, None), (True, 90), (True, 90), (True, 100), (False, None)])
            ask("check", "above", 899)
            ask("check", "jumps", 1000, detail=False)
            ask("check", "peeks", 1000, peek=True)
            self.assertEqual([ask("check", "stuck", cost)["allowed"] for cost in (995, 6)], [True, False])
            self.assertEqual([ask("check", "large", cost)["allowed"] for cost in (500, 600)], [True, False])
            ask("charge", "charged", 900)
            ask("charge", "in debt", 2000)
            ask("check", "refunded", 950)
            ask("report", "refunded", 950, status=503)
            self.assertNotIn("warning", ask("check", "refunded", 1))
            self.assertTrue(ask("check", "refunded", 950)["warning"])
            wanted = {"steps": both, "above": [], "jumps": both, "peeks": [], "stuck": low, "large": [],
                      "charged": low, "in debt": both, "refunded": low}
            self.assertEqual({name: notices(nodes, f"{name}{i}") for name in wanted}, wanted)
        self.assertEqual({(entry["left"], entry["percent"]) for entry in entries(nodes)}, {(100, 90), (0, 100)})

    def test_a_top_up_starts_afresh_and_is_quiet_until_it_runs_low(self):
        (node,) = self.start(1)

        def spend(org, cost, **amount):
            return node.ask("check", attributes={"org": org, "kind": "credits", **amount}, cost=cost)

        self.assertFalse(spend("a", 1)["allowed"])
        self.assertEqual(notices([node], "a"), [], "it has never had credits")
        spend("a", 10_000, bought=10_000)
        self.assertNotIn("warning", spend("a", 399, bought=10_500))
        self.assertEqual(notices([node], "a"), [(100, 10_000), (0, 10_000)])
        self.assertEqual(spend("a", 1, bought=10_500)["warning_percent"], 99)
        node.ask("overrides.set", limit="credits", attributes={"org": "a"}, amount=11_000)
        self.assertNotIn("warning", spend("a", 499))
        spend("a", 1)
        self.assertEqual(notices([node], "a")[2:], [(100, 10_500), (100, 11_000)])
        self.assertEqual(entries([node])[0]["percent"], 99.0909)

        self.assertNotIn("warning", spend("small", 99, bought=100))
        self.assertEqual(spend("small", 1, bought=100)["warning_percent"], 100)
        self.assertEqual(notices([node], "small"), [(0, 100)])

    def test_only_a_new_period_repeats_a_notice(self):
        nodes = self.start()
        orgs = [f"o{i}" for i in range(9)]

        def spend(cost, count):
            for org in orgs:
                self.assertEqual(case.admitted([nodes[0].ask("check", attributes={"org": org, "kind": "yearly"},
                                                             cost=cost)]), 1)
            self.assertEqual([notices(self.cluster.running(), org) for org in orgs], [[(100, 1000)] * count] * 9)

        spend(900, 1)
        for org in orgs:
            nodes[0].ask("reset", attributes={"org": org}, limits=["yearly"])
        spend(900, 1)
        for node in nodes:
            node.stop()
        self.cluster.start()
        spend(1, 1)
        self.cluster.await_rest()
        cluster.until("each counter has its copy",
                      lambda: sum(node.ask("status")["counters"] for node in nodes) == 2 * len(orgs))
        nodes[1].kill()
        self.cluster.settle()
        spend(1, 1)
        nodes[1].start()
        self.cluster.settle()
        spend(1, 1)
        left_ms = nodes[0].ask("usage", attributes={"org": "o0"}, limits=["yearly"])["limits"][0]["reset_after_ms"]
        for node in nodes:
            node.ask("chaos.clock", wall_offset_ms=left_ms + 60_000)
        cluster.until("the year has turned", lambda: all(nodes[0].ask(
            "usage", attributes={"org": org}, limits=["yearly"])["limits"][0]["used"] == 0 for org in orgs))
        spend(899, 1)
        spend(1, 2)

    def test_a_soft_budget_gives_notices_and_changes_no_decision(self):
        nodes = self.start(workers=2)
        high, both = [(80, 1000)], [(100, 1000), (80, 1000)]
        for i, ask in self.routes(nodes, "soft"):
            answers = [ask("check", name, cost) for name, cost in (
                ("below", 799), ("high", 800), ("jumps", 700), ("jumps", 400), ("at once", 5000), ("peeks", 950))]
            answers.append(ask("check", "peeks", 60, peek=True))
            self.assertEqual({(one["allowed"], "warning" in one, "warning_percent" in one) for one in answers},
                             {(True, False, False)})
            ask("charge", "charged", 850)
            wanted = {"below": [], "high": high, "jumps": both, "at once": both, "peeks": high, "charged": high}
            self.assertEqual({name: notices(nodes, f"{name}{i}", "percent") for name in wanted}, wanted)
        for i, ask in self.routes(nodes, "canary"):
            self.assertEqual([ask("check", "outside", cost)["allowed"] for cost in (800, 300)], [True, True])
            self.assertEqual(notices(nodes, f"outside{i}"), [(100, 1000), (0, 1000)])
        self.assertEqual({(entry["name"], entry["mode"]) for entry in entries(nodes)},
                         {("soft", "shadow"), ("canary", "shadow")})

    def test_two_regions_give_one_id_under_either_cap(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, BALANCES, ("eu", "us"), size=1))
        nodes = [region.nodes[0] for region in world.regions.values()]
        add_settings(nodes)
        world.start()
        for kind in "loose", "strict":
            def check(node, cost, kind=kind, **params):
                return node.ask("check", attributes={"org": kind, "kind": kind}, cost=cost, **params)

            def spend(cost, left, wanted, kind=kind, check=check):
                """In each region. A strict cap may have to borrow first."""
                for node in nodes:
                    cluster.until("it is admitted", lambda node=node: check(node, cost)["allowed"])
                for node in nodes:
                    cluster.until(f"{node.region} sees {left} left under the {kind} cap", lambda node=node: check(
                        node, 1, peek=True)["limits"][0]["remaining"] == left)
                self.assertEqual([notices([node], kind) for node in nodes] + [notices(nodes, kind)], [wanted] * 3)

            spend(449, 102, [])
            spend(2, 98, [(100, 1000)])
            spend(49, 0, [(100, 1000), (0, 1000)])

    def test_the_commands_know_the_keys(self):
        (node,) = self.start(1)

        def prints(*arguments):
            done = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), *arguments, *node.options()],
                                  capture_output=True, text=True, timeout=20)
            self.assertEqual(done.returncode, 0, done)
            return done.stdout

        self.assertIn("  warns at 100 left, 0 left\n", prints("explain", "org=a", "kind=yearly"))
        self.assertIn("  warns at 100 left (ignored: not below the limit), 0 left\n",
                      prints("explain", "org=a", "kind=credits", "bought=100"))
        self.assertIn("  warns at 80%, 100%; gives notices in shadow too\n", prints("explain", "org=a", "kind=soft"))
        (explained,) = (limit for limit in json.loads(prints("explain", "org=a", "kind=canary", "--json"))["limits"]
                        if limit["touched"])
        self.assertEqual((explained["warn_left"], explained["warn_in_shadow"]), ([100, 0], True))

        prints("check", "org=a", "kind=canary", "--cost", "900")
        self.assertIn("limit canary has reached 100 left of 1000 in shadow, id ", prints("audit", "--warnings"))

        shown = json.loads(prints("limits", "get", "canary", "--json"))
        self.assertEqual((shown["warn_left"], shown["warn_in_shadow"]), ([100, 0], True))
        changed = pathlib.Path(self.folder, "changed.yaml")
        changed.write_text(BALANCES.replace("warn_left: 500,", "warn_left: 400, warn_in_shadow: true,"))
        self.assertIn("    warn_left: 500 -> 400\n    warn_in_shadow: (not set) -> true\n",
                      prints("limits", "diff", changed))

        node.ask("limits.put", name="put", key="team", quota="9/year", warn_left=[0, 4], warn_in_shadow=True)
        node.stop()
        self.cluster.start()
        self.assertEqual(node.ask("check", attributes={"team": "t"}, cost=5)["warning_percent"], 55)


if __name__ == "__main__":
    case.main()
