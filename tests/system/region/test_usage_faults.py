"""Usage after faults, on real processes: a figure without `estimate` equals what callers were told."""
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import time
import unittest.mock

import case
import cluster
import links
import regions
from background import background

FLUSH_S = 0.5  # five flush intervals: what was charged before is on the disk and at the standby
HEAL_S_MAX = 20

TOKENS = "name: tokens, key: [customer], quota: 10M/year"
# The two counters of a customer mostly have different owners.
BUDGET = TOKENS.replace("tokens", "budget")
RESERVED = TOKENS + ", durability: reserved"

Figure = collections.namedtuple("Figure", "used is_estimate accuracy")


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
        self.cluster = self.region(case.limits_file(*limits), counters=counters, **options)
        if relayed:
            self.links = links.Links(self.cluster)
            self.addCleanup(self.links.close)
        self.cluster.start()
        self.await_rest()
        return self.cluster.nodes

    def await_rest(self):
        """A fault in the middle of a move may mark its partition."""
        self.cluster.await_rest()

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
        answers = self.ask_all(nodes, "check", requests)
        admitted = self.note_checks(requests, answers, limits)
        self.assertEqual(admitted, len(requests), [one for one in answers if not one["allowed"]][:5])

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
        return {key: Figure(row["used"], row.get("estimate", False), row.get("accuracy", "exact"))
                for key, row in zip(keys, rows)}

    def final_figures(self, node):
        """Waits until the region has healed and no figure is pending. Exact figures must be right all the while."""
        def read():
            figures = self.figures(node)
            self.assert_as_told({key: figure for key, figure in figures.items() if not figure.is_estimate})
            return all(figure.accuracy != "pending" for figure in figures.values()) and figures
        self.await_healing()
        return cluster.until("no figure is pending", read, HEAL_S_MAX)

    def causes(self):
        return {incident["cause"] for incident in self.cluster.nodes[0].ask("incidents")["incidents"]}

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

    def assert_class(self, node, accuracy):
        """Waits until all figures have this class. Exact ones must be right all the while."""
        def has_class():
            figures = self.figures(node)
            self.assert_as_told({key: figure for key, figure in figures.items() if not figure.is_estimate})
            found = collections.Counter(figure.accuracy for figure in figures.values())
            if set(found) != {accuracy} and time.monotonic() > end:
                self.fail(f"the figures at {node.name} are not all {accuracy}: {dict(found)}")
            return set(found) == {accuracy}
        end = time.monotonic() + HEAL_S_MAX
        cluster.until(f"all figures are {accuracy}", has_class)

    def assert_exact(self):
        self.await_healing()
        for node in self.cluster.nodes:
            self.assert_class(node, "exact")

    def assert_right(self):
        """After a failover in which nothing was lost, every count is right, although it may be marked as brief."""
        for node in self.cluster.nodes:
            figures = self.final_figures(node)
            self.assert_as_told(figures)
            self.assertLessEqual({figure.accuracy for figure in figures.values()}, {"exact", "brief"})

    def stop_all(self):
        with concurrent.futures.ThreadPoolExecutor() as threads:
            list(threads.map(cluster.Node.stop, self.cluster.nodes))


class Settling(Usage):
    def reserve(self, nodes, names):
        requests = [call(name, 4000, id=f"reserve {name}") for name in names]
        answers = self.ask_until_answered(nodes, "check", requests)
        self.assertEqual(self.note_checks(requests, answers, ("budget", "tokens")), len(names))
        return time.monotonic()

    def settle(self, nodes, names, reserved_at):
        """Settles each reservation at 500."""
        age_ms = int(1000 * (time.monotonic() - reserved_at))
        answers = self.ask_until_answered(nodes, "refund", [
            call(name, 3500, settle=True, age_ms=age_ms, id=f"settle {name}") for name in names])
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
        self.assertEqual(set(self.ledger.values()), {500})
        self.assert_right()

    def test_charges_that_wait_for_the_disk_are_booked_once(self):
        nodes, names = self.start(BUDGET, RESERVED), customers(3000)
        for first in range(0, len(names), 300):
            answers = self.ask_all(nodes, "charge", [call(name, 7) for name in names[first:first + 300]])
            self.assertEqual([one for one in answers if not (isinstance(one, dict) and one["charged"])], [])
        self.ledger.update({(limit, name): 7 for limit in ("budget", "tokens") for name in names})
        self.await_healing()
        self.assert_as_told(self.figures(nodes[0]))


