"""Spent and stored quotas on a region of real nodes: how to create them, and how to count those that have reopened."""
import contextlib
import time
from collections.abc import Iterable, Sequence
from typing import Any

import case
import cluster

QUOTA = 10
LIMITS = case.limits_file(f"name: periodic, key: [periodic], quota: {QUOTA}/year",
                          f"name: reserved, key: [reserved], quota: {QUOTA}/year, durability: reserved",
                          f"name: strict, key: [strict], quota: {QUOTA}/year, scope: global")
BATCH = 200
MERGE_S_MAX = 30

Key = tuple[str, int]  # a limit and a customer


def keys(count: int, limits: Iterable[str] = ("periodic",)) -> list[Key]:
    return [(limit, customer) for limit in limits for customer in range(count)]


def ask_all(node: cluster.Node, method: str, asked: Sequence[Key], **params: Any) -> list[Any]:
    """For each key, a result or an rpc.Refused."""
    calls = [(method, {"attributes": dict([key]), **params}) for key in asked]
    with contextlib.closing(node.client()) as client:
        return [answer for i in range(0, len(calls), BATCH) for answer in client.ask_all(calls[i:i + BATCH])]


def total(nodes: Iterable[cluster.Node], section: str, field: str) -> int:
    return sum(node.ask("status")[section][field] for node in nodes)


def problems(node: cluster.Node) -> dict[str, Any]:
    return {problem["kind"]: problem for problem in node.ask("status")["problems"]}


def await_stored(nodes: Sequence[cluster.Node]) -> None:
    cluster.until("all is stored", lambda: total(nodes, "store", "lag_ms") == 0)


def await_rest(region: cluster.Cluster) -> None:
    """Waits until the running nodes share the partitions under a map that no longer changes."""
    nodes = region.running()

    def is_at_rest() -> bool:
        before = total(nodes, "cluster", "charter")
        time.sleep(0.7)  # longer than the leader waits between two maps
        return total(nodes, "cluster", "charter") == before and region.is_settled(nodes)
    cluster.until("the region is at rest", is_at_rest)


def start(region: cluster.Cluster) -> None:
    cluster.start_all(region.nodes)
    await_rest(region)


def spend(node: cluster.Node, spent: Sequence[Key]) -> None:
    """A node that fills quickly refuses new keys until it has dropped some copies."""
    left = list(spent)

    def spend_rest() -> bool:
        answers = dict(zip(left, ask_all(node, "check", left, cost=QUOTA, detail=False)))
        left[:] = [key for key in left if "RESOURCE_EXHAUSTED" in str(answers[key])]
        decided = [answers[key] for key in answers.keys() - left]
        assert case.admitted(decided) == len(decided), "an unspent quota was denied"
        return not left
    cluster.until("all quotas have room", spend_rest)


def undenied(node: cluster.Node, asked: Sequence[Key], peek: bool) -> dict[Key, Any]:
    """The answers other than a denial by the counter's owner."""
    return {key: answer for key, answer in zip(asked, ask_all(node, "check", asked, peek=peek, detail=False))
            if not isinstance(answer, dict) or answer["allowed"] or "degraded" in answer}


def assert_spent(region: cluster.Cluster, spent: Sequence[Key]) -> None:
    """Gives the merges time, during which nothing is charged. Then each customer's next check must be denied."""
    await_rest(region)
    node, end = region.running()[0], time.monotonic() + MERGE_S_MAX
    waiting = spent
    while (waiting := list(undenied(node, waiting, peek=True))) and time.monotonic() < end:
        time.sleep(2)
    wrong = undenied(node, spent, peek=False)
    assert not wrong, (f"{len(wrong)} of {len(spent)} spent quotas are not denied, such as {list(wrong.items())[:2]}; "
                       f"problems: { {one.name: list(problems(one)) for one in region.running()} }")


def await_receipts(region: cluster.Cluster) -> None:
    cluster.until("no counters are retained, and usage is complete", lambda: not any(
        problems(node).keys() & {"counters_retained", "usage_incomplete"} for node in region.running()))
