"""What a build does with warnings, and deploy/notices.sh on small programs.

    python3 test_packaging.py BUILD"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

import notices
import tools

ROOT = pathlib.Path(__file__).resolve().parents[2]


def run(*command, **options):
    return subprocess.run(command, text=True, capture_output=True, timeout=300, **{"check": True} | options)


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("HEADROOM_")}


class Warnings(Case):
    def test_they_are_errors_only_in_ci(self):
        # The second run also shows that a folder does not keep the choice of CI.
        for before, is_error in (". .ci/steps.sh", True), (":", False):
            run("bash", "-ec", f"{before}; cmake --preset release -B {self.folder} -DBUILD_TESTING=OFF",
                cwd=ROOT, env=self.environment)
            self.assertEqual("-Werror" in (self.folder / "compile_commands.json").read_text(), is_error)

    def test_no_preset_makes_them_errors_by_itself(self):
        presets = json.loads((ROOT / "CMakePresets.json").read_text())["configurePresets"]
        choices = {preset["name"]: value for preset in presets
                   for name, value in preset.get("cacheVariables", {}).items()
                   if "werror" in f"{name}{value}".lower()}
        self.assertEqual(choices, {"base": "$env{HEADROOM_WERROR}", "demo": "OFF"})


class Notices(Case):
    def build(self, include="stddef.h", libraries=""):
        build = self.folder / "a build"
        build.mkdir(exist_ok=True)
        (build / "main.c").write_text(f"#include <{include}>\nint main(void) {{ return 0; }}\n")
        (build / "CMakeLists.txt").write_text(f"""
            cmake_minimum_required(VERSION 4.4)
            project(p C)
            add_executable(headroomd main.c)
            target_link_libraries(headroomd -Wl,-Map=headroomd.map {libraries})""")
        run("sh", "-ec", "cmake -G Ninja . && cmake --build . --clean-first", cwd=build)
        return build

    def notices(self, *arguments, **variables):
        return run("sh", ROOT / "deploy/notices.sh", *arguments, env=self.environment | variables, check=False)

    def test_what_is_linked_included_or_shipped_brings_its_text(self):
        without = self.notices(self.build()).stdout
        added = self.notices(self.build("xxhash.h", "libyaml.a"), "/usr/share/zoneinfo").stdout
        self.assertIsNotNone(notices.text_of(without, "libc6-dev"))
        for package in "libxxhash-dev", "libyaml-dev", "tzdata":
            self.assertIsNone(notices.text_of(without, package))
            self.assertEqual(notices.text_of(added, package),
                             pathlib.Path(f"/usr/share/doc/{package}/copyright").read_text())

    def test_files_of_no_package_need_notices_from_the_builder(self):
        header, other = self.folder / "local library.h", self.folder / "other.txt"
        header.write_text("int local(void);\n")
        other.write_text("The notice of a local library.\n")
        build = self.build(header)
        without_dpkg = tools.path_without(self.folder / "bin", tools.APT)
        for path, cause in (os.environ["PATH"], f"\n{header}\n"), (without_dpkg, "no dpkg"):
            refused = self.notices(build, PATH=path)
            self.assertEqual(refused.returncode, 1)
            self.assertIn(cause, refused.stderr)
            done = self.notices(build, PATH=path, HEADROOM_OTHER_NOTICES=str(other))
            self.assertEqual((done.returncode, notices.sections(done.stdout)["Other libraries"]),
                             (0, other.read_text()))

    def test_what_is_missing_is_named(self):
        build, missing = self.build(), str(self.folder / "missing")
        for done in (self.notices(missing), self.notices(build, missing),
                     self.notices(build, HEADROOM_OTHER_NOTICES=missing)):
            self.assertEqual(done.returncode, 1)
            self.assertIn(missing, done.stderr)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
