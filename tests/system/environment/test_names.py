"""Nodes that know each other by name, while names change and DNS fails.

Runs in network and mount namespaces of its own, and is skipped where it may not create them. Names are in a hosts file;
any other name goes to a DNS server on loopback that never answers."""
import ctypes
import fcntl
import socket
import struct
import subprocess
import sys
from pathlib import Path

import case
import cluster
import fixtures

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
TLS_HANDSHAKE = b"\x16\x03"
USER = {"user": "ann"}


def enter_namespaces():
    if ctypes.CDLL(None).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        print("skipped: creating namespaces needs root")
        sys.exit(77)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


class Names(case.Case):
    def setUp(self):
        super().setUp()
        self.enterContext(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", 53))
        # A lookup outlasts every wait of these tests.
        files = {"resolv.conf": "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n",
                 "nsswitch.conf": "hosts: files dns\n", "host.conf": "multi on\n", "hosts": ""}
        for name, text in files.items():
            Path(self.folder, name).write_text(text)
            subprocess.run(["mount", "-n", "--bind", Path(self.folder, name), f"/etc/{name}"], check=True)
            self.addCleanup(subprocess.run, ["umount", "-n", "-l", f"/etc/{name}"], check=True)
        self.cluster = self.region(fixtures.QUOTA, deadline=cluster.COUNTING_DEADLINE)
        self.nodes = self.cluster.nodes
        self.names = [f"tcp://nodes.test:{node.gossip_port}" for node in self.nodes]

    def publish(self, *addresses):
        with Path(self.folder, "hosts").open("r+") as hosts:  # in place: no reader may find it empty
            hosts.write("".join(f"{address} nodes.test\n" for address in addresses).ljust(200, "\n"))

    def test_nodes_that_restart_at_new_addresses_meet_when_dns_follows(self):
        self.publish(self.cluster.host)
        for node in self.nodes:
            node.write(join=self.names)
        self.cluster.start()
        self.assertEqual(case.admitted([self.nodes[0].ask("check", attributes=USER, cost=100)]), 1)
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.host, node.gossip = "127.0.0.9", f"tcp://127.0.0.9:{node.gossip_port}"
            node.write(join=self.names)
            node.start()
        for node in self.nodes:
            cluster.until("the stale names were tried", lambda n=node: n.ask("status")["uptime_ms"] > 1000)
        self.publish("127.0.0.9")
        self.cluster.settle()
        cluster.until("all are ready", lambda: all(node.ask("status")["ready"] for node in self.nodes))
        self.assertEqual([node.ask("check", attributes=USER)["allowed"] for node in self.nodes], [False] * 3)

    def assert_founds_alone(self, node):
        self.cluster.settle([node.start()])
        self.assertEqual(case.admitted([node.ask("check", attributes=USER)]), 1)

    def test_a_first_seed_knows_its_name_at_the_address_that_debian_gives_it(self):
        self.publish("127.0.1.1")
        self.nodes[0].write(join=self.names)
        self.assert_founds_alone(self.nodes[0])

    def test_a_first_seed_is_known_by_its_address_of_either_family(self):
        self.publish(self.cluster.host, "::1")
        first = self.nodes[0]
        first.gossip = f"tcp://[::1]:{first.gossip_port}"
        first.write(join=self.names)
        self.assert_founds_alone(first)

    def test_another_region_knows_the_first_seed_by_the_name_that_it_advertises(self):
        self.publish(self.cluster.host)
        first, far = self.nodes[:2]
        far.region = "far"
        join = self.names + [f"tcp://nodes.test:{port}" for port in (1, 2, 3)]
        for node, name in zip((first, far), self.names, strict=False):
            node.write(join=join, advertise={"gossip": name}, more=f"regions: {{{first.region}: {{}}, far: {{}}}}")
            node.start()
            cluster.until(f"{node.name} has a region", lambda n=node: "waiting" not in n.ask("status"))

    def test_silent_dns_delays_neither_start_nor_numeric_peers_nor_stop(self):
        for node in self.nodes:
            node.write(join=[f"tcp://silent-{i}.test:7401" for i in range(8)] + self.cluster.seeds)
        self.cluster.start()
        self.nodes[0].stop()

    def test_all_addresses_of_a_name_are_tried_and_kept_while_dns_is_silent(self):
        self.publish("127.0.0.1", self.cluster.host, "::1")
        for node, name in zip(self.nodes, self.names, strict=True):
            node.write(join=self.names, advertise={"gossip": name, "rpc": f"nodes.test:{node.rpc_port}"})
        self.cluster.start()
        self.publish()
        last = self.nodes[-1]
        last.kill()
        with socket.create_server((last.host, last.gossip_port)) as listener:
            listener.settimeout(cluster.SETTLE_S_MAX)
            with listener.accept()[0] as connection:
                self.assertEqual(connection.recv(2, socket.MSG_WAITALL), TLS_HANDSHAKE)


if __name__ == "__main__":
    enter_namespaces()
    case.main()
