"""All nodes of a region go down, and return one by one with their stores."""
import time

import customers
import deployment
import case
import cluster

LIMITS = customers.LIMITS + "  - {name: slow, key: [slow], algorithm: token_bucket, rate: 100/24h, scope: global}\n"
SLOW = [f"s{i}" for i in range(20)]


def forfeits(nodes):
    return [problem for node in nodes for problem in node.ask("status")["problems"]
            if problem["kind"] == "share_forfeited"]


def is_logged(event, nodes):
    return any(f"event={event}" in node.read_log() for node in nodes)


class Reboot(deployment.Case):
    def test_the_share_of_a_strict_cap_returns_with_the_last_store(self):
        where = self.deploy(LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE).start()
        last, *first = nodes = where.lined_up("eu")
        people = customers.Customers(where, count=40, kinds=("strict",))
        people.spend_half()
        self.assertTrue(all(people.ask("eu", "slow", key, cost=20)["allowed"] for key in SLOW))
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.kill()
        for node in first:
            node.start()
        where.settle()
        lacks_counts = case.OPTIONS.single_owner in (None, "owner")
        cluster.until("a forfeit is shown if counts are missing", lambda: bool(forfeits(first)) == lacks_counts)
        cluster.until("it is logged", lambda: is_logged("share_forfeited", first) == lacks_counts)
        for _, customer in people.counters[::2]:  # where it has no share, the region borrows
            cluster.until("eu admits", lambda customer=customer: people.charge("eu", "strict", customer, 1)["allowed"])
        first[0].systemctl("restart")  # the claim to the missing counts moves with the partitions
        where.settle()

        last.start()
        where.settle()
        cluster.until("the forfeit has ended", lambda: not forfeits(nodes))
        cluster.until("that is logged", lambda: is_logged("forfeit_ended", first) == lacks_counts)
        for key in SLOW:  # a crash may cost an eighth of the share of 50
            left = people.ask("eu", "slow", key, peek=True)["limits"][0]["region_remaining"]
            self.assertTrue(23 <= left <= 30, f"{key} has {left}")
        people.counters += [("strict", f"new{i}") for i in range(20)]
        people.count(lost=customers.QUOTA // 25 + customers.QUOTA // 500)  # a crash costs what was preallocated

    def test_clean_stops_cost_nothing(self):
        where = self.deploy(LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE).start()
        nodes = where.lined_up("eu")[::-1]
        people = customers.Customers(where, count=40, kinds=("strict",))
        people.spend_half()
        for _, customer in people.counters[::2]:  # these are borrowing when the region stops
            self.assertFalse(people.charge("eu", "strict", customer, customers.QUOTA // 3)["allowed"])
        for node in nodes:
            node.process.terminate()
        for node in nodes:
            self.assertEqual(node.process.wait(cluster.STOP_S_MAX), 0)
        for node in nodes:
            time.sleep(2)
            node.start()
        where.settle()
        cluster.until("no share is forfeited", lambda: not forfeits(nodes))
        people.counters += [("strict", f"new{i}") for i in range(20)]
        people.count()


if __name__ == "__main__":
    deployment.main()
