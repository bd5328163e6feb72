"""deploy/try.sh, from a copy of the source, with the oldest CMake that the build accepts, and without apt or dpkg.
Some headers are Debian 11's.

    python3 test_old_tools.py"""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import machines
import programs
import tools

HERE = pathlib.Path(__file__).resolve().parent
OLD_PACKAGES = "libjansson-dev libmaxminddb-dev libmsgpack-dev libutf8proc-dev libxxhash-dev"


def old_headers():
    def fetch(folder):
        (folder / "lists/partial").mkdir(parents=True)
        (folder / "old.list").write_text(f"deb {machines.mirror()} bullseye main\n")
        apt = ["apt-get", f"-oDir::Etc::SourceList={folder}/old.list", "-oDir::Etc::SourceParts=-",
               f"-oDir::State::Lists={folder}/lists", f"-oDir::Cache={folder}", "-oDir::State::status=/dev/null"]
        programs.run([*apt, "update"])
        programs.run([*apt, "download", *OLD_PACKAGES.split()], cwd=folder)
        for package in folder.glob("*.deb"):
            programs.run(["dpkg-deb", "-x", package, folder])
    return programs.fetched("old-headers", OLD_PACKAGES, fetch) / "usr/include"


class OldTools(unittest.TestCase):
    def test_the_demo_builds_and_runs(self):
        [cmake] = programs.pypi("cmake", HERE / "cmake.txt").parent.glob("lib/*/*/cmake/data/bin/cmake")
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        source = shutil.copytree(HERE.parents[1], folder / "source",
                                 ignore=shutil.ignore_patterns("build", ".git", "node_modules"))
        path = tools.path_without(folder / "bin", tools.APT, cmake=cmake)
        flags = f"-isystem {old_headers()} -Werror=implicit-function-declaration"
        done = subprocess.run(["sh", "deploy/try.sh", "--seconds", "3"], cwd=source, check=False,
                              env=os.environ | {"PATH": path, "CFLAGS": flags})
        log = (source / "build/try.log").read_text()
        self.assertIn("packages: all are installed", log)
        self.assertIn("CMAKE_CACHE_MINOR_VERSION:INTERNAL=4\n", (source / "build/demo/CMakeCache.txt").read_text())
        self.assertEqual(done.returncode, 0)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
