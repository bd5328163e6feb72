"""Drives client_shell, an application of libheadroom."""
import os
import pathlib
import subprocess
import sys
import tempfile
import types
import unittest

SYSTEM = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(SYSTEM / "region"), str(SYSTEM / "cli"), str(SYSTEM.parent / "lib" / "py")]
import credentials

BUILD = os.path.abspath(sys.argv.pop(1))
PROGRAMS = f"{BUILD}/tests/system/client"

(OK, INVALID_ARGUMENT, NOT_FOUND, UNAUTHENTICATED, PERMISSION_DENIED, UNIMPLEMENTED, UNAVAILABLE, RESOURCE_EXHAUSTED,
 DEADLINE_EXCEEDED, INTERNAL, UNREACHABLE, TIMEOUT, BAD_ANSWER) = range(13)
FAIL_CLOSED, TLS, IN_ORDER, NO_DIRECT, NO_REMEMBER = 1, 2, 4, 8, 16
PATIENT_MS = 30000
BURST = 10000000


def bucket(name, key):
    """A limit that regains nothing during a test."""
    return f"{{name: {name}, key: {key}, rate: 1/d, burst: {BURST}}}"


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())

    def client(self, *nodes, flags=0, order=IN_ORDER, **options):
        """Returns a function that makes one call. Unless told otherwise it never times out, and asks nodes in order."""
        options = {"nodes": ",".join(nodes), "flags": flags | order, "timeout_ms": PATIENT_MS,
                   "attempt_timeout_ms": PATIENT_MS, **options}
        process = subprocess.Popen([f"{PROGRAMS}/client_shell", *(f"{key}={value}" for key, value in options.items())],
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=self.folder)

        def close():
            process.communicate()
            self.assertEqual(process.returncode, 0)

        def call(name, text="k1", number=1, own_id=""):
            print(name, text, number, own_id, file=process.stdin, flush=True)
            fields = dict(field.split("=", 1) for field in process.stdout.readline().rstrip("\n").split("\t"))
            return types.SimpleNamespace(**{key: value if key in ("lease", "node", "error") else int(value)
                                            for key, value in fields.items()})

        self.addCleanup(close)
        call.process = process
        return call

    def client_of(self, *nodes, role="check", first=(), **options):
        """A client of real nodes, with what they ask for. first: addresses before theirs."""
        access = {"token": nodes[0].token(role), "tls_ca": nodes[0].tls_context("rpc") and credentials.ca()}
        return self.client(*first, *(node.address for node in nodes),
                           **{name: value for name, value in access.items() if value} | options)

    def assert_has(self, outcome, **expected):
        self.assertEqual({key: getattr(outcome, key, None) for key in expected}, expected, outcome)
