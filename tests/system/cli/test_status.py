"""headroom status and members on real nodes: the first lines, and the table of keys in the manual."""
import json
import os
import pathlib
import re
import resource
import runpy
import shutil
import signal
import subprocess

import cli
import made_cluster

LIMITS = """
lists: {banned: {values: [a]}}
signals: {cpu: {gauge: true, ttl: 30s}}
limits:
  - {name: loose, key: [k], rate: 10/m, scope: global, cap: loose}
  - {name: strict, key: [s], rate: 10/m, scope: global}
  - {name: quota, key: [q], algorithm: quota, quota: 5/year}
"""


def paths(value, parent=""):
    """The dotted path of each key. The items of a list have the list's path."""
    if isinstance(value, list):
        return set().union(*(paths(item, parent) for item in value))
    if isinstance(value, dict):
        return {path for key, item in value.items() for path in {parent + key} | paths(item, f"{parent}{key}.")}
    return set()


def manual_table(heading, page="docs/reference/cli-and-status.md"):
    with open(os.path.join(cli.SOURCE, page)) as file:
        section = file.read().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    rows = [line.split("|")[1:-1] for line in section.splitlines() if line.startswith("| ")][2:]
    return [[re.findall(r"`([^`]+)`", cell) for cell in row] for row in rows]


def manual_runbooks():
    """For each kind of problem, the section that the manual links to."""
    text = pathlib.Path(cli.SOURCE, "docs/reference/cli-and-status.md").read_text()
    links = dict(re.findall(r"(?m)^\| \[`(\w+)`\]\(\.\./(\S+)\) \|", text))
    return {kind: f"docs/{links[kind]}" for [kind], _ in manual_table("Health")}


class Case(made_cluster.Case):
    def init(self, *regions, more=""):
        self.prints("init", "prod", *regions, "--data", "data")
        for name in os.listdir(self.path("prod/nodes")):
            self.write(f"prod/nodes/{name}/limits.yaml", LIMITS)
            self.write(f"prod/nodes/{name}/node.yaml", self.read(f"prod/nodes/{name}/node.yaml") + more)

    def until_healthy(self, *names):
        for name in names:
            self.until(lambda name=name: self.at(name, "status"),
                       lambda text, name=name: text.startswith(f"{name} is healthy.\n\nnode "))

    def until_told(self, name, kind, what, advice):
        """Waits until the node has the problem, and status opens with it. `what` and `advice` are patterns."""
        runbook = manual_runbooks()[kind]
        lines = (rf"\A{name} needs attention:\n(.+\n)*  - {what}\n    .*{advice}.*\n"
                 rf"    Runbook for {kind}: {runbook}\n(.+\n)*\nnode ")
        self.until(lambda: self.at(name, "status"), re.compile(lines).search)
        self.assertIn((kind, runbook), [(one["kind"], one["runbook"]) for one in self.status(name)["problems"]])


