"""What a node says at /metrics, under the eyes of Prometheus' own tool: `promtool check metrics` has nothing to say.

    python3 promtool.py BUILD"""
import os
import pathlib
import subprocess
import sys
import tempfile

import programs

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "system", "region"))
import cluster  # noqa: E402  its folder is known only now
import rpc
import scrape

LIMITS = """limits:
  - {name: key-rps, key: [api_key], algorithm: token_bucket, rate: 5/s, burst: 5}
  - {name: all-day, algorithm: quota, quota: 1000/day, durability: reserved}
  - {name: export, when: {route: export}, algorithm: concurrency, slots: 2, ttl: 1m}
"""


def use(client):
    """A bit of all that is counted: what is allowed, denied, wrong, and repeated; and a lease."""
    for _ in range(8):
        client.ask("check", attributes={"api_key": "k1"})
    client.ask("check", attributes={"api_key": "k2", "route": "export"}, id="once")
    client.ask("check", attributes={"api_key": "k2", "route": "export"}, id="once")
    client.ask("check", attributes={"api_key": "k3"}, peek=True)
    try:
        client.ask("check", attributes={})
    except rpc.Refused:
        pass


def metrics(build, folder):
    with cluster.Cluster(build, folder, LIMITS, size=1) as region:
        node = region.start().nodes[0]
        use(node.client())
        return scrape.text(node).encode()


def main():
    build = pathlib.Path(sys.argv[1]).resolve()
    promtool = programs.debian("prometheus", ["prometheus"]) / "usr/bin/promtool"
    with tempfile.TemporaryDirectory() as folder:
        text = metrics(build, pathlib.Path(folder))
    assert b"headroom_decisions_total" in text, text.decode()
    checked = subprocess.run([promtool, "check", "metrics"], input=text, capture_output=True, check=False)
    said = (checked.stdout + checked.stderr).decode().strip()
    if checked.returncode != 0 or said:
        sys.exit(f"promtool ({checked.returncode}):\n{said}")
    print(f"promtool: {text.count(b'# TYPE')} metrics, nothing to say")


if __name__ == "__main__":
    main()
