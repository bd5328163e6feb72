"""One application process of applications.py: checks one request at a time, through a client library on its defaults.

    application_client.py headroom|plain|redis ADDRESSES REQUESTS NUMBER COUNT

It sends every COUNT-th request of the file, from the NUMBER-th on. Each line of standard input ends an interval, whose
figures it prints as JSON. `plain` is our client without direct routing and remembered denials."""
import functools
import importlib
import itertools
import json
import pathlib
import queue
import sys
import threading
import time
from collections.abc import Callable

Check = Callable[[dict[str, str]], tuple[bool, bool]]  # allowed, degraded


def headroom_check(addresses: list[str], **options: bool) -> Check:
    client = importlib.import_module("headroom").Client(addresses, **options)

    def check(attributes: dict[str, str]) -> tuple[bool, bool]:
        decision = client.check(attributes)
        return decision.allowed, decision.degraded or decision.failure is not None
    return check


def redis_check(addresses: list[str]) -> Check:
    client = importlib.import_module("redis").Redis.from_url(f"redis://{addresses[0]}")
    script = client.register_script(pathlib.Path(__file__).with_name("everyday.lua").read_text())
    numbers = (100_000, 600, 10**9, int(time.time() + 30 * 86400) * 1000, 0.1, 10**7)
    return lambda attributes: (script([attributes["api_key"], attributes["org"], "all"], numbers)[0] == 1, False)


def queue_lines(lines: queue.SimpleQueue[str]) -> None:
    for line in sys.stdin:
        lines.put(line)


def main(library: str, addresses: str, path: str, number: str, count: str) -> None:
    plain_check = functools.partial(headroom_check, direct=False, remember_denials=False)
    libraries: dict[str, Callable[[list[str]], Check]] = {
        "headroom": headroom_check, "plain": plain_check, "redis": redis_check}
    check = libraries[library](addresses.split(","))
    with open(path) as file:
        requests = [json.loads(line)["attributes"] for line in itertools.islice(file, int(number), None, int(count))]
    ends: queue.SimpleQueue[str] = queue.SimpleQueue()
    threading.Thread(target=queue_lines, args=(ends,), daemon=True).start()
    latencies_us: list[int] = []
    denied = degraded = 0
    for attributes in itertools.cycle(requests):
        began = time.perf_counter_ns()
        is_allowed, is_degraded = check(attributes)
        latencies_us.append((time.perf_counter_ns() - began) // 1000)
        denied += not is_allowed
        degraded += is_degraded
        if not ends.empty():
            ends.get()
            print(json.dumps({"latencies_us": latencies_us, "denied": denied, "degraded": degraded}), flush=True)
            latencies_us, denied, degraded = [], 0, 0


if __name__ == "__main__":
    main(*sys.argv[1:])
