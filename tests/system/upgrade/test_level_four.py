"""The tests of test_level_three.py for release 9243b2af, whose stores also have a journal and marks."""
import case
import cluster
import rpc
import test_level_three
from releases import install, released, upgrade


class LevelFour(test_level_three.LevelThree):
    release = staticmethod(lambda: released("level-four"))
    marks_crashes = True

    def test_marks_outlast_the_upgrade(self):
        node = self.create(names=("eu",), size=1)
        self.end_all(cluster.Node.kill)
        node.start()
        self.verify(crashed=True, estimate=True)
        node.stop()
        self.start_new()
        self.verify(crashed=True, estimate=True)

    def test_a_single_warn_at_works_beside_an_old_node(self):
        region = case.Case.region(self, case.limits_file("name: a, key: [org], quota: 100/year, warn_at: 80%",
                                                         "name: b, key: [user], quota: 1M/year"),
                                  deadline=cluster.COUNTING_DEADLINE)
        install(region, self.release())
        region.nodes[0].start()
        install(region)
        cluster.start_all(region.nodes[1:])
        region.settle()
        for i in range(60):
            node, attributes = region.nodes[i % 3], {"org": f"o{i}", "user": f"u{i}"}
            answers = [node.ask("check", attributes=attributes, cost=cost) for cost in (79, 1, 1)]
            self.assertTrue(node.ask("charge", attributes=attributes, cost=19)["charged"])
            answers.append(node.ask("check", attributes=attributes))
            self.assertEqual(case.admitted(answers), 3)
            self.assertEqual([one.get("warning") for one in answers], [None, True, True, None])
            self.assertEqual(answers[1].get("warning_percent"), None if answers[1]["node"] == "n1" else 80)


class FirstUse(case.Case):
    def test_a_rollback_keeps_the_count_and_then_throttle_is_refused(self):
        limit = "name: a, key: [user], rate: 10 per 366d, algorithm: fixed_window"
        throttle = {"rate": "10/h", "algorithm": "fixed_window", "starts": "first_use"}
        region = self.region(case.limits_file(limit + ", starts: first_use"),
                             deadline=cluster.COUNTING_DEADLINE).start()
        node = region.nodes[0]
        node.ask("check", attributes={"user": "ann"}, cost=7)
        node.ask("throttle", key="ann", **throttle)
        for each in region.nodes:
            each.stop()
        region.set_limits(case.limits_file(limit))
        install(region, released("level-four"))
        region.start()
        self.assertEqual(case.remaining(node, {"user": "ann"}), 3)
        upgrade(node)
        region.settle()
        for key in range(20):  # the new node owns some of them
            with self.assertRaisesRegex(rpc.Refused, r'"starts: first_use": an older node .*\[OLDER_NODE]'):
                node.ask("throttle", key=str(key), **throttle)


if __name__ == "__main__":
    case.main()
