"""Customers with a regional, a loose and a strict quota each, and an account of what they were admitted."""
import collections
import contextlib
import itertools
import secrets
import threading
import time

import deployment  # noqa: F401  it puts the other modules on the path
import cluster
import rpc
from background import background

QUOTA = 1000
KINDS = ("regional", "loose", "strict")
LIMITS = f"""limits:
  - {{name: regional, key: [regional], quota: {QUOTA}/month}}
  - {{name: loose, key: [loose], quota: {QUOTA}/month, scope: global, cap: loose}}
  - {{name: strict, key: [strict], quota: {QUOTA}/month, scope: global}}
"""
LOAD_PAUSE_S = 0.02


class Customers:
    """Each kind of quota has an attribute of its own, so that a request charges one counter.

    `spent` has the admitted units of each (kind, customer, region); the region is None but for regional quotas.
    `closed` names regions that get no requests."""

    def __init__(self, where, count=20, kinds=KINDS):
        self.where = where
        self.kinds = kinds
        self.counters = [(kind, f"c{i}") for i in range(count) for kind in kinds]
        self.spent = collections.Counter()
        self.closed = set()
        self.denied = []  # under load: (kind, customer, answer)
        self.admitted_kinds = set()  # under load
        self.turn = itertools.count()

    def regions(self):
        return [region for region in self.where.regions() if region not in self.closed]

    @staticmethod
    def key(kind, customer, region):
        return kind, customer, region if kind == "regional" else None

    def ask(self, region, kind, customer, **params):
        """One check, which moves on to another node with the same id as the client libraries do."""
        params = {"attributes": {kind: customer}, **params}
        if not params.get("peek"):
            params["id"] = secrets.token_hex(8)

        def answer():
            nodes = self.where.of(region)
            try:
                return nodes and nodes[next(self.turn) % len(nodes)].ask("check", **params)
            except rpc.Refused as error:
                assert "UNAVAILABLE" in str(error) or "DEADLINE_EXCEEDED" in str(error), error
            except OSError:
                pass
            return None

        return cluster.until(f"{region} answers", answer)

    def charge(self, region, kind, customer, cost):
        answer = self.ask(region, kind, customer, cost=cost)
        if answer["allowed"] and answer["limits"]:
            self.spent[self.key(kind, customer, region)] += cost
        return answer

    def spend_half(self):
        """In equal parts at all open regions."""
        regions = self.regions()
        for (kind, customer), region in itertools.product(self.counters, regions):
            answer = self.charge(region, kind, customer, QUOTA // 2 // (1 if kind == "regional" else len(regions)))
            assert answer["allowed"] and "degraded" not in answer, (region, kind, customer, answer)

    @contextlib.contextmanager
    def load(self):
        """Meanwhile all customers spend single units in all open regions, far below their quotas."""
        is_over, admitted_kinds = threading.Event(), set()

        def run():
            for kind, customer in itertools.cycle(self.counters):
                for region in self.regions():
                    answer = self.charge(region, kind, customer, 1)
                    if answer["allowed"]:
                        admitted_kinds.add(kind)
                    else:
                        self.denied.append((kind, customer, answer))
                if is_over.wait(LOAD_PAUSE_S) and kind == self.kinds[-1]:
                    return

        with background(run, stop=is_over):
            yield
        assert admitted_kinds, "the load had no admission"
        self.admitted_kinds |= admitted_kinds

    def assert_none_denied(self):
        """Leaves out strict quotas whose owner was silent: they must deny, as a busy machine can make them."""
        denied = [one for one in self.denied if one[0] != "strict" or "degraded" not in one[2]]
        assert not denied, f"{len(denied)} honest requests were denied, such as {denied[:3]}"
        assert self.admitted_kinds == set(self.kinds), f"the load had admissions only of {self.admitted_kinds}"

    def count(self, lost=0):
        """Requires that every customer has exactly the rest of each quota, less at most `lost` units. This uses the
        strict quotas up, since only spending shows what all regions hold."""
        self.wait_for("regional and loose quotas have what is left", lambda: self.wrong_remainders(lost))
        self.wait_for("the rest of the strict quotas can be spent", lambda: self.drain_strict(lost, only_short=True))
        self.drain_strict(lost)
        time.sleep(1)  # for a loan that would exceed a quota
        self.drain_strict(lost)
        over = {key: units for key, units in self.spent.items() if units > QUOTA}
        assert not over, f"admitted beyond the quota of {QUOTA}: {over}"

    @staticmethod
    def wait_for(what, find_wrong):
        end = time.monotonic() + cluster.SETTLE_S_MAX / 2
        while wrong := find_wrong():
            assert time.monotonic() < end, f"not true: {what}; {len(wrong)} are wrong, such as {wrong[:5]}"
            time.sleep(0.2)

    def wrong_remainders(self, lost):
        wrong = []
        for (kind, customer), region in itertools.product(self.counters, self.regions()):
            if kind != "strict":
                left = QUOTA - self.spent[self.key(kind, customer, region)]
                rows = self.ask(region, kind, customer, peek=True)["limits"]
                if not rows or not left - lost <= rows[0]["remaining"] <= left:
                    wrong.append(f"{kind} {customer} in {region} should have {left}: {rows}")
        return wrong

    def drain_strict(self, lost, only_short=False):
        """A loan between the peek and the charge leaves units for the next call."""
        short = []
        for customer in (customer for kind, customer in self.counters if kind == "strict"):
            if only_short and self.spent["strict", customer, None] >= QUOTA - lost:
                continue
            for region in self.regions():
                rows = self.ask(region, "strict", customer, peek=True)["limits"]
                self.charge(region, "strict", customer, max(1, rows[0].get("region_remaining", rows[0]["remaining"])))
            if self.spent["strict", customer, None] < QUOTA - lost:
                degraded = sum(one[:2] == ("strict", customer) and "degraded" in one[2] for one in self.denied)
                short.append(f"{customer} got {self.spent['strict', customer, None]}, and {degraded} degraded denials")
        return short
