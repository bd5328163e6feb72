"""Usage after faults, on real processes: a figure without `estimate` equals what callers were told.

The tests mostly wait, so without a test's name they run side by side, each in a process of its own."""
import collections
import concurrent.futures
import contextlib
import pathlib
import re
import shutil
import subprocess
import sys
import threading
import time
import unittest

import case
import cluster
import links
import regions

FLUSH_S = 0.5  # five flush intervals: what was charged before is on the disk and at the standby
HEAL_S_MAX = 20
SIDE_BY_SIDE = 4

TOKENS = "name: tokens, key: [customer], quota: 10M/year"
# The two counters of a customer mostly have different owners.
BUDGET = TOKENS.replace("tokens", "budget")
RESERVED = TOKENS + ", durability: reserved"

Figure = collections.namedtuple("Figure", "used is_estimate")


def customers(count):
    return [f"c{i}" for i in range(count)]


def call(customer, cost=1, **more):
    return case.check({"customer": customer}, cost, **more)


class Usage(case.Case):
    """`ledger` has what callers were told, by (limit, customer)."""

    maxDiff = 1000

    def setUp(self):
        super().setUp()
        self.ledger = collections.Counter()
        self.cluster = self.links = None

    def start(self, *limits, relayed=False, counters="1M", **options):
        """The default of `counters` is the product's. It also sets the size of the journal."""
        self.cluster = self.region(case.limits_file(*limits), deadline=None, counters=counters, **options)
        if relayed:
            self.links = links.Links(self.cluster)
            self.addCleanup(self.links.close)
        self.cluster.start()
        self.await_rest()
        return self.cluster.nodes

    def await_rest(self):
        """Waits for the moves that follow a region's founding. A fault in the middle of one may mark its partition."""
        def is_at_rest():
            before = self.cluster.nodes[0].ask("status")["cluster"]["charter"]
            time.sleep(FLUSH_S)  # longer than the leader waits between two maps
            return self.cluster.nodes[0].ask("status")["cluster"]["charter"] == before
        cluster.until("the partition map stays the same", is_at_rest)

    @staticmethod
    def ask_all(nodes, method, requests):
        """Sends each request once, to the nodes in turn."""
        with contextlib.closing(cluster.Pool(nodes)) as pool:
            return pool.ask_all([(i % len(nodes), method, request) for i, request in enumerate(requests)])

    def ask_until_answered(self, nodes, method, requests):
        """Sends each request again after an error, as a client does. One that changes a counter needs an id."""
        answers = {}

        def attempt():
            left = [i for i in range(len(requests)) if i not in answers]
            with contextlib.suppress(OSError):
                got = self.ask_all([self.dice.choice(nodes)], method, [requests[i] for i in left])
                answers.update((i, one) for i, one in zip(left, got) if isinstance(one, dict))
            return len(answers) == len(requests)
        cluster.until(f"each {method} is answered", attempt, HEAL_S_MAX)
        return [answers[i] for i in range(len(requests))]

    def note_checks(self, requests, answers, limits=("tokens",)):
        """Enters the checks in the ledger, and returns how many were admitted."""
        self.assertEqual([one for one in answers if not isinstance(one, dict)], [])
        for request, answer in zip(requests, answers, strict=True):
            for limit in limits:
                self.ledger[limit, request["attributes"]["customer"]] += request["cost"] * answer["allowed"]
        return sum(answer["allowed"] for answer in answers)

    def spend(self, nodes, requests, limits=("tokens",)):
        self.assertEqual(self.note_checks(requests, self.ask_all(nodes, "check", requests), limits), len(requests))

    def owned_by(self, node, names):
        """The customers whose counter of `tokens` this node owns."""
        def peek():
            answers = self.ask_all([node], "check", [call(name, peek=True, limits=["tokens"]) for name in names])
            return all(isinstance(one, dict) and "degraded" not in one for one in answers) and answers
        owners = [answer["node"] for answer in cluster.until("the owners answer", peek)]
        owned = [name for name, owner in zip(names, owners) if owner == node.name]
        self.assertTrue(0 < len(owned) < len(names))
        return owned

    def figures(self, node):
        """The figure of each entry of the ledger."""
        keys = list(self.ledger)
        answers = self.ask_until_answered([node], "usage", [
            {"attributes": {"customer": customer}, "limits": [limit]} for limit, customer in keys])
        rows = [answer["limits"][0] for answer in answers]
        return {key: Figure(row["used"], row.get("estimate", False)) for key, row in zip(keys, rows)}

    def marked(self, node):
        return {key for key, figure in self.figures(node).items() if figure.is_estimate}

    def await_healing(self):
        """All nodes own partitions again, and none has anything left to tell an owner."""
        self.cluster.settle(self.cluster.nodes)
        cluster.until("nothing waits for an owner", lambda: not any(
            node.ask("status")["cluster"].get("fallback_pending") for node in self.cluster.nodes), HEAL_S_MAX)

    def assert_as_told(self, figures):
        wrong = {key: f"{figure.used}, told {self.ledger[key]}" for key, figure in figures.items()
                 if figure.used != self.ledger[key]}
        self.assertFalse(wrong, f"{len(wrong)} of {len(figures)} figures are wrong")

    def assert_marked(self, node, expected):
        """Waits until just these figures have `estimate`. The others must be exact all the while."""
        def has_healed():
            figures = self.figures(node)
            self.assert_as_told({key: figure for key, figure in figures.items() if not figure.is_estimate})
            marked = {key for key, figure in figures.items() if figure.is_estimate}
            if marked != expected and time.monotonic() > end:
                self.fail(f"of {len(figures)} figures at {node.name}, {len(marked - expected)} have `estimate` "
                          f"wrongly and {len(expected - marked)} lack it, such as {sorted(marked ^ expected)[:3]}")
            return marked == expected
        end = time.monotonic() + HEAL_S_MAX
        cluster.until("the marks are as expected", has_healed)

    def assert_exact(self):
        self.await_healing()
        for node in self.cluster.nodes:
            self.assert_marked(node, set())


