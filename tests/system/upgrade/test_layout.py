"""The single-owner layout waits for the last node of release 0a5154af, and ends when one returns."""
import os

import case
import cluster
from test_level_three import old_build

USERS = [{"user": f"u{i}"} for i in range(30)]


class Layout(case.Case):
    def test_an_old_node_keeps_the_region_spread(self):
        region = self.region(case.limits_file("name: spend, key: [user], quota: 100/year"),
                             deadline=cluster.COUNTING_DEADLINE)
        first, second, last = region.nodes
        new, old = region.program, os.path.join(old_build(), "headroomd")
        for node in first, second:
            node.write(layout="single-owner")
        cluster.start_all([first, second])
        region.settle()
        self.assertEqual(case.admitted([first.ask("check", attributes=user, cost=7) for user in USERS]), len(USERS))
        for region.program, settings, owners in (old, {}, 3), (new, {"layout": "single-owner"}, 1):
            last.write(**settings)
            last.start()
            region.settle()
            self.assertEqual(len(set(region.owners(last))), owners)
            status = first.ask("status")
            self.assertEqual("too old for cluster.layout: n3" in str(status["problems"]), region.program == old)
            self.assertEqual({case.remaining(last, user) for user in USERS}, {93})
            last.stop()


if __name__ == "__main__":
    case.main()
