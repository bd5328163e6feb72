"""A node that starts beside one of release 0a5154af, with a limits file that only the new version understands."""
import pathlib
import subprocess

import case
import cluster
from releases import install, released

PLAIN = case.limits_file("name: q, key: [user], algorithm: token_bucket, rate: 5/h")


class Start(case.Case):
    def test_it_is_refused_until_the_file_suits_every_member(self):
        region = self.enterContext(cluster.Cluster(released("level-three"), self.folder, PLAIN, deadline="5s")).start()
        node = region.nodes[0]
        node.stop()
        install(region)
        own = pathlib.Path(self.folder, "own.yaml")
        own.write_text(PLAIN.replace("}", ", cost: {sum: {input: 1}}}"))
        node.write(limits=own)
        done = subprocess.run([region.program, "--config", node.file], capture_output=True, text=True, check=False,
                              timeout=cluster.SETTLE_S_MAX)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, r'headroomd: q has a cost with "sum", which node n[23] in eu does not support')
        own.write_text(PLAIN)
        node.start()
        region.settle()


if __name__ == "__main__":
    case.main()