class Settling(Usage):
    def reserve(self, nodes, names, turn=0):
        requests = [call(name, 4000, id=f"reserve {name} {turn}") for name in names]
        answers = self.ask_until_answered(nodes, "check", requests)
        self.assertEqual(self.note_checks(requests, answers, ("budget", "tokens")), len(names))
        return time.monotonic()

    def settle(self, nodes, names, reserved_at, turn=0):
        """Settles each reservation at 500."""
        age_ms = int(1000 * (time.monotonic() - reserved_at))
        answers = self.ask_until_answered(nodes, "refund", [
            call(name, 3500, settle=True, age_ms=age_ms, id=f"settle {name} {turn}") for name in names])
        self.assertEqual([one for one in answers if not one["refunded"]], [])
        self.ledger.subtract({(limit, name): 3500 for limit in ("budget", "tokens") for name in names})

    def test_a_settle_right_after_a_crash_is_booked(self):
        nodes, names = self.start(BUDGET, TOKENS), customers(150)
        reserved_at = self.reserve(nodes, names)
        time.sleep(FLUSH_S)
        nodes[2].kill()
        self.settle(nodes[:2], names, reserved_at)
        self.cluster.settle()
        nodes[2].start()
        self.await_healing()
        self.assertEqual(set(self.ledger.values()), {500})
        self.assert_as_told(self.figures(nodes[0]))

    def test_charges_that_wait_for_the_disk_are_booked_once(self):
        nodes, names = self.start(BUDGET, RESERVED), customers(3000)
        for first in range(0, len(names), 300):
            answers = self.ask_all(nodes, "charge", [call(name, 7) for name in names[first:first + 300]])
            self.assertEqual([one for one in answers if not (isinstance(one, dict) and one["charged"])], [])
        self.ledger.update({(limit, name): 7 for limit in ("budget", "tokens") for name in names})
        self.await_healing()
        self.assert_as_told(self.figures(nodes[0]))

    def test_a_rolling_restart_under_load_leaves_all_exact(self):
        nodes, names, is_over = self.start(BUDGET, TOKENS), customers(30), threading.Event()

        def load():
            turn = 0
            while not is_over.wait(0.01):
                turn += 1
                self.settle(nodes, names, self.reserve(nodes, names, turn), turn)
            return turn

        with concurrent.futures.ThreadPoolExecutor() as threads:
            turns = threads.submit(load)
            try:
                for node in nodes:
                    node.stop()
                    node.start()
                    self.cluster.settle()
            finally:
                is_over.set()
        self.assertGreater(turns.result(), len(nodes))
        self.assertEqual(set(self.ledger.values()), {500 * turns.result()})
        self.assert_exact()


