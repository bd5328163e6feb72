"""Unmodified Redis clients, in both protocol versions, against a node that asks for a token."""
import json
import os
import pathlib
import shutil
import sys
import tempfile
import unittest

import programs

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system" / "doors"))
from redis_node import cluster, open_door  # noqa: E402  its folder is known only now

BUILD = sys.argv.pop(1)
CLIENTS = HERE / "redis"


def built(name, lock, command):
    """A copy of the clients' folder in which the command has run."""
    def fetch(folder):
        shutil.copytree(CLIENTS, folder)
        programs.run(command, cwd=folder, env={**os.environ, "GOTOOLCHAIN": "local"})
    return programs.fetched(BUILD, name, "".join((CLIENTS / file).read_text() for file in lock), fetch)


class Clients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.token = programs.run([f"{BUILD}/headroom", "token", "new", "check", "app", "--append", f"{folder}/tokens"])
        cls.node = cls.enterClassContext(cluster.Cluster(BUILD, folder, "limits: []\n", size=1)).nodes[0]
        cls.node.write(join=[])
        open_door(cls.node, "auth: {tokens_file: tokens}\n")
        cls.node.start()

    def assert_works(self, *command):
        for protocol in "2", "3":
            with self.subTest(protocol=protocol):
                output = programs.run([*command, self.node.host, str(self.node.redis_port), self.token.strip(),
                                       protocol, self.id()])
                self.assertEqual(json.loads(output), [[[0, 2, 1], [0, 2, 0], [1, 2, 0]], 1])

    def test_redis_py(self):
        self.assert_works(programs.pypi(BUILD, "redis-py", CLIENTS / "requirements.txt") / "python",
                          "-B", CLIENTS / "client.py")

    def test_ioredis_and_node_redis(self):
        folder = built("redis-npm", ["package-lock.json", "client.js"],
                       ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"])
        for library in "ioredis", "node-redis":
            self.assert_works("node", folder / "client.js", library)

    def test_go_redis(self):
        self.assert_works(built("redis-go", ["go.sum", "main.go"], ["go", "build", "-o", "client", "."]) / "client")

    def test_redis_cli(self):
        root = programs.debian(BUILD, "redis-cli", ["redis-tools"])
        cli = [root / "usr/bin/redis-cli", "-h", self.node.host, "-p", str(self.node.redis_port)]
        for protocol in "-2", "-3":
            throttle = [protocol, "CL.THROTTLE", protocol, "15", "30", "60"]
            self.assertIn("NOAUTH", programs.run([*cli, *throttle], env=programs.environment(root)))
            output = programs.run([*cli, *throttle],
                                  env={**programs.environment(root), "REDISCLI_AUTH": self.token.strip()})
            self.assertEqual(output.split(), ["0", "16", "15", "-1", "2"])


if __name__ == "__main__":
    unittest.main()
