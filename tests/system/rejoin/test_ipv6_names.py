"""Hosts whose names have only IPv6 addresses."""
import subprocess
from pathlib import Path

import cli
import host_names
import three_nodes
from three_nodes import NAMES

HOSTS = "a.test:7400,b.test:7410,c.test:7420"
ADDRESSES = {"a.test": "fd00::1", "b.test": "fd00::2", "c.test": "fd00::3"}


class Ipv6Names(three_nodes.Case):
    def setUp(self) -> None:
        super().setUp()
        if not Path("/proc/net/if_inet6").exists():
            self.skipTest("this machine has no IPv6")
        host_names.isolate(self, host_names.CLONE_NEWNS | host_names.CLONE_NEWNET)
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        for address in ADDRESSES.values():
            subprocess.run(["ip", "address", "add", address, "dev", "lo", "nodad"], check=True)

    def test_the_region_forms(self) -> None:
        host_names.publish(self, ADDRESSES)
        self.init(HOSTS)
        self.assertNotIn("IPv6", self.prints("config", "check", "eu-1/node.yaml"))
        self.start(*NAMES)
        self.until_healthy(*NAMES)

    def test_names_that_init_could_not_resolve_are_reported(self) -> None:
        self.init(HOSTS)
        host_names.publish(self, ADDRESSES | {"b.test": "fd00::99", "c.test": "127.0.0.3"})
        result = self.run_headroom("config", "check", "eu-1/node.yaml")
        self.assertEqual(result.returncode, 2)
        self.assertRegex(result.stderr.decode(), "a.test has only IPv6 addresses.* --listen ::")
        self.assertRegex(self.prints("config", "check", "eu-2/node.yaml"), "note: b.test has only IPv6.* --listen ::")
        self.assertNotIn("IPv6", self.prints("config", "check", "eu-3/node.yaml"))
        self.start("eu-1")
        self.until(lambda: self.read("eu-1/log"), lambda log: "--listen ::" in log)
        self.processes["eu-1"].kill()  # it may have exited, since the machine has no IPv4
        self.processes["eu-1"].wait()
        subprocess.run(["ip", "address", "add", "192.0.2.1", "dev", "lo"], check=True)
        self.start("eu-2")
        self.until(lambda: self.read("eu-2/log"), lambda log: "--listen ::" in log)
        self.kill("eu-2")

        host_names.publish(self, ADDRESSES)
        for name in NAMES:
            self.replace(f"{name}/node.yaml", "0.0.0.0", "[::]")
        self.start(*NAMES)
        self.until_healthy(*NAMES)


if __name__ == "__main__":
    cli.main()
