"""Gossip keeps accepting after connections that were aborted in its backlog, and replaces one that has died silently,
over TCP and TLS."""
import contextlib
import os
import socket
import struct

import case
import cluster
import fixtures
import regions
import relay

ABORTS = 32


def abort_connections(node):
    node.pause()
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
    for _ in range(ABORTS):
        with socket.create_connection((node.host, node.gossip_port)) as connection:
            connection.shutdown(socket.SHUT_WR)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    node.resume()


def descriptors(node):
    return len(os.listdir(f"/proc/{node.process.pid}/fd"))


class Flows(relay.Relay):
    """In front of a node's gossip port. A flow that is dead passes nothing on in either direction, and is not reset."""

    def __init__(self, node):
        self.dead = set()
        self.openers = []  # the host that has opened each connection, and its two sockets here
        super().__init__(node.host, (node.host, node.gossip_port))

    def lead(self, near):
        with contextlib.suppress(OSError):
            host, count = near.getpeername()[0], len(self.sockets)
            super().lead(near)
            if len(self.sockets) > count:
                self.openers.append((host, (near, self.sockets[-1])))

    def opened_by(self, node):
        return [ends for host, ends in self.openers if host == node.host]

    def pass_on(self, source, sink, copy):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if source not in self.dead:
                    sink.sendall(data)
        if source not in self.dead:
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_RDWR)


class Connections(case.Case):
    def join_after_aborts(self, region):
        first, *others = region.nodes
        first.start().ask("status")
        before = descriptors(first)
        abort_connections(first)
        for node in others:
            node.start()
        region.settle()
        cluster.until("gossip arrives", lambda: first.ask("status")["cluster"]["gossip_received"] > 0)
        cluster.until("the aborted connections are closed", lambda: descriptors(first) < before + ABORTS // 2)
        for node in region.nodes:
            node.stop()

    def test_over_tcp(self):
        self.join_after_aborts(self.region(fixtures.QUOTA))

    def test_over_tls(self):
        region = self.region(fixtures.QUOTA)
        fixtures.use_tls(region.nodes[0], key="rsa:2048")
        fixtures.use_tls(region.nodes[1])
        fixtures.use_tls(region.nodes[2], usage="serverAuth,clientAuth")
        self.join_after_aborts(region)

    def replace_a_dead_flow(self, has_tls):
        """The third region answers indirect probes, so nobody is suspected, and `us` is heard all along."""
        limits = case.limits_file("name: q, key: [user], algorithm: quota, quota: 100/year, scope: global, cap: loose")
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, limits, size=1))
        ap, eu, us = nodes = [region.nodes[0] for region in world.regions.values()]
        flows = Flows(us)
        self.addCleanup(flows.close)
        address = f"tcp://{us.host}:{flows.port}"
        for node in nodes:
            fixtures.edit(node, f', "{us.gossip}"]', f', "{address}"]')
            if has_tls:
                fixtures.certify(self.folder, node.region)
                files = f"{self.folder}/{node.region}"
                fixtures.edit(node, "secret_file:", f"tls: {{ca: {self.folder}/ca.pem, certificate: {files}.pem, "
                                                    f"key: {files}.key}}, secret_file:")
        fixtures.edit(us, "storage:", f'advertise: {{gossip: "{address}"}}\nstorage:')
        world.start()

        def spend_and_await(left):
            self.assertTrue(eu.ask("check", attributes={"user": "ann"}, cost=10)["allowed"])
            for node in (ap, us):
                cluster.until(f"{node.region} has the usage", lambda node=node: left == node.ask(
                    "check", attributes={"user": "ann"}, peek=True)["limits"][0]["remaining"], 30)

        spend_and_await(90)
        before = flows.opened_by(eu)
        flows.dead = {end for ends in before for end in ends}
        spend_and_await(80)
        self.assertGreater(len(flows.opened_by(eu)), len(before))

    def test_a_flow_that_dies_without_a_reset_is_replaced(self):
        self.replace_a_dead_flow(has_tls=False)

    def test_a_tls_flow_that_dies_without_a_reset_is_replaced(self):
        self.replace_a_dead_flow(has_tls=True)


if __name__ == "__main__":
    case.main()