class Reserved(Usage):
    def start_two_regions(self):
        """Three nodes in eu, where each customer has spent 1,000. Returns the one node of us."""
        limits = case.limits_file(RESERVED + ", scope: global, cap: loose")
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, limits, names=("eu", "us"), size=1,
                                                deadline=None, workers=case.OPTIONS.workers))
        self.cluster = world.regions["eu"]
        for _ in range(2):
            self.cluster.seeds.append(self.cluster.add().gossip)
        for node in self.cluster.nodes:
            world.write(node)
        world.start()
        self.spend(self.cluster.nodes, [call(name, 1000) for name in customers(60)])
        far = world.nodes("us")[0]
        cluster.until("us knows the usage", lambda: set(self.figures(far).values()) == {Figure(1000, False)})
        return far

    def pause(self, node):
        """For 3 s, and at least until the others have taken over."""
        node.pause()
        time.sleep(3)
        self.cluster.settle()
        node.resume()

    def assert_exact_or_marked_everywhere(self, far):
        self.await_healing()
        time.sleep(5)  # the longest that a report to another region takes
        views = [self.figures(node) for node in (self.cluster.nodes[0], far)]
        wrong = {key: [view[key] for view in views] for key in self.ledger
                 if not all(view[key].used == 1000 for view in views)
                 and not all(view[key].is_estimate for view in views)}
        self.assertFalse(wrong, f"{len(wrong)} of {len(self.ledger)} are wrong, and not marked in both eu and us")

    def test_a_chunk_is_no_unmarked_usage_in_any_region_after_a_crash(self):
        far, node = self.start_two_regions(), self.cluster.nodes[2]
        node.kill()
        self.cluster.settle()
        node.start()
        self.assert_exact_or_marked_everywhere(far)

    def test_a_chunk_is_no_unmarked_usage_in_any_region_after_a_pause(self):
        far = self.start_two_regions()
        self.pause(self.cluster.nodes[2])
        self.assert_exact_or_marked_everywhere(far)

    def test_quotas_of_one_region_are_exact_after_pauses_under_load(self):
        nodes = self.start(TOKENS + ", scope: global, cap: loose", BUDGET)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            for node in nodes[1:]:
                paused = threads.submit(self.pause, node)
                while not paused.done():
                    requests = [call(name) for name in customers(60)]
                    self.note_checks(requests, self.ask_all(nodes[:1], "check", requests), ("tokens", "budget"))
                self.assert_exact()

    def test_a_regional_quota_is_exact_after_a_pause(self):
        nodes = self.start(RESERVED)
        self.spend(nodes, [call(name, 1000) for name in customers(60)])
        self.pause(nodes[2])
        self.assert_exact()