class Cluster(Case):
    def test_a_new_cluster_is_healthy_and_the_manual_has_its_keys(self):
        self.init(f"eu={self.hosts(1, 2)}", f"us={self.hosts(3)}")
        os.mkdir(self.path("no-zones"))
        self.start("eu-1", TZDIR=self.path("no-zones"))
        self.until_told("eu-1", "not_ready", "It is not ready: fewer nodes than .*", "Start the other nodes")
        seen = paths(self.status("eu-1"))
        self.start("eu-2")
        self.until_told("eu-1", "region_unreachable", "The region us has no node in reach, .*", "Start its nodes")
        self.start("us-1")
        self.until_healthy("eu-1", "eu-2", "us-1")
        idle = self.status("eu-1")
        self.assertTrue(idle["caps"]["regions"][0]["up"])
        self.assertNotIn("problems", self.at("eu-1", "status"))
        self.write("other", '{"attributes": {"other": "1"}}')
        self.prints("bench", "--file", "other", "--requests", "100", "--connections", "1", "--profile", "eu-1/client")
        self.until(lambda: self.status("eu-1"), lambda status: status["unused_limits"])
        seen |= paths(self.status("eu-1"))

        self.write("put.yaml", "limits: [{name: zoned, algorithm: quota, quota: 1/day, time_zone: Asia/Tokyo}]")
        self.prints("limits", "put", "put.yaml", "--profile", "eu-2/client")
        self.until_told("eu-1", "put_refused", "It cannot apply the limit zoned that was put: .*", "limits revert")
        seen |= paths(idle) | paths(self.status("eu-1"))
        rows = manual_table("Keys of status") + manual_table("Keys of status", "docs/internals/observability.md")
        documented = [f"{parent[0]}.{key}" if parent else key for parent, keys, _ in rows for key in keys]
        self.assertEqual(len(documented), len(set(documented)))
        self.assertEqual(set(documented) | {path.rpartition(".")[0] for path in documented} - {""}, seen)

        self.replace("us-1/limits.yaml", "[s], rate: 10/m", "[s], rate: 20/m")
        self.at("us-1", "reload")
        self.until_told("eu-2", "nodes_disagree", "us-1 has other strict caps than this node.", "same limits file")
        self.kill("us-1")
        self.until_told("eu-2", "region_unreachable", "The region us has no node in reach, .*", "Start its nodes")
        self.assertFalse(self.status("eu-2")["caps"]["regions"][0]["up"])

    def test_a_dead_node_a_lost_majority_and_a_wrong_clock(self):
        self.init(f"eu={self.hosts(1, 2, 3)}", more="chaos: true\n")
        self.start("eu-3", "eu-2", "eu-1")
        self.until_healthy("eu-1", "eu-2", "eu-3")
        self.until(lambda: self.at("eu-3", "members"), lambda text: text.count(" alive ") == 3)
        self.assertEqual(re.findall(r"(?m)^eu-\d", self.at("eu-3", "members")), ["eu-1", "eu-2", "eu-3"])
        admin = self.read("eu-2/client/token").strip()
        self.assertEqual(self.post(2, "chaos.clock", admin, {"wall_offset_ms": 7_200_000}), 200)
        self.until_told("eu-2", "clock_wrong", r"Its clock is 7\d\d\d s off its region's.", "NTP")
        self.kill("eu-2")
        self.until_told("eu-1", "member_down", "1 node is down or cut off: eu-2.", "headroom members forget NAME")
        self.assertEqual(self.at("eu-1", "members", "forget", "eu-2"), "forgotten\n")
        self.until_healthy("eu-1")
        self.assertNotIn("eu-2", self.at("eu-1", "members"))
        self.assertRegex(self.at("eu-1", "members", "--all"), r"\neu-2 +eu +left ")
        self.kill("eu-3")
        self.until_told("eu-1", "no_majority", "It is not part of a majority of its region, .*", "Start the other")

    def test_two_lost_nodes_of_three_are_not_forgotten_but_recovered_from(self):
        self.init(f"eu={self.hosts(1, 2, 3)}", f"us={self.hosts(4)}")
        self.start("eu-1", "eu-2", "eu-3", "us-1")
        self.until_healthy("eu-1", "eu-2", "eu-3", "us-1")
        self.until(lambda: self.at("us-1", "members"), lambda text: text.count(" alive ") == 4)
        self.kill("eu-2", "eu-3")
        recover = "headroom region recover REGION --lost"

        def assert_refused(name):
            self.assertNotIn("forget", self.at(name, "status"))
            refused = self.run_headroom("members", "forget", "eu-2", "--profile", f"{name}/client")
            self.assertEqual(refused.returncode, 2)
            self.assertRegex(refused.stderr.decode(), f"has no majority.*{recover}")

        self.until_told("eu-1", "no_majority", "It is not part of a majority of its region, .*", recover)
        for name in ("eu-1", "us-1"):
            self.until_told(name, "member_down", "2 nodes are down or cut off: eu-2, eu-3.", recover)
            assert_refused(name)
            self.assertRegex(self.at(name, "members"), r"\neu-2 +eu +dead ")
        self.kill("eu-1")
        self.start("eu-1")
        self.until_told("eu-1", "not_ready", "It is not ready: it has not been part of a majority .*", recover)
        assert_refused("eu-1")
        self.until(lambda: self.at("eu-1", "region", "recover", "eu", "--lost"), lambda text: "recovered" in text)
        self.until_ready("eu-1")

    def test_a_survivor_forgets_a_dead_node_for_one_that_has_lost_its_store(self):
        self.init(f"eu={self.hosts(1, 2, 3)}")
        self.start("eu-1", "eu-2", "eu-3")
        self.until_healthy("eu-1", "eu-2", "eu-3")
        self.kill("eu-1", "eu-3")
        shutil.rmtree(self.path("eu-1"))
        self.start("eu-1")
        self.until_told("eu-1", "not_ready", "It is not ready: it has lost its store, .*", "members forget NAME")
        self.until_told("eu-2", "no_majority", "It is not part of a majority of its region, .*", "Start the other")
        self.until(lambda: self.at("eu-2", "members"), re.compile(r"(?s)\neu-1 +eu +alive .*\neu-3 +eu +dead ").search)
        self.assertEqual(self.at("eu-2", "members", "forget", "eu-3"), "forgotten\n")
        self.until_healthy("eu-1", "eu-2")

    def test_a_node_is_not_ready_while_its_region_cannot_vote_it_in(self):
        self.init(f"eu={self.hosts(1, 2, 3)}")
        self.start("eu-1", "eu-2")
        self.until_healthy("eu-1", "eu-2")

        def limit_files(size):
            for name in ("eu-1", "eu-2"):
                resource.prlimit(self.processes[name].pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

        limit_files(0)
        self.start("eu-3")
        first = self.until(lambda: self.status("eu-3"), lambda status: status and "waiting" not in status)
        unready_ms_max = 10_000  # after which a node of the partition map is ready even without partitions
        last = self.until(lambda: self.status("eu-3"),
                          lambda status: status["uptime_ms"] > first["uptime_ms"] + unready_ms_max + 500)
        self.assertFalse(last["ready"])
        self.until_told("eu-3", "not_admitted", "Its region has not admitted it, .*", "store_failing")
        limit_files(resource.RLIM_INFINITY)
        self.until_healthy("eu-3")
        self.assertTrue(self.status("eu-3")["ready"])

    def test_a_closed_rpc_port_and_names_in_order(self):
        self.init(f"eu={self.hosts(1, 2, 3)}")
        for number in (1, 2, 3):
            advertised = f'advertise:\n  rpc: "{self.network}.{number}:'
            self.replace(f"prod/nodes/eu-{number}/node.yaml", f"{advertised}{made_cluster.PORT}",
                         f"{advertised}{made_cluster.PORT + 9}")
        self.start("eu-1", "eu-3")
        self.until_told("eu-1", "member_silent", "1 node is alive, but out of reach by RPC: eu-3.", "listen.rpc")
        self.start("eu-2")
        self.until_told("eu-1", "member_silent", "2 nodes are alive, but out of reach by RPC: eu-2, eu-3.", "Open")
        self.kill("eu-2", "eu-3")
        self.until_told("eu-1", "member_down", "2 nodes are down or cut off: eu-2, eu-3.", "Start each")

    def test_a_node_with_a_wrong_secret_blames_no_other_region(self):
        self.init(f"eu={self.hosts(1, 2)}", f"us={self.hosts(3)}")
        self.write("prod/nodes/eu-2/secret", "another secret, long enough\n")
        self.start("eu-1", "eu-2", "us-1")
        status = self.until(lambda: self.status("eu-2"), lambda status: "another secret" in status.get("waiting", ""))
        self.assertEqual([problem["kind"] for problem in status["problems"]], ["not_ready"])


class Node(Case):
    def test_refused_files_short_memory_a_failing_store_and_a_stop(self):
        self.init(f"eu={self.hosts(1)}", more="memory: {counters: 1000}\n")
        self.replace("prod/nodes/eu-1/node.yaml", "  region: eu\n", "  region: eu\n  shutdown_delay: 5m\n")
        self.start("eu-1")
        self.until_healthy("eu-1")
        tokens = self.read("eu-1/tokens")
        self.write("eu-1/limits.yaml", "limits: [{name: a, rat: 1/s}]")
        self.write("eu-1/tokens", "nonsense")
        self.at("eu-1", "reload")
        self.until_told("eu-1", "limits_refused", r"It refused the limits file, .* did you mean rate\? \(.*:1:20\)",
                        "systemctl reload")
        self.until_told("eu-1", "files_refused", "It refused its tokens, .*", "headroom reload")
        self.write("eu-1/limits.yaml", LIMITS)
        self.write("eu-1/tokens", tokens)
        self.at("eu-1", "reload")
        self.until_healthy("eu-1")

        node = self.processes["eu-1"]
        resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (0, 0))
        self.write("keys", "".join(json.dumps({"attributes": {"q": str(i)}}) + "\n" for i in range(950)))
        self.at("eu-1", "bench", "--file", "keys", "--requests", "950", "--pipeline", "16")
        self.until_told("eu-1", "memory_short", r"Memory is short: counters \d+% full: raise memory.counters.",
                        "add a node")
        self.until_told("eu-1", "store_failing", "It cannot write to its store, .*", "before you restart")
        node.send_signal(signal.SIGTERM)
        self.until_told("eu-1", "stopping", "It is stopping.", "another node")

    def test_a_certificate_that_expires_soon(self):
        self.init(f"eu={self.hosts(1)}")
        subprocess.run(["openssl", "req", "-x509", "-key", "node.key", "-out", "node.pem", "-subj", "/CN=eu-1",
                        "-addext", f"subjectAltName=IP:{self.network}.1", "-CA", "ca.pem", "-CAkey", "../../ca/ca.key",
                        "-days", "13"], cwd=self.path("prod/nodes/eu-1"), capture_output=True, check=True)
        self.start("eu-1")
        self.until_told("eu-1", "certificate_expiring",
                        "The certificate for cluster, or its CA, expires within 1[34] days.", "Replace it")


