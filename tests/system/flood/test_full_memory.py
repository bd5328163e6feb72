"""What outlasts a full memory: last period's customers, copies of spent quotas, and strict caps.

Run as region/case.py describes."""
import collections
import contextlib
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "upgrade"))
import case
import cluster
import releases

ROOM = 4000
BATCH = 100
DAY_MS = 86_400_000
FLUSHED_S = 1.0  # more than the flush interval and the commit behind it


def ask(node, attribute, keys, cost=1):
    """One check for each key. Returns the keys by outcome: allowed, denied or refused. Ids make the retries safe."""
    outcomes = collections.defaultdict(list)
    waiting, run = list(keys), time.monotonic_ns()

    def ask_batches():
        while waiting:
            batch = waiting[:BATCH]
            answers = client.ask_all([("check", case.check({attribute: key}, cost, id=f"{run}{key}")) for key in batch])
            undecided = []
            for key, answer in zip(batch, answers):
                if "RESOURCE_EXHAUSTED" in str(answer):
                    outcomes["refused"].append(key)
                elif isinstance(answer, dict) and (answer["allowed"] or "degraded" not in answer):
                    outcomes["allowed" if answer["allowed"] else "denied"].append(key)
                else:
                    undecided.append(key)
            waiting[:BATCH] = undecided
            if undecided:
                return False
        return True

    with contextlib.closing(node.client()) as client:
        cluster.until("every key is decided", ask_batches)
    return outcomes


def named(prefix, count):
    return [f"{prefix}{i}" for i in range(count)]


def counters_of(region, name):
    """On all nodes, with the copies."""
    return sum(limit["counters"] for node in region.running() for limit in node.ask("status")["by_limit"]
               if limit["name"] == name)


def copies_missing(region):
    return sum(node.ask("status")["memory"]["copies_missing"] for node in region.running())


def are_standbys_even(node):
    """Of three nodes, each is the standby of about half of each other's partitions."""
    partitions = node.ask("members", partitions=True)["partitions"]
    pairs = collections.Counter(zip(partitions["owners"], partitions["standbys"]))
    return len(pairs) == 6 and min(pairs.values()) > cluster.PARTITIONS // 7


class Full(case.Case):
    def expect(self, outcomes, **counts):
        self.assertEqual({outcome: len(keys) for outcome, keys in outcomes.items() if keys}, counts)

    def small_region(self, *limits, size=3, workers=1):
        return self.region(case.limits_file(*limits), size, deadline=cluster.COUNTING_DEADLINE, workers=workers,
                           counters=ROOM)

    def crash(self, region, node):
        time.sleep(FLUSHED_S)
        node.kill()
        region.settle()


class ReturningKeys(Full):
    ZONE = time.gmtime().tm_hour - 12  # where it is about noon, so that the month does not turn by itself
    QUOTA = f"name: calls, key: [api_key], quota: 1000/month, time_zone: Etc/GMT{ZONE:+d}, keep_previous: true"

    def fill(self, region, customers, cost):
        """Returns the made-up keys that were admitted."""
        for node in region.nodes:
            node.write(more="chaos: true")
        node = region.start().nodes[0]
        self.expect(ask(node, "api_key", customers, cost), allowed=len(customers))
        junk = ask(node, "api_key", named("junk", region.counters * len(region.nodes)))
        self.assertTrue(junk["refused"])
        return junk["allowed"]

    def turn_month(self, region):
        day = time.gmtime(time.time() - self.ZONE * 3600).tm_mday
        for node in region.nodes:
            node.ask("chaos.clock", wall_offset_ms=(40 - day) * DAY_MS)
        cluster.until("the month has turned", lambda: all(
            "previous" in node.ask("usage", attributes={"api_key": key})["limits"][0]
            for node in region.nodes for key in named("customer", 20)))

    def expect_served(self, node, customers, previous):
        self.expect(ask(node, "api_key", customers), allowed=len(customers))
        for key in customers[::20]:
            row = node.ask("usage", attributes={"api_key": key})["limits"][0]
            self.assertEqual((row["used"], row["previous"]), (1, previous))

    def test_customers_of_three_nodes_are_served_while_the_flood_goes_on(self):
        region = self.small_region(self.QUOTA, "name: ip, key: [ip], rate: 10/s", workers=2)
        customers = named("customer", 400)
        self.fill(region, customers, cost=1)
        self.turn_month(region)
        self.assertTrue(ask(region.nodes[0], "api_key", named("more", 1000))["refused"])
        self.expect_served(region.nodes[0], customers, previous=1)

    def test_a_thousand_customers_of_one_node_are_served(self):
        region = self.region(case.limits_file(self.QUOTA), 1, workers=1, counters=20_000)
        customers = named("customer", 1000)
        self.fill(region, customers, cost=1)
        self.turn_month(region)
        self.expect_served(region.nodes[0], customers, previous=1)

    def test_customers_are_served_after_a_restart_although_the_made_up_keys_return_first(self):
        region = self.small_region(self.QUOTA, size=1)
        node, customers = region.nodes[0], named("customer", 100)
        junk = self.fill(region, customers, cost=20)
        node.stop()
        node.start()
        region.settle()
        self.turn_month(region)
        self.assertTrue(ask(node, "api_key", junk)["refused"])
        self.expect_served(node, customers, previous=20)