class Reserved(Usage):
    def start_two_regions(self):
        """Three nodes in eu, where each customer has spent 1,000. Returns the one node of us."""
        limits = case.limits_file(RESERVED + ", scope: global, cap: loose")
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, limits, names=("eu", "us"), size=1,
                                                workers=case.OPTIONS.workers))
        self.cluster = world.regions["eu"]
        for _ in range(2):
            self.cluster.seeds.append(self.cluster.add().gossip)
        for node in self.cluster.nodes:
            world.write(node)
        world.start()
        self.spend(self.cluster.nodes, [call(name, 1000) for name in customers(60)])
        far = world.nodes("us")[0]
        cluster.until("us knows the usage", lambda: set(self.figures(far).values()) == {Figure(1000, False, "exact")})
        return far

    def pause(self, node):
        """For 3 s, and at least until the others have taken over."""
        node.pause()
        time.sleep(3)
        self.cluster.settle()
        node.resume()

    def assert_brief_everywhere(self, far):
        """Nothing was sent during the incident, so only preallocated units may be added: at most 1 % of the quota."""
        self.await_healing()
        time.sleep(5)  # the longest that a report to another region takes
        for node in self.cluster.nodes[0], far:
            self.assert_class(node, "brief")
            self.assertEqual([one for one in self.figures(node).values() if not 0 <= one.used - 1000 <= 100_000], [])

    def test_a_chunk_is_no_unmarked_usage_in_any_region_after_a_crash(self):
        far, node = self.start_two_regions(), self.cluster.nodes[2]
        node.kill()
        self.cluster.settle()
        node.start()
        self.assert_brief_everywhere(far)

    def test_a_chunk_is_no_unmarked_usage_in_any_region_after_a_pause(self):
        far = self.start_two_regions()
        self.pause(self.cluster.nodes[2])
        self.assert_brief_everywhere(far)

    def test_quotas_of_one_region_are_right_after_pauses_under_load(self):
        nodes = self.start(TOKENS + ", scope: global, cap: loose", BUDGET)
        for node in nodes[1:]:
            with background(self.pause, node) as paused:
                while not paused.done():
                    requests = [call(name) for name in customers(60)]
                    self.note_checks(requests, self.ask_all(nodes[:1], "check", requests), ("tokens", "budget"))
            self.assertGreater(self.ledger.total(), 0)
            self.assert_right()

    def test_a_regional_quota_is_right_after_a_pause(self):
        nodes = self.start(RESERVED)
        self.spend(nodes, [call(name, 1000) for name in customers(60)])
        self.pause(nodes[2])
        self.assert_right()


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
        self.assert_right()

    def test_checks_with_ids_are_not_lost_while_a_node_cannot_send(self):
        """The mute node and its successor may both admit one."""
        nodes, names = self.start(TOKENS, relayed=True), customers(60)
        pool, batches = self.pool(nodes), []

        def send(pool, turn):
            requests = [call(name, id=f"{name} {turn}") for name in names]
            return requests, pool.ask_all([((turn + i) % 3, "check", one) for i, one in enumerate(requests)])

        batches.append(send(pool, 0))
        pools = [self.pool(nodes) for _ in range(60)]
        self.links.mute(nodes[2])
        with concurrent.futures.ThreadPoolExecutor(60) as threads:
            sent = []
            for turn, pool in enumerate(pools, 1):  # at a steady rate, however long the answers take
                sent.append(threads.submit(send, pool, turn))
                time.sleep(0.04)
        self.cluster.settle(nodes[:2])
        self.links.heal()
        for requests, answers in batches + [one.result() for one in sent]:
            # Until the mute node knows that nobody hears it, it takes the others for busy, and denies.
            denied = [one for one in answers if isinstance(one, dict) and "degraded" in one and not one["allowed"]]
            self.assertEqual(self.note_checks(requests, answers), len(names) - len(denied))
        self.assertGreater(self.ledger.total(), len(names), "nothing was admitted while the node was mute")
        figures = self.final_figures(nodes[0])
        errors = [figure.used - self.ledger[key] for key, figure in figures.items()]
        print(f"{sum(errors)} of {self.ledger.total()} checks count twice")
        self.assertEqual({figure.accuracy for figure in figures.values()}, {"brief"})
        self.assertEqual([error for error in errors if not 0 <= error <= len(sent)], [])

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
        self.assert_right()


