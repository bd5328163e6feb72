"""Which node owns a request's counters, by the rules of docs/internals/clients.md's "Direct routing". No I/O."""

import functools
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self

from ._errors import Error
from ._siphash import siphash_first_half
from ._wire import Address

PARTITIONS = 4096
CALLS_PER_QUESTION = 16  # A client that makes few calls needs no connection to every node.
REFRESH_AFTER = 5.0
RETRY_AFTER_MIN, RETRY_AFTER_MAX = 1.0, 30.0
OLD_NODE_AFTER = 300.0
HASHED_BYTES_MAX = 256  # Hashing more would take longer than a forward.


def _text(value: object) -> bytes:
    """A value as the node reads it."""
    if isinstance(value, bytes):
        return value
    return (str(value).lower() if isinstance(value, bool) else str(value)).encode(errors="replace")


@functools.lru_cache(maxsize=4096)
def _hash(hash_key: bytes, text: bytes) -> int:
    return siphash_first_half(hash_key, text) >> 32


def _partition(hash_key: bytes, text: bytes) -> int:
    return _hash(hash_key, text) >> 20


@dataclass(frozen=True, slots=True)
class _Route:
    limit: str
    by: Sequence[str]
    when: Mapping[str, frozenset[int]]
    hash_key: bytes


@dataclass(frozen=True, slots=True)
class _Placement:
    """One node's answer to `placement`."""

    region: str
    owned: bytes
    routes: Sequence[_Route]
    throttle_hash_key: bytes

    @classmethod
    def from_wire(cls, result: Any) -> Self | None:
        """None if the node tells nothing, or nothing that can be used."""
        try:
            routes = [_Route(route["limit"], tuple(map(str, route["by"])),
                             {name: frozenset(hashes) for name, hashes in route["when"].items()},
                             route["hash_key"]) for route in result["routes"]]
            placement = cls(result["region"], result["owned"], routes, result["throttle_hash_key"])
        except (KeyError, TypeError, AttributeError):
            return None
        sizes = [(placement.owned, PARTITIONS // 8), (placement.throttle_hash_key, 16),
                 *((route.hash_key, 16) for route in routes)]
        return placement if all(isinstance(data, bytes) and len(data) == size for data, size in sizes) else None

    def owns(self, partition: int) -> bool:
        return bool(self.owned[partition >> 3] >> (partition & 7) & 1)

    def partition_of(self, method: str, params: Mapping[str, Any]) -> int | None:
        if method == "throttle":
            key = _text(params.get("key"))
            return _partition(self.throttle_hash_key, key) if len(key) <= HASHED_BYTES_MAX else None
        attributes, limits = params.get("attributes"), params.get("limits")
        if not isinstance(attributes, dict) or not isinstance(limits, list | tuple | None):
            return None
        for route in self.routes:
            if self._applies(route, attributes, limits):
                values = [_text(attributes[name]) for name in route.by]
                if sum(map(len, values)) > HASHED_BYTES_MAX:
                    return None
                return _partition(route.hash_key, b"".join(len(one).to_bytes(2, "little") + one for one in values))
        return None

    def shares_region(self, other: Self) -> bool:
        """Two clusters may have a region of the same name, and share no counters. Their hash keys differ."""
        return self.region == other.region and self.throttle_hash_key == other.throttle_hash_key

    def _applies(self, route: _Route, attributes: Mapping[str, object], limits: Sequence[str] | None) -> bool:
        return (all(attributes.get(name) is not None for name in route.by) and (not limits or route.limit in limits)
                and all(self._is_among(attributes.get(name), hashes) for name, hashes in route.when.items()))

    def _is_among(self, value: object, hashes: frozenset[int]) -> bool:
        return (value is not None and len(text := _text(value)) <= HASHED_BYTES_MAX
                and _hash(self.throttle_hash_key, text) in hashes)


class Owners:
    """What each configured node has said that it owns. A node is known only while it answers.

    Threads share it without a lock: no dictionary changes its size, and a lost update costs a forward."""

    def __init__(self, nodes: Sequence[Address], clock: Callable[[], float]) -> None:
        self._clock = clock
        self._placements: dict[Address, _Placement | None] = dict.fromkeys(nodes)
        self._ask_at = dict.fromkeys(nodes, -math.inf)
        self._retry_after = dict.fromkeys(nodes, RETRY_AFTER_MIN)
        self._calls = 0

    def next_to_ask(self) -> Address | None:
        """Counts a call. The caller asks the node that is returned for its placement, and passes that to `learn`."""
        self._calls += 1
        if self._calls % CALLS_PER_QUESTION:
            return None
        node = min(self._ask_at, key=self._ask_at.__getitem__)
        if self._clock() < self._ask_at[node]:
            return None
        self._ask_at[node] = self._clock() + REFRESH_AFTER
        return node

    def learn(self, node: Address, outcome: object) -> None:
        if not isinstance(outcome, Error):
            self._placements[node], self._retry_after[node] = _Placement.from_wire(outcome), RETRY_AFTER_MIN
            return
        self._placements[node] = None
        self._ask_at[node] = self._clock() + (
            OLD_NODE_AFTER if outcome.code == "UNIMPLEMENTED" else self._retry_after[node])
        self._retry_after[node] = min(2 * self._retry_after[node], RETRY_AFTER_MAX)

    def forget(self, node: Address) -> None:
        if self._placements[node]:
            self._placements[node], self._ask_at[node] = None, self._clock() + RETRY_AFTER_MIN

    def find(self, current: Address, method: str, params: Mapping[str, Any]) -> Address | None:
        """The owner, if that is known and is another node than the current one."""
        own = self._placements[current]
        if not own or (partition := own.partition_of(method, params)) is None or own.owns(partition):
            return None
        for node, placement in self._placements.items():
            if placement and placement.owns(partition) and placement.shares_region(own):
                return node
        return None
