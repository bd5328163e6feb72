"""Idle clusters, exactly as `headroom init` writes them, settle after a start or a fault, and keep their connections.

Each new connection costs a TLS handshake, which delays answers, so a late answer must not cause one."""
import concurrent.futures
import json
import os
import shutil
import signal
import socket
import struct
import time
from pathlib import Path

import cli
import cpu_limit
import host_names
import made_cluster

HEALTHY_WITHIN_S = 20
STAYS_S = 10


class Case(made_cluster.Case):
    def init(self, *regions):
        """Three nodes in each region. Returns their names."""
        hosts = [f"{region}={self.hosts(3 * i + 1, 3 * i + 2, 3 * i + 3)}" for i, region in enumerate(regions)]
        self.prints("init", "prod", *hosts, "--data", "data")
        return [f"{region}-{number}" for region in regions for number in (1, 2, 3)]

    def members(self, name):
        answer = json.loads(self.at(name, "members", "--json") or "{}")
        return {member["name"]: member["state"] for member in answer.get("members", [])}

    def complaints_of(self, name):
        status, members = self.status(name), self.members(name)
        if not status.get("ready"):
            return [f"{name}: not ready"]
        return ([f"{name}: {problem['kind']}" for problem in status["problems"]] +
                [f"{name}: {other} is {members.get(other)}" for other in self.processes
                 if members.get(other) != "alive"])

    def complaints(self):
        with concurrent.futures.ThreadPoolExecutor(len(self.processes)) as pool:
            return [complaint for some in pool.map(self.complaints_of, self.processes) for complaint in some]

    def connections(self):
        """The dialling ends of the cluster's open gossip connections."""
        found = set()
        for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
            near, far, state = line.split()[1:4]
            host, port = (int(part, 16) for part in far.split(":"))
            is_ours = socket.inet_ntoa(struct.pack("=I", host)).startswith(f"{self.network}.")
            if is_ours and port == made_cluster.PORT + 1 and state == "01":
                found.add((near, far))
        return found

    def assert_kept(self, connections):
        self.assertGreaterEqual(len(connections), len(self.processes))
        self.assertEqual(len(connections - self.connections()), 0, f"of {len(connections)} connections were replaced")

    def assert_settles(self, since, within_s=HEALTHY_WITHIN_S):
        """From some time within that bound on, all nodes are healthy for STAYS_S."""
        healthy_at, last = None, []
        while healthy_at is None or time.monotonic() < healthy_at + STAYS_S:
            time.sleep(1)
            if complaints := self.complaints():
                healthy_at, last = None, complaints
            elif healthy_at is None:
                healthy_at = time.monotonic()
            self.assertLess((healthy_at or time.monotonic()) - since, within_s, last)
        print(f"healthy after {healthy_at - since:.1f} s", flush=True)

    def assert_exact(self):
        """The limit is 100 a minute."""
        for name in self.processes:
            first, second = (json.loads(self.at(name, "check", f"api_key={name}", "--cost", "70", "--json"))
                             for _ in range(2))
            self.assertEqual((first["allowed"], first["limits"][0]["remaining"]), (True, 30), first)
            self.assertFalse(second["allowed"], second)
            self.assertFalse(first.get("degraded") or second.get("degraded"), (first, second))


class Pause(Case):
    def test_six_nodes_with_a_tenth_of_a_core_each(self):
        groups = {name: self.enterContext(cpu_limit.Group()) for name in self.init("eu", "us")}
        self.start(*groups)
        self.until(self.complaints, lambda complaints: not complaints)
        for name, group in groups.items():
            group.limit(self.processes[name], 0.1)
        before = self.connections()
        paused_at = time.monotonic()
        self.processes["eu-2"].send_signal(signal.SIGSTOP)
        time.sleep(3)
        seen_as = self.members("eu-1")["eu-2"]
        self.processes["eu-2"].send_signal(signal.SIGCONT)
        self.assertIn(seen_as, ("suspect", "dead"))
        self.assert_settles(paused_at)
        self.assertGreater(sum(group.throttled_periods() for group in groups.values()), 0)
        self.assert_kept(before)
        self.assert_exact()


class ColdStart(Case):
    def test_six_nodes_with_a_tenth_of_a_core_each(self):
        groups = {name: self.enterContext(cpu_limit.Group()) for name in self.init("eu", "us")}
        started_at = time.monotonic()
        for name, group in groups.items():
            self.start(name)
            group.limit(self.processes[name], 0.1)
        self.assert_settles(started_at)
        self.assertGreater(min(group.throttled_periods() for group in groups.values()), 0)
        self.assert_exact()


class NineNodes(Case):
    def test_start_together_on_two_cores(self):
        cores = os.sched_getaffinity(0)
        self.addCleanup(os.sched_setaffinity, 0, cores)
        os.sched_setaffinity(0, sorted(cores)[:2])
        names = self.init("ap", "eu", "us")
        started_at = time.monotonic()
        self.start(*names)
        early = self.until(self.connections, lambda connections: len(connections) >= 4 * len(names))
        self.assert_settles(started_at)
        self.assert_kept(early)
        self.assert_exact()


class SwappedAddresses(Case):
    """A connection to the wrong node is acknowledged like any other."""

    def publish(self, **numbers):
        host_names.publish(self, {f"{name}.test": f"{self.network}.{number}" for name, number in numbers.items()})

    def start_at(self, name, number):
        text = self.read(f"prod/nodes/{name}/node.yaml")
        self.write(f"{name}/node.yaml", text.replace("0.0.0.0", f"{self.network}.{number}"))
        self.start(name)

    def listen_at(self, **numbers):
        for region, number in numbers.items():
            self.start_at(f"{region}-1", number)

    def test_two_nodes_of_a_region_get_each_others_address_before_their_names_do(self):
        host_names.isolate(self)
        self.prints("init", "prod", "eu=" + ",".join(f"{name}.test:{made_cluster.PORT}" for name in "abc"),
                    "--data", "data")
        shutil.copytree(self.path("prod/nodes"), self.folder, dirs_exist_ok=True)
        self.publish(a=1, b=2, c=3)
        for number in (1, 2, 3):
            self.start_at(f"eu-{number}", number)
        self.until(self.complaints, lambda complaints: not complaints)
        self.kill("eu-2", "eu-3")
        self.start_at("eu-2", 3)
        self.start_at("eu-3", 2)
        time.sleep(3)
        self.assertTrue(self.complaints())
        self.publish(a=1, b=3, c=2)
        self.assert_settles(time.monotonic(), within_s=10)
        self.assert_exact()

    def test_two_regions_get_each_others_address_before_their_names_do(self):
        host_names.isolate(self)
        hosts = [f"{region}={region}.test:{made_cluster.PORT}" for region in ("ap", "eu", "us")]
        self.prints("init", "prod", *hosts, "--data", "data")
        shutil.copytree(self.path("prod/nodes"), self.folder, dirs_exist_ok=True)
        self.publish(ap=1, eu=2, us=3)
        self.listen_at(ap=1, eu=2, us=3)
        self.until(self.complaints, lambda complaints: not complaints)
        self.kill("eu-1", "us-1")
        self.listen_at(eu=3, us=2)
        self.until(lambda: self.members("ap-1"), lambda members: set(members.values()) & {"suspect", "dead"})
        time.sleep(3)
        self.publish(ap=1, eu=3, us=2)
        self.assert_settles(time.monotonic(), within_s=10)
        self.assert_exact()


if __name__ == "__main__":
    cli.main()
