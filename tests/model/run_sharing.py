#!/usr/bin/env python3
"""Holds `headroom replay` against a model of borrow_from and max_wait_ms, over random buckets and requests.

The model is written from docs/internals/algorithms.md, on the buckets of model.py. Apart from it, the times at which
all calls are made, delayed or not, must conform to every bucket that does not borrow, also when waiters cancel.

The same seed gives the same episodes. Exit 0: all answers as wanted. 1: not; the first difference is printed.
"""
import argparse
import json
import math
import random
import sys
from collections import Counter, defaultdict

import model
import policy
from run_policy import START_US, replay

EPISODE_OPS = 400
WANTED = ("loan", "no loan", "capped", "delayed", "queued", "used a gap", "met a booked call", "too late",
          "gave a turn back", "kept a turn")


def soonest(*waits):
    return min((wait for wait in waits if wait != model.NEVER), default=model.NEVER)


class Gap:
    def __init__(self, begin, end, slack):
        self.begin, self.end = begin, end
        self.slack = slack  # by how much the booked calls behind it can be moved


class Queue:
    """What is free of a bucket's time: the gaps, and all after the end. Times are in 1/rate ns."""

    def __init__(self, rule):
        self.rule, self.window = rule, rule.capacity * rule.period_ns
        self.now, self.end, self.used, self.gaps = 0, 0, 0, []
        self.booked = 0  # the end of the booked calls

    def at(self, now):
        self.now = now.steady * self.rule.rate
        self.gaps = [gap for gap in self.gaps if gap.end > self.now]
        return self

    def ms_until(self, time):
        return model.div_up(max(0, time - self.now), self.rule.rate * model.NS_PER_MS)

    def find(self, cost):
        """When a call can be made in the free time, and up to where it then occupies that."""
        free, least = [*self.gaps, Gap(self.booked, math.inf, 0)], max(self.now, self.used)
        for first, start in enumerate(free):
            left = cost * self.rule.period_ns
            for index, gap in enumerate(free[first:], first):  # noqa: B007  the last gap is used below
                end = max(gap.begin, least) + left
                if end <= gap.end:
                    break
                left = min(left, end - gap.end)
            at = max(self.now, end - self.window)
            if index > 0:  # it may go before the booked calls in front of this gap
                before = free[index - 1]
                shift = end - gap.begin
                sooner = max(self.now, before.end + shift - self.window)
                at = sooner if shift <= before.slack and sooner < before.end else at
            if at <= max(start.begin, least):
                return at, end
        raise AssertionError("there is always room after the end")

    def take(self, cost):
        _, self.used = self.find(cost)
        self.end = max(self.end, self.used)

    def book(self, cost, delay_ms, level):
        """For the first nanosecond that rounds up to the delay. `level` is the bucket's, without the call."""
        length, at = cost * self.rule.period_ns, self.now + ((delay_ms - 1) * model.NS_PER_MS + 1) * self.rule.rate
        free = max(self.end, self.now + level)
        if self.end <= self.now + level and at + self.window <= free + length:
            return
        if self.gaps and free > max(self.booked, self.now):
            self.gaps[-1].slack = 0
        if self.gaps and 0 < at - free <= self.gaps[-1].slack:
            self.gaps[-1].end += at - free
            self.gaps[-1].slack -= at - free
        elif at > free:
            self.gaps.append(Gap(free, at, math.inf))
        self.end = self.booked = max(free, at) + length
        if self.gaps:
            self.gaps[-1].slack = min(self.gaps[-1].slack, max(0, at + self.window - self.end))

    def cancel(self, cost, left_ms):
        end = self.end - cost * self.rule.period_ns
        if self.end > max(self.now, self.used) and end <= self.now + left_ms * model.NS_PER_MS * self.rule.rate:
            self.booked = self.gaps.pop().begin if self.gaps and end <= self.gaps[-1].end else end
            self.end = max(self.booked, self.used)


