"""Global limits on real nodes while the link between eu and us is dead."""
import contextlib
import itertools
import json
import os
import statistics
import subprocess
import tempfile
import time

import case
import cluster
import gossip_links
import regions
import wan

EIGHT = ("af", "ap", "ca", "eu", "me", "oc", "sa", "us")
THREE = ("ap", "eu", "us")
BOTH_WAYS = ("eu us", "us eu")
QUOTA = 800
RATE = 100
LIMITS = f"""
lists: {{banned: {{values: [nobody]}}}}
rules:
  - {{name: no-key, when: {{key: {{in: banned}}}}, action: deny}}
limits:
  - {{name: share, key: [share], quota: {QUOTA}/year, scope: global, cap: loose}}
  - {{name: observed, key: [observed], quota: {QUOTA}/year, scope: global, cap: loose, on_partition: observed}}
  - {{name: loose-rate, key: [loose_rate], rate: {RATE}/s, scope: global, cap: loose}}
  - {{name: strict, key: [strict], quota: {QUOTA}/year, scope: global, reserve: 0%}}
  - {{name: strict-rate, key: [strict_rate], rate: {RATE}/s, scope: global}}
"""


def problems(node):
    return {problem["kind"]: problem["what"] for problem in node.ask("status")["problems"]}


class Case(case.Case):
    def setUp(self):
        super().setUp()
        self.customers = map(str, itertools.count())

    @contextlib.contextmanager
    def running(self, names, old=(), **options):
        """old: the regions that run release 0.3.0."""
        folder = tempfile.mkdtemp(dir=self.folder)
        released = os.environ.get("HEADROOM_RELEASED_BUILD") or os.path.join(case.OPTIONS.build, "..", "released")
        with gossip_links.World(case.OPTIONS.build, folder, LIMITS, names, deadline=wan.DEADLINE,
                                **options) as self.world:
            for name in old:
                self.world.regions[name].program = os.path.join(released, "level-five", "headroomd")
            self.world.start()
            self.await_contact()
            yield

    def node(self, region):
        return self.world.nodes(region)[0]

    def await_contact(self):
        cluster.until("all regions are in contact", lambda: all(map(wan.is_linked, self.world.all)))

    def await_link_down(self, region, words):
        cluster.until(f"{region} names the link {words}", lambda: all(
            problems(node).get("link_down", "").startswith(f"Its link {words} is down, so packets go through")
            for node in self.world.nodes(region)))

    def cut_both_ways(self):
        self.world.cut(*BOTH_WAYS)
        self.await_link_down("eu", "to and from the region us")
        self.await_link_down("us", "to and from the region eu")
        self.await_contact()

    def admitted(self, region, limit, customer):
        """Of more requests than the quota has."""
        answers = wan.check(self.node(region), limit, [customer] * (QUOTA + 100))
        self.assertEqual([answer for answer in answers if not isinstance(answer, dict)][:1], [])
        return sum(answer["allowed"] for answer in answers)

    def await_spent(self, region, limit, customer):
        try:
            cluster.until(f"{region} knows the usage",
                          lambda: wan.remaining(self.node(region), limit, [customer]) == [0])
        except AssertionError as error:
            for node in self.world.all:
                error.add_note(f"{node.region} {node.name}, exit {node.process.poll()}:\n{node.read_log()[-2000:]}")
                with contextlib.suppress(OSError):
                    answer, = wan.check(node, limit, [customer], cost=0)
                    error.add_note(f"{answer} {problems(node)} {node.ask('status')['loose']}")
            raise

    def assert_quotas_hold(self):
        for limit in "share", "observed":
            self.assertEqual(self.admitted("ap", limit, next(self.customers)), QUOTA)
            for first, second in ("eu", "us"), ("us", "eu"):
                customer = next(self.customers)
                self.assertEqual(self.admitted(first, limit, customer), QUOTA)
                self.await_spent(second, limit, customer)
                self.assertEqual(self.admitted(second, limit, customer), 0)

    def links_down(self):
        return {(name, labels["direction"], labels["peer_region"]) for name in self.world.names
                for labels, value in self.world.metrics(name).find("link_down") if value == 1}

    def await_health(self):
        cluster.until("no node has a problem", lambda: not any(map(problems, self.world.all)))