class Scan(Full):
    def test_spent_quotas_survive_a_rolling_restart_and_a_crash(self):
        region = self.small_region("name: ip, key: [ip], rate: 10/d", "name: spent, key: [user], quota: 5/year",
                                   workers=2).start()
        users = named("user", 600)
        self.expect(ask(region.nodes[0], "user", users, cost=5), allowed=600)
        self.expect(ask(region.nodes[0], "ip", named("ip", 3 * ROOM)), allowed=3 * ROOM)
        for node in region.nodes:
            node.stop()
            region.settle()
            node.start()
            region.settle()
        cluster.until("the copies have arrived, or were refused",
                      lambda: counters_of(region, "spent") == 2 * len(users) or copies_missing(region))
        self.crash(region, region.nodes[0])
        self.expect(ask(region.nodes[1], "user", users), denied=600)
        self.assertEqual(copies_missing(region), 0)


class Caps(Full):
    CAP = "name: cap, key: [user], quota: 5/year, scope: global"
    OTHER = "name: other, key: [other], quota: 5/year"

    def fill_and_crash_the_first(self, region):
        """Some users spend the cap before copies are dropped, and some afterwards."""
        node, users = region.nodes[1], named("early", 200)
        self.expect(ask(node, "user", users, cost=5), allowed=200)
        ask(node, "other", named("other", 2 * ROOM))
        cluster.until("copies are dropped", lambda: copies_missing(region) > cluster.PARTITIONS // 4)
        users += ask(node, "user", named("late", 200), cost=5)["allowed"]
        self.assertGreater(len(users), 300)
        self.crash(region, region.nodes[0])
        self.expect(ask(node, "user", users), denied=len(users))


class StrictCaps(Caps):
    def test_a_cap_holds_after_a_crash_with_full_pools(self):
        self.fill_and_crash_the_first(self.small_region(self.CAP, self.OTHER, workers=2).start())


class FullOfCaps(Caps):
    def test_a_cap_that_fills_the_pools_loses_no_count_in_a_rolling_restart(self):
        region = self.small_region(self.CAP).start()
        users = ask(region.nodes[0], "user", named("user", 2 * ROOM), cost=5)["allowed"]
        self.assertGreater(len(users), ROOM)
        for node in region.nodes[:2]:
            node.stop()
            region.settle()
            node.start()
            region.settle()
        self.expect(ask(region.nodes[0], "user", users), denied=len(users))

    def test_a_cap_refuses_until_the_owner_is_back_if_its_copies_found_no_room(self):
        region = self.small_region(self.CAP)
        large, small, _ = region.nodes
        small.write(counters=ROOM // 4)
        region.start()
        cluster.until("the standbys are spread evenly", lambda: are_standbys_even(large), 20)
        # The small node has no room for two thirds of them, with its copies, but for the half that it will own.
        users = ask(large, "user", named("user", 1750), cost=5)["allowed"]
        self.crash(region, large)
        outcomes = ask(small, "user", users)
        self.assertEqual(outcomes["allowed"], [])
        self.assertTrue(outcomes["refused"])

        large.start()
        region.settle()
        self.expect(ask(large, "user", users), denied=len(users))


class Released(Caps):
    def test_a_cap_holds_after_a_crash_of_an_owner_of_the_last_release(self):
        region = self.small_region(self.CAP, self.OTHER)
        releases.install(region, releases.released("level-five"))
        region.nodes[0].start()
        releases.install(region)
        cluster.start_all(region.nodes[1:])
        region.settle()
        self.fill_and_crash_the_first(region)


if __name__ == "__main__":
    case.main()
