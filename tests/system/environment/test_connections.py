"""Gossip keeps accepting after connections that were aborted in its backlog, over TCP and TLS."""
import os
import socket
import struct

import case
import cluster
import fixtures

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


if __name__ == "__main__":
    case.main()
