"""A user's own limits and requests in `sim` and `run`, and the examples of the docs.

Each script is run as: python3 test_SUBJECT.py BUILD [UNITTEST-ARGUMENT...]"""
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import unittest

BUILD = pathlib.Path(sys.argv[1]).resolve()
SOURCE = pathlib.Path(__file__).resolve().parents[3]
EXAMPLES = SOURCE / "docs" / "examples"
SMALL = "--regions 2 --nodes 2 --lasts 30s"
CUT = "--regions 3 --nodes 2 --lasts 60s --schedule cut.txt"
PER_KEY = "limits: [{name: per-key, key: k, rate: 2/m}]\n"


def line(at_s, **fields):
    return json.dumps({"at_us": 1704067200000000 + round(at_s * 1e6), **fields}) + "\n"


def by_name(run):
    return {limit["limit"]: limit for limit in run["central"]["limits"]}


def phases(limit):
    return {phase["phase"]: phase for phase in limit["phases"]}


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        (self.folder / "docs").symlink_to(SOURCE / "docs")
        self.write("cut.txt", "10s 38s cut us\n")

    def write(self, name, text):
        (self.folder / name).write_text(text, encoding="utf-8")

    def shell(self, command):
        environment = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}", "TMPDIR": str(self.folder)}
        return subprocess.run(["bash", "-o", "pipefail", "-c", command], stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, cwd=self.folder, env=environment, timeout=200, check=False)

    def prints(self, arguments):
        result = self.shell(f"headroom-chaos {arguments}")
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout

    def result(self, arguments):
        return json.loads(self.prints(f"{arguments} --json"))

    def fails(self, message, arguments):
        result = self.shell(f"headroom-chaos {arguments}")
        self.assertEqual((result.returncode, result.stdout, result.stderr), (2, "", f"headroom-chaos: {message}\n"))


