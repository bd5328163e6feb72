"""A load of charges, refunds and resets, with the usage that each customer must have.

Most counts fall from one change to the next, so a merge with an older copy would show."""
import contextlib
import itertools
import threading
from collections.abc import Iterator, Sequence

import case
import cluster
import quotas
from background import background

RULES = {"periodic": "", "reserved": ", durability: reserved", "strict": ", scope: global"}
LIMITS = case.limits_file(*(f"name: {name}, key: [{name}], quota: 1M/year{rule}" for name, rule in RULES.items()))
CUSTOMERS = 80
FIRST_CHARGE = 10_000
KEYS_AT_ONCE = 12
PAUSE_S = 0.05


class Ledger:
    def __init__(self, region: cluster.Cluster) -> None:
        self.region = region
        self.keys = quotas.keys(CUSTOMERS, RULES)
        self.used = dict.fromkeys(self.keys, FIRST_CHARGE)
        self.turns = itertools.cycle(self.keys)
        answers = quotas.ask_all(region.nodes[0], "check", self.keys, cost=FIRST_CHARGE)
        assert case.admitted(answers) == len(self.keys)
        quotas.await_stored(region.nodes)

    def next_change(self, key: quotas.Key) -> tuple[str, dict[str, object]]:
        """Books a change and returns its call. Of four customers, one is charged, one is reset, and two get refunds."""
        limit, customer = key
        params = {"attributes": {limit: customer}}
        if customer % 4 == 0 or self.used[key] == 0:
            self.used[key] += 5
            return "check", {**params, "cost": 5}
        if customer % 4 == 1:
            self.used[key] = 0
            return "reset", {**params, "limits": [limit]}
        self.used[key] -= 1
        return "refund", {**params, "cost": 1}

    def verify(self, client: cluster.Client, keys: Sequence[quotas.Key]) -> set[str]:
        """Compares the figures, and returns their classes of accuracy."""
        answers = client.ask_all([("usage", {"attributes": dict([key])}) for key in keys])
        wrong = [(key, self.used[key], answer) for key, answer in zip(keys, answers)
                 if not isinstance(answer, dict) or answer["limits"][0]["used"] != self.used[key]]
        assert not wrong, f"{len(wrong)} of {len(keys)} figures differ from the ledger, such as {wrong[:3]}"
        return {answer["limits"][0].get("accuracy", "exact") for answer in answers}

    def change(self, client: cluster.Client, is_over: threading.Event) -> int:
        """Returns the number of changes. Each figure is read first, because a reset would hide a wrong one."""
        count = 0
        while not is_over.wait(PAUSE_S):
            keys = list(itertools.islice(self.turns, KEYS_AT_ONCE))
            self.verify(client, keys)
            calls = [self.next_change(key) for key in keys]
            for call, answer in zip(calls, client.ask_all(calls)):
                is_done = isinstance(answer, dict) and answer.get("allowed", True) and "degraded" not in answer
                assert is_done, (call, answer)
            count += len(calls)
        return count

    @contextlib.contextmanager
    def moving(self, node: cluster.Node) -> Iterator[None]:
        """For a block that starts or stops the node. The load goes to another node until the region is at rest.
        Then every figure must be right and unmarked."""
        entry = next(other for other in self.region.running() if other is not node)
        held, is_over = quotas.total([entry], "cluster", "partitions_held"), threading.Event()
        with contextlib.closing(entry.client()) as client:
            with background(self.change, client, is_over, stop=is_over) as changes:
                yield
                quotas.await_rest(self.region)
            assert changes.result() > 0, "there was no load"
            assert quotas.total([entry], "cluster", "partitions_held") != held, "no partition has moved"
            cluster.until("no figure is pending", lambda: "pending" not in self.verify(client, self.keys))
            classes = self.verify(client, self.keys)
            assert classes == {"exact"}, (classes, entry.ask("incidents"))
