#!/usr/bin/env python3
"""Holds `headroom replay` against a model of borrow_from and max_wait_ms, over random buckets and requests.

The model is written from docs/internals/algorithms.md, on the buckets of model.py. Apart from it, the times at which
the delayed calls are made must conform to every bucket that does not borrow, and so must those of the other calls.

The same seed gives the same episodes. Exit 0: all answers as wanted. 1: not; the first difference is printed.
"""
import argparse
import json
import random
import sys
from collections import Counter, defaultdict

import model
import policy
from run_policy import START_US, replay

EPISODE_OPS = 400
WANTED = ("loan", "no loan", "capped", "delayed", "queued", "passed the queue", "met the run", "too late")


def soonest(*waits):
    return min((wait for wait in waits if wait != model.NEVER), default=model.NEVER)


class Limiter:
    def __init__(self, limits, met):
        self.limits, self.met = limits, met
        self.buckets, self.calls = {}, defaultdict(list)
        self.ends, self.runs = defaultdict(int), defaultdict(int)  # of the queues, in 1/rate ns
        self.now = model.Now(0, 0)

    def wait_ms(self, bucket, cost):
        return 0 if bucket.fits(cost, self.now) else bucket.retry_ms(cost, self.now)

    def turn(self, place, cost, max_wait_ms, is_delayed):
        """The delay that a bucket's queue demands, and retry_after_ms if that is too long."""
        bucket = self.buckets[place]
        rule, now = bucket.rule, self.now.steady * bucket.rule.rate
        is_before_run = now + bucket.level(self.now) + cost * rule.period_ns <= self.runs[place]
        missing = self.ends[place] - now + (cost - rule.capacity) * rule.period_ns
        if not max_wait_ms or not 0 < cost <= rule.capacity or missing <= 0:
            return 0, 0
        self.met["queued" if is_delayed else "passed the queue" if is_before_run else "met the run"] += 1
        if is_before_run and not is_delayed:
            return 0, 0
        delay_ms = model.div_up(missing, rule.rate * model.NS_PER_MS)
        retry_ms = max(0, delay_ms - max_wait_ms)
        return delay_ms, min(retry_ms, max_wait_ms) if is_before_run else retry_ms

    def judge(self, spec, place, buckets, cost, max_wait_ms, is_delayed):
        """retry_after_ms, the delay, and whether the bucket pays."""
        bucket, lender = buckets[spec["name"]], buckets.get(spec.get("borrow_from"))
        wait_ms = self.wait_ms(bucket, cost)
        if lender is not None and wait_ms == 0:
            return 0, 0, True
        if lender is not None:
            retry_ms = soonest(wait_ms, self.wait_ms(lender, cost + model.div_up(lender.rule.capacity, 2)))
            self.met["no loan" if retry_ms else "loan"] += 1
            return retry_ms, 0, False
        turn_ms, retry_ms = self.turn(place, cost, max_wait_ms, is_delayed)
        if wait_ms == model.NEVER or wait_ms > max_wait_ms or retry_ms:
            self.met["too late" if max_wait_ms else "capped"] += 1
            return wait_ms if wait_ms == model.NEVER else max(wait_ms - max_wait_ms, retry_ms), 0, False
        return 0, max(wait_ms, turn_ms), True

    def enqueue(self, place, cost, delay_ms):
        """For the first nanosecond that rounds up to the delay."""
        bucket = self.buckets[place]
        now, takes = self.now.steady * bucket.rule.rate, cost * bucket.rule.period_ns
        at = now + ((delay_ms - 1) * model.NS_PER_MS + 1) * bucket.rule.rate
        arrival = now + bucket.level(self.now)
        without_gap = max(max(self.ends[place], now) + takes, arrival)
        if at + takes > without_gap:
            self.runs[place] = at
        if max(without_gap, at + takes) > arrival:
            self.ends[place] = max(without_gap, at + takes)

    def check(self, op):
        self.now = model.Now(op["at_us"] * 1000, op["at_us"] * 1000)
        attributes, cost = op["attributes"], op["cost"]
        specs = [spec for spec in self.limits if all(name in attributes for name in spec.get("key", []))]
        places = [(spec["name"], *(attributes[name] for name in spec.get("key", []))) for spec in specs]
        buckets = {spec["name"]: self.buckets.setdefault(place, model.Bucket(policy.rule_of(spec, 1)))
                   for spec, place in zip(specs, places)}
        for is_delayed in False, True:
            verdicts = [self.judge(spec, place, buckets, cost, op.get("max_wait_ms", 0), is_delayed)
                        for spec, place in zip(specs, places)]
            retries = [retry_ms for retry_ms, _, _ in verdicts]
            allowed = not any(retries)
            delay_ms = max((delay_ms for _, delay_ms, _ in verdicts), default=0) if allowed else 0
            if not delay_ms:
                break
        self.met["delayed"] += delay_ms > 0
        rows = []
        for spec, place, (retry_ms, _, pays) in zip(specs, places, verdicts):
            bucket, is_charged = self.buckets[place], allowed and pays and cost > 0 and not op.get("peek")
            if is_charged:
                bucket.take(cost, self.now)
            rows.append({"name": place[0], "allowed": retry_ms == 0, "retry_after_ms": retry_ms,
                         "remaining": bucket.remaining(self.now)})
            if is_charged and spec.get("borrow_from") not in buckets:
                self.calls[place, delay_ms > 0].append((self.now.steady + delay_ms * model.NS_PER_MS, cost))
                if delay_ms:
                    self.enqueue(place, cost, delay_ms)
        return {"allowed": allowed, "delay_ms": delay_ms, "limits": rows,
                "decided_by": next((row["name"] for row in rows if not row["allowed"]), None),
                "retry_after_ms": model.NEVER if model.NEVER in retries else max(retries, default=0)}

    def bunched_counter(self):
        """One with more calls in some interval than its burst and refill. A delay is rounded by up to 1 ms."""
        for (place, _), calls in self.calls.items():
            rule, calls = self.buckets[place].rule, sorted(calls)
            for first, (begin, _) in enumerate(calls):
                units = -rule.capacity
                for at, cost in calls[first:]:
                    units += cost
                    if units * rule.period_ns > (at - begin + model.NS_PER_MS) * rule.rate:
                        return place
        return None


