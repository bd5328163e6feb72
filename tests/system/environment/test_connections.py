"""Gossip keeps accepting after connections that were aborted in its backlog, and replaces one that has died silently,
over TCP and TLS. Nodes that refuse each other say why."""
import contextlib
import os
import pathlib
import socket
import struct
import time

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
        cluster.start_all(others)
        region.settle()
        cluster.until("gossip arrives", lambda: first.ask("status")["cluster"]["gossip_received"] > 0)
        cluster.until("the aborted connections are closed", lambda: descriptors(first) < before + ABORTS // 2)
        for node in region.nodes:
            node.stop()

    def test_over_tcp(self):
        self.join_after_aborts(self.region(fixtures.QUOTA, omit=["cluster.tls"]))  # cleartext is the subject

    def test_over_tls(self):
        region = self.region(fixtures.QUOTA)
        fixtures.openssl(region.folder, "req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.pem")
        fixtures.use_tls(region.nodes[0], key="rsa:2048")
        fixtures.use_tls(region.nodes[1])
        fixtures.use_tls(region.nodes[2], usage="serverAuth,clientAuth")
        self.join_after_aborts(region)

    def replace_a_dead_flow(self, omit=()):
        """The third region answers indirect probes, so nobody is suspected, and `us` is heard all along. It also
        relays the packets meanwhile, so only usage that arrives without it shows that the new flow works."""
        limits = case.limits_file("name: q, key: [user], algorithm: quota, quota: 100/year, scope: global, cap: loose")
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, limits, size=1, omit=omit))
        ap, eu, us = nodes = [region.nodes[0] for region in world.regions.values()]
        flows = Flows(us)
        self.addCleanup(flows.close)
        address = f"tcp://{us.host}:{flows.port}"
        for node in nodes:
            fixtures.edit(node, f', "{us.gossip}"]', f', "{address}"]')
        fixtures.edit(us, "storage:", f'advertise: {{gossip: "{address}"}}\nstorage:')
        world.start()

        def spend_and_await(left, receivers=(ap, us)):
            self.assertTrue(eu.ask("check", attributes={"user": "ann"}, cost=10)["allowed"])
            for node in receivers:
                cluster.until(f"{node.region} has the usage", lambda node=node: left == node.ask(
                    "check", attributes={"user": "ann"}, peek=True)["limits"][0]["remaining"], 30)

        spend_and_await(90)
        before = flows.opened_by(eu)
        self.assertTrue(before)
        flows.dead = {end for ends in before for end in ends}
        died = time.monotonic()
        spend_and_await(80)
        cluster.until("the flow is replaced", lambda: len(flows.opened_by(eu)) > len(before), 30)
        if case.OPTIONS.strict:
            self.assertLess(time.monotonic() - died, 10)
        ap.kill()
        spend_and_await(70, receivers=[us])

    def test_a_flow_that_dies_without_a_reset_is_replaced(self):
        self.replace_a_dead_flow(omit=["cluster.tls"])  # cleartext is the subject

    def test_a_tls_flow_that_dies_without_a_reset_is_replaced(self):
        self.replace_a_dead_flow()


class Refusals(case.Case):
    def assert_told(self, node, advice, logged):
        def is_told():
            problems = node.ask("status")["problems"]
            return any(advice in problem["advice"] for problem in problems) and logged in node.read_log() and problems

        problems = cluster.until(f"{node.name} says: {advice}", is_told, 30)
        self.assertNotIn("network", " ".join(problem["advice"] for problem in problems))

    def test_a_node_that_returns_with_wrong_files_and_its_peer_name_the_cause(self):
        region = self.region(fixtures.QUOTA)
        for node in region.nodes:
            fixtures.use_tls(node)
        good, bad, away = region.start().nodes
        away.kill()  # so that neither of the others has a majority
        right = pathlib.Path(bad.file).read_text()

        def restart(old, new):
            for node in (good, bad):
                node.kill()
                os.remove(node.log)
            self.assertIn(old, right)
            pathlib.Path(bad.file).write_text(right.replace(old, new))
            cluster.start_all([good, bad])

        cluster.write_secret(f"{region.folder}/key")
        restart("secret_file:", "auth_key_files: [key], secret_file:")
        for node in (good, bad):
            self.assert_told(node, "cluster.auth_key_files", "a packet failed authentication")

        fixtures.certify(region.folder, "stranger", ca="other")
        restart("ca.pem, certificate: n2.pem, key: n2.key", "other.pem, certificate: stranger.pem, key: stranger.key")
        for node in (good, bad):
            self.assert_told(node, "is not signed by this node's cluster.tls.ca", "is not signed by this node's")

        fixtures.certify(region.folder, "expired", days=-1)
        restart("n2.pem, key: n2.key", "expired.pem, key: expired.key")
        self.assert_told(good, "certificate or its CA has expired", 'tls_refused why="a node\'s certificate or its CA')
        self.assert_told(bad, "TLS handshakes with another node fail", "a handshake that this node began has failed")

        restart("tls: {ca: ca.pem, certificate: n2.pem, key: n2.key}, ", "")
        self.assert_told(good, "Another node sends cleartext", "a node sends cleartext")
        self.assert_told(bad, "Another node uses TLS", "a node uses TLS")


if __name__ == "__main__":
    case.main()
