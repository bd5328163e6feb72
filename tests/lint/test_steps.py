"""The machinery of .ci on a planted project: what it leaves out, what it records, and how it fills the queue."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPT = """
set -euo pipefail
. .ci/steps.sh
waiting=(queue)
computing=(plain)
build_tested() { :; }
step_plain() { once plain sh check.sh plain; }
select_tests queue one -L wanted
select_tests queue two -L wanted
inputs '^(one/|plain)' source
explain ^one/ 'of the planted reason'
main "$@"
"""
BUILDS = {"one": {"fixture": "FIXTURES_SETUP f", "first": "LABELS wanted FIXTURES_REQUIRED f",
                  "second": "LABELS wanted DEPENDS first SKIP_RETURN_CODE 77", "unwanted": "LABELS other"},
          "two": {"unrecorded": 'LABELS "wanted;quiet" TIMEOUT 99 ENVIRONMENT "A=b c;D=e"'}}
ALL = {"fixture", "first", "second", "unrecorded", "plain"}


class Project(unittest.TestCase):
    def setUp(self):
        self.outside = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.tree = self.outside / "tree"
        shutil.copytree(ROOT / ".ci", self.tree / ".ci")
        for name in "ctest.sh", "quiet.sh", "skips.awk", "timed.sh":
            self.write(f"tests/{name}", (ROOT / "tests" / name).read_text())
        for name, text in {"tests/python.sh": f"echo {sys.executable}", "deploy/install-packages.sh": "",
                           "tests/skips.txt": "second: listed\n", ".gitignore": "build/", "source/file": "1",
                           "gate": SCRIPT, "check.sh": 'echo $1 >>../ran; eval "$(printenv "DO_$1")"',
                           "../bin/go": "", "../bin/node": "", "../bin/java": ""}.items():
            self.write(name, text)
        for build, tests in BUILDS.items():
            self.write(f"build/{build}/CTestTestfile.cmake", "".join(
                f"add_test({name} bash tests/timed.sh sh check.sh {name})\n"
                f"set_tests_properties({name} PROPERTIES WORKING_DIRECTORY {self.tree} {properties})\n"
                for name, properties in tests.items()))
        self.write("../inputs", "^check source !*.md\n")
        self.write("../always", "")
        self.command("sh", "-c", "chmod +x ../bin/* && git init --quiet && git add .").check_returncode()

    def write(self, name, text):
        (self.tree / name).parent.mkdir(parents=True, exist_ok=True)
        (self.tree / name).write_text(text)

    def command(self, *command, stdin="", **variables):
        """Afterwards, `ran` has the checks that it has started."""
        self.write("../ran", "")
        environment = {"PATH": f"{self.outside}/bin:{os.environ['PATH']}", "XDG_CACHE_HOME": str(self.outside)}
        done = subprocess.run(command, cwd=self.tree, env=environment | variables, input=stdin, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True,
                              preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
        self.ran = set((self.outside / "ran").read_text().split())
        return done

    def tool(self, name, *arguments, **options):
        return self.command(sys.executable, "-B", f".ci/{name}.py", *arguments, **options)


class Records(Project):
    def runs(self, action="", check="check", build=":", **variables):
        """Whether a new run starts the check, which then does that."""
        self.tool("passes", "..", "begin", **variables).check_returncode()
        self.command("sh", "-c", build)
        done = self.tool("passes", "..", "once", check, "sh", "check.sh", "it", DO_it=action)
        self.assertTrue(self.ran or done.returncode == 0, done.stdout)
        return bool(self.ran)

    def test_each_change_of_an_input_counts_without_a_commit(self):
        for change in (":", "echo 2 >source/file", "chmod +x source/file", "touch source/new", "rm source/file",
                       "mv source/new source/renamed", "echo >>.ci/steps.sh", "echo echo 2 >../bin/go"):
            self.command("sh", "-c", change)
            self.assertEqual((self.runs(), self.runs()), (True, False), change)

    def test_a_pass_holds_in_another_clone_whose_other_files_differ(self):
        self.assertTrue(self.runs())
        self.tree = shutil.copytree(self.tree, self.outside / "clone")
        for name in "sources", "source/page.md", "source/build/object", ".ci/weights.tsv":
            self.write(name, "new")
        self.assertFalse(self.runs())

    def test_only_a_whole_pass_is_recorded(self):
        for action in ("exit 1", "exit 77", "kill -9 $$", "echo skipped: why", "echo 'OK (skipped=1)' >&2",
                       "echo '[  SKIPPED ] case'", ""):
            self.assertTrue(self.runs(action), f"before {action}")
        self.assertFalse(self.runs())

    def test_another_size_or_setting_is_another_check(self):
        self.assertTrue(self.runs(check="check_10s"))
        self.assertTrue(self.runs(HEADROOM_SEEDS="1"))
        self.assertTrue(self.runs())
        self.assertFalse(self.runs(HEADROOM_SLOTS="1"))

    def test_inputs_that_change_during_the_run_record_nothing(self):
        for change in "echo 2 >source/file; printf 1 >source/file", "touch source/new", "rm source/new":
            self.assertTrue(self.runs(change))
        self.assertTrue(self.runs(build="echo 3 >source/file"))
        self.assertEqual(list(self.outside.glob("headroom/passes/*")), [])

    def test_without_git_it_always_runs_even_inside_another_repository(self):
        self.assertTrue(self.runs())
        (self.tree / ".git").rename(self.outside / ".git")
        self.assertEqual((self.runs(), self.runs()), (True, True))


class Steps(Project):
    def gate(self, expected, *arguments, failed=0, **variables):
        done = self.command("bash", "gate", *arguments, **variables)
        self.assertEqual((self.ran, done.returncode, done.stdout.splitlines()[-1]),
                         (expected, min(failed, 1), f"{2 - failed} passed, {failed} failed"), done.stdout)
        return done.stdout

    def test_the_summary_names_what_was_left_out_and_a_forced_failure_ends_a_pass(self):
        self.assertNotIn("Left out", self.gate(ALL))
        printed = self.gate({"unrecorded"})
        self.assertRegex(printed, r"Left out, .*planted reason.*: one/first one/second\nLeft out, .*: plain\n")
        self.gate(ALL, "--all", failed=2, DO_second="exit 1", DO_plain="exit 1")
        printed = self.gate({"unrecorded", "second", "plain"}, DO_second="echo skipped: listed; exit 77")
        self.assertRegex(printed, r"Skipped .*: second\n")
        self.gate({"unrecorded", "second"})

    def test_an_interrupted_run_resumes_at_the_test_that_had_not_ended(self):
        self.assertNotEqual(self.command("bash", "gate", "queue", DO_second="kill -INT 0").returncode, 0)
        self.gate(ALL - {"fixture", "first"})

    def test_an_empty_selection_fails(self):
        self.write("build/two/CTestTestfile.cmake", "")
        self.assertIn("no test of two", self.gate({"plain"}, failed=1))

    def test_the_queue_has_the_weights_of_a_run_and_keeps_other_properties(self):
        self.write("../times", "200\t10\trun\tfirst\n10\t15\trun\tsecond\n9\t-\tfail\tunwanted\n")
        self.tool("weights", "../times").check_returncode()
        self.tool("passes", "..", "begin")
        self.write("CTestTestfile.cmake", self.tool("enqueue", "..", "10", stdin="step one\nstep two\n").stdout)
        tests = {test["name"]: {each["name"]: each["value"] for each in test["properties"]}
                 for test in json.loads(self.command("ctest", "--show-only=json-v1").stdout)["tests"]}
        self.assertEqual({name: (test.get("PROCESSORS", 1), test["COST"]) for name, test in tests.items()},
                         {"first": (1, 200), "second": (9, 10), "unwanted": (3, 60), "fixture": (10, 60),
                          "unrecorded": (10, 60)})
        self.assertEqual([tests["unrecorded"][key] for key in ("TIMEOUT", "ENVIRONMENT")], [99, ["A=b c", "D=e"]])


if __name__ == "__main__":
    unittest.main()
