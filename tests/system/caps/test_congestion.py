"""Loose caps on a congested link: python3 test_congestion.py BUILD TRIAL

Two regions of three real nodes, whose packets pass the links of `headroom-chaos`. Honest customers in eu change more
counters than the link can report, while others exhaust their limits. docs/internals/chaos.md lists what is judged."""
import collections
import concurrent.futures
import contextlib
import csv
import json
import math
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import cluster
import regions
import wan

TICK_S, ROUND_TRIP_S = 0.1, 0.3
Link = collections.namedtuple("Link", "faults late_s is_too_narrow")  # late_s: what it may add to an urgent report
LOSSY = Link(("delay 150ms", "loss 1%"), 0.2 + ROUND_TRIP_S, False)  # one retransmission
NARROW = Link(("delay 150ms", "bandwidth 1Mbit/s"), 0.2, True)  # the link's queue
Plan = collections.namedtuple("Plan", "link checks_per_s keys load_s agree_s")
PLANS = {
    "short": Plan(NARROW, 6667, 25_000, 17, 60),
    "lossy": Plan(LOSSY, 3333, 200_000, 60, 400),
    "lossy_triple": Plan(LOSSY, 10_000, 200_000, 60, 400),
    "narrow": Plan(NARROW, 3333, 200_000, 60, 400),
    "narrow_triple": Plan(NARROW, 10_000, 200_000, 60, 400),
}

WHOLE = 100_000  # the smallest of the three quotas
QUOTA, BURST, REFILL_PER_S = 1000, 100, 100 / 60
# A customer's three counters have one owner. That saves CPU time, and changes no report.
LIMITS = f"""limits:
  - {{name: small, key: [user], shard_by: user, quota: {WHOLE}/month, scope: global, cap: loose}}
  - {{name: medium, key: [user], shard_by: user, quota: {2 * WHOLE}/month, scope: global, cap: loose}}
  - {{name: large, key: [user], shard_by: user, quota: {4 * WHOLE}/month, scope: global, cap: loose}}
  - {{name: quota, key: [quota], algorithm: quota, quota: {QUOTA}/month, scope: global, cap: loose}}
  - {{name: bucket, key: [bucket], algorithm: token_bucket, rate: 100/m, burst: {BURST}, scope: global, cap: loose}}
"""
QUOTAS_PER_KEY = 3

SPENDERS = [f"spender-{number}" for number in range(500)]
FILLED_S = 5  # of load, after which its first reports have all been due
LAST_S = 3  # the last spender has this long, before the load ends
MEDIAN_S, P99_S, RETURN_S, LATE_S = 1, 2, 10, 5

CALLS_PER_S, CALLING_S, CALLERS = 50, 13, 3  # long enough to exceed QUOTA_MAX if the reports of eu do not arrive
QUOTA_MAX, QUOTA_AIM = 1100, 1030
REPORT_BYTES_MAX, REPORT_BYTES_AIM = 28, 16


def bucket_bound(link):
    """C + E + R (tick + round trip) of docs/internals/caps.md, for two regions."""
    unheard = CALLS_PER_S * (TICK_S + ROUND_TRIP_S / 2 + link.late_s) + BURST / 16
    return math.floor(BURST + unheard + REFILL_PER_S * (TICK_S + ROUND_TRIP_S))


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


class Client(cluster.Pool):
    """Sends checks to the nodes of a region in turn."""

    def __init__(self, nodes, errors):
        super().__init__(nodes)
        self.errors = errors  # gains each error, which is returned as a degraded denial

    def check_all(self, calls, **params):
        """One check for each (attribute, customer)."""
        params["detail"] = False
        answers = self.ask_all([(i % len(self.clients), "check", {"attributes": {attribute: one}, **params})
                                for i, (attribute, one) in enumerate(calls)])
        self.errors += [str(answer) for answer in answers if not isinstance(answer, dict)]
        return [answer if isinstance(answer, dict) else {"allowed": False, "degraded": True} for answer in answers]

    def admitted(self, users, cost=1):
        answers = self.check_all([("user", one) for one in users], cost=cost)
        return [one for one, answer in zip(users, answers) if answer["allowed"]]

    def denied(self, users, cost=1):
        """Those whom the region would deny for the usage that it knows. It spends nothing."""
        answers = self.check_all([("user", one) for one in users], cost=cost, peek=True)
        return {one for one, answer in zip(users, answers) if not answer["allowed"] and "degraded" not in answer}


