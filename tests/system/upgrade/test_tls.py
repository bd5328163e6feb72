"""A region of the released version with cluster.tls is upgraded node by node, and then forwards over TLS."""
import pathlib
import sys

import case
import cluster
from test_rolling import released, upgrade

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "doors"))
from door_clients import Tap, fixtures

LIMITS = case.limits_file("name: day, key: [user], algorithm: token_bucket, rate: 1000/d")


class Tls(case.Case):
    def is_readable(self, region, taps, word):
        """Every node forwards requests with that word, and all are decided by their owners."""
        calls = [("check_many", {"requests": [{"attributes": {"user": f"{word}{i}"}}]}) for i in range(40)]
        pool = self.pool(region.nodes)
        answers = pool.ask_all([(which, *call) for which in range(len(region.nodes)) for call in calls])
        self.assertEqual(case.admitted([answer[0] for answer in answers]), len(answers))
        return any(word.encode() in chunk for tap in taps for chunk in tap.chunks)

    def test_a_region(self):
        region = self.enterContext(cluster.Cluster(released(), self.folder, LIMITS, deadline="10s", workers=2))
        taps = [Tap(node) for node in region.nodes]
        for node, tap in zip(region.nodes, taps):
            self.addCleanup(tap.close)
            fixtures.use_tls(node)
        region.start()
        for node in region.nodes:
            self.assertTrue(self.is_readable(region, taps, f"before-{node.name}-"))
            upgrade(node)
        self.assertFalse(self.is_readable(region, taps, "afterwards-"))


if __name__ == "__main__":
    case.main()
