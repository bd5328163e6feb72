"""`headroom-chaos run` on real nodes: a partition that heals, a promise that is broken, and what is refused.

Each script is run as: python3 test_SUBJECT.py BUILD [UNITTEST-ARGUMENT...]"""
import contextlib
import datetime
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import cluster  # noqa: E402  its folder is known only now
import rpc  # noqa: E402

BUILD = os.path.abspath(sys.argv[1])
CHAOS = os.path.join(BUILD, "headroom-chaos")
RUN_S_MAX = 150

ALONE = """\
name: alone
cluster: {regions: [eu], nodes: 1}
cap: {rate: 100/s, burst: 10, reserve: 20%}
load: 200/s
lasts: 5s
"""

PAIR = """\
name: pair
cluster: {regions: [eu, us], nodes: 1, delay: 20ms}
cap: {rate: 100/s, burst: 10, reserve: 20%}
load: 200/s
lasts: 8s
expect: {answers: 90%, heals: 30s}
"""


class Run(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name

    def run_chaos(self, *arguments):
        return subprocess.run([CHAOS, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              cwd=self.folder, env={**os.environ, "TMPDIR": self.folder}, timeout=RUN_S_MAX,
                              check=False)

    def write(self, text):
        with open(os.path.join(self.folder, "s.yaml"), "w", encoding="utf-8") as file:
            file.write(text)
        return "s.yaml"

    def fails(self, message, *arguments):
        result = self.run_chaos("run", *arguments)
        self.assertEqual((result.returncode, result.stdout, result.stderr), (2, "", f"headroom-chaos: {message}\n"))

    def test_the_cap_holds_while_a_region_is_cut_off_and_all_is_well_again(self):
        result = self.run_chaos("run", "partition", "--seconds", "15", "--json")
        self.assertEqual((result.returncode, result.stderr), (0, ""), result.stdout)
        answer = json.loads(result.stdout)
        self.assertEqual((answer["scenario"], answer["held"]), ("partition", True))
        self.assertEqual([phase["phase"] for phase in answer["phases"]], ["calm", "faults", "after"])
        self.assertEqual([check["check"] for check in answer["checks"]],
                         ["cap", "burst", "reserve", "answers", "heals", "processes"])
        for phase in answer["phases"]:
            self.assertEqual([region["region"] for region in phase["regions"]], ["eu", "us", "ap"])
            self.assertEqual(phase["admitted"], sum(region["admitted"] for region in phase["regions"]))
            self.assertTrue(all(region["offered"] > 0 for region in phase["regions"]))
        offered = sum(region["offered"] for phase in answer["phases"] for region in phase["regions"])
        self.assertEqual(offered, 15 * 3 * 600)
        self.assertEqual(os.listdir(self.folder), [])

    def test_answers_that_arrive_in_a_later_phase_are_not_missing(self):
        for fault, are_missing in ("pause", False), ("kill", True):
            scenario = self.write(f"{ALONE}faults: [{{at: 1s, for: 600ms, {fault}: eu-1}}]\n")
            answer = json.loads(self.run_chaos("run", scenario, "--json", "--report", "r.html").stdout)
            rows = [phase["regions"][0] for phase in answer["phases"]]
            missing = sum(row["offered"] - row["admitted"] - row["denied"] for row in rows)
            self.assertEqual((sum(row["no_answer"] for row in rows), missing > 0), (missing, are_missing), rows)
            with open(os.path.join(self.folder, "r.html"), encoding="utf-8") as page:
                self.assertRegex(page.read(), rf">{missing:,}(<[^>]*>|\s)+without an answer")

    def test_starve_pauses_each_node_of_its_region_and_leaves_none_paused(self):
        """A node that `pause` has stopped stays so, although starve's pauses of it end."""
        scenario = self.write("cluster: {regions: [eu, us], nodes: 2, delay: 20ms}\nload: 50/s\nlasts: 9s\n"
                              "faults: [{at: 1s, for: 7s, starve: us}, {at: 5s, for: 2s, pause: us-1}]\n"
                              "expect: {heals: 30s}\n")
        output = os.path.join(self.folder, "output")
        stopped, seen, resumed = set(), set(), False
        with open(output, "w", encoding="utf-8") as out, subprocess.Popen(
                [CHAOS, "run", scenario, "--data", "d"], stdout=out, cwd=self.folder) as process:
            while process.poll() is None:
                before, states, after = self.lines(output), self.stopped_nodes(process.pid), self.lines(output)
                if before == after and "pause us-1" not in after:
                    seen |= states
                if before == after and after.endswith("s  pause us-1\n"):
                    resumed |= "us-1" in stopped and "us-1" not in states
                    stopped |= states
                time.sleep(0.01)
        self.assertEqual((process.returncode, seen, resumed), (0, {"us-1", "us-2"}, False), self.lines(output))
        self.assertIn("us-1", stopped)
        self.assertRegex(self.lines(output), r"(?s)s  starve us\n.*s  end of starve us\n")

    @staticmethod
    def lines(path):
        with open(path, encoding="utf-8") as file:
            return file.read()

    def stopped_nodes(self, parent):
        """The names of the children that SIGSTOP has stopped."""
        names = set()
        with contextlib.suppress(OSError):
            for child in self.lines(f"/proc/{parent}/task/{parent}/children").split():
                if "\nState:\tT" in self.lines(f"/proc/{child}/status"):
                    names.update(re.findall(r"(\w+-\d)\.yaml", self.lines(f"/proc/{child}/cmdline")))
        return names

    def test_a_loose_limit_denies_fewer_honest_requests_than_a_strict_one(self):
        central = {}
        for cap in ("loose", "strict"):
            scenario = self.write("cluster: {nodes: 1, delay: 40ms}\nload: 200/s\nlasts: 4s\n"
                                  f"customers: {{count: 500, rate: 6/h, cap: {cap}}}\n")
            result = self.run_chaos("run", scenario, "--json")
            self.assertEqual((result.returncode, result.stderr), (0, ""), result.stdout)
            answer = json.loads(result.stdout)
            central[cap] = answer["central"]
            self.assertEqual(central[cap]["admitted"], answer["phases"][0]["admitted"])
        self.assertEqual(central["loose"]["denied_under_85"], 0)
        self.assertEqual(central["strict"]["wrongly_admitted"], 0)
        self.assertGreater(central["strict"]["wrongly_denied"], central["loose"]["wrongly_denied"])

    @unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/net/tun"), "only root can, with /dev/net/tun")
    def test_packets_are_dropped_in_a_network_of_its_own(self):
        scenario = self.write(PAIR + "faults: [{at: 1s, for: 4s, cut: us}, {at: 6s, for: 1s, loss: 50%}]\n")
        result = self.run_chaos("run", scenario, "--netns", "--data", "d", "--json")
        self.assertEqual((result.returncode, result.stderr), (0, ""), result.stdout)
        self.assertIn(" --netns", json.loads(result.stdout)["command"])
        self.assertIn('what="answers again" name=us-1', self.log("eu-1"))

    @unittest.skipUnless(os.geteuid() != 0 or shutil.which("setpriv"), "root cannot drop its rights without setpriv")
    def test_faults_of_packets_are_refused_without_the_privilege(self):
        unprivileged = ["setpriv", "--bounding-set=-sys_admin", "--inh-caps=-all"] if os.geteuid() == 0 else []
        result = subprocess.run([*unprivileged, CHAOS, "run", "bad-links"], capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 3)
        self.assertIn("creating a network namespace needs root", result.stderr)

    @unittest.skipUnless(glob.glob("/usr/lib/*/faketime/libfaketime.so.1"), "libfaketime is not here")
    def test_wall_clocks_go_wrong_by_libfaketime(self):
        scenario = self.write(ALONE + "faults: [{at: 1s, for: 3s, clock: {node: eu-1, wall: 5h}},"
                                      "{at: 2s, for: 1s, stop: eu-1}]\n")
        begin = datetime.datetime.now(datetime.timezone.utc)
        result = self.run_chaos("run", scenario, "--faketime", "--data", "d")
        self.assertEqual((result.returncode, result.stderr), (0, ""), result.stdout)
        times = [datetime.datetime.fromisoformat(at) for at in re.findall(r"ts=(\S+)Z", self.log("eu-1"))]
        hours = [(at.replace(tzinfo=datetime.timezone.utc) - begin).total_seconds() // 3600 for at in times]
        self.assertEqual((hours[0], max(hours), hours[-1]), (0, 5, 0))

    def test_a_crash_on_a_slow_disk_forgets_what_is_periodic_and_nothing_that_is_reserved(self):
        """Of 100 a second a sound disk would forget ten. The cap is loose, because a strict one waits for the disk."""
        alone = re.sub(r"cap: .*\nload: .*", "customers: {count: 50, rate: 100/s, cap: loose}\nload: 100/s", ALONE)
        faults = "faults: [{at: 1s, for: 3s, slow: {node: eu, sync: 1m}}, {at: 3s, for: 1500ms, kill: eu}]\n"
        for ledger, expected in (("periodic", range(100, 400)), ("reserved", [0])):
            result = self.run_chaos("run", self.write(f"{alone}ledger: {ledger}\n{faults}"))
            self.assertEqual((result.returncode, result.stderr), (0, ""), result.stdout)
            self.assertIn(int(re.search(r"(?m)^ledger .* (\d+) of \d+", result.stdout)[1]), expected)

    def test_the_report_tells_faults_apart_that_overlap(self):
        scenario = self.write(PAIR + "faults: [{at: 1s, for: 5s, cut: us},"
                                     "{at: 2s, for: 2s, clock: {node: us-1, wall: 5s}}]\n")
        self.run_chaos("run", scenario, "--seconds", "2", "--report", "r.html")
        with open(os.path.join(self.folder, "r.html"), encoding="utf-8") as file:
            self.assertEqual(set(re.findall(r"clock \w\w-1", file.read())), {"clock us-1"})

    def log(self, node):
        with open(os.path.join(self.folder, "d", f"{node}.log"), encoding="utf-8") as file:
            return file.read()

    def test_a_promise_that_is_broken_is_told_and_its_logs_are_kept(self):
        scenario = self.write(ALONE + "faults: [{at: 1s, for: 2s, kill: eu-1}]\nexpect: {answers: 95%}\n")
        result = self.run_chaos("run", scenario, "--data", "d")
        self.assertEqual((result.returncode, result.stderr), (1, ""))
        verdicts = {line.split()[0]: line.split()[-1] for line in result.stdout.splitlines() if line}
        self.assertEqual((verdicts["cap"], verdicts["answers"], verdicts["processes"]), ("held", "VIOLATED", "held"))
        self.assertIn("files and logs are in", result.stdout)
        self.assertTrue(os.path.exists(os.path.join(self.folder, "d", "eu-1.log")))

    def test_it_can_be_stopped_and_leaves_no_process(self):
        # pylint: disable-next=consider-using-with
        process = subprocess.Popen([CHAOS, "run", self.write(ALONE), "--data", "d"], stdout=subprocess.PIPE,
                                   stderr=subprocess.PIPE, text=True, cwd=self.folder)
        self.addCleanup(process.kill)
        client = self.connect(os.path.join(self.folder, "d", "eu-1.yaml"))
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate(timeout=RUN_S_MAX)
        self.assertEqual((process.returncode, errors), (1, "headroom-chaos: stopped before its end (alone)\n"))
        with self.assertRaises(OSError):
            client.ask("status")
        client.close()

    def connect(self, node_file):
        """To a node, as soon as its file is there and it answers."""
        end = time.monotonic() + RUN_S_MAX
        while True:
            self.assertLess(time.monotonic(), end)
            with contextlib.suppress(OSError, IndexError, ValueError):
                with open(node_file, encoding="utf-8") as file:
                    return rpc.Client(int(file.read().split('rpc: "127.0.0.1:')[1].split('"')[0]))
            time.sleep(0.02)

    def test_a_node_has_nothing_of_the_simulator_in_it(self):
        source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../..", "base", "defect_list.h")
        with open(source, encoding="utf-8") as file:
            words = re.findall(r'X\([A-Z_]+, "([a-z-]+)"', file.read())
        self.assertGreater(len(words), 20)
        words += ["hr_sim_", "step-wall", "swizzle", "kill-owner"]
        with open(os.path.join(BUILD, "headroomd"), "rb") as file:
            node = file.read()
        self.assertEqual([word for word in words if word.encode() in node], [])
        self.assertIn(b"chaos.clock", node)
        with open(CHAOS, "rb") as file:
            self.assertIn(b"swizzle", file.read())

    def test_clocks_can_be_set_only_where_the_node_file_allows_it(self):
        [node] = self.enterContext(cluster.Cluster(BUILD, self.folder, "limits: []", size=1)).nodes
        node.write(standalone=True, more="chaos: false")
        with self.assertRaisesRegex(rpc.Refused, "PERMISSION_DENIED: the node's file does not say chaos: true"):
            node.start().ask("chaos.clock", wall_offset_ms=5000)
        node.stop()
        node.write(standalone=True, more="chaos: true")
        uptime = node.start().ask("status")["uptime_ms"]
        self.assertEqual(node.ask("chaos.clock", steady_offset_ms=3600000, wall_offset_ms=-5000), {"set": True})
        self.assertGreaterEqual(node.ask("status")["uptime_ms"], uptime + 3600000)

    def test_every_scenario_that_is_listed_can_be_printed_and_is_good(self):
        text = self.run_chaos("list").stdout
        names = re.findall(r"(?m)^  (\S+)", text.split("\n\n")[0])
        self.assertIn("partition", names)
        for name in names:
            with self.subTest(name=name):
                printed = self.run_chaos("run", name, "--print")
                self.assertEqual((printed.returncode, printed.stderr), (0, ""))
                self.assertTrue(printed.stdout.startswith(f"name: {name}\n"))

    def test_what_cannot_be_is_refused_before_anything_starts(self):
        see = "(see headroom-chaos run --help)"
        self.fails(f"run takes one SCENARIO {see}")
        self.fails(f"run takes one SCENARIO {see}", "partition", "lossy")
        self.fails(f"--seconds must be a whole number from 1 to 3600 {see}", "partition", "--seconds", "0")
        self.fails(f"--print is for the scenarios of headroom-chaos list, not s.yaml {see}", "s.yaml", "--print")
        self.fails("cannot open the file: No such file or directory (s.yaml)", "s.yaml")
        self.fails("cut needs a region of the cluster (s.yaml:6:16)",
                   self.write(ALONE + "faults: [{cut: us}]\n"))
        self.assertEqual(os.listdir(self.folder), ["s.yaml"])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0]] + sys.argv[2:], verbosity=2)
