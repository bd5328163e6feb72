"""A standalone headroomd with TLS and tokens, and a data folder that outlives it: to be killed and started again."""
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
import cluster


class Node(cluster.Node):
    def __init__(self, build, folder, limits, workers=1, memory=""):
        """limits: the text of a limits file. memory: the keys of that section. Each start writes the node file, so
        `workers` and `data` may be changed before it."""
        super().__init__(cluster.Cluster(build, folder, limits, size=0), "n1", "eu")
        self.workers = workers
        self.memory = memory

    def set_limits(self, limits):
        self.cluster.set_limits(limits)

    def write(self):
        super().write(standalone=True, workers=self.workers)
        file = pathlib.Path(self.file)
        text, count = re.subn(r"memory: .*\nstorage: .*", f"memory: {{{self.memory}}}", file.read_text())
        assert count == 1, text
        file.write_text(text)

    def start(self):
        self.write()
        return super().start()
