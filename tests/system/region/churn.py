"""Keys that come and go under every kind of limit, for the soak. Once they are gone, their memory must be free."""
import collections
import contextlib
import secrets
import time

import scrape

KEYS, KEY_LIFE_S = 4, 2  # of each limit at a time
FEW_KEYS = 50
ID_TTL_MS = 3000  # as the client libraries send it
NODES_WITH_A_COUNTER = 4  # its owner and its standby, in each region

ALGORITHMS = {
    "bucket": "rate: 4/2s",
    "gcra": "algorithm: gcra, rate: 4/2s",
    "leaky": "algorithm: leaky_bucket, rate: 4/2s, burst: 4",
    "fixed": "algorithm: fixed_window, rate: 4/2s",
    "sliding": "algorithm: sliding_window, rate: 4/2s",
    "log": "algorithm: sliding_log, rate: 4/2s",
    "slots": "slots: 4, ttl: 3s",
    "retries": "algorithm: retry_budget, retry_when: {retry: again}, window: 2s",
    "penalty": "rate: 4/2s, penalty: {within: 5s, steps: [{after: 2, do: block, for: 3s}]}",
    "hourly": "quota: 4/hour",
}
SCOPES = {"regional": "scope: region", "loose": "scope: global, cap: loose", "strict": "scope: global"}
FIELDS = {f"{scope}_{kind}": f"{fields}, {SCOPES[scope]}" for scope in SCOPES for kind, fields in ALGORITHMS.items()
          if scope != "strict" or kind not in ("log", "retries")}
FIELDS |= {"regional_first_use": "algorithm: fixed_window, rate: 4/2s, starts: first_use",
           "regional_reserved": "rate: 4/2s, durability: reserved"}
LIMITS = "".join(f"  - {{name: {name}, key: [{name}], {fields}}}\n" for name, fields in FIELDS.items())

# The sizing page says that these counters are never freed once they have borrowed. So their keys come back.
NEVER_FREED = ("strict_sliding", "strict_slots")
# These counters outlive the soak, so they get fewer keys.
HOURLY = tuple(f"{scope}_hourly" for scope in SCOPES)
UNDONE_FIELDS = ("released", "refunded")
# No key that lasts has an entry in these.
EMPTIED_POOLS = ("leases", "log_blocks", "replies", "reply_bytes")


def new_id():
    return {"id": secrets.token_hex(8), "id_ttl_ms": ID_TTL_MS}


def keys_now(limit):
    """All regions use the same keys at the same time."""
    generation = int(time.monotonic() / KEY_LIFE_S)
    if limit in HOURLY:
        return [generation]
    numbers = range(generation * KEYS, (generation + 1) * KEYS)
    return [number % FEW_KEYS for number in numbers] if limit in NEVER_FREED else list(numbers)


class Churn:
    """One region's callers. If the regions differ in `repeats`, strict caps have to borrow."""

    def __init__(self, repeats, dice):
        self.repeats, self.dice = repeats, dice
        self.admitted, self.denied = collections.Counter(), collections.Counter()
        self.undone = collections.Counter()  # the true answers to releases and refunds
        self.lasting_keys = collections.defaultdict(set)

    def ask(self, node):
        asked = [(limit, str(key)) for limit in FIELDS for key in keys_now(limit)] * self.repeats
        for limit, key in asked:
            if limit in HOURLY + NEVER_FREED:
                self.lasting_keys[limit].add(key)
        with contextlib.closing(node.client()) as client:
            answers = client.ask_all([("check", {"attributes": {limit: key, "retry": "again"}} | new_id())
                                      for limit, key in asked])
            sequels = []
            for (limit, key), answer in zip(asked, answers, strict=True):
                if isinstance(answer, dict):
                    (self.admitted if answer["allowed"] else self.denied)[limit] += 1
                    sequels += self.sequels(limit, key, answer)
            for answer in client.ask_all(sequels):
                if isinstance(answer, dict):
                    self.undone.update(field for field in UNDONE_FIELDS if answer.get(field))

    def sequels(self, limit, key, answer):
        """Half of the leases are released, and the others expire. Half of the other admissions are refunded."""
        if not answer["allowed"] or self.dice.random() < 0.5:
            return []
        releases = [("release", {"lease": row["lease"]}) for row in answer.get("limits", ()) if "lease" in row]
        return releases or [("refund", {"attributes": {limit: key}, "cost": 1} | new_id())]


def unused_limits(churns):
    for limit in FIELDS:
        admitted = sum(churn.admitted[limit] for churn in churns)
        denied = sum(churn.denied[limit] for churn in churns)
        print(f"{limit}: {admitted} admitted, {denied} denied")
        if admitted == 0 or denied == 0:
            yield f"{limit} has admitted {admitted} and denied {denied}"
    for field in UNDONE_FIELDS:
        if not all(churn.undone[field] for churn in churns):
            yield f"a region has {field} nothing"


def leftovers(nodes, churns):
    """What the nodes still hold for keys that are gone."""
    samples = scrape.Samples(nodes)
    for limit in FIELDS:
        lasting = set().union(*(churn.lasting_keys[limit] for churn in churns))
        allowed = 2 * NODES_WITH_A_COUNTER * len(lasting)  # a global counter also keeps its previous period
        counters = samples.sum("limit_counters", limit=limit)
        if counters > allowed:
            yield f"{limit} has {counters:.0f} counters, and at most {allowed} should be left"
    for node in nodes:
        status = node.ask("status")
        used = {pool["name"]: pool["used"] for pool in status["memory"]["pools"]}
        for pool in EMPTIED_POOLS:
            if used[pool] > 0:
                yield f"{node.region} {node.name} has {used[pool]} {pool}"
        if status["memory"]["refused"] + status["memory"]["evicted"] > 0:
            yield f"{node.region} {node.name} has run out of memory: {status['memory']}"