class Network(Usage):
    def test_what_a_cut_off_node_has_served_outlives_its_stop(self):
        nodes = self.start(TOKENS, relayed=True)
        self.links.cut(nodes[2])
        self.cluster.settle(nodes[:2])
        self.spend(nodes[2:], [call(name) for name in customers(50) * 20])
        nodes[2].stop()
        self.links.heal()
        nodes[2].start()
        self.assertEqual(self.ledger.total(), 1000)
        self.assert_exact()

    def test_checks_with_ids_are_charged_once_while_a_node_cannot_send(self):
        nodes, names = self.start(TOKENS, relayed=True), customers(60)
        pool, batches = self.pool(nodes), []

        def send(pool, turn):
            requests = [call(name, id=f"{name} {turn}") for name in names]
            return requests, pool.ask_all([((turn + i) % 3, "check", one) for i, one in enumerate(requests)])

        batches.append(send(pool, 0))
        self.links.mute(nodes[2])
        with concurrent.futures.ThreadPoolExecutor(60) as threads:
            sent = []
            for turn in range(1, 61):  # at a steady rate, however long the answers take
                sent.append(threads.submit(send, self.pool(nodes), turn))
                time.sleep(0.04)
        self.cluster.settle(nodes[:2])
        self.links.heal()
        for requests, answers in batches + [one.result() for one in sent]:
            self.assertEqual(self.note_checks(requests, answers), len(names))
        self.assert_exact()

    def test_a_refund_by_a_cut_off_owner_holds(self):
        nodes, names = self.start(TOKENS, relayed=True), customers(60)
        self.spend(nodes, [call(name, 1000) for name in names])
        owned = self.owned_by(nodes[2], names)
        time.sleep(FLUSH_S)
        self.links.cut(nodes[2])
        answers = self.ask_all(nodes[2:], "refund", [call(name, 400) for name in owned])
        self.assertEqual([one for one in answers if not (isinstance(one, dict) and one["refunded"])], [])
        self.ledger.subtract({("tokens", name): 400 for name in owned})
        self.cluster.settle(nodes[:2])
        self.links.heal()
        self.assert_exact()


class Starved(Usage):
    @staticmethod
    def starve(node, pauses):
        for seconds in pauses:
            node.pause()
            time.sleep(seconds)
            node.resume()
            time.sleep(0.003)

    def test_a_charge_over_several_owners_is_booked_once(self):
        nodes = self.start(TOKENS, BUDGET)
        pool = self.pool(nodes)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            starvers = [threads.submit(self.starve, node, [self.dice.uniform(0.02, 0.2) for _ in range(30)])
                        for node in nodes[1:]]
            first = 0
            while not all(starver.done() for starver in starvers):
                names = [f"c{i}" for i in range(first, first + 30)]
                first += len(names)
                for name, answer in zip(names, pool.ask_all([(0, "charge", call(name, 7)) for name in names])):
                    self.assertTrue(answer["charged"])
                    self.ledger.update({("tokens", name): 7, ("budget", name): 7})
        self.await_healing()
        cluster.until("few figures are marked", lambda: len(self.marked(nodes[0])) < 0.1 * len(self.ledger), HEAL_S_MAX)
        self.assert_as_told({key: figure for key, figure in self.figures(nodes[0]).items() if not figure.is_estimate})

    def test_a_denied_request_is_not_charged_or_its_figure_is_marked(self):
        """Each request has a customer of its own. Every other one has an organization that has nothing left, and
        the rest are denied while the owner of theirs is silent."""
        nodes = self.start(TOKENS, "name: orgs, key: [org], quota: 1M/year, on_unavailable: deny")
        spent = [f"spent {i}" for i in range(12)]
        self.ask_until_answered(nodes, "check", [case.check({"org": org}, 1_000_000, id=org) for org in spent])
        time.sleep(FLUSH_S)

        pool, admitted = self.pool(nodes), 0
        with concurrent.futures.ThreadPoolExecutor() as threads:
            starvers = [threads.submit(self.starve, node, [self.dice.uniform(0.02, 0.3) for _ in range(40)])
                        for node in nodes]
            while not all(starver.done() for starver in starvers):
                requests = [case.check({"customer": f"c{i}", "org": self.dice.choice(spent) if i % 2 else f"o{i}"})
                            for i in range(len(self.ledger), len(self.ledger) + 150)]
                admitted += self.note_checks(requests, pool.ask_all([(i % 3, "check", one)
                                                                     for i, one in enumerate(requests)]))
        self.assertTrue(0 < admitted < len(self.ledger))
        self.await_healing()
        cluster.until("most figures are exact", lambda: len(self.marked(nodes[0])) < len(self.ledger) / 2, HEAL_S_MAX)
        for node in nodes:
            self.assert_as_told({key: figure for key, figure in self.figures(node).items() if not figure.is_estimate})


