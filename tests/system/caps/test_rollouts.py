"""Loose caps on real nodes while regions have different limits files, after a step of a clock, and under bursts to all
regions. With --long, the regions' rates differ for 30 s."""
import json
import os
import subprocess
import sys
import time

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", name) for name in ("region", "upgrade")]
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import releases  # noqa: E402
import wall_clock  # noqa: E402


def loose(name, **keys):
    return {"name": name, "key": [name], "scope": "global", "cap": "loose", "on_partition": "observed", **keys}


def file_of(*limits):
    return json.dumps({"limits": limits})


def is_linked(node):
    status = node.ask("status")["loose"]
    return status and status["share_percent"] == 100 and all(region["up"] for region in status["regions"])


class Regions(case.Case):
    def plan(self, files, size=1, workers=1, omit=()):
        """A region for each of the limits files, which is its own. No node runs yet."""
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, "", tuple(files), size,
                                                deadline=cluster.COUNTING_DEADLINE, workers=workers, omit=omit))
        for name, region in world.regions.items():
            region.limits_file = os.path.join(region.folder, "limits.yaml")
            region.set_limits(files[name])
            for node in region.nodes:
                world.write(node)
        return world

    @staticmethod
    def start(world):
        world.start()
        cluster.until("the regions are linked",
                      lambda: all(is_linked(node) for name in world.names for node in world.nodes(name)))
        return [world.regions[name] for name in world.names]

    def reload(self, region, limits):
        region.set_limits(limits)
        for node in region.nodes:
            self.assertEqual(node.ask("reload")["errors"], {"limits": None, "auth": None, "tls": None})


def rates(amount):
    return file_of(loose("plain", rate=f"{amount}/s"),
                   loose("tiered", rate="1/s", overrides=[{"when": {"plan": "pro"}, "rate": f"{amount}/s"}]),
                   loose("own", rate=f"{amount}/s", amount={"from": "n"}))


class Rates(Regions):
    """The customers keep below the rate of the region that they use. Two have amounts that equal the higher rate."""
    LOW, HIGH = 10, 100
    CUSTOMERS = [{"plain": "ann"}, {"tiered": "bob", "plan": "pro"}, {"own": "cy", "n": "100"}, {"plain": "vip"}]

    def denials(self, region, per_second, seconds):
        pool, denied = self.pool(region.nodes), [0] * len(self.CUSTOMERS)
        for _ in range(per_second * seconds):
            answers = pool.ask_all([(0, "check", case.check(customer)) for customer in self.CUSTOMERS])
            denied = [count + 1 - case.admitted([answer]) for count, answer in zip(denied, answers)]
            time.sleep(1 / per_second)
        return denied

    def open(self, amount):
        world = self.plan({"first": rates(amount), "second": rates(amount)})
        self.choose_build(world.regions["second"])
        first, second = self.start(world)
        first.nodes[0].ask("overrides.set", limit="plain", attributes={"plain": "vip"}, amount=self.HIGH)
        cluster.until("both have the override", lambda: case.remaining(second.nodes[0], {"plain": "vip"}) == self.HIGH)
        return first, second

    def choose_build(self, region):
        """Of the region to which the customers move."""

    def test_raised_where_the_customers_are(self):
        first, second = self.open(self.LOW)
        self.reload(first, rates(self.HIGH))
        self.assertEqual(self.denials(first, 50, self.times(5, 30)), [0] * 4)
        self.reload(second, rates(self.HIGH))
        self.assertEqual(self.denials(second, 50, self.times(1, 6)), [0] * 4)

    def test_lowered_where_the_customers_are_not(self):
        first, second = self.open(self.HIGH)
        self.reload(second, rates(self.LOW))
        self.assertEqual(self.denials(first, 50, self.times(5, 30)), [0] * 4)
        time.sleep(1)  # what they spent last would exceed the lower burst
        self.reload(first, rates(self.LOW))
        self.assertEqual(self.denials(second, 3, self.times(1, 6)), [0] * 4)


class Released(Rates):
    def choose_build(self, region):
        releases.install(region, releases.released("level-five"))


class Scopes(Regions):
    def test_usage_adds_up_after_each_region_has_dropped_the_reports_of_the_other(self):
        for_all = loose("plain", rate="100 per 360d")
        other, customer = loose("other", rate="5/s"), {"plain": "ann"}
        regional = file_of(other, {key: for_all[key] for key in ("name", "key", "rate")})
        eu, us = self.start(self.plan({"eu": regional, "us": regional}))
        for sender, receiver in ((eu, us), (us, eu)):
            self.assertTrue(sender.nodes[0].ask("check", **case.check(customer, 30))["allowed"])
            self.reload(receiver, regional)
            self.reload(sender, file_of(other, for_all))
            cluster.until("the report has arrived",
                          lambda node=receiver.nodes[0]: node.ask("status")["loose"]["reports_received"] > 0)
        self.reload(eu, file_of(other, for_all))
        cluster.until("both regions have the sum",
                      lambda: [case.remaining(region.nodes[0], customer) for region in (eu, us)] == [40, 40], 20)


def bytes_between(eu, us):
    """All that their open connections have sent."""
    rows = subprocess.check_output(["ss", "-tinH", f"( src {eu.host} and dst {us.host} ) or "
                                    f"( src {us.host} and dst {eu.host} )"], text=True)
    return sum(int(word.split(":")[1]) for word in rows.split() if word.startswith("bytes_sent:"))


