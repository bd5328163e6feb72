"""Whether reloading a list of a million addresses holds up requests. One client asks a node without pause, during
reloads and for as long between them. Prints how long a reload takes to have effect, and the slowest answers.

    python3 bench/list_reload.py BUILD"""
import importlib
import ipaddress
import pathlib
import random
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "system" / "region"))
cluster = importlib.import_module("cluster")  # the tests', which a type checker would take for bench/cluster.py

ENTRIES = 1_000_000
ROUNDS = 7
RELOAD_S_MAX = 60
# What the published figures were measured with.
SETTINGS = {"omit": cluster.ALL_SECURITY, "doors": ["rpc"], "deadline": "20ms"}
LIMITS = """\
lists: {bad: {file: bad.txt}}
rules: [{name: bad, when: {ip: {in: bad}}, action: deny}]
limits: [{name: per-ip, key: ip, rate: 1G/s}]
"""


def watch(is_allowed: Callable[[str], bool], value: str, seconds: float) -> tuple[float, float]:
    """Asks until the value is denied or the time is over. Returns how long that took, and the slowest answer."""
    begin = last = time.monotonic()
    slowest, allowed = 0.0, True
    while allowed and last < begin + seconds:
        allowed = is_allowed(value)
        now = time.monotonic()
        slowest, last = max(slowest, now - last), now
    return last - begin, slowest


def show(what: str, seconds: list[float]) -> None:
    print(f"{what}: {statistics.median(seconds) * 1000:.1f} ms ({min(seconds) * 1000:.1f}-{max(seconds) * 1000:.1f})")


def main() -> None:
    dice = random.Random(1)
    reloads, during, between = [], [], []
    with (tempfile.TemporaryDirectory() as folder,
          cluster.Cluster(sys.argv[1], folder, LIMITS, size=1, **SETTINGS) as region):
        path = pathlib.Path(folder, "bad.txt")
        path.write_text("".join(f"{ipaddress.IPv4Address(dice.getrandbits(32))}\n" for _ in range(ENTRIES)))
        node = region.start().nodes[0]
        client = node.client()

        def is_allowed(value: str) -> bool:
            return bool(client.ask("check", attributes={"ip": value})["allowed"])

        for turn in range(ROUNDS):
            with path.open("a") as file:
                file.write(f"new-{turn}\n")
            node.process.send_signal(signal.SIGHUP)
            seconds, slowest = watch(is_allowed, f"new-{turn}", RELOAD_S_MAX)
            if seconds >= RELOAD_S_MAX:
                sys.exit("the reload had no effect")
            reloads.append(seconds)
            during.append(slowest)
            between.append(watch(is_allowed, "unlisted", seconds)[1])
    show("from the signal until a new entry denies", reloads)
    show("slowest answer during a reload", during)
    show("slowest answer between reloads", between)


if __name__ == "__main__":
    main()
