"""What the runners of clients/conformance/ share: the command line, the data, and the adapters' processes."""
import argparse
import concurrent.futures
import functools
import json
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile
import unittest
import uuid

INTEROP = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(INTEROP), str(INTEROP.parent / "system" / "region")]
import cluster
import credentials
import gateway
import programs
import sources

ROOT = INTEROP.parent.parent
DATA = ROOT / "clients" / "conformance"
TOOLS = {"go": "go", "java": "mvn", "node": "npm", "python": "python3"}
PATIENT_MS = 30000
ANSWER_S_MAX = 90

parser = argparse.ArgumentParser()
parser.add_argument("build", type=lambda text: pathlib.Path(text).resolve())
parser.add_argument("--only", action="append", metavar="NAME", help="a client or a server; may be repeated")
ARGUMENTS, UNITTEST_ARGUMENTS = parser.parse_known_args()
BUILD = ARGUMENTS.build


def main():
    unittest.main(argv=[sys.argv[0], *UNITTEST_ARGUMENTS], verbosity=2)


def chosen(clients_by_name):
    """Those of the names that the command line asks for. Their adapters are built before any test waits for one."""
    names = [name for name, client in clients_by_name.items()
             if not ARGUMENTS.only or {name, client} & set(ARGUMENTS.only)]
    for client in filter(None, map(clients_by_name.get, names)):
        adapter(client)
    return names


def load(name):
    return json.loads((DATA / name).read_text(encoding="utf-8"))


def expand(text):
    """The bytes of a text of the data, in which <ff> is a byte and <ab*3> is ababab."""
    def replace(found):
        return bytes.fromhex(found[1].decode()) if found[1] else found[2] * int(found[3])
    return re.sub(rb"<([0-9a-f]{2})>|<([^<>]+)\*(\d+)>", replace, text.encode())


def add_test(case, name, test):
    """Makes test(self) a method of the case, so that unittest reports it by name, and -k selects it."""
    name = "test_" + re.sub(r"\W+", "_", name.lower())
    assert not hasattr(case, name), name
    setattr(case, name, test)


def new_key():
    return uuid.uuid4().hex


def at_once(function, items):
    """The finished futures of function(item), in order."""
    with concurrent.futures.ThreadPoolExecutor(len(items) or 1) as pool:
        return [pool.submit(function, item) for item in items]


def access(node):
    """The options with which an application reaches the node."""
    return {"token": node.token("check"), "tls_ca": credentials.ca()} if node.token() else {}


def new_region(stack, limits, more="", size=1, **options):
    """A region that is not started yet, and ends with the ExitStack."""
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    return stack.enter_context(gateway.Region(BUILD, folder, limits, more, size=size, **options))


def used(node, limit, attributes):
    """The units that a key has used, or None while its owner does not answer."""
    try:
        return node.ask("usage", attributes=attributes, limits=[limit])["limits"][0]["used"]
    except cluster.rpc.Refused as refusal:
        if not str(refusal).startswith(("UNAVAILABLE", "DEADLINE_EXCEEDED")):
            raise
        return None


@functools.cache
def adapter(client):
    """The client's adapter, built again if a source has changed. CMake builds that of the C client."""
    if client == "c":
        return BUILD / "tests" / "interop" / "conformance" / "conformance_adapter"
    source = INTEROP / "adapters" / client

    def build(folder):
        folder.mkdir()
        done = subprocess.run(["sh", source / "build.sh", folder], stdin=subprocess.DEVNULL, check=False)
        assert done.returncode == 0, f"the adapter of {client} does not build"

    if not shutil.which(TOOLS[client]):
        programs.skip(f"the {client} client needs {TOOLS[client]}; --only selects other clients")
    pins = [INTEROP / "python_client" / "requirements.txt"] if client == "python" else []
    wanted = sources.digest(source, ROOT / "clients" / client, *pins)
    return programs.fetched(f"adapter-{client}", wanted, build) / "adapter"


class Adapter:
    """An adapter's process. A context."""

    def __init__(self, client, mode, options):
        self.log = tempfile.TemporaryFile()
        self.process = subprocess.Popen([adapter(client), mode, json.dumps({"timeout_ms": PATIENT_MS, **options})],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, bufsize=0)

    def read_log(self):
        return os.pread(self.log.fileno(), 16000, 0).decode(errors="replace")

    def read(self):
        is_ready = select.select([self.process.stdout], [], [], ANSWER_S_MAX)[0]
        line = is_ready and self.process.stdout.readline()
        assert line, f"the adapter has printed nothing; its log:\n{self.read_log()}"
        return json.loads(line)

    def ask(self, call):
        self.process.stdin.write(json.dumps(call).encode() + b"\n")
        return self.read()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.log, self.process:
            self.process.stdin.close()
            try:
                status = self.process.wait(ANSWER_S_MAX)
            finally:
                self.process.kill()
            assert status == 0, f"the adapter has ended with status {status}; its log:\n{self.read_log()}"