def quantile(values, fraction):
    return sorted(values)[math.ceil(fraction * len(values)) - 1]


def seconds(value):
    return "never" if value == math.inf else f"{value:.2f} s"


class Trial:
    def __init__(self, build, plan, world):
        self.plan, self.world = plan, world
        self.headroom = os.path.join(build, "headroom")
        self.folder = os.path.dirname(world.file)
        self.honest = [f"user-{number}" for number in range(plan.keys)]
        self.violated, self.errors = [], []

    def judge(self, name, holds, measured):
        print(f"{'held    ' if holds else 'VIOLATED'} {name}: {measured}", flush=True)
        if not holds:
            self.violated.append(name)

    def client(self, region):
        return contextlib.closing(Client(self.world.nodes(region), self.errors))

    def write(self, name, lines):
        path = os.path.join(self.folder, name)
        with open(path, "w", encoding="ascii") as file:
            file.writelines(line + "\n" for line in lines)
        return path

    def command(self, region, *words):
        node = self.world.nodes(region)[0]
        return [self.headroom, *map(str, words), *node.options(), "--timeout", "20s"]

    def usage(self, region, customers):
        """The rows of `headroom usage`: one for each customer and quota."""
        command = self.command(region, "usage", "--keys", self.write("keys", customers), "--attribute", "user",
                               "--csv")
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        rows = list(csv.DictReader(done.stdout.splitlines()))
        assert len(rows) == QUOTAS_PER_KEY * len(customers), (done.stderr, done.stdout[:500])
        return rows

    # --- what the nodes say about late reports ---

    def judge_status_and_usage(self, is_loaded):
        """Near the load's end, both regions must say that reports are late. Once the totals agree, neither may."""
        statuses = {name: [node.ask("status") for node in self.world.nodes(name)] for name in self.world.names}
        rows = self.usage("us", self.honest[::self.plan.keys // 100])
        marked = sum(bool(row["note"]) for row in rows)
        backlog = sum(status["loose"]["backlog"] for status in statuses["eu"])
        measured = f"eu has a backlog of {backlog}; us marks {marked} of {len(rows)} figures"
        ages = {name: max(status["loose"]["links"][0]["report_age_ms"][name] for status in statuses["eu"])
                for name in ("urgent", "high", "medium", "low")}
        late = {name: sum(any(problem["kind"] == "reports_late" for problem in status["problems"]) for status in nodes)
                for name, nodes in statuses.items()}
        measured += f"; nodes that say so: {late}; ages in ms: {ages}"
        if not is_loaded:
            self.judge("no mark at rest", marked == 0 and not any(late.values()), measured)
        elif ages["low"] > 1000 * (LATE_S + 1):
            self.judge("late and marked", marked == len(rows) and all(late.values()), measured)
        else:
            assert not self.plan.link.is_too_narrow, measured
            print(f"skipped: late and marked, since the link keeps up: {measured}", flush=True)

    # --- under load ---

    def spend_at_once(self, begin, end):
        """Each spends a whole quota in eu. Returns how long us took to deny each, and how many spent it again there."""
        step = (end - LAST_S - begin) / len(SPENDERS)
        spent_at, probe_at, delays = {}, {}, dict.fromkeys(SPENDERS, math.inf)
        with self.client("eu") as eu, self.client("us") as us:
            while (now := time.monotonic()) < end:
                due = SPENDERS[len(spent_at):max(0, math.ceil((now - begin) / step))]
                assert eu.admitted(due, WHOLE) == due or self.errors
                spent_at.update(dict.fromkeys(due, now))
                probe_at.update(dict.fromkeys(due, now))
                probed = [one for one, at in probe_at.items() if at <= now]
                for one in us.denied(probed):
                    delays[one] = time.monotonic() - spent_at[one]
                    del probe_at[one]
                # Those that are late anyway are probed less often, so that the probes do not become a load.
                probe_at.update({one: now + (now - spent_at[one]) / 4 for one in probed
                                 if one in probe_at and now - spent_at[one] > P99_S})
                sleep_until(now + 0.05)
            again = us.admitted(SPENDERS, WHOLE)
        return list(delays.values()), again

    def call_steadily(self, region, begin, rounds):
        """Returns when each call that was admitted was sent and answered, by limit and customer."""
        admitted = collections.defaultdict(list)
        made, total = 0, rounds * CALLING_S * CALLS_PER_S
        with self.client(region) as client:
            while made < total:
                sleep_until(begin + made / CALLS_PER_S)
                sent = time.monotonic()
                due = min(total, max(made + 1, math.ceil((sent - begin) * CALLS_PER_S)))  # slow answers lower no rate
                calls = [(limit, f"caller-{call // (CALLING_S * CALLS_PER_S)}-{number}") for call in range(made, due)
                         for limit in ("quota", "bucket") for number in range(CALLERS)]
                for call, answer in zip(calls, client.check_all(calls)):
                    admitted[call] += [(sent, time.monotonic())] * answer["allowed"]
                made = due
        return admitted

    def judge_spenders(self, delays, again):
        median, p99 = quantile(delays, 0.5), quantile(delays, 0.99)
        self.judge("denied abroad", median < MEDIAN_S and p99 < P99_S,
                   f"median {seconds(median)} (under {MEDIAN_S}), 99th percentile {seconds(p99)} (under {P99_S}), "
                   f"slowest {seconds(max(delays))}, fastest {seconds(min(delays))}")
        self.judge("spent once", not again, f"{len(again)} of {len(SPENDERS)} spent their quota again in us")

    def judge_callers(self, eu, us):
        totals = sorted(len(eu[key] + us[key]) for key in eu if key[0] == "quota")
        peaks = sorted(round(regions.peak(eu[key] + us[key], REFILL_PER_S)) for key in eu if key[0] == "bucket")
        self.judge("quota", QUOTA <= totals[0] and totals[-1] <= QUOTA_MAX,
                   f"callers got {totals} of {QUOTA} (at most {QUOTA_MAX}, aim {QUOTA_AIM})")
        bound = bucket_bound(self.plan.link)
        self.judge("bucket", BURST - 1 <= peaks[0] and peaks[-1] <= bound,
                   f"callers got {peaks} above the refill, of a burst of {BURST} (at most {bound})")

    def judge_load(self, result, checks):
        self.judge("load", result["requests_per_second"] >= 0.95 * self.plan.checks_per_s,
                   f"{result['requests_per_second']} checks a second (planned {self.plan.checks_per_s})")
        self.judge("honest customers", result["allowed"] == checks,
                   f"{result['allowed']} of {checks} admitted, {result['denied']} denied, {result['errors']} errors, "
                   f"{result['degraded']} degraded")
        sent, size = (self.world.metric("eu", f"loose_{name}_total") for name in ("reports_sent", "sent_bytes"))
        self.judge("report size", size / sent <= REPORT_BYTES_MAX,
                   f"{size / sent:.1f} bytes (at most {REPORT_BYTES_MAX}, aim {REPORT_BYTES_AIM}); eu sent "
                   f"{sent / self.plan.load_s:.0f} a second, for {QUOTAS_PER_KEY * self.plan.checks_per_s} changes")

    def run_load(self):
        """The honest customers take turns. Returns how many checks they sent."""
        plan = self.plan
        checks = max(plan.keys, plan.checks_per_s * plan.load_s)
        requests = self.write("requests", (json.dumps({"attributes": {"user": one}}) for one in self.honest))
        command = self.command("eu", "bench", "--file", requests, "--requests", checks, "--rate", plan.checks_per_s,
                               "--spread", "--connections", 3, "--pipeline", 1024, "--detail", "off", "--json")
        with subprocess.Popen(command, stdout=subprocess.PIPE) as load, concurrent.futures.ThreadPoolExecutor() as pool:
            try:
                with self.client("eu") as eu:
                    cluster.until("the load begins", lambda: eu.denied(self.honest[:1], WHOLE))
                begin = time.monotonic()
                end = begin + plan.load_s - 0.5
                rounds = max(1, (plan.load_s - FILLED_S) // CALLING_S)
                callers = [pool.submit(self.call_steadily, name, end - rounds * CALLING_S, rounds)
                           for name in self.world.names]
                spenders = pool.submit(self.spend_at_once, begin + FILLED_S, end)
                sleep_until(end - 1)
                self.judge_status_and_usage(is_loaded=True)
                self.judge_spenders(*spenders.result())
                self.judge_callers(*(one.result() for one in callers))
                self.judge("answers", not self.errors, f"errors: {dict(collections.Counter(self.errors)) or 'none'}")
                self.judge_load(json.loads(load.communicate()[0]), checks)
            finally:
                load.kill()
        return checks

    # --- after the load ---

    def await_totals(self, checks):
        """Both regions must count exactly what each honest customer sent. A sample is read first, to save time."""
        begin = time.monotonic()
        sent = {one: checks // self.plan.keys + (i < checks % self.plan.keys) for i, one in enumerate(self.honest)}

        def wrong(region, customers):
            rows = self.usage(region, customers)
            return sorted({row["user"] for row in rows if row["used"] != str(sent[row["user"]]) or row["note"]})

        for customers in self.honest[::self.plan.keys // 500], self.honest:
            left = wrong("us", customers)
            while left and time.monotonic() < begin + self.plan.agree_s:
                time.sleep(0.5)
                left = wrong("us", left)
        took = time.monotonic() - begin
        at_home = wrong("eu", self.honest)
        self.judge("totals agree", not left and not at_home,
                   f"after {took:.1f} s, {len(left)} of {len(sent)} customers differ in us, and {len(at_home)} in eu")

    def return_empty(self):
        us = self.world.regions["us"]
        for node in us.nodes:
            node.kill()
        for node in us.nodes:
            shutil.rmtree(node.data)
        cluster.start_all(us.nodes)
        cluster.until("us is ready", lambda: all(node.ask("status")["ready"] for node in us.nodes))
        begin, left, took = time.monotonic(), set(SPENDERS), 0
        with self.client("us") as client:
            while left and took < RETURN_S:
                time.sleep(0.2)
                left -= client.denied(list(left))
                took = time.monotonic() - begin
            honest = self.honest[::self.plan.keys // 500]
            admitted = len(client.admitted(honest))
        self.judge("empty stores", not left and took <= RETURN_S,
                   f"us denies {len(SPENDERS) - len(left)} of {len(SPENDERS)} spent customers among {self.plan.keys} "
                   f"{took:.1f} s after it is ready (all within {RETURN_S})")
        self.judge("honest customers in the resync", admitted == len(honest), f"{admitted} of {len(honest)} admitted")

    def run(self):
        self.world.start().await_links()
        with wan.partitions(self.world.all) as partitioned:
            self.await_totals(self.run_load())
        self.judge("no partition", not partitioned, f"declared by {sorted(partitioned) or 'no node'}")
        self.judge_status_and_usage(is_loaded=False)
        self.return_empty()


def main():
    if len(sys.argv) != 3 or sys.argv[2] not in PLANS:
        sys.exit(f"usage: test_congestion.py BUILD {'|'.join(PLANS)}")
    wan.require_root()
    build, plan = os.path.abspath(sys.argv[1]), PLANS[sys.argv[2]]
    print(f"{', '.join(plan.link.faults)}; {plan.checks_per_s} checks a second on {plan.keys} keys for {plan.load_s} s",
          flush=True)
    with wan.World(build, LIMITS, 3, plan.link.faults, counters=QUOTAS_PER_KEY * plan.keys + 20_000,
                   deadline=wan.DEADLINE) as world:
        trial = Trial(build, plan, world)
        trial.run()
    if trial.violated:
        sys.exit(f"violated: {', '.join(trial.violated)}")


if __name__ == "__main__":
    main()