class WithoutLimit(Regions):
    """Two regions of two nodes with two workers each. Customers have spent 60 of a quota that us lacks."""
    OTHER, QUOTA = loose("other", rate="5/s"), loose("paid", quota="100/year")
    CUSTOMERS = [{"paid": f"customer-{i}"} for i in range(2000)]

    def spend(self, in_eu, in_us, omit=()):
        files = {"eu": file_of(*in_eu), "us": file_of(*in_us)}
        self.eu, self.us = self.start(self.plan(files, size=2, workers=2, omit=omit))
        answers = self.pool(self.eu.nodes).ask_all([(0, "check", case.check(one, 60)) for one in self.CUSTOMERS])
        self.assertEqual(case.admitted(answers), len(self.CUSTOMERS))
        cluster.until("us has acknowledged all reports", lambda: sum(
            node.ask("status")["loose"]["reports_received"] for node in self.us.nodes) >= len(self.CUSTOMERS), 20)

    def await_counts(self):
        pool = self.pool([self.eu.nodes[0], self.us.nodes[0]])
        calls = [(which, "check", case.check(one, peek=True)) for which in (0, 1) for one in self.CUSTOMERS]

        def have_arrived():
            time.sleep(0.2)
            return all(isinstance(answer, dict) and [row["remaining"] for row in answer["limits"]] == [40]
                       for answer in pool.ask_all(calls))

        cluster.until("both regions have all counts", have_arrived, 20)


class Missing(WithoutLimit):
    def test_the_link_is_idle_until_a_reload_brings_the_counts(self):
        self.spend([self.OTHER, self.QUOTA], [self.OTHER], omit=["cluster.tls"])  # it counts the bytes of packets
        began, before = time.monotonic(), bytes_between(self.eu, self.us)
        time.sleep(5)
        per_second = (bytes_between(self.eu, self.us) - before) / (time.monotonic() - began)
        print(f"{per_second:.0f} bytes a second while idle")
        self.assertTrue(0 < per_second < 10_000, per_second)
        self.reload(self.us, file_of(self.OTHER, self.QUOTA))
        self.await_counts()

    def test_a_put_brings_the_counts_to_a_region_without_loose_caps(self):
        self.spend([self.QUOTA], [])
        self.us.nodes[0].ask("limits.put", **self.QUOTA)
        self.await_counts()


class Corrected(WithoutLimit):
    def test_a_rolling_restart_brings_the_counts(self):
        self.spend([self.QUOTA], [self.OTHER])
        self.us.set_limits(file_of(self.QUOTA))
        for node in self.us.nodes:
            node.stop()
            node.start()
            self.us.settle()
        self.await_counts()

    def test_the_sender_corrects_its_period(self):
        right, wrong = (loose("paid", algorithm="sliding_log", rate=rate) for rate in ("100/d", "100/h"))
        self.spend([wrong], [right])
        self.reload(self.eu, file_of(right))
        self.await_counts()


class ClockStep(Regions):
    def test_a_peer_that_was_down_during_a_step_back_is_reached_again(self):
        limits = file_of(loose("paid", quota="100/lifetime"))
        world = self.plan({"eu": limits, "us": limits})
        clock = wall_clock.WallClock(case.OPTIONS.build, self.folder)
        eu, us = (world.regions[name].nodes[0] for name in world.names)
        eu.environment = clock.environment
        self.start(world)
        us.kill()
        cluster.until("eu misses us", lambda: not is_linked(eu))
        clock.set(-3600)
        self.assertTrue(eu.ask("check", attributes={"paid": "ann"}, cost=60)["allowed"])
        us.start()
        began = time.monotonic()
        cluster.until("the regions are linked", lambda: is_linked(eu) and is_linked(us), 20)
        print(f"contact after {time.monotonic() - began:.1f} s")
        cluster.until("us has the count", lambda: case.remaining(us, {"paid": "ann"}) == 40, 20)


class Bursts(Regions):
    """Each of four regions gets a request for the whole limit at the same instant, about once in a period."""
    ROUNDS, LIMIT = 9, 100
    WINDOWS = ("fixed_window", "sliding_window", "sliding_log")

    def test_a_bucket_holds_its_rate_and_windows_do_not(self):
        names = [*self.WINDOWS, "token_bucket"]
        limits = file_of(*(loose(name, algorithm=name, rate=f"{self.LIMIT}/s") for name in names))
        all_regions = self.start(self.plan(dict.fromkeys(("ap", "eu", "sa", "us"), limits)))
        pool, admitted = self.pool([region.nodes[0] for region in all_regions]), dict.fromkeys(names, 0)
        began = time.monotonic()
        for _ in range(self.times(self.ROUNDS, 50)):
            for name in names:
                admitted[name] += case.admitted(pool.ask_all(
                    [(which, "check", case.check({name: "ann"}, self.LIMIT)) for which in range(4)]))
            time.sleep(1.2)
        periods = time.monotonic() - began
        print({name: round(count / periods, 2) for name, count in admitted.items()}, "times the limit")
        self.assertLessEqual(admitted["token_bucket"], periods + 4)  # the last bursts are still owed
        self.assertGreater(admitted["fixed_window"], periods + 4)
        self.assertLessEqual(max(admitted.values()), 4 * periods)

        check = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), "config", "check",
                                all_regions[0].limits_file], capture_output=True, text=True, check=True)
        self.assertEqual([name for name in names if f"is a loose {name}: " in check.stdout], list(self.WINDOWS))


if __name__ == "__main__":
    case.main()
