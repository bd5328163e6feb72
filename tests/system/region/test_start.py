"""A region's first moments, and the return of an owner that was lost together with its standby."""
import pathlib
import re

import case
import cluster

LIMITS = case.limits_file("name: daily, key: [user], algorithm: quota, quota: 5000/year, durability: reserved",
                          "name: rate, key: [ip], algorithm: token_bucket, rate: 100/h, durability: memory")


def resident_mib(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text(encoding="ascii")
    return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) / 1024


class Start(case.Case):
    def test_nodes_that_have_just_met_admit_exactly_the_quota(self):
        region = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE)
        cluster.start_all(region.nodes)
        cluster.until("all see each other", lambda: all(len(region.states(node)) == 3 for node in region.nodes))
        pool = self.pool(region.nodes)
        calls = [(i % 3, "check", case.check({"user": "ann"}, detail=False)) for i in range(300)]
        answers = [answer for _ in range(30) for answer in pool.ask_all(calls)]
        self.assertEqual(sum(answer["allowed"] for answer in answers), 5000)

    def test_the_first_requests_do_not_fault_in_the_table(self):
        region = self.region(LIMITS, size=2, deadline=cluster.COUNTING_DEADLINE, counters="2000k")
        node = region.start().nodes[0]
        before = resident_mib(node)
        pool = self.pool([node])
        for batch in range(200):
            pool.ask_all([(0, "check", case.check({"ip": f"{batch}.{i}"}, detail=False)) for i in range(100)])
        self.assertLess(resident_mib(node) - before, 25)  # the table has 116 MiB

    def test_spending_comes_back_with_the_disk_of_its_owner(self):
        region = self.region(LIMITS, size=5, deadline=cluster.COUNTING_DEADLINE).start()
        users = [{"user": f"u{i}"} for i in range(200)]
        answers = self.pool(region.nodes[:1]).ask_all([(0, "check", case.check(user, 5000)) for user in users])
        self.assertEqual(case.admitted(answers), len(users))
        for node in region.nodes[3:]:
            node.kill()
        region.settle()
        for node in region.nodes[3:]:
            node.start()
        region.settle()
        self.assertEqual([user for user in users if case.remaining(region.nodes[0], user) > 0], [])


if __name__ == "__main__":
    case.main()
