"""The tests of test_level_three.py for release 9243b2af, whose stores also have a journal and marks."""
import case
import cluster
import test_level_three
from releases import released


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


if __name__ == "__main__":
    case.main()
