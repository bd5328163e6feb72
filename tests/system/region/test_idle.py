"""After a restart, a region that nobody asks stops writing. Its `reserved` quotas have lost nothing."""
import contextlib

import case
import cluster
import idle

KEYS = 500
QUOTA = 1_000_000
LIMITS = case.limits_file(f"name: plan, key: [key], quota: {QUOTA}/year, durability: reserved")


def counters(nodes):
    return sum(node.ask("status")["counters"] for node in nodes)


class Idle(case.Case):
    def ask_for_all(self, node, cost):
        with contextlib.closing(node.client()) as client:
            answers = client.ask_all([("check", case.check({"key": f"k{i}"}, cost)) for i in range(KEYS)])
        self.assertEqual(case.admitted(answers), KEYS)
        return {QUOTA - answer["limits"][0]["remaining"] for answer in answers}

    def test_after_a_clean_restart(self):
        region = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start()
        self.ask_for_all(region.nodes[0], 1)
        cluster.until("each counter has a copy", lambda: counters(region.nodes) == 2 * KEYS)
        region.nodes[2].stop()
        region.nodes[2].start()
        region.settle()
        self.assertEqual(self.ask_for_all(region.nodes[0], 1), {2})
        self.assertEqual(idle.endless_work(region.nodes, idle.COMMITS), [])
        self.assertEqual(self.ask_for_all(region.nodes[0], 1), {3})


if __name__ == "__main__":
    case.main()