class EightRegions(Case):
    def status(self, region, *options):
        node = self.node(region)
        command = [os.path.join(case.OPTIONS.build, "headroom"), "status", *node.options()]
        return subprocess.run([*command, *options], check=False, stdout=subprocess.PIPE, text=True).stdout

    def test_quotas_hold_and_the_link_is_named(self):
        self.enterContext(self.running(EIGHT))
        self.cut_both_ways()
        self.assert_quotas_hold()
        self.assertIn("Its link to and from the region us is down", self.status("eu"))
        self.assertIn("link_down", [problem["kind"] for problem in json.loads(self.status("eu", "--json"))["problems"]])

        self.world.cut("eu us")
        self.await_link_down("eu", "to the region us")
        self.await_link_down("us", "from the region eu")
        self.await_contact()
        self.assert_quotas_hold()
        self.assertEqual(self.links_down(), {("eu", "outbound", "us"), ("us", "inbound", "eu")})

        self.world.cut()
        self.await_health()
        self.assertEqual(self.links_down(), set())


class ThreeNodesEach(Case):
    OPTIONS = {"size": 3, "workers": 2}

    def setUp(self):
        super().setUp()
        self.enterContext(self.running(THREE, **self.OPTIONS))

    def assert_strict_quota_is_lent_and_kept(self):
        """Without the third of us, eu could not get to the whole quota. Requests go one by one, as each may need a
        write to the disk."""
        customer, total = next(self.customers), 0

        def spend(region):
            nonlocal total
            while total <= QUOTA and self.node(region).ask("check", **case.check({"strict": customer}, 20))["allowed"]:
                total += 20
            return total

        cluster.until("eu has borrowed from both regions", lambda: spend("eu") > QUOTA * 0.9)
        for region in THREE * 3:
            spend(region)
        self.assertLessEqual(total, QUOTA)

    def assert_changes_arrive(self):
        key = next(self.customers)
        self.node("eu").ask("lists.add", name="banned", values=[key])
        self.node("eu").ask("overrides.set", limit="share", attributes={"share": key}, amount=5)
        for node in self.world.nodes("us"):
            cluster.until("us has the ban", lambda node=node: not node.ask("check", attributes={"key": key})["allowed"])
            cluster.until("us has the override", lambda node=node: wan.remaining(node, "share", [key]) == [5])

    def test_all_kinds_of_limits_hold_both_ways_and_one_way(self):
        loads = [regions.Load(self.world, name, {"strict_rate": "all"}, RATE) for name in ("eu", "us")]
        for load in loads:
            load.start()
        self.cut_both_ways()
        self.assert_quotas_hold()
        self.assert_strict_quota_is_lent_and_kept()
        self.assert_changes_arrive()
        for region, count in ("eu", "packets_detoured"), ("ap", "packets_forwarded"):
            self.assertGreater(sum(node.ask("status")["cluster"][count] for node in self.world.nodes(region)), 0)

        self.world.cut("us eu")
        self.await_link_down("us", "to the region eu")
        self.await_link_down("eu", "from the region us")
        self.await_contact()
        self.assert_quotas_hold()
        self.assert_strict_quota_is_lent_and_kept()
        self.assert_changes_arrive()

        self.world.cut()
        self.await_health()
        for load in loads:
            load.end()
            self.assertGreater(len(load.admitted), RATE)
        self.assertLessEqual(regions.peak([one for load in loads for one in load.admitted], RATE), RATE)


class Cleartext(ThreeNodesEach):
    OPTIONS = {"omit": cluster.ALL_SECURITY}  # as nodes that are configured by hand


class OtherFaults(Case):
    def assert_no_link_down_until(self, kind, nodes):
        def has_problem():
            self.assertEqual([node.name for node in nodes if "link_down" in problems(node)], [])
            return all(kind in problems(node) for node in nodes)

        cluster.until(f"all have {kind}", has_problem)

    def test_a_dead_node_or_a_region_that_is_cut_off_is_no_dead_link(self):
        self.enterContext(self.running(THREE, size=2))
        self.world.cut(*BOTH_WAYS, "ap us", "us ap")
        self.assert_no_link_down_until("member_down", self.world.all)
        self.world.cut()
        self.await_health()
        victim = self.world.all[-1]
        victim.kill()
        self.assert_no_link_down_until("member_down", self.world.all[:-1])

    def test_the_dashboard_names_the_link(self):
        self.enterContext(self.running(THREE))
        self.cut_both_ways()
        node = self.node("eu")
        page = node.fetch("/dashboard/activity/0")
        [own] = [member for member in json.loads(page.text)["members"] if member["region"] == "eu"]
        self.assertIn("link_down", [problem["kind"] for problem in own["status"]["problems"]])


