"""A node starts on a store that takes no writes. It may serve only if a later start can tell that usage was lost.

    python3 unwritable.py BUILD"""
import subprocess
import sys
import tempfile

from node import Node

LIMITS = "limits: [{name: calls, key: [customer], quota: 1M/year}]"
READY = "event=ready"
ANN = {"customer": "ann"}


def start_without_writes(node):
    """A file size limit of 0 fails every write, also within a file. Returns its log until it is ready or ends."""
    command = ["sh", "-c", 'trap "" XFSZ; ulimit -f 0; exec "$@"', "sh", node.cluster.program, "--config", node.file]
    log = ""
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        while READY not in log and (line := process.stderr.readline()):
            log += line
        process.kill()
    return log


def usage(node):
    row = node.client().ask("usage", attributes=ANN)["limits"][0]
    return row["used"], row.get("accuracy", "exact")


def check(node):
    node.start()
    assert node.client().ask("check", attributes=ANN, cost=8)["allowed"]
    node.stop()
    log = start_without_writes(node)
    assert READY not in log and "cannot write to the store" in log, log
    node.start()
    assert usage(node) == (8, "exact")

    node.kill()
    log = start_without_writes(node)
    assert READY in log, log
    node.start()
    assert usage(node) == (8, "brief")


def main():
    with tempfile.TemporaryDirectory() as folder:
        node = Node(sys.argv[1], folder, LIMITS)
        try:
            check(node)
        finally:
            node.kill()


if __name__ == "__main__":
    main()
