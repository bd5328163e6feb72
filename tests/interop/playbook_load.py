"""Customers who spend far less than their quotas, through the Python client. test_playbook.py runs it.

It prints a line once all have spent, and goes on until its input ends. Then it compares the nodes' counts with its
own ledger, and prints the result as JSON.

    python3 playbook_load.py REGION..."""
import collections
import itertools
import json
import pathlib
import select
import ssl
import sys
import time

import headroom_client as headroom

QUOTA = 100_000  # as in test_playbook.py
KINDS = ("regional", "loose", "strict")
CUSTOMERS = [f"c{i}" for i in range(10)]
PAUSE_S = 0.02
SETTLE_S_MAX = 60


def connect(region, role):
    profile = pathlib.Path("prod/clients", region, role)
    return headroom.Client((profile / "nodes").read_text().strip(), token=(profile / "token").read_text().strip(),
                           tls=ssl.create_default_context(cafile=profile / "ca.pem"), fail="raise")


class Ledger:
    def __init__(self, regions):
        self.clients = {region: connect(region, "check") for region in regions}
        self.spent = collections.Counter()
        self.degraded = collections.Counter()  # such a request may be counted twice, or although it was denied
        self.requests, self.failures = 0, []
        self.admitted = collections.Counter()  # requests, by kind and region

    @staticmethod
    def key(kind, customer, region):
        return kind, customer, region if kind == "regional" else None

    def spend(self, kind, customer, region, cost=1):
        decision = self.clients[region].check({kind: customer}, cost=cost)
        self.spent[self.key(kind, customer, region)] += cost * decision.allowed
        self.degraded[self.key(kind, customer, region)] += cost * decision.degraded
        return decision

    def request(self, kind, customer, region):
        """A strict quota must deny while its owner is silent, as a busy machine can make it."""
        self.requests += 1
        try:
            decision = self.spend(kind, customer, region)
            self.admitted[kind, region] += decision.allowed
            if not (decision.allowed and decision.limits or kind == "strict" and decision.degraded):
                self.failures.append(f"{kind} {customer} in {region}: {decision}")
        except headroom.Error as error:
            self.failures.append(f"{kind} {customer} in {region}: {error!r}")

    def wrong_counts(self):
        """Only spending all of a strict quota shows what its regions hold."""
        wrong = []
        for kind, customer, region in itertools.product(KINDS, CUSTOMERS, self.clients):
            key = self.key(kind, customer, region)
            [row] = self.clients[region].call("check", attributes={kind: customer}, peek=True)["limits"]
            if kind == "strict":
                self.spend(kind, customer, region, max(1, row.get("region_remaining", row["remaining"])))
            left = QUOTA - self.spent[key]
            if not left - self.degraded[key] <= (0 if kind == "strict" else row["remaining"]) <= left:
                wrong.append(f"{kind} {customer} in {region} has spent {self.spent[key]}: {row}")
        return wrong


def main():
    ledger = Ledger(sys.argv[1:])
    turns = list(itertools.product(CUSTOMERS, KINDS, sys.argv[1:]))
    for customer, kind, region in turns:
        assert ledger.spend(kind, customer, region, 1000).allowed, (kind, customer, region)
    print("spending", flush=True)
    for customer, kind, region in itertools.cycle(turns):
        ledger.request(kind, customer, region)
        if select.select([sys.stdin], [], [], PAUSE_S)[0]:
            break

    ledger.failures += [f"{kind} in {region} has admitted nothing"
                        for kind, region in itertools.product(KINDS, ledger.clients)
                        if not ledger.admitted[kind, region]]
    degraded = sum(ledger.degraded.values())
    end = time.monotonic() + SETTLE_S_MAX
    while ledger.wrong_counts() and time.monotonic() < end:
        time.sleep(0.5)
    time.sleep(1)  # for a loan that would exceed a quota
    print(json.dumps({"requests": ledger.requests, "degraded": degraded, "failures": ledger.failures,
                      "wrong": ledger.wrong_counts()}))


if __name__ == "__main__":
    main()
