"""Idle clients use up a node's descriptors. Its peers and its operators still get in."""
import subprocess

import cli
import made_cluster
import rpc
import three_nodes
from three_nodes import NAMES

DESCRIPTORS = 256


class FullNode(three_nodes.Case):
    def start_with_few_descriptors(self, name: str) -> None:
        with open(self.path(name, "log"), "ab") as log:
            process = subprocess.Popen(["prlimit", f"--nofile={DESCRIPTORS}", made_cluster.HEADROOMD, "--config",
                                        self.path(name, "node.yaml")], stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

    def fill(self, number: int) -> list[rpc.Client]:
        clients = []
        with self.assertRaises(OSError):
            for _ in range(DESCRIPTORS):
                clients.append(self.connect(number))
        return clients

    def test_peers_restart_in_turn(self) -> None:
        self.init()
        self.write("eu-2/node.yaml", self.read("eu-2/node.yaml") + "rpc: {connections: 20}\n")
        self.start_with_few_descriptors("eu-1")
        self.start("eu-2", "eu-3")
        self.until_healthy(*NAMES)
        idle = self.fill(1)
        for name in ("eu-2", "eu-3"):
            self.stop(name)
            idle += self.fill(1)  # the places that the peer had
            self.start(name)
            self.until_healthy("eu-2", "eu-3")
        self.until_told("eu-1", "connections_full", f"its open file limit of {DESCRIPTORS}")
        self.assertTrue(self.connect(1, "read").ask("status")["ready"])

        # Neither checks with an operator's token nor leaked connections use up the reserve.
        with self.assertRaises(OSError):
            self.connect(1, "admin").ask("check", attributes={"api_key": "a"})
        leaked = [self.until(self.try_to_connect, bool) for _ in range(40)]
        with self.assertRaises(OSError):
            leaked[0].ask("status")
        self.until(lambda: self.problems("eu-1"), lambda problems: set(problems) == {"connections_full"})

        self.fill(2)
        self.until_told("eu-2", "connections_full", "of the 20 connections that rpc.connections allows")
        for number, client in enumerate(idle):
            self.assertTrue(client.ask("check", attributes={"api_key": f"k{number}"})["allowed"])
            client.close()
        self.until_healthy("eu-1")
        self.assertTrue(leaked[-1].ask("check", attributes={"api_key": "a"})["allowed"])

    def try_to_connect(self) -> rpc.Client | None:
        """None while all places of the reserve have been used within the last second."""
        try:
            return self.connect(1, "admin")
        except OSError:
            return None


if __name__ == "__main__":
    cli.main()
