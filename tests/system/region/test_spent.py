"""A `reserved` and `deny` quota loses no charge and is never exceeded, however its nodes are starved.

With --long, the faults go on until 300,000 checks have been admitted."""
import collections
import concurrent.futures
import contextlib
import itertools
import random
import threading
import time

import case
import cluster

QUOTA = 200
NAMES = ("user", "team", "org")  # a customer's three counters mostly have different owners
LIMITS = case.limits_file(*(f"name: {name}, key: [customer], quota: {QUOTA}/year, durability: reserved, "
                            "on_unavailable: deny" for name in NAMES))
CALLERS = 6
CUSTOMERS_AT_ONCE = 20
CHECKS_AT_ONCE = 40
PAUSES = 25

Figure = collections.namedtuple("Figure", "customer admitted used accuracy")


class Starved(case.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.region(LIMITS, counters="1M").start()
        self.admitted = collections.Counter()  # by customer, as callers were told
        self.sent = []  # (customer, Unix milliseconds) of each try
        self.lock = threading.Lock()

    def ask(self, pool, dice, requests):
        """Counts the admissions, and returns the answers. After an error, a check is sent again with its id."""
        answers = {}

        def attempt():
            left = [i for i in range(len(requests)) if i not in answers]
            self.sent += [(requests[i]["attributes"]["customer"], 1000 * time.time()) for i in left]
            got = pool.ask_all([(dice.randrange(3), "check", requests[i]) for i in left])
            answers.update((i, one) for i, one in zip(left, got) if isinstance(one, dict))
            return len(answers) == len(requests)
        cluster.until("each check is answered", attempt)
        with self.lock:
            self.admitted.update(requests[i]["attributes"]["customer"] for i in answers if answers[i]["allowed"])
        return [answers[i] for i in range(len(requests))]

    def call(self, name, is_over):
        """Spends the quotas of a few customers at a time, each until it is denied.

        A degraded denial may have been charged, which could hide a lost charge. So those are sent again at the end."""
        dice, ids = random.Random(f"{case.OPTIONS.seed} {name}"), itertools.count()
        new = (f"{name} {i}" for i in itertools.count())
        customers, degraded = list(itertools.islice(new, CUSTOMERS_AT_ONCE)), []
        with contextlib.closing(cluster.Pool(self.cluster.nodes)) as pool:
            while not is_over.is_set():
                requests = [case.check({"customer": one}, id=f"{name} {next(ids)}", detail=False)
                            for one in dice.choices(customers, k=CHECKS_AT_ONCE)]
                for request, answer in zip(requests, self.ask(pool, dice, requests)):
                    customer = request["attributes"]["customer"]
                    if "degraded" in answer and not answer["allowed"]:
                        degraded.append(request)
                    elif not answer["allowed"] and customer in customers:
                        customers[customers.index(customer)] = next(new)
            for first in range(0, len(degraded), CHECKS_AT_ONCE):
                self.ask(pool, dice, degraded[first:first + CHECKS_AT_ONCE])

    def starve_under_load(self, name):
        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(CALLERS) as threads:
            callers = [threads.submit(self.call, f"{name} {i}", is_over) for i in range(CALLERS)]
            try:
                for _ in range(PAUSES):
                    time.sleep(self.dice.uniform(0.05, 0.2))
                    node = self.dice.choice(self.cluster.nodes)
                    node.pause()
                    time.sleep(self.dice.uniform(0.02, 0.3))
                    node.resume()
            finally:
                is_over.set()
        for caller in callers:
            caller.result()

    def usage(self):
        """Each customer's rows, once no node has anything left to tell an owner and no figure is pending."""
        nodes, customers = self.cluster.nodes, list(self.admitted)

        def read():
            if any(node.ask("status")["cluster"].get("fallback_pending") for node in nodes):
                return None
            with contextlib.closing(cluster.Pool(nodes)) as pool:
                answers = pool.ask_all([(0, "usage", {"attributes": {"customer": one}}) for one in customers])
            return all(isinstance(one, dict) and all(row.get("accuracy") != "pending" for row in one["limits"])
                       for one in answers) and answers
        self.cluster.settle()
        return dict(zip(customers, (answer["limits"] for answer in cluster.until("the journals are empty", read))))

    def excess_bounds(self):
        """By customer: the checks sent during incidents, and what a failover may find preallocated."""
        incidents = self.cluster.nodes[0].ask("incidents")["incidents"]
        exposed = collections.Counter(customer for customer, sent_ms in self.sent
                                      if any(one["start_ms"] <= sent_ms <= one["end_ms"] for one in incidents))
        return exposed + collections.Counter(dict.fromkeys(self.admitted, QUOTA // 8))

    def test_no_charge_is_lost_after_a_crash_and_pauses(self):
        total = 0
        for turn in itertools.count():
            self.admitted.clear()
            self.sent.clear()
            node = self.dice.choice(self.cluster.nodes)
            node.kill()
            self.cluster.settle()
            node.start()
            self.cluster.settle()
            self.starve_under_load(f"turn {turn}")
            figures = [Figure(customer, self.admitted[customer], row["used"], row.get("accuracy", "exact"))
                       for customer, rows in self.usage().items() for row in rows]
            total += self.admitted.total()
            print(f"{total} admitted; of {len(figures)} counters in this turn, "
                  f"{sum(one.used > one.admitted for one in figures)} count more than callers were told", flush=True)
            self.assertEqual([one for one in figures if one.admitted > min(one.used, QUOTA)], [])
            bounds = self.excess_bounds()
            self.assertEqual({one.accuracy for one in figures}, {"brief"})  # the crash is in this period
            self.assertEqual([one for one in figures if one.used - one.admitted > bounds[one.customer]], [])
            if total >= self.times(1, 300_000):
                break


if __name__ == "__main__":
    case.main()