class Starved(Usage):
    """Needs the machine to itself. If a node gets no processor between its pauses, they add up to a failover, which
    rightly marks every figure."""

    def test_a_charge_over_several_owners_is_booked_once(self):
        nodes = self.start(TOKENS, BUDGET)
        pool = self.pool(nodes)
        with self.starved(nodes[1:], pauses=30, pause_s=(0.02, 0.2), running_s=0.003) as is_over:
            first = 0
            while not is_over():
                names = [f"c{i}" for i in range(first, first + 30)]
                first += len(names)
                for name, answer in zip(names, pool.ask_all([(0, "charge", call(name, 7)) for name in names])):
                    self.assertTrue(answer["charged"])
                    self.ledger.update({("tokens", name): 7, ("budget", name): 7})
        self.await_healing()
        self.assertNotIn("failover", self.causes())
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
        with self.starved(nodes, pauses=40, pause_s=(0.02, 0.3), running_s=0.003) as is_over:
            while not is_over():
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
    def start_and_spend(self, **options):
        nodes = self.start(TOKENS, BUDGET + ", durability: reserved", **options)
        self.spend(nodes, [call(name, 1000) for name in customers(60)], ("tokens", "budget"))
        return nodes

    @contextlib.contextmanager
    def missed_run(self, node):
        """The node has stopped. Afterwards all nodes stop, and it gets back the store that it has now."""
        older = shutil.copytree(node.data, node.data + ".older")
        yield
        self.stop_all()
        shutil.rmtree(node.data)
        shutil.move(older, node.data)

    def restart_and_spend(self, nodes):
        cluster.start_all([node for node in nodes if node.process is None])
        self.cluster.settle()
        self.spend(nodes, [call(name, 1000) for name in customers(90)], ("tokens", "budget"))

    def test_an_older_copy_of_a_cleanly_stopped_store_marks_the_region(self):
        nodes = self.start_and_spend()
        self.stop_all()
        with self.missed_run(nodes[2]):
            self.restart_and_spend(nodes)
            self.assert_exact()
        self.cluster.start()
        self.await_healing()
        for node in nodes:
            self.assert_class(node, "loss")
        cluster.until("the node says so", lambda: "store_outdated" in nodes[2].read_log())
        self.assertEqual([node.read_log().count("store_outdated") for node in nodes], [0, 0, 1])

    @staticmethod
    def start_behind(node):
        """With its clock behind, the node's boot generation is the one after that in its store."""
        library = pathlib.Path(case.OPTIONS.build).resolve() / "tests/system/upgrade/libshift_clock.so"
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=str(library), SHIFT_WALL_S="-120",
                                      ASAN_OPTIONS="verify_asan_link_order=0"):
            node.start()

    def assert_marked_with_a_clock_behind(self, start_missed_run):
        nodes = self.start_and_spend()
        self.stop_all()
        with self.missed_run(nodes[2]):
            start_missed_run(nodes[2])
            self.restart_and_spend(nodes)
        self.start_behind(nodes[2])
        cluster.start_all(nodes[:2])
        self.await_healing()
        for node in nodes:
            self.assert_class(node, "loss")

    def test_an_older_copy_is_marked_if_it_repeats_the_boot_generation_that_it_missed(self):
        self.assert_marked_with_a_clock_behind(self.start_behind)

    def test_an_older_copy_is_marked_if_it_starts_with_a_lower_boot_generation(self):
        self.assert_marked_with_a_clock_behind(cluster.Node.start)

    def assert_marked_without_gossip(self, nodes):
        with self.missed_run(nodes[2]):
            self.restart_and_spend(nodes)
        self.links.block_gossip(nodes[2])
        self.cluster.start()
        self.assert_as_told({key: figure for key, figure in self.figures(nodes[2]).items() if not figure.is_estimate})
        cluster.until("the node says so", lambda: "store_outdated" in nodes[2].read_log(), HEAL_S_MAX)
        self.links.heal()
        for node in nodes:
            self.assert_class(node, "loss")

    def test_an_older_copy_is_marked_before_gossip_arrives(self):
        nodes = self.start_and_spend(relayed=True)
        self.stop_all()
        self.assert_marked_without_gossip(nodes)

    def test_an_older_copy_from_after_a_hand_over_is_marked_before_gossip_arrives(self):
        nodes = self.start_and_spend(relayed=True)
        nodes[2].stop()
        self.assert_marked_without_gossip(nodes)

    def test_an_empty_store_after_a_hand_over_marks_nothing(self):
        node = self.start_and_spend()[2]
        node.stop()
        shutil.rmtree(node.data)
        for _ in range(2):
            node.start()
            self.assert_exact()
            node.stop()
        self.assertNotIn("store_outdated", node.read_log())

    def test_a_node_that_returns_late_from_a_clean_stop_of_all_loses_nothing(self):
        nodes, names = self.start(TOKENS, counters="20k"), customers(200)
        self.spend(nodes, [call(name, id=f"first {name}") for name in names])
        self.stop_all()
        cluster.start_all(nodes[:2])
        self.cluster.settle(nodes[:2])
        self.spend(nodes[:2], [call(name, id=f"second {name}") for name in names])
        nodes[2].start()
        self.assert_right()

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

    def test_every_figure_is_pending_while_a_node_is_away(self):
        nodes = self.start_and_spend()
        time.sleep(FLUSH_S)
        nodes[2].pause()
        self.cluster.settle()
        for node in nodes[:2]:
            self.assert_class(node, "pending")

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
        figures = self.final_figures(nodes[0])
        self.assertEqual({(figure.used, figure.accuracy) for figure in figures.values()}, {(0, "brief"), (1, "brief")})
        self.assertEqual(sum(figure.used for figure in figures.values()), status["fallback_pending"])

    def test_counters_that_found_no_room_stay_marked_after_a_restart(self):
        region = self.cluster = self.region(case.limits_file(TOKENS + ", mode: shadow"), size=1, counters="2k").start()
        self.spend(region.nodes, [call(name, 1000) for name in customers(3000)])
        region.nodes[0].stop()
        region.start()
        self.assert_class(region.nodes[0], "loss")

    def test_a_standalone_node_marks_its_figures_after_a_crash_but_not_after_a_stop(self):
        node = self.region(case.limits_file(TOKENS), size=1).nodes[0]
        node.write(standalone=True)
        node.start()
        self.spend([node], [call(name, 1000) for name in customers(20)])
        node.stop()
        node.start()
        self.assert_class(node, "exact")
        node.kill()
        node.start()
        self.assert_class(node, "brief")

    def test_marks_stay_when_a_node_gains_or_loses_gossip(self):
        def restart(has_gossip):
            node.stop()
            node.write(standalone=not has_gossip)
            node.start()

        for crashes_with_gossip in False, True:
            self.ledger.clear()
            node = self.region(case.limits_file(TOKENS), size=1).start().nodes[0]
            self.spend([node], [call(name, 1000) for name in customers(20)])
            for has_gossip in False, crashes_with_gossip:
                restart(has_gossip)
                self.assert_class(node, "exact")
            node.kill()
            node.start()
            self.assert_class(node, "brief")
            restart(not crashes_with_gossip)
            self.assert_class(node, "brief")


if __name__ == "__main__":
    case.main()