class Marks(Usage):
    def start_and_spend(self):
        nodes = self.start(TOKENS, BUDGET + ", durability: reserved")
        self.spend(nodes, [call(name, 1000) for name in customers(60)], ("tokens", "budget"))
        return nodes

    def stop_all(self):
        with concurrent.futures.ThreadPoolExecutor() as threads:
            list(threads.map(cluster.Node.stop, self.cluster.nodes))

    def test_an_older_copy_of_a_cleanly_stopped_store_marks_the_region(self):
        nodes = self.start_and_spend()
        self.stop_all()
        older = shutil.copytree(nodes[2].data, nodes[2].data + ".older")
        self.cluster.start()
        self.spend(nodes, [call(name, 1000) for name in customers(90)], ("tokens", "budget"))
        self.assert_exact()
        self.stop_all()
        shutil.rmtree(nodes[2].data)
        shutil.move(older, nodes[2].data)
        self.cluster.start()
        self.await_healing()
        for node in nodes:
            self.assert_marked(node, set(self.ledger))
        cluster.until("the node says so", lambda: "store_outdated" in nodes[2].read_log())
        self.assertEqual([node.read_log().count("store_outdated") for node in nodes], [0, 0, 1])

    def test_an_empty_store_after_a_hand_over_marks_nothing(self):
        node = self.start_and_spend()[2]
        node.stop()
        shutil.rmtree(node.data)
        for _ in range(2):
            node.start()
            self.assert_exact()
            node.stop()
        self.assertNotIn("store_outdated", node.read_log())

    def test_a_clean_stop_of_all_nodes_marks_nothing(self):
        nodes = self.start_and_spend()
        self.stop_all()
        nodes[0].start()
        for node in nodes[1:]:
            time.sleep(2)
            node.start()
        self.assert_exact()

    def test_a_node_that_returns_late_from_a_clean_stop_of_all_marks_nothing(self):
        nodes, names = self.start(TOKENS, counters="20k"), customers(200)
        self.spend(nodes, [call(name, id=f"first {name}") for name in names])
        self.stop_all()
        cluster.start_all(nodes[:2])
        self.cluster.settle(nodes[:2])
        for turn in range(40):
            self.spend(nodes[:2], [call(name, id=f"{turn} {name}") for name in names])
        status = [node.ask("status")["cluster"] for node in nodes[:2]]
        self.assertGreater(max(one["fallback_retries"] - one["fallback_pending_max"] // 2 for one in status), 0)
        nodes[2].start()
        self.assert_exact()

    def test_doubts_about_ids_outlast_restarts_with_fewer_workers(self):
        nodes, names = self.start(TOKENS, workers=2), customers(200)
        self.spend(nodes, [call(name) for name in names])
        self.stop_all()
        for turn, workers in enumerate((2, 1, 1)):
            for node in nodes[:2]:
                node.write(workers=workers)
            cluster.start_all(nodes[:2])
            self.cluster.settle(nodes[:2])
            self.spend(nodes[:2], [call(name, id=name) for name in names if turn == 0])
            time.sleep(FLUSH_S)
            with concurrent.futures.ThreadPoolExecutor() as threads:
                list(threads.map(cluster.Node.stop, nodes[:2]))
        self.cluster.start()
        self.assert_exact()

    def test_a_clean_stop_while_the_only_other_node_joins_marks_nothing(self):
        first, second, third = self.start_and_spend()
        third.stop()
        for delay in (0.3, 0.4):
            first.stop()
            time.sleep(2)
            first.start()
            time.sleep(delay)
            second.stop()
            time.sleep(3)  # long enough for a failover
            second.start()
            self.cluster.settle()
        third.start()
        self.assert_exact()

    def test_a_crash_marks_the_periodic_counters_of_that_node_alone(self):
        nodes, names = self.start(TOKENS), customers(60)
        self.spend(nodes, [call(name, 1000) for name in names])
        owned = self.owned_by(nodes[2], names)
        time.sleep(FLUSH_S)
        nodes[2].kill()
        self.cluster.settle()
        nodes[2].start()
        self.await_healing()
        for node in nodes:
            self.assert_marked(node, {("tokens", name) for name in owned})

    def test_every_figure_is_marked_while_a_node_is_away(self):
        nodes = self.start_and_spend()
        time.sleep(FLUSH_S)
        nodes[2].pause()
        self.cluster.settle()
        for node in nodes[:2]:
            self.assert_marked(node, set(self.ledger))

    def test_a_full_journal_marks_what_it_drops(self):
        nodes = self.start(TOKENS, relayed=True, counters="20k")
        self.links.cut(nodes[2])
        self.cluster.settle(nodes[:2])
        room = nodes[2].ask("status")["cluster"]["fallback_pending_max"]
        self.spend(nodes[2:], [call(name) for name in customers(room)])
        status = nodes[2].ask("status")["cluster"]
        self.assertEqual(status["fallback_pending"] + status["fallback_dropped"], room)
        self.assertGreater(status["fallback_dropped"], 0)
        self.assertGreater(status["fallback_oldest_ms"], 0)
        self.assertEqual(nodes[0].ask("status")["cluster"]["nodes_away"], 1)
        self.links.heal()
        self.await_healing()
        cluster.until("most figures are exact",
                      lambda: len(self.marked(nodes[0])) < room / 2, HEAL_S_MAX)
        figures = self.figures(nodes[0])
        self.assert_as_told({key: figure for key, figure in figures.items() if not figure.is_estimate})
        self.assertEqual(sum(figure.used for figure in figures.values()), status["fallback_pending"])

    def test_counters_that_found_no_room_stay_marked_after_a_restart(self):
        region = self.cluster = self.region(case.limits_file(TOKENS + ", mode: shadow"), size=1, counters="2k").start()
        self.spend(region.nodes, [call(name, 1000) for name in customers(3000)])
        region.nodes[0].stop()
        region.start()
        self.assert_marked(region.nodes[0], set(self.ledger))

    def test_a_standalone_node_marks_its_figures_after_a_crash_but_not_after_a_stop(self):
        node = self.region(case.limits_file(TOKENS), size=1).nodes[0]
        file = pathlib.Path(node.file)
        file.write_text(re.sub(r', gossip: "[^"]*"|cluster: .*\n', "", file.read_text("utf-8")), "utf-8")
        node.start()
        self.spend([node], [call(name, 1000) for name in customers(20)])
        node.stop()
        node.start()
        self.assert_marked(node, set())
        node.kill()
        node.start()
        self.assert_marked(node, set(self.ledger))

    def test_marks_stay_when_a_node_gains_or_loses_gossip(self):
        def restart(has_gossip):
            node.stop()
            node.write()
            if not has_gossip:
                file = pathlib.Path(node.file)
                file.write_text(re.sub(r', gossip: "[^"]*"|join: \[[^]]*], ', "", file.read_text("utf-8")), "utf-8")
            node.start()

        for crashes_with_gossip in False, True:
            self.ledger.clear()
            node = self.region(case.limits_file(TOKENS), size=1).start().nodes[0]
            self.spend([node], [call(name, 1000) for name in customers(20)])
            for has_gossip in False, crashes_with_gossip:
                restart(has_gossip)
                self.assert_marked(node, set())
            node.kill()
            node.start()
            self.assert_marked(node, set(self.ledger))
            restart(not crashes_with_gossip)
            self.assert_marked(node, set(self.ledger))


def run_side_by_side():
    def run(name):
        return subprocess.run([sys.executable, "-B", *sys.argv, name], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)

    names = [f"{group.__name__}.{name}" for group in (Network, Reserved, Marks, Starved, Settling)
             for name in unittest.defaultTestLoader.getTestCaseNames(group)]
    with concurrent.futures.ThreadPoolExecutor(SIDE_BY_SIDE) as threads:
        results = list(threads.map(run, names))
    print("".join(result.stdout for result in results))
    failed = [name for name, result in zip(names, results) if result.returncode != 0]
    sys.exit("failed: " + ", ".join(failed) if failed else 0)


if __name__ == "__main__":
    if any(argument == "-k" or argument[:1].isupper() for argument in sys.argv[2:]):
        case.main()
    run_side_by_side()