class Manual(cli.Case):
    def test_every_kind_of_problem_names_a_section_of_the_runbook(self):
        """The compiler accepts a problem only with a kind, and a kind only with a section."""
        source = pathlib.Path(cli.SOURCE, "node/admin/status/problems.h").read_text()
        kinds = {kind: f"docs/operate/runbook/{section}"
                 for kind, section in re.findall(r'X\(HR_PROBLEM_\w+, "(\w+)", "(.*)"\)', source)}
        self.assertEqual(kinds, manual_runbooks())
        anchors = runpy.run_path(os.path.join(cli.SOURCE, "tests/lint/check_links.py"))["anchors"]
        for runbook in kinds.values():
            page, anchor = runbook.split("#")
            self.assertIn(anchor, anchors(pathlib.Path(cli.SOURCE, page)), page)

    def test_the_manual_has_every_command_and_connection_option(self):
        commands = {names.split()[0] for row in manual_table("Commands") for names in row[0]}
        self.assertEqual(commands, {*re.findall(r"(?m)^  ([a-z]+) +\w", self.prints("help")), "help", "version"})
        options = {names.split()[0] for row in manual_table("Connection options") for names in row[0]}
        self.assertEqual(options | {"--help", "--version"},
                         set(re.findall(r"(?m)^  (--[a-z-]+)", self.prints("help", "connection"))))


if __name__ == "__main__":
    cli.main()