class Released(Case):
    def trial(self, names, old, shares):
        """What ap admits of a quota, and what eu and us admit of one together. shares: those to wait for."""
        with self.running(names, old):
            self.world.cut(*BOTH_WAYS)
            if shares["eu"] == 100:
                self.cut_both_ways()
            cluster.until(f"the shares are {shares}", lambda: all(
                self.node(name).ask("status")["loose"]["share_percent"] == share for name, share in shares.items()))
            in_ap = self.admitted("ap", "share", "ann")
            in_eu = self.admitted("eu", "observed", "bob")
            self.await_spent("eu" if shares["eu"] < 100 else "us", "observed", "bob")
            result = in_ap, in_eu + self.admitted("us", "observed", "bob")
            self.assertEqual([node.region for node in self.world.all if "packet is malformed" in node.read_log()], [])
        print(f"{len(names)} regions, of which {len(old)} are old: ap admits {result[0]}, eu and us {result[1]}")
        return result

    def test_one_old_region_of_eight(self):
        self.assertEqual(self.trial(EIGHT, EIGHT, {"ap": 12, "eu": 12, "us": 12}), (100, 2 * QUOTA))
        self.assertEqual(self.trial(EIGHT, ["us"], {"ap": 75, "eu": 12, "us": 12}), (600, 2 * QUOTA))
        self.assertEqual(self.trial(EIGHT, ["ap"], {"ap": 100, "eu": 100, "us": 100}), (QUOTA, QUOTA))

    def test_an_old_region_is_the_only_third(self):
        shares = {"ap": 33, "eu": 33, "us": 33}
        self.assertEqual(self.trial(THREE, ["ap"], shares), self.trial(THREE, THREE, shares))


class Figures(Case):
    """Those of docs/internals/caps.md."""

    def spread_ms(self):
        """From the answer that spends a quota in eu until us knows."""
        customer = next(self.customers)
        with contextlib.closing(self.node("us").client()) as client:
            self.assertTrue(self.node("eu").ask("check", attributes={"share": customer}, cost=QUOTA)["allowed"])
            begin = time.monotonic()
            while client.ask("check", attributes={"share": customer}, peek=True)["allowed"]:
                self.assertLess(time.monotonic() - begin, cluster.SETTLE_S_MAX)
                time.sleep(0.002)
        return (time.monotonic() - begin) * 1000

    def test_how_soon_a_spent_quota_is_known(self):
        for delay_ms in 40, 100:
            with self.running(THREE, delay_s=delay_ms / 1000):
                self.cut_both_ways()
                times = []
                for _ in range(40):
                    time.sleep(self.dice.uniform(0, 0.1))  # any phase of the reports
                    times.append(self.spread_ms())
            print(f"links of {delay_ms} ms: median {statistics.median(times):.0f} ms, longest {max(times):.0f} ms")
            if case.OPTIONS.strict:
                self.assertLessEqual(max(times), 2 * delay_ms + 200)

    def flapping_excess(self, names):
        """eu and us are each offered twice the rate. Returns what they admit, as a multiple of the rate."""
        with self.running(names, delay_s=0.04):
            loads = [regions.Load(self.world, name, {"loose_rate": "all"}, 2 * RATE) for name in ("eu", "us")]
            for load in loads:
                load.start()
            time.sleep(4)  # until the first bursts are paid for
            begin = time.monotonic()
            for _ in range(10):
                self.world.cut(*BOTH_WAYS)
                time.sleep(3)
                self.world.cut()
                time.sleep(1)
            end = time.monotonic()
        excess = sum(begin <= at < end for load in loads for _, at in load.admitted) / (RATE * (end - begin))
        print(f"{len(names)} regions admit {excess:.2f} times the rate")
        self.assertGreater(excess, 0.5)
        return excess

    def test_what_a_flapping_link_costs(self):
        self.assertLess(self.flapping_excess(THREE), 1.1)
        self.assertLess(self.flapping_excess(("eu", "us")), 2)


if __name__ == "__main__":
    case.main()
