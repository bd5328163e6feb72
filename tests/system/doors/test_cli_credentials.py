"""The commands against a node whose RPC port wants TLS, a client certificate and a token."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "region"))
import cluster

BUILD = os.path.abspath(sys.argv.pop(1))
TLS = ["--tls-ca", "node.pem", "--tls-cert", "client.pem", "--tls-key", "client.key"]


class Credentials(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        limits = "limits: [{name: a, key: k, rate: 9/d}]"
        own = "auth", "tls.rpc"  # written below, with the command's own tokens and a client_ca
        region = cls.enterClassContext(cluster.Cluster(BUILD, cls.folder, limits, 1, omit=own, doors=["rpc"]))
        cls.node = region.nodes[0]
        for name in "node", "client":
            subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} "
                           f"-addext subjectAltName=IP:{region.host} -keyout {name}.key -out {name}.pem".split(),
                           cwd=cls.folder, check=True, capture_output=True)
        pathlib.Path(cls.folder, "tokens").write_text("# no end of line")
        cls.tokens = {role: cls.headroom("token", "new", role, role, "--append", "tokens").stdout.strip()
                      for role in ("check", "admin")}
        cls.node.write(join=[], more="auth: {tokens_file: tokens}\n"
                                     "tls: {rpc: {certificate: node.pem, key: node.key, client_ca: client.pem}}")
        cls.node.start()

    @classmethod
    def tearDownClass(cls):
        cls.node.stop()

    @classmethod
    def headroom(cls, *arguments, **environment):
        return subprocess.run([f"{BUILD}/headroom", *arguments], cwd=cls.folder, capture_output=True, text=True,
                              env={**os.environ, "HEADROOM_NODE": cls.node.address, **environment}, check=False)

    def assert_fails(self, result, status, words):
        self.assertEqual(result.returncode, status, result)
        self.assertIn(words, result.stderr)

    def test_options_and_the_environment_both_work(self):
        self.assertIn("allowed", self.headroom("check", "k=1", "--token", self.tokens["check"], *TLS).stdout)
        result = self.headroom("status", "--json", HEADROOM_TOKEN=self.tokens["admin"] + "\r\n",
                               HEADROOM_TLS_CA="node.pem", HEADROOM_TLS_CERT="client.pem",
                               HEADROOM_TLS_KEY="client.key")
        self.assertEqual(json.loads(result.stdout)["node"], self.node.name)

    def test_bench_measures_through_tls(self):
        result = self.headroom("bench", "--json", "--requests", "2000", "--connections", "3", "--pipeline", "500",
                               "--token", self.tokens["check"], *TLS)
        self.assertEqual(json.loads(result.stdout)["allowed"], 2000, result)

    def test_each_missing_part_is_named(self):
        self.assert_fails(self.headroom("check", "k=1", *TLS), 2, "UNAUTHENTICATED")
        self.assert_fails(self.headroom("check", "k=1", "--token", "wrong", *TLS), 2, "UNAUTHENTICATED")
        self.assert_fails(self.headroom("status", "--token", self.tokens["check"], *TLS), 2, "PERMISSION_DENIED")
        self.assert_fails(self.headroom("status", "--tls"), 3, "certificate")
        self.assert_fails(self.headroom("status"), 2, "requires TLS")
        self.assert_fails(self.headroom("status", "--tls-ca", "node.pem"), 3, "TLS")
        self.assert_fails(self.headroom("status", "--tls-ca", "none.pem"), 2, "none.pem")
        self.assert_fails(self.headroom("token", "new", "root", "x"), 2, "role")


if __name__ == "__main__":
    unittest.main()
