"""A node that starts beside one of the released version, with a limits file that only the new version understands."""
import os
import pathlib
import subprocess

import case
import cluster
from test_rolling import released

PLAIN = case.limits_file("name: q, key: [user], algorithm: token_bucket, rate: 5/h")


class Start(case.Case):
    def test_it_is_refused_until_the_file_suits_every_member(self):
        region = self.enterContext(cluster.Cluster(released(), self.folder, PLAIN, deadline="5s")).start()
        node = region.nodes[0]
        node.stop()
        region.program = os.path.join(os.path.abspath(case.OPTIONS.build), "headroomd")
        own = pathlib.Path(self.folder, "own.yaml")
        own.write_text(PLAIN.replace("}", ", cost: 2}"))
        node.write(limits=own)
        done = subprocess.run([region.program, "--config", node.file], capture_output=True, text=True, check=False,
                              timeout=cluster.SETTLE_S_MAX)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, r'headroomd: q has "cost", which node n[23] in eu does not support; upgrade')
        own.write_text(PLAIN)
        node.start()
        region.settle()


if __name__ == "__main__":
    case.main()
