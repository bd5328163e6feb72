"""deploy/try.sh, from a copy of the source, with the CMake and the gcc of Ubuntu 22.04, and without apt or dpkg.

    python3 test_old_tools.py BUILD"""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import programs
import tools

HERE = pathlib.Path(__file__).resolve().parent
BUILD = sys.argv[1]


class OldTools(unittest.TestCase):
    def test_the_demo_builds_and_runs(self):
        [cmake] = programs.pypi(BUILD, "cmake", HERE / "cmake.txt").parent.glob("lib/*/*/cmake/data/bin/cmake")
        gcc = shutil.which("gcc-11") or programs.skip("gcc-11 is not installed")
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        source = shutil.copytree(HERE.parents[1], folder / "source",
                                 ignore=shutil.ignore_patterns("build", ".git", "node_modules"))
        path = tools.path_without(folder / "bin", tools.APT, cmake=cmake, gcc=gcc)
        done = subprocess.run(["sh", "deploy/try.sh", "--seconds", "3"], cwd=source, env=os.environ | {"PATH": path},
                              check=False)
        self.assertEqual(done.returncode, 0)
        log = (source / "build/try.log").read_text()
        self.assertIn("packages: all are installed", log)
        self.assertIn("The C compiler identification is GNU 11.", log)
        self.assertIn("CMAKE_CACHE_MINOR_VERSION:INTERNAL=22\n", (source / "build/demo/CMakeCache.txt").read_text())


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
