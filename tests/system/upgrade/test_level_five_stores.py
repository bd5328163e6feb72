"""The tests of test_level_three.py for release 8bbea850, whose stores also have incidents and lifetime quotas."""
import os
import shutil
import time

import case
import cluster
import test_level_three
from releases import install, released


def used(node):
    return node.ask("usage", attributes={"user": "ann"})["limits"][0]["used"]


class LevelFiveStores(test_level_three.LevelThree):
    release = staticmethod(lambda: released("level-five"))
    marks_crashes = True

    def start_with_credits(self):
        region = self.region(case.limits_file("name: credits, key: [user], quota: 100/lifetime"), size=1)
        install(region, self.release())
        node = region.start().nodes[0]
        self.assertTrue(node.ask("check", attributes={"user": "ann"}, cost=100)["allowed"])
        return region, node

    def assert_spent(self, node):
        self.assertEqual(used(node), 100)
        self.assertEqual(node.ask("check", attributes={"user": "ann"})["retry_after_ms"], -1)

    def test_the_store_keeps_an_incident_and_a_lifetime_quota(self):
        region, node = self.start_with_credits()
        time.sleep(1)  # ten flush intervals
        node.kill()
        node.start()
        incidents = cluster.until("the crash is an incident", lambda: node.ask("incidents")["incidents"])
        node.stop()
        install(region)
        region.start()
        self.assertEqual(node.ask("incidents")["incidents"], incidents)
        self.assert_spent(node)

    def test_a_backup_keeps_a_lifetime_quota(self):
        region, node = self.start_with_credits()
        file = os.path.join(self.folder, "eu.backup")
        test_level_three.run(self.release(), node, "backup", file)
        node.kill()
        shutil.rmtree(node.data)
        install(region)
        region.start()
        test_level_three.run(case.OPTIONS.build, node, "restore", file)
        self.assert_spent(node)


if __name__ == "__main__":
    case.main()
