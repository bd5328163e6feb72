"""The fallback's own counters and receipts evict no customer. Run as region/case.py describes."""
import contextlib
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
import case
import cluster

ROOM, CUSTOMERS, BATCH = 4000, 3200, 400  # log_blocks is 4k too
LIMIT, SPENT = 100, 40
ALLOWANCE = (LIMIT - SPENT) // 2
CHARGED = 150  # fewer than a journal holds, and more than the receipts that a tight pool has at a time


def ask_all(node, users, **params):
    with contextlib.closing(node.client()) as client:
        return [answer for first in range(0, len(users), BATCH)
                for answer in client.ask_all([("check", case.check({"user": f"u{user}"}, **params))
                                              for user in users[first:first + BATCH]])]


def counters(node):
    return node.ask("status")["by_limit"][0]["counters"]


def left(node, users):
    answers = ask_all(node, users, peek=True)
    assert not any("degraded" in answer for answer in answers)
    return [answer["limits"][0]["remaining"] for answer in answers]


class Fallback(case.Case):
    def start(self, limit):
        """A single owner whose pool is 80 % full. User 0 has spent its limit. Returns the owner, standby and voter."""
        self.cluster = self.region(case.limits_file(f"name: user, key: [user], {limit}"), counters=ROOM)
        for node in self.cluster.nodes:
            node.write(layout="single-owner")
        self.cluster.start()
        owner = next(node for node in self.cluster.nodes if node.name == self.cluster.owners(node)[0])
        others = [node for node in self.cluster.nodes if node is not owner]
        self.assertEqual(case.admitted(ask_all(owner, [0], cost=LIMIT)), 1)
        self.assertEqual(case.admitted(ask_all(owner, range(1, CUSTOMERS), cost=SPENT)), CUSTOMERS - 1)
        standby = cluster.until("the standby has all copies",
                                lambda: next((node for node in others if counters(node) == CUSTOMERS), None))
        return owner, standby, next(node for node in others if node is not standby)

    def check_outage(self, limit):
        owner, standby, voter = self.start(limit)
        voter.pause()  # so that the failover waits until all customers have come
        owner.pause()
        # Until then checks still go to the owner. Their charges would be held back until the journal is full.
        cluster.until("the standby gives up on the owner", lambda: self.cluster.states(standby)[owner.name] == "dead")
        self.assertTrue(ask_all(standby, [1], cost=ALLOWANCE)[0]["allowed"])
        answers = ask_all(standby, range(2, CUSTOMERS))
        self.assertEqual({(answer["allowed"], answer["degraded"]) for answer in answers}, {(True, True)})
        of_the_spent = [answer["allowed"] for answer in ask_all(standby, [0, 1])]
        voter.resume()
        self.cluster.settle()
        forgotten = sum(units > LIMIT - SPENT for units in left(standby, range(CUSTOMERS)))
        self.assertEqual((forgotten, of_the_spent), (0, [False, False]))
        charged = [0, ALLOWANCE] + [LIMIT - SPENT - 1] * (CHARGED - 2)
        cluster.until("each charge is booked once", lambda: left(standby, range(CHARGED)) == charged)
        self.assertLessEqual(max(left(standby, range(CUSTOMERS))), LIMIT - SPENT)
        self.assertEqual(standby.ask("status")["by_limit"][0].get("evicted", 0), 0)
        cluster.until("the log says so", lambda: re.search(r"limit_overflow limit=\W*fallback", standby.read_log()))

    def test_rates(self):
        self.check_outage(f"algorithm: token_bucket, rate: {LIMIT}/30d")

    def test_sliding_logs(self):
        self.check_outage(f"algorithm: sliding_log, rate: {LIMIT}/d")

    def test_quotas(self):
        self.check_outage(f"quota: {LIMIT}/year")


if __name__ == "__main__":
    case.main()
