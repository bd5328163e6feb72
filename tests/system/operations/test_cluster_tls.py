"""docs/operate/runbook/secrets.md: turning on TLS between nodes."""
import contextlib
import socket
import ssl
import struct

import customers
import deployment
import runbook
import scrape
from deployment import cluster, rpc

JUNK = bytes(80)
GREETING = b"\x00SP\x00\x00\x50\x00\x00"


def takes_cleartext(node):
    """Whether the gossip port greets in cleartext, and whether a packet on the RPC port gets as far as its envelope."""
    with socket.create_connection((node.host, node.gossip_port), cluster.ANSWER_S_MAX) as gossip:
        gossip.sendall(GREETING)
        try:
            is_greeted = gossip.recv(3) == GREETING[:3]
        except ConnectionResetError:
            is_greeted = False
    with socket.create_connection((node.host, node.rpc_port), cluster.ANSWER_S_MAX) as peer:
        peer.sendall(b"\x93\x02" + rpc.pack("peer") + b"\x91\x81" + rpc.pack("m") +
                     struct.pack(">BI", 0xC6, len(JUNK)) + JUNK)
        with contextlib.suppress(ConnectionError):
            peer.sendall(rpc.pack([0, 1, "status", [{}]]))
            peer.recv(1)  # an answer or the end: the node has read the packet
    later = node.ask("status")["uptime_ms"] + 500  # the log is written every 100 ms
    cluster.until("it has had time to log", lambda: node.ask("status")["uptime_ms"] > later)
    return is_greeted, "not a Headroom packet" in node.read_log().rpartition("event=ready")[2]


class ClusterTls(deployment.Case):
    def test_tls_is_turned_on_node_by_node_and_ends_with_cleartext_refused(self):
        accept, prefer, require = runbook.blocks("secrets", "Turn on TLS between nodes")
        [restart] = runbook.blocks("nodes", "Restart the nodes")
        where = self.deploy(customers.LIMITS, eu=2, us=2)
        for node in where.nodes:
            node.write(cluster={"tls": None})  # the steps turn it on
        first = where.start().nodes[0]
        people = customers.Customers(where)
        people.spend_half()
        with people.load():
            for step in accept, prefer, require:
                for node in where.nodes:
                    node.follow(step)
                    node.follow(restart)
                self.assertEqual(takes_cleartext(first), (step != require,) * 2)
                self.assertEqual(first.shell("headroom members").count("tls+tcp://"), 0 if step == accept else 4)
        people.assert_none_denied()
        self.assertEqual([node.name for node in where.nodes if "is dead" in node.read_log()], [])
        people.count()

        end = first.shell("openssl x509 -noout -enddate -in node.pem").strip().removeprefix("notAfter=")
        self.assertEqual(scrape.Samples([first]).sum("certificate_expiry_timestamp_seconds", listener="cluster"),
                         ssl.cert_time_to_seconds(end))


if __name__ == "__main__":
    deployment.main()
