"""A node starts on a store that takes no writes. It may serve only if a later start can tell that usage was lost.

    python3 unwritable.py BUILD"""
import os
import subprocess
import sys
import tempfile

from node import STOP_S_MAX, Node

LIMITS = "limits: [{name: calls, key: [customer], quota: 1M/year}]"
ANN = {"customer": "ann"}


def start_without_writes(node):
    """A file size limit of 0 fails every write, also within a file. Returns its first line and its log."""
    command = ["sh", "-c", 'trap "" XFSZ; ulimit -f 0; exec "$@"', "sh", node.program, "--dev", "--data", node.data,
               "--limits", node.limits, "--rpc", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        line = process.stdout.readline()
        process.kill()
        return line, process.communicate(timeout=STOP_S_MAX)[1]


def usage(node):
    row = node.client().ask("usage", attributes=ANN)["limits"][0]
    return row["used"], row.get("accuracy", "exact")


def check(node):
    node.start()
    assert node.client().ask("check", attributes=ANN, cost=8)["allowed"]
    node.stop()
    line, log = start_without_writes(node)
    assert line == "" and "cannot write to the store" in log, line + log
    node.start()
    assert usage(node) == (8, "exact")

    node.kill()
    line, log = start_without_writes(node)
    assert line.startswith("headroomd: rpc"), log
    node.start()
    assert usage(node) == (8, "brief")


def main():
    with tempfile.TemporaryDirectory() as folder:
        node = Node(sys.argv[1], os.path.join(folder, "data"), LIMITS)
        try:
            check(node)
        finally:
            node.kill()


if __name__ == "__main__":
    main()