def any_limits(rnd):
    def bucket(name, *key):
        return {"name": name, **({"key": list(key)} if key else {}), "algorithm": rnd.choice(("token_bucket", "gcra")),
                "rate": f"{rnd.choice((3, 7, 10, 40))}/{rnd.choice(('1s', '3s'))}",
                "burst": rnd.choice((1, 2, 5, 9, 20))}

    limits = [bucket("all"), bucket("org", "org"), bucket("user", "user"), bucket("host", "host")]
    for limit in limits[2:]:
        limit.update(rnd.choice(({}, {"borrow_from": "all"}, {"borrow_from": "org"})))
    rnd.shuffle(limits)
    return limits


def any_ops(rnd):
    at_us = START_US
    for _ in range(EPISODE_OPS):
        at_us += rnd.randrange(rnd.choices((1, 100_000, 3_000_000), (50, 45, 5))[0])
        attributes = {name: rnd.choice("xyz") for name in ("org", "user", "host") if rnd.random() < 0.7}
        yield {"at_us": at_us, "attributes": attributes or {"other": "x"}, "cost": rnd.choice((1, 1, 1, 1, 0, 2, 6)),
               **rnd.choice(({}, {"max_wait_ms": rnd.choice((0, 1, 250, 2000))})), "peek": rnd.random() < 0.1}


def run_episode(headroom, seed, met):
    """None, or what to print."""
    rnd = random.Random(seed)
    limits, ops = any_limits(rnd), list(any_ops(rnd))
    limiter = Limiter(limits, met)
    for i, (op, got) in enumerate(zip(ops, replay(headroom, {"limits": limits}, ops), strict=True)):
        want = limiter.check(op)
        rows = [{key: row[key] for key in ("name", "allowed", "retry_after_ms", "remaining")} for row in got["limits"]]
        if want != {**{key: got[key] for key in want}, "limits": rows}:
            return f"{json.dumps(limits)}\nline {i + 1}: {json.dumps(op)}\ngot  {got}\nwant {want}"
    bunched = limiter.bunched_counter()
    return bunched and f"{json.dumps(limits)}\nthe calls of {bunched} bunch up"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("headroom")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    parser.add_argument("--episodes", type=int, default=1000)
    options, met = parser.parse_args(), Counter()
    for seed in range(options.seed, options.seed + options.episodes):
        if difference := run_episode(options.headroom, seed, met):
            sys.exit(f"seed {seed}:\n{difference}")
    if missing := [what for what in WANTED if not met[what]]:
        sys.exit(f"never met: {', '.join(missing)}")
    print(f"{options.episodes} episodes agree: {dict(met)}")


if __name__ == "__main__":
    main()