class Limiter:
    def __init__(self, limits, met):
        self.limits, self.met = limits, met
        self.buckets, self.calls = {}, defaultdict(list)
        self.queues, self.waiters = {}, []
        self.now = model.Now(0, 0)

    def wait_ms(self, bucket, cost):
        return 0 if bucket.fits(cost, self.now) else bucket.retry_ms(cost, self.now)

    def turn(self, place, cost, max_wait_ms, is_delayed):
        """The delay that a bucket's queue demands, and retry_after_ms if it does not admit the call."""
        bucket, queue = self.buckets[place], self.queue(place)
        if not 0 < cost <= bucket.rule.capacity or queue.end <= queue.now + bucket.level(self.now):
            return 0, 0
        gap_ms = queue.ms_until(queue.find(cost)[0])
        if not max_wait_ms or (gap_ms == 0 and not is_delayed):
            self.met["met a booked call" if gap_ms else "used a gap"] += 1
            return 0, gap_ms
        self.met["queued"] += 1
        delay_ms = queue.ms_until(queue.end + cost * bucket.rule.period_ns - queue.window)
        return delay_ms, min(max(0, delay_ms - max_wait_ms), max(gap_ms, max_wait_ms) if is_delayed else gap_ms)

    def queue(self, place):
        return self.queues.setdefault(place, Queue(self.buckets[place].rule)).at(self.now)

    def judge(self, spec, place, buckets, cost, max_wait_ms, is_delayed):
        """retry_after_ms, the delay, and whether the bucket pays."""
        bucket, lender = buckets[spec["name"]], buckets.get(spec.get("borrow_from"))
        wait_ms = self.wait_ms(bucket, cost)
        if lender is not None:
            wait_ms = wait_ms if wait_ms == model.NEVER else max(wait_ms, self.turn(place, cost, 0, False)[1])
            if wait_ms == 0:
                return 0, 0, True
            retry_ms = soonest(wait_ms, self.wait_ms(lender, cost + model.div_up(lender.rule.capacity, 2)))
            self.met["no loan" if retry_ms else "loan"] += 1
            return retry_ms, 0, False
        turn_ms, retry_ms = self.turn(place, cost, max_wait_ms, is_delayed)
        if wait_ms == model.NEVER or wait_ms > max_wait_ms or retry_ms:
            self.met["too late" if max_wait_ms else "capped"] += 1
            return wait_ms if wait_ms == model.NEVER else max(wait_ms - max_wait_ms, retry_ms), 0, False
        return 0, max(wait_ms, turn_ms), True

    def touch(self, op):
        self.now = model.Now(op["at_us"] * 1000, op["at_us"] * 1000)
        attributes = op["attributes"]
        specs = [spec for spec in self.limits if all(name in attributes for name in spec.get("key", []))]
        places = [(spec["name"], *(attributes[name] for name in spec.get("key", []))) for spec in specs]
        return specs, places, {spec["name"]: self.buckets.setdefault(place, model.Bucket(policy.rule_of(spec, 1)))
                               for spec, place in zip(specs, places)}

    def cancel(self, op, call):
        """Only a bucket at which nobody waits behind the call gives its turn back."""
        cost, left_ms = op["cost"], op["delay_left_ms"]
        for place in self.touch(op)[1]:
            bucket = self.buckets[place]
            self.calls[place].remove(call)
            is_last = self.wait_ms(bucket, 0) <= left_ms
            self.met["gave a turn back" if is_last else "kept a turn"] += 1
            if is_last:
                policy.refund(bucket, cost, 0, self.now)
                self.queue(place).cancel(cost, left_ms)

    def check(self, op):
        cost, (specs, places, buckets) = op["cost"], self.touch(op)
        for is_delayed in False, True:
            verdicts = [self.judge(spec, place, buckets, cost, op.get("max_wait_ms", 0), is_delayed)
                        for spec, place in zip(specs, places)]
            retries = [retry_ms for retry_ms, _, _ in verdicts]
            allowed = not any(retries)
            delay_ms = max((delay_ms for _, delay_ms, _ in verdicts), default=0) if allowed else 0
            if not delay_ms:
                break
        self.met["delayed"] += delay_ms > 0
        rows, call = [], (self.now.steady + delay_ms * model.NS_PER_MS, cost)
        if delay_ms and cost and not op.get("peek") and not any("borrow_from" in spec for spec in specs):
            self.waiters.append((op, call))
        for spec, place, (retry_ms, _, pays) in zip(specs, places, verdicts):
            bucket, is_charged = self.buckets[place], allowed and pays and cost > 0 and not op.get("peek")
            level, queue, borrows = bucket.level(self.now), self.queue(place), spec.get("borrow_from") in buckets
            is_booked_up = not pays and (borrows or not op.get("max_wait_ms")) and bucket.fits(cost, self.now)
            if is_charged:
                bucket.take(cost, self.now)
            rows.append({"name": place[0], "allowed": retry_ms == 0, "retry_after_ms": retry_ms,
                         "remaining": 0 if is_booked_up else bucket.remaining(self.now)})
            if is_charged and not borrows:
                self.calls[place].append(call)
            if is_charged and delay_ms and not borrows:
                queue.book(cost, delay_ms, level)
            elif is_charged and queue.end > queue.now + level:
                queue.take(cost)
        return {"allowed": allowed, "delay_ms": delay_ms, "limits": rows,
                "decided_by": next((row["name"] for row in rows if not row["allowed"]), None),
                "retry_after_ms": model.NEVER if model.NEVER in retries else max(retries, default=0)}

    def bunched_counter(self):
        """One with more calls in some interval than its burst and refill. A delay is rounded by up to 1 ms."""
        for place, calls in self.calls.items():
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


def with_cancellations(rnd, limiter):
    """Yields each op, and the model's answer if it is a check."""
    for op in any_ops(rnd):
        now_ns = op["at_us"] * 1000
        limiter.waiters = [(asked, call) for asked, call in limiter.waiters if call[0] > now_ns]
        while limiter.waiters and rnd.random() < 0.3:
            asked, call = limiter.waiters.pop(rnd.randrange(len(limiter.waiters)))
            refund = {"op": "refund", "at_us": op["at_us"], "attributes": asked["attributes"], "cost": asked["cost"],
                      "delay_left_ms": model.ms_up(call[0] - now_ns)}
            limiter.cancel(refund, call)
            yield refund, None
        yield op, limiter.check(op)


def run_episode(headroom, seed, met):
    """None, or what to print."""
    rnd = random.Random(seed)
    limits = any_limits(rnd)
    limiter = Limiter(limits, met)
    ops, wants = zip(*with_cancellations(rnd, limiter))
    for i, (op, want, got) in enumerate(zip(ops, wants, replay(headroom, {"limits": limits}, ops), strict=True)):
        if want is None:
            continue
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
