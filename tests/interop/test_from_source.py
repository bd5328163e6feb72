"""A copy of the source on a bare Debian 13, with the tools of deploy/toolchain.sh. Each case compiles the
programs, which takes minutes.

    python3 test_from_source.py BUILD [UNITTEST-ARGUMENT...]"""
import pathlib
import re
import shutil
import sys
import tempfile
import unittest

import machines
import notices

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD_S_MAX = 2400


class FromSource(unittest.TestCase):
    def setUp(self):
        bare = machines.bare_root("trixie")
        machines.enter_mount_namespace()
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        machines.run(["mount", "-n", "-t", "tmpfs", "machines", folder])
        self.addCleanup(machines.run, ["umount", "-n", "--lazy", folder])
        self.root = machines.copy_of(bare, folder)
        shutil.copytree(ROOT, self.root / "src", ignore=shutil.ignore_patterns("build", ".git", "node_modules"))
        machines.trust_as_here(self.root)
        shutil.copy(machines.micromamba(), self.root / "usr/local/bin")
        self.run_in_source("sh deploy/toolchain.sh --python")

    def run_in_source(self, script):
        printed = machines.run_in(self.root, f"cd /src\n{script}", timeout=BUILD_S_MAX)
        print(printed[-3000:])
        return printed

    def test_the_release_preset_has_no_warning_and_counts_as_a_cluster(self):
        guide = re.search(r"## Build the package\n\n```sh\n(.*?)```", (ROOT / "docs/operate/install.md").read_text(),
                          re.DOTALL)[1]
        self.run_in_source(f"export HEADROOM_WERROR=ON\n{guide}apt-get install -y ./build/release/headroom_*.deb")
        notices.check(self, self.root / "usr", built_in=self.root)
        self.run_in_source("""
            export HEADROOM_WERROR=ON
            sh deploy/install-packages.sh test
            cmake --preset release && cmake --build --preset release
            ctest --preset release --tests-regex '^region/counting$'""")

    def test_after_the_demo_under_sudo_the_quickstart_needs_no_root(self):
        # An earlier run has left a build folder of root's. Status 3 of try.sh only says that the machine was busy.
        (self.root / "session.sh").write_text(r"""
            sudo sh deploy/try.sh --keep --seconds 3 >~/printed || [ $? -eq 3 ] || { cat ~/printed; exit 1; }
            cat ~/printed
            echo "of others: [$(find . "$(sed -n 's,^Files and logs are in \(.*\)/cluster;.*,\1,p' ~/printed)" \
                ! -user ann 2>&1)]"
            kill "$(sed -n 's/.*stop it with: kill //p' ~/printed)"
            mkdir -p build/quickstart
            python3.15 -B tests/system/cli/test_readme.py "$PWD/build/demo/headroom" "$PWD" \
                Pages.test_the_quickstart""")
        printed = self.run_in_source("""
            apt-get update && apt-get install -y --no-install-recommends sudo curl
            useradd --create-home ann
            echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
            chown -R ann: .
            mkdir -p build/demo && touch build/try.log
            runuser -u ann -- sh -e /session.sh""")
        self.assertRegex(printed,
                         r"(?s)\npackages: installing .*\ncontinuing as ann\n.*\nof others: \[\]\n.*Ran 1 test")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
