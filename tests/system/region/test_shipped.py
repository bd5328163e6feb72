"""The fixture starts the cluster that `headroom init` writes, and a fault that raises fails its test."""
import contextlib
import pathlib
import subprocess
import threading
import unittest

import yaml

import case
import cluster
import credentials
import rpc
from background import background

LIMITS = case.limits_file("name: spend, key: [user], quota: 10/year")
# Small pools and one worker let many nodes share a machine.
ONLY_IN_TESTS = {"node.workers", "storage.map_max",
                 *(f"memory.{pool}" for pool in ("counters", "leases", "log_blocks", "reserved", "global"))}
# Tests choose the topology: relays, regions, and the order in which nodes start.
ONLY_FROM_INIT = {"advertise.rpc", "advertise.gossip", "regions.eu.weight", "cluster.bootstrap_expect"}


def keys_of(settings, prefix=""):
    for key, value in settings.items():
        if isinstance(value, dict):
            yield from keys_of(value, f"{prefix}{key}.")
        else:
            yield prefix + key


def describe(certificate):
    """Its algorithms and extensions, without what differs between any two certificates."""
    def show(*options):
        return subprocess.check_output(["openssl", "x509", "-noout", "-in", certificate, *options], text=True)
    algorithms = [line for line in show("-text").splitlines() if "Algorithm" in line or "CURVE" in line]
    return algorithms, sorted(show("-ext", "basicConstraints,keyUsage,extendedKeyUsage,subjectAltName").splitlines())


class Fixture(case.Case):
    def test_it_has_the_settings_and_certificates_of_init(self):
        node = self.region(LIMITS, size=1).nodes[0]
        folder = pathlib.Path(self.folder, "prod")
        subprocess.run([pathlib.Path(case.OPTIONS.build, "headroom"), "init", folder, f"eu={node.host}"],
                       check=True, stdout=subprocess.DEVNULL)
        shipped = folder / "nodes" / "eu-1"
        ours, theirs = (set(keys_of(yaml.safe_load(file.read_text())))
                        for file in (pathlib.Path(node.file), shipped / "node.yaml"))
        self.assertEqual((ours - theirs, theirs - ours), (ONLY_IN_TESTS, ONLY_FROM_INIT))
        self.assertEqual(describe(credentials.ca()), describe(shipped / "ca.pem"))
        self.assertEqual(describe(credentials.identity(node.host)["certificate"]), describe(shipped / "node.pem"))

    def test_its_nodes_need_tls_and_a_token(self):
        node = self.region(LIMITS, size=1).start().nodes[0]
        for context, lacking in (None, "TLS"), (credentials.client_context(), "token"):
            with contextlib.closing(cluster.Client(node.host, node.rpc_port, context=context)) as client:
                self.assertRaisesRegex(rpc.Refused, f"^UNAUTHENTICATED: .*{lacking}", client.ask, "status")

    def test_a_region_in_cleartext_counts_exactly(self):
        """As nodes that are configured by hand."""
        region = self.region(LIMITS, omit=cluster.ALL_SECURITY, deadline=cluster.COUNTING_DEADLINE).start()
        answers = self.pool(region.nodes).ask_all([(i % 3, "check", case.check({"user": "ann"})) for i in range(30)])
        self.assertEqual(case.admitted(answers), 10)


class Background(unittest.TestCase):
    def test_an_exception_of_the_function_fails_the_block(self):
        with self.assertRaises(ZeroDivisionError), background(divmod, 1, 0):
            pass

    def test_a_failed_block_stops_the_function(self):
        stop = threading.Event()
        with self.assertRaises(KeyError), background(stop.wait, 60, stop=stop) as future:
            raise KeyError
        self.assertTrue(future.result())


if __name__ == "__main__":
    case.main()
