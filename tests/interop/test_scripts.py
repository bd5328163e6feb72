"""What the scripts of the README say: of missing packages, and of progress.

    python3 test_scripts.py BUILD"""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import tools

ROOT = pathlib.Path(__file__).resolve().parents[2]


def run(*command, **options):
    return subprocess.run(command, text=True, capture_output=True, check=False, timeout=120, **options)


class Scripts(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def without_apt(self, name, hidden="", script=ROOT / "deploy/install-packages.sh", **added):
        path = tools.path_without(self.folder / name, f"{tools.APT}|dnf|apk|{hidden}", **added)
        done = run("sh", script, "build", env={"PATH": path})
        return done.returncode, done.stdout + done.stderr

    def test_a_machine_with_all_libraries_needs_no_apt(self):
        self.assertEqual(self.without_apt("bin"), (0, "packages: all are installed\n"))

    def test_a_wrong_section_is_not_reported_as_installed(self):
        for sections in [], ["build", "tset"]:
            done = run("sh", ROOT / "deploy/install-packages.sh", *sections)
            self.assertEqual((done.returncode, done.stdout), (2, ""))
            self.assertIn("sections of packages.txt", done.stderr)

    def test_what_is_missing_is_named_with_the_command_of_this_machine(self):
        script = shutil.copy(ROOT / "deploy/install-packages.sh", self.folder)
        (self.folder / "packages.txt").write_text((ROOT / "deploy/packages.txt").read_text().replace(" uv.h", " no.h"))
        commands = {"apt": "apt-get install ninja-build libuv1-dev", "dnf": "dnf install ninja-build libuv-devel",
                    "apk": "apk add samurai libuv-dev"}
        for manager in "dnf", "apk", "none":
            status, printed = self.without_apt(manager, "ninja.*", script, **{manager: "/bin/false"})
            self.assertEqual((status, re.findall(r"(?m)^    (.*)", printed)),
                             (1, [commands[manager]] if manager in commands else list(commands.values())))

    def test_builds_and_tests_show_progress(self):
        (self.folder / "CMakeLists.txt").write_text("""
            cmake_minimum_required(VERSION 4.4)
            project(p NONE)
            enable_testing()
            foreach(i RANGE 1 40)
              add_custom_target(t${i} ALL COMMAND true)
              add_test(NAME t${i} COMMAND true)
            endforeach()""")
        run("cmake", "-G", "Ninja", ".", cwd=self.folder)
        for command in ["cmake", "--build", "."], ["ctest"]:
            printed = run("bash", ROOT / "tests/quiet.sh", "--progress", *command, cwd=self.folder).stdout
            counts = re.findall(r"(?m)^  (\d+) of 40, after \d+ s$", printed)
            self.assertTrue(10 <= len(counts) < 20 and counts[-1] == "40", printed)

    def test_each_skip_in_c_has_its_reason(self):
        for file in (ROOT / "tests").rglob("*.c"):
            for before in re.findall(r"(?m)^(.*)\n *skip\(\);", file.read_text()):
                self.assertIn('print_message("skipped: ', before, file)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
