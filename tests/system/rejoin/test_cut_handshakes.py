"""A node blames certificates only for a handshake that TLS has refused."""
import contextlib
import socket
import ssl
import struct

import cli
import made_cluster
import three_nodes

GOSSIP_PORT = made_cluster.PORT + 1


class CutHandshakes(three_nodes.Case):
    def refusals(self) -> str:
        return "\n".join(line for line in self.read("eu-1/log").splitlines() if "event=tls_refused" in line)

    def give_up_after_handshake(self) -> None:
        """As a node does whose wait ends just then."""
        self.context.load_cert_chain(self.path("eu-2/node.pem"), self.path("eu-2/node.key"))
        host = f"{self.network}.1"
        with (self.context.wrap_socket(socket.create_connection((host, GOSSIP_PORT), 60), server_hostname=host) as tls,
              contextlib.suppress(OSError)):  # the node closes without an alert of its own
            tls.unwrap()

    def test_only_a_refusal_names_certificates(self) -> None:
        self.init()
        proxy = self.enterContext(socket.create_server((f"{self.network}.2", GOSSIP_PORT)))
        proxy.settimeout(60)
        self.start("eu-1")
        for fault in ("close", "reset", "silence"):
            with proxy.accept()[0] as connection:
                connection.settimeout(60)
                self.assertEqual(connection.recv(4096)[:1], b"\x16", "a handshake has begun")
                if fault == "reset":
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                elif fault == "silence":
                    self.give_up_after_handshake()
                    self.assertEqual(connection.recv(4096), b"", "the node has given up")
        proxy.accept()[0].close()
        advice = self.until_told("eu-1", "not_ready", "TLS handshakes")
        self.assertNotRegex(advice + self.refusals(), "certificate|CA")
        self.assertIn("closed or timed out", self.refusals())

        self.prints("init", "other", f"eu={self.hosts(2)}")
        stranger = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        stranger.load_cert_chain(self.path("other/nodes/eu-1/node.pem"), self.path("other/nodes/eu-1/node.key"))
        with stranger.wrap_socket(proxy.accept()[0], server_side=True):
            self.until(self.refusals, lambda lines: "another CA" in lines)


if __name__ == "__main__":
    cli.main()
