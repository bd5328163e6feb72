"""Unmodified Redis clients, in both protocol versions, against a node with TLS and tokens."""
import json
import os
import pathlib
import shutil
import sys
import tempfile
import unittest

import programs

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system" / "region"))
import cluster  # noqa: E402  its folder is known only now
import credentials

BUILD = sys.argv.pop(1)
CLIENTS = HERE / "redis"


def built(name, lock, command):
    """A copy of the clients' folder in which the command has run."""
    def fetch(folder):
        shutil.copytree(CLIENTS, folder)
        programs.run(command, cwd=folder, env={**os.environ, "GOTOOLCHAIN": "local"})
    return programs.fetched(name, "".join((CLIENTS / file).read_text() for file in lock), fetch)


class Clients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        region = cluster.Cluster(BUILD, folder, "limits: []\n", size=1, doors=(*cluster.SHIPPED_DOORS, "redis"))
        cls.node = cls.enterClassContext(region).start().nodes[0]
        cls.token = cls.node.token("check")

    def assert_works(self, *command):
        trust = dict.fromkeys(["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"], credentials.ca())
        for protocol in "2", "3":
            with self.subTest(protocol=protocol):
                output = programs.run([*command, self.node.host, str(self.node.redis_port), self.token,
                                       protocol, self.id()], env=os.environ | trust)
                self.assertEqual(json.loads(output), [[[0, 2, 1], [0, 2, 0], [1, 2, 0]], 1])

    def test_redis_py(self):
        self.assert_works(programs.pypi("redis-py", CLIENTS / "requirements.txt") / "python",
                          "-B", CLIENTS / "client.py")

    def test_ioredis_and_node_redis(self):
        folder = built("redis-npm", ["package-lock.json", "client.js"],
                       ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"])
        for library in "ioredis", "node-redis":
            self.assert_works("node", folder / "client.js", library)

    def test_go_redis(self):
        self.assert_works(built("redis-go", ["go.sum", "main.go"], ["go", "build", "-o", "client", "."]) / "client")

    def test_redis_cli(self):
        root = programs.debian("redis-cli", ["redis-tools"])
        cli = [root / "usr/bin/redis-cli", "-h", self.node.host, "-p", str(self.node.redis_port),
               "--tls", "--cacert", credentials.ca()]
        for protocol in "-2", "-3":
            throttle = [protocol, "CL.THROTTLE", protocol, "15", "30", "60"]
            self.assertIn("NOAUTH", programs.run([*cli, *throttle], env=programs.environment(root)))
            output = programs.run([*cli, *throttle],
                                  env={**programs.environment(root), "REDISCLI_AUTH": self.token})
            self.assertEqual(output.split(), ["0", "16", "15", "-1", "2"])


if __name__ == "__main__":
    unittest.main()