class Simulated(Case):
    def test_a_lost_store_is_a_loss_only_where_copies_lag(self):
        """A run also fails if a `brief` figure is beyond its bound."""
        self.write("quota.yaml", "limits: [{name: q, key: user, quota: 3000/month}]\n")
        for before, lags in (("", False), ("20s 8s cut eu-2 eu", False), ("15s 11s disk-fail eu-2", False),
                             ("15s 11s disk-hang eu-2", True), ("15s 9900ms cut eu-2 eu-1", True)):
            with self.subTest(before):
                self.write("lose.txt", f"{before}\n25s 5s lose-store eu-2\n")
                usage = self.result("sim --limits quota.yaml --regions 1 --nodes 3 --lasts 50s --rps 100 --keys 10 "
                                    "--flush 100ms --clocks right --schedule lose.txt")["usage"]
                self.assertEqual((usage["brief"]["figures"] > 0, usage["loss"]["figures"] > 0), (True, lags))

    def test_the_load_exhausts_every_limit_of_the_examples_and_one_node_decides_exactly(self):
        paths = sorted(EXAMPLES.glob("*/limits.yaml"))
        self.assertTrue(paths)
        for path in paths:
            with self.subTest(example=path.parent.name):
                run = self.result(f"sim --limits {shlex.quote(str(path))} --regions 1 --nodes 1 --lasts 30s "
                                  "--faults none --rps 20000")
                limits = {name: limit for name, limit in by_name(run).items() if name != "pro-trial"}  # a shadow
                self.assertEqual([name for name, limit in limits.items() if limit["admitted"] == 0], [])
                self.assertEqual([name for name, limit in limits.items() if not limit["exhausted"]], [])
                self.assertEqual(run["central"]["wrongly_admitted"] + run["central"]["wrongly_denied"], 0)

    def test_the_load_satisfies_every_kind_of_condition(self):
        conditions = ["{a: x}", "{a: 'p*.q*'}", "{a: {cidr: 10.1.0.0/16}}", "{a: {cidr: '2001:db8::/32'}}",
                      "{a: {in: texts}}", "{ip: {in: networks}}", "{ip: {not: {in: networks}}}", "{a: {above: 7}}",
                      "{a: {below: -2}}", "{a: {at_least: 0.5, at_most: 0.6}}", "{a: {above: 0.5, below: 0.6}}",
                      "{a: {not: x}, b: [y, z]}"]
        for condition in conditions:
            with self.subTest(condition=condition):
                self.write("l.yaml", "attributes: {ip: {type: ip}}\n"
                           "lists: {texts: {values: [p, q]}, networks: {values: [11.0.0.0/8]}}\n"
                           f"limits: [{{name: l, key: k, when: {condition}, rate: 10/m}}]\n")
                run = self.result("sim --limits l.yaml --regions 1 --nodes 1 --lasts 20s --faults none")
                self.assertTrue(by_name(run)["l"]["exhausted"], run["not_checked"])

    def test_a_quota_with_an_anchor_day_has_its_wrong_denials_counted_in_the_phase_of_the_cut(self):
        self.write("l.yaml", "limits: [{name: q, key: k, quota: 300/month, anchor_day: 15, scope: global, cap: loose},"
                             " {name: r, key: j, rate: 2/s}]\n")
        run = self.result(f"sim --limits l.yaml {CUT}")
        quota, regional = phases(by_name(run)["q"]), by_name(run)["r"]
        self.assertEqual(run["central"]["decided"], run["admitted"] + run["denied"])
        self.assertEqual(quota["calm"]["denied_under_85"], 0)
        self.assertGreater(quota["faults"]["denied_under_85"], 0)
        self.assertGreater(quota["faults"]["wrongly_denied"], 0)
        self.assertEqual(regional["denied_under_85"], 0)
        self.assertAlmostEqual(phases(regional)["faults"]["decided"] / regional["decided"], 38 / 52, delta=0.02)
        self.assertIn("compared, but not covered by the invariants: q", run["not_checked"])
        part = -(-10000 * quota["faults"]["wrongly_denied"] // quota["faults"]["central_admitted"]) / 100
        row = next(row for row in self.prints(f"sim --limits l.yaml {CUT}").splitlines() if row.startswith("  q "))
        self.assertEqual(re.findall(r"([\d.]+) %", row)[4], f"{part:.2f}")

    def test_what_was_not_compared_comes_first(self):
        self.write("l.yaml", "signals: {cpu: {gauge: true}}\nlimits:\n"
                             "  - {name: busy, when: {signal.cpu: {above: 80}}, rate: 5/s}\n"
                             "  - {name: trial, key: a, rate: 5/s, mode: shadow}\n"
                             "  - {name: huge, key: b, rate: 1M/s}\n")
        self.write("crash.txt", "10s 5s crash us-1\n")
        text = self.prints(f"sim --limits l.yaml {SMALL} --rps 100 --schedule crash.txt")
        gaps, verdicts = text.split("\n\n")[1:3]
        for expected in ("no request was decided by: busy", "some: trial", "could show: huge", "no signal is set",
                         "an error or no answer: ", "to the test: .*cap-holds"):
            self.assertRegex(gaps, expected)
        self.assertRegex(verdicts, r"busy .* not compared\n.*trial .* not compared\n.*huge .* never exhausted")

    def test_a_shadow_limit_is_exhausted_denies_nobody_and_is_never_called_exact(self):
        self.write("l.yaml", "limits: [{name: trial, key: k, rate: 10/m, mode: shadow}]\n")
        self.write("runs", self.prints(f"sim --limits l.yaml {SMALL} --faults none --json"))
        run = json.loads((self.folder / "runs").read_text(encoding="utf-8"))
        trial = by_name(run)["trial"]
        self.assertEqual((trial["shadow"], trial["exhausted"]), (True, True))
        self.assertEqual((trial["admitted"], run["denied"]), (run["admitted"], 0))
        self.assertRegex(self.prints("report runs"), r"(?m)^  trial( +-){6} +not compared$")

    def test_a_global_limit_that_the_shape_does_not_share_is_never_called_exact(self):
        self.write("l.yaml", "limits: [{name: all, key: k, quota: 20/day, scope: global, cap: loose},"
                             " {name: own, key: j, quota: 20/day}]\n")
        for shape in ("--regions 2 --nodes 1", "--regions 1 --nodes 2"):
            with self.subTest(shape=shape):
                command = f"sim --limits l.yaml {shape} --lasts 20s --faults none"
                self.write("runs", self.prints(f"{command} --json"))
                for text in (self.prints(command), self.prints("report runs")):
                    self.assertRegex(text, r"(?m)^  all .*   not shared\n  own .*   exact$")
        self.assertNotIn("not shared", self.prints(f"sim --limits l.yaml {SMALL} --faults none"))

    def test_a_run_that_starts_before_the_end_of_a_month_gets_the_quota_of_both_months(self):
        self.write("l.yaml", "limits: [{name: q, quota: 10/month, scope: global, cap: loose}]\n")
        self.write("r.jsonl", line(0, attributes={"region": "eu"}) + line(0.25, attributes={"region": "eu"}))
        command = f"sim --limits l.yaml --requests r.jsonl {SMALL} --faults none --start"
        for start, admitted in (("2028-02-29T23:59:45Z", 20), ("2028-03-01T00:59:45+01:00", 20),
                                ("2028-02-28T23:59:45Z", 10), ("2028-02-29", 10)):
            with self.subTest(start=start):
                run = self.result(f"{command} {start}")
                self.assertEqual((run["admitted"], run["central"]["central_admitted"]), (admitted, admitted))
        self.assertEqual(self.result(run["command"].removeprefix("headroom-chaos "))["trace"], run["trace"])
        for start in ("tomorrow", "2027-02-29", "1999-12-31", "2080-01-01", "2028-02-29T23:59:45"):
            self.fails("--start must be a date, or a time such as 2026-01-31T23:59:30Z, from 2000 to 2079 "
                       "(see headroom-chaos sim --help)", f"sim --start {start}")

    def test_steps_of_two_regions_are_judged_by_the_true_time_unless_they_show_the_same_time(self):
        self.write("l.yaml", "limits: [{name: q, key: k, quota: 20/month, scope: global, cap: loose}]\n")
        for step, is_judged in (("9m", True), ("35d", False)):
            with self.subTest(step=step):
                self.write("s.txt", f"6s 4s step-wall us 35d\n7s 3s step-wall eu {step}\n")
                run = self.result(f"sim --limits l.yaml {SMALL} --schedule s.txt")
                usage = next(row for row in run["invariants"] if row["name"] == "usage-exact")
                self.assertEqual(usage["checked"] > 0, is_judged)

    def test_faults_of_whole_regions_come_with_a_start_and_can_be_repeated(self):
        self.write("l.yaml", PER_KEY)
        run = self.result("sim --limits l.yaml --lasts 20s --faults whole-regions")
        self.assertGreater(len(run["faults"]), 0)
        self.assertLessEqual({fault["kind"] for fault in run["faults"]}, {"cut", "cut-one-way", "step-wall"})
        self.assertRegex(run["command"], r"--start 20\d\d-\d\d-(28|29|30|31)T23:59:")
        self.assertEqual(self.result(run["command"].removeprefix("headroom-chaos "))["trace"], run["trace"])
        for option in ("--nodes", "--regions"):
            self.fails(f"--faults whole-regions needs {option} 2 or more (see headroom-chaos sim --help)",
                       f"sim --faults whole-regions {option} 1")

    def test_recorded_requests_keep_their_costs_keys_regions_and_times(self):
        self.write("l.yaml", "limits: [{name: l, key: k, rate: 10/h}, {name: other, key: k, rate: 1/h, when: {k: c}}]")
        self.write("r.jsonl", line(0, attributes={"k": "a", "region": "eu"}, cost=6) +
                   line(1, attributes={"k": "a", "region": "eu"}, cost=6) +
                   line(2, attributes={"k": "a", "region": "us"}, cost=6) +
                   line(3, attributes={"k": "a"}, op="charge", cost=1) +
                   line(4, attributes={"k": "c"}, limits=["l"]) +
                   line(20, attributes={"k": "b"}) + line(23, attributes={"k": "b"}))
        run = self.result(f"sim --limits l.yaml --requests r.jsonl {SMALL} --faults none")
        self.assertEqual((run["central"]["decided"], run["admitted"], run["central"]["central_admitted"]), (5, 4, 4))
        self.assertEqual(by_name(run)["other"]["decided"], 0)
        self.assertRegex("\n".join(run["not_checked"]), r"or no checks: 1\n.*after the run's end or too many: 1\n")

    def test_recorded_requests_wait_for_tokens(self):
        self.write("l.yaml", "limits: [{name: l, key: k, rate: 1/h}]")
        self.write("r.jsonl", line(0, attributes={"k": "a"}, max_wait_ms=9_000_000) * 5 +
                   line(60, attributes={"k": "b"}))
        run = self.result(f"sim --limits l.yaml --requests r.jsonl {SMALL} --faults none")
        self.assertEqual((run["central"]["decided"], run["admitted"], run["central"]["central_admitted"]), (5, 3, 3))
        self.assertRegex("\n".join(run["not_checked"]), "not covered by the invariants: l")

    def test_a_short_file_is_repeated_and_a_key_keeps_its_region(self):
        self.write("l.yaml", PER_KEY)
        self.write("r.jsonl", "".join(line(i / 4, attributes={"k": "a", "trace": str(i)}) for i in range(4)))
        run = self.result(f"sim --limits l.yaml --requests - {SMALL} --faults none <r.jsonl")
        self.assertEqual((run["central"]["decided"], run["admitted"]), (4 * 22, 2))

    def test_regional_windows_are_exact_in_a_cluster_without_faults(self):
        self.write("l.yaml", "limits: [{name: f, key: k, algorithm: fixed_window, rate: 20 per 10s},"
                             " {name: s, key: j, algorithm: sliding_window, rate: 20 per 10s}]\n")
        for seed in 1, 2:
            central = self.result(f"sim --limits l.yaml {SMALL} --faults none --seed {seed}")["central"]
            self.assertLess(central["admitted"], central["decided"])
            self.assertEqual((central["wrongly_admitted"], central["wrongly_denied"]), (0, 0))

    def test_a_file_that_goes_on_after_a_pause_is_not_repeated(self):
        self.write("l.yaml", PER_KEY)
        self.write("r.jsonl", "".join(line(at_s, attributes={"k": "a"}) for at_s in (0, 1, 3600)))
        run = self.result(f"sim --limits l.yaml --requests r.jsonl {SMALL} --faults none")
        self.assertEqual((run["central"]["decided"], run["denied"]), (2, 0))

    def test_a_strict_cap_that_catches_up_after_a_cut_admits_nothing_wrongly(self):
        self.write("l.yaml", "limits: [{name: q, quota: 1000/year, scope: global, cap: strict}]\n")
        self.write("r.jsonl", line(0, attributes={"region": "eu"}) * 25)
        self.write("cut.txt", "1s 47s cut eu\n")
        quota = by_name(self.result(f"sim --limits l.yaml --requests r.jsonl {CUT}"))["q"]
        self.assertGreater(phases(quota)["healed"]["admitted"], phases(quota)["healed"]["central_admitted"])
        self.assertGreater(phases(quota)["faults"]["wrongly_denied"], 0)
        self.assertEqual(quota["wrongly_admitted"], 0)

    def test_faults_that_do_not_fit_into_the_run_are_named(self):
        self.write("l.yaml", PER_KEY)
        self.write("late.txt", "10s 1m crash us-1\n10s 1m cut eu-1\n40s 5s cut us\n")
        run = self.result(f"sim --limits l.yaml {SMALL} --schedule late.txt")
        self.assertRegex("\n".join(run["not_checked"]), r"^faults that were not injected.*: 1\n.* outlast .*: 2")

    def test_the_printed_command_repeats_the_run_and_file_names_stay_text(self):
        name = "it's <b>&$HOME.yaml"
        self.write(name, PER_KEY)
        for options in (f"{SMALL} --report r.html", "--regions eu-west-1,ap-southeast-2 --lasts 20500ms --route 50%",
                        f"{SMALL} --workload mixed --rps 50", f"{SMALL} --requests docs/examples/first/requests.jsonl"):
            with self.subTest(options=options):
                run = self.result(f"sim --limits {shlex.quote(name)} {options}")
                self.assertEqual(self.result(run["command"].removeprefix("headroom-chaos ")), run)
        page = (self.folder / "r.html").read_text(encoding="utf-8")
        self.assertIn("it's &#60;b&#62;&#38;$HOME.yaml", page)
        self.assertNotIn("<b>&$", page)

    def test_the_sum_of_seeds_has_each_limit(self):
        self.write("l.yaml", PER_KEY)
        self.write("runs", self.prints(f"sim --limits l.yaml {SMALL} --seeds 2 --json"))
        runs = [json.loads(text) for text in (self.folder / "runs").read_text(encoding="utf-8").splitlines()]
        total = self.result("report runs")["sim"]["limits"][0]
        for key in ("decided", "central_admitted", "wrongly_admitted", "wrongly_denied"):
            self.assertEqual(total[key], sum(by_name(run)["per-key"][key] for run in runs), key)
        row = re.search(r"(?m)^  per-key .*", self.prints("report runs"))[0]
        self.assertIn(row, self.prints(f"sim --limits l.yaml {SMALL} --seeds 2").split("all seeds together")[1])

    def test_bad_input_is_refused_with_its_place_before_anything_starts(self):
        self.write("l.yaml", "limits: [{name: l, key: k, rate: 9/s, cost: {from: n}}]\n")
        self.write("none.yaml", "limits: []\n")
        self.write("empty", "")
        self.write("cost", line(0, attributes={"k": "a", "n": 1}) + line(0, attributes={"k": "a"}))
        self.write("large", line(0, attributes={name: "x" * 1000 for name in ("k", "n", "l", "s")}))
        self.write("name", line(0, attributes={"k": "a", "n": 1}, limits=["m"]))
        for command in ("sim", "run"):
            with self.subTest(command=command):
                self.fails("there is no check to send (empty)", f"{command} --limits l.yaml --requests empty")
                self.fails("a request may have at most 31 attributes and 3800 bytes here (large:1)",
                           f"{command} --limits l.yaml --requests large")
                self.fails("the limits file has no limit to test", f"{command} --limits none.yaml")
                self.fails('the limits file has no limit named "m" (name:1)',
                           f"{command} --limits l.yaml --requests name")
                result = self.shell(f"headroom-chaos {command} --limits l.yaml --requests cost")
                self.assertRegex(result.stderr, r"\bn\b.* \(cost:2\)\n$")
                self.fails('a region\'s name must be 1 to 61 of a-z, 0-9 and "-", not "EU" (--regions)',
                           f"{command} --limits l.yaml --regions EU,us")
        self.assertEqual(list(self.folder.glob("headroom*")), [])


class Real(Case):
    def test_real_nodes_get_the_recorded_requests(self):
        self.write("l.yaml", "limits: [{name: l, key: k, rate: 5/d, cost: {from: n}}]\n")
        self.write("s.yaml", "cluster: {regions: 1, nodes: 1}\nlasts: 1m\n")
        self.write("r.jsonl", (line(0, attributes={"k": "a", "n": 2}) + line(0, attributes={"k": "b", "n": 1})) * 4 +
                   line(60, attributes={"k": "c", "n": 1}))  # so the file is not repeated, and answers have 9 s
        run = self.result("run s.yaml --limits l.yaml --requests r.jsonl --lasts 8s --regions north")
        self.assertEqual([(region["region"], region["offered"]) for region in run["phases"][0]["regions"]],
                         [("north", 8)])
        self.assertEqual([by_name(run)["l"][key] for key in ("decided", "admitted", "central_admitted")], [8, 6, 6])

    def test_wrong_decisions_fail_a_run_that_bounds_them(self):
        self.write("l.yaml", "limits: [{name: l, key: k, quota: 40/year, scope: global, cap: loose, "
                             "on_partition: whole}]\n")
        self.write("s.yaml", "cluster: {regions: 2, nodes: 1}\nlasts: 6s\nfaults: [{cut: us}]\n"
                             "expect: {wrongly_admitted: 1%}\n")
        result = self.shell("headroom-chaos run s.yaml --limits l.yaml --json")
        run = json.loads(result.stdout)
        self.assertEqual(result.returncode, 1)
        self.assertEqual([check["check"] for check in run["checks"] if not check["held"]], ["wrongly_admitted"])
        self.assertGreater(phases(by_name(run)["l"])["faults"]["wrongly_admitted"], 40)


class Docs(Case):
    def run_example(self, command):
        result = self.shell(command)
        violated = [row.split()[0] for row in result.stdout.splitlines() if row.endswith("VIOLATED")]
        is_slow_machine = " run " in command and violated == ["answers"]  # the one check that depends on speed
        self.assertEqual(result.returncode, 1 if is_slow_machine else 0, f"{command}\n{result.stdout}{result.stderr}")
        return result.stdout

    def test_the_manual(self):
        """A block that begins with `# NAME` is a file. The numbers of an output change with the product."""
        text = (SOURCE / "docs/guides/chaos.md").read_text(encoding="utf-8")
        for body, name in re.findall(r"(?ms)^```\w+\n(# (\S+)\n.*?)^```", text):
            self.write(name, body)
        examples = re.findall(r"(?m)^\$ (.*)\n((?:(?!\$ |```).*\n)*)", text)
        self.assertEqual(len(examples), len(re.findall(r"(?m)^[ $]*headroom-chaos ", text)))
        self.assertGreater(len(examples), 5)
        for command, shown in examples:
            with self.subTest(command=command):
                printed = {row.split()[0] for row in self.run_example(command).splitlines() if row}
                self.assertLessEqual({row.split()[0] for row in shown.splitlines() if row} - {"..."}, printed)

    def test_the_man_page_and_the_readme(self):
        for name in ("limits.yaml", "requests.jsonl"):
            (self.folder / name).symlink_to(EXAMPLES / "first" / name)
        commands = re.findall(r"(?m)^\.Dl (.*)", (SOURCE / "docs/man/headroom-chaos.1").read_text(encoding="utf-8"))
        commands += re.findall(r"`(headroom-chaos sim [^`]*)`", (SOURCE / "README.md").read_text(encoding="utf-8"))
        self.assertGreater(len(commands), 2)
        for command in commands:
            with self.subTest(command=command):
                self.assertRegex(self.run_example(command.replace("FILE", "limits.yaml")), r"(?m)^  per-key ")


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0]] + sys.argv[2:])
