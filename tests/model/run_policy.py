#!/usr/bin/env python3
"""Holds `headroom replay` against the model of the policy language (policy.py), over random policies and ops.

The same seed gives the same episodes. Exit 0: all answers as wanted. 1: not; the first difference is printed.
"""
import argparse
import itertools
import json
import os
import random
import subprocess
import sys
import tempfile
from collections import Counter

import model
import policy

EPISODE_OPS = 500
STEP_US = 500_000  # all times are multiples of this, and so is the step by which a breaker's window slides
START_US = 1_706_572_800 * 10**6  # 30 January 2024: the next month is a short one
ALGORITHMS = ("token_bucket", "leaky_bucket", "fixed_window", "sliding_window", "sliding_log", "quota", "concurrency")
VALUES = {
    "user": ("ann", " Ann", "ANN ", "bob"),
    "ip": ("192.0.2.1", "192.0.2.1:5001", "::ffff:192.0.2.1", "192.0.2.200", "2001:db8::1", "[2001:DB8:0::2]:80",
           "2001:db8:0:1::1", "unknown"),
    "route": ("pay.write", "pay.read", "batch", "other"),
    "plan": ("free", "free", "pro"),
    "items": (0, 1, 2, 3, 9),
    "depth": (1, 2),
    "own": (6, 6, "14", 30, "1k", ""),  # amounts, which stay whole when a penalty halves them
}
BILLING_DAYS = {"ann": 31, "bob": 15}
ENTRIES = {"users": ("ann", "bob"), "networks": ("192.0.2.0/25", "192.0.2.200", "2001:db8::/48")}
CONDITIONS = (
    {"route": "pay.*"}, {"route": ["batch", "other"]}, {"plan": "pro"}, {"user": {"in": "users"}},
    {"ip": {"in": "networks"}}, {"ip": {"not": {"in": "networks"}}}, {"ip": {"cidr": "192.0.2.0/24"}},
    {"signal.cpu": {"above": 80}}, {"signal.bank": "open"}, {"signal.bank": "half_open"},
)
# What a run must have met, or it proves nothing.
WANTED = ("allowed", "denied", "rule", "challenge", "block", "warning", "jittered", "shadow", "overridden", "charged",
          "refunded", "reset", "own amount", "run-time override", "deleted", "above its limit", "previous",
          "retried", "not retried")


def any_when(rnd, count=1):
    return {name: pattern for condition in rnd.sample(CONDITIONS, count) for name, pattern in condition.items()}


def any_numbers(rnd, algorithm, period):
    """Multiples of four, which every scale and reduction leaves whole."""
    count = rnd.choice((4, 8, 20))
    if algorithm == "concurrency":
        return {"slots": count}
    if algorithm == "quota":
        return {"quota": f"{count * 4}/{period}"}
    burst = {"burst": rnd.choice((4, 8, 12))} if algorithm.endswith("bucket") else {}
    return {"rate": f"{count}/{period}", **burst}


def any_cost(rnd):
    def single():
        return rnd.choice((0, 1, 3, {"from": ["items"], "default": 2}, {"from": ["items"], "default": 1, "max": 4},
                           {"from": ["items", "depth"], "default": 1}))

    return single() if rnd.random() < 0.5 else [{"when": any_when(rnd), "cost": single()} for _ in range(2)]


def any_penalty(rnd):
    steps = [{"after": 2, "do": "reduce", "to": "50%"}, {"after": 4, "do": "challenge"}, {"after": 7, "do": "block"}]
    chosen = [{**step, "for": rnd.choice(("3s", "20s", "1m"))} for step in steps if rnd.random() < 0.7]
    return {"within": rnd.choice(("10s", "1m")), "on_status": [401, "5xx"],
            "steps": chosen or [{**steps[2], "for": "5s"}]}


def any_limit(rnd, name):
    algorithm = rnd.choice(ALGORITHMS)
    period = rnd.choice(("hour", "month") if algorithm == "quota" else ("10s", "1m"))
    limit = {"name": name, "key": rnd.choice((["user"], ["ip"], ["user", "route"], [])), "algorithm": algorithm,
             **any_numbers(rnd, algorithm, period), **({"ttl": "5s"} if algorithm == "concurrency" else {})}
    overrides = [{"when": any_when(rnd), **rnd.choice((any_numbers(rnd, algorithm, period), {"scale": "50%"},
                                                       {"scale": "200%"}))} for _ in range(rnd.randint(1, 2))]
    features = {"when": any_when(rnd), "cost": any_cost(rnd), "overrides": overrides, "warn_at": "75%",
                "jitter": "20%", "penalty": any_penalty(rnd),
                "amount": {"from": "own", **rnd.choice(({}, {"max": 24}))}}
    limit.update({key: value for key, value in features.items() if rnd.random() < 0.4})
    rare = [{}, {}, {}, {"mode": "shadow"}, {"canary": "50%"} if limit["key"] else {},
            {"count_denied": True} if algorithm != "concurrency" else {}]
    limit.update(rnd.choice(rare))
    if algorithm == "quota" and rnd.random() < 0.7:
        limit["keep_previous"] = True
    if algorithm == "fixed_window" and rnd.random() < 0.5:
        limit["starts"] = "first_use"
    if period == "month":
        limit["anchor_day"] = {"from": "billing_day"} if "user" in limit["key"] else rnd.choice((1, 15, 30))
    return {key: value for key, value in limit.items() if value != []}


def any_policy(rnd):
    return {
        "attributes": {"user": {"fold_case": True, "trim": True},
                       "ip": {"type": "ip", "v6_prefix": 64, "v4_prefix": rnd.choice((24, 32))}},
        "lists": {name: {"values": rnd.sample(entries, 1)} for name, entries in ENTRIES.items()},
        "signals": {"cpu": {"gauge": True, "ttl": "10s"},
                    "bank": {"when": {"route": "pay.*"}, "errors": ["5xx", "timeout"], "above": "50%",
                             "min_requests": rnd.choice((1, 3)), "window": "10s", "cool_down": "5s"}},
        "rules": [{"name": f"rule-{i}", "when": any_when(rnd, 2),
                   "action": rnd.choice(("allow", "deny", "require_limit"))} for i in range(rnd.randint(0, 3))],
        "limits": [any_limit(rnd, f"limit-{i}") for i in range(rnd.randint(1, 4))],
    }


def any_attributes(rnd, chance=0.9):
    attributes = {name: rnd.choice(values) for name, values in VALUES.items() if rnd.random() < chance}
    if rnd.random() < 0.05:
        attributes["signal.cpu"] = 99
    return {**attributes, "billing_day": BILLING_DAYS[attributes.get("user", "ann").strip().lower()]}


def any_override(rnd, limit, ttl):
    """Its amounts occur nowhere else, and one is above an `amount`'s max."""
    key = {"limit": limit["name"], **({"attributes": any_attributes(rnd, 1)} if "key" in limit else {})}
    change = {"op": "overrides.set", "amount": rnd.choice(("18", "50")), **ttl}
    return {**key, **rnd.choice((change, {"op": "overrides.delete"}))}


def any_op(rnd, limits, ttl):
    request = {"attributes": any_attributes(rnd), "cost": rnd.choice((1, 1, 1, 1, 0, 2, 5, 30))}
    names = [limit["name"] for limit in limits]
    refundable = [limit["name"] for limit in limits if limit["algorithm"] != "sliding_log"]
    name = rnd.choice(sorted(ENTRIES))
    kind = rnd.choices(("usage", "check", "peek", "charge", "refund", "reset", "report", "gauge", "list", "override"),
                       (8, 60, 6, 4, 5 if refundable else 0, 2, 15, 2, 3, 3))[0]
    return {
        "usage": lambda: {"op": "usage", **rnd.choice(({"attributes": request["attributes"]},
                                                       {"attributes": any_attributes(rnd, 1), "limits": names}))},
        "check": lambda: request,
        "peek": lambda: {**request, "peek": True},
        "charge": lambda: {"op": "charge", **request, "limits": rnd.sample(names, rnd.randint(1, len(names)))},
        "refund": lambda: {"op": "refund", **request, "limits": refundable,
                           "age_ms": rnd.choice((0, 0, 500, 8000, 70_000, 4_000_000))},
        "reset": lambda: {"op": "reset", "attributes": any_attributes(rnd, 1), "limits": [rnd.choice(names)]},
        "report": lambda: {"op": "report", "attributes": request["attributes"],
                           "status": rnd.choice((200, 200, 401, 503, "timeout"))},
        "gauge": lambda: {"op": "signals.set", "name": "cpu", "value": rnd.choice((10, 80, 80.5, 99))},
        "list": lambda: {"op": rnd.choice(("lists.add", "lists.remove")), "name": name,
                         "values": [rnd.choice(ENTRIES[name])], **ttl},
        "override": lambda: any_override(rnd, rnd.choice(limits), ttl),
    }[kind]()


def any_ops(rnd, limits):
    at_us, ttl = START_US, rnd.choice(({}, {"ttl": "20s"}))
    for _ in range(EPISODE_OPS):
        at_us += STEP_US * rnd.choices((0, 1, 4, 40, 7200, 6 * 172_800), (50, 35, 10, 3, 1, 1))[0]
        yield {"at_us": at_us, **any_op(rnd, limits, ttl)}


def wait_is_right(want, got_ms):
    """Jitter may lengthen a wait, and the end of a reduction may shorten it."""
    wait_ms, reduced_ms = want["retry_after_ms"], want["reduced_ms"]
    if wait_ms == model.NEVER:
        return got_ms == model.NEVER or (reduced_ms is not None and got_ms >= reduced_ms)
    return min(wait_ms, reduced_ms or wait_ms) <= got_ms <= wait_ms * (1 + want["jitter"])


def row_differs(want, got):
    return (any(want[key] != got[key] for key in ("name", "allowed", "mode", "limit", "remaining")) or
            not wait_is_right(want, got["retry_after_ms"]))


def differs(want, got):
    if "usage" in want:
        return want["usage"] != got["limits"]
    if "limits" not in want:
        return want != got
    waits = [row["retry_after_ms"] for row in got["limits"] if row["mode"] == "enforce"]
    return (any(want[key] != got.get(key) for key in ("allowed", "decided_by", "reason", "warning")) or
            len(want["limits"]) != len(got["limits"]) or any(map(row_differs, want["limits"], got["limits"])) or
            (bool(waits) and got["retry_after_ms"] != (model.NEVER if model.NEVER in waits else max(waits))))


def count(met, limits, want, got):
    met.update(key for key, value in got.items() if value is True)
    met.update([got.get("reason"), "denied" if got.get("allowed") is False else None])
    for row in want.get("usage", []):
        met["above its limit"] += row["used"] > row["limit"]
        met["previous"] += row.get("previous", 0) > 0
    for wanted, row in zip(want.get("limits", []), got.get("limits", [])):
        met["jittered"] += row["retry_after_ms"] > wanted["retry_after_ms"]
        met["shadow"] += row["mode"] == "shadow"
        met["own amount"] += row["limit"] in (6, 14, 30) and "amount" in limits[row["name"]]
        met["run-time override"] += row["limit"] in (18, 50)
        met["overridden"] += row["limit"] != policy.rule_of(limits[row["name"]], 1).capacity


def replay(headroom, file, ops):
    with tempfile.TemporaryDirectory(prefix="headroom-model-") as folder:
        path = os.path.join(folder, "limits.yaml")
        with open(path, "w", encoding="utf-8") as out:
            json.dump(file, out)
        ran = subprocess.run([headroom, "replay", "--limits", path, "--counters", "10000"], capture_output=True,
                             input="\n".join(map(json.dumps, ops)), text=True, check=False)
    if ran.returncode != 0:
        sys.exit(f"{json.dumps(file)}\n{ran.stderr}")
    return [json.loads(line) for line in ran.stdout.splitlines()]


def run_episode(headroom, seed, met):
    """None, or what to print."""
    rnd = random.Random(seed)
    file = any_policy(rnd)
    ops = list(any_ops(rnd, file["limits"]))
    answers = replay(headroom, file, ops)
    limits = {limit["name"]: limit for limit in file["limits"]}
    canaries, modes = {}, {}

    def is_in_canary(place):
        """As the engine first says; from then on it must stay so. A key that no row shows was not enforced."""
        if place not in canaries and place[0] in modes:
            canaries[place] = modes[place[0]] == "enforce"
        return canaries.get(place, False)

    limiter = policy.Limiter(file, is_in_canary)
    for i, (op, got) in enumerate(zip(ops, answers, strict=True)):
        modes = {row["name"]: row["mode"] for row in got.get("limits", []) if "mode" in row}
        want = limiter.run(op)
        if differs(want, got):
            told = [f"{json.dumps(op)}\n    -> {json.dumps(answer)}" for op, answer in zip(ops[:i + 1], answers)]
            return "\n".join([json.dumps(file), *told[-12:], f"line {i + 1}: want {json.dumps(want, default=str)}"])
        count(met, limits, want, got)
    return None


def run_retry_episode(headroom, seed, met):
    """Between two bounds, since a unit counts for the whole window at most, and for three quarters at least."""
    rnd = random.Random(seed)
    (percent, least), window_us = rnd.choice(((0, 3), (10, 3), (50, 0))), 20 * STEP_US
    file = {"limits": [{"name": "budget", "algorithm": "retry_budget", "retry_when": {"retry": "true"},
                        "ratio": f"{percent}%", "min_retries": least, "window": "10s"}]}
    times = itertools.accumulate((rnd.choices((0, 70_001, window_us), (50, 49, 1))[0] for _ in range(EPISODE_OPS)),
                                 initial=START_US)
    ops = [{"at_us": at_us, "attributes": {"retry": rnd.random() < 0.3}} for at_us in times]
    admitted = {False: [], True: []}

    def has_room(at_us, first_tries_us, retries_us):
        first_tries = sum(at > at_us - first_tries_us for at in admitted[False])
        retries = sum(at > at_us - retries_us for at in admitted[True])
        return retries < least + first_tries * percent // 100

    for i, (op, got) in enumerate(zip(ops, replay(headroom, file, ops), strict=True)):
        at_us, is_retry = op["at_us"], op["attributes"]["retry"]
        may = not is_retry or has_room(at_us, window_us, window_us * 3 // 4)
        must = not is_retry or has_room(at_us, window_us * 3 // 4, window_us)
        if not must <= got["allowed"] <= may:
            return f"{json.dumps(file)}\nline {i + 1}: {json.dumps(op)}\n    -> {json.dumps(got)}"
        admitted[is_retry] += [at_us] * got["allowed"]
        met["retried" if got["allowed"] else "not retried"] += is_retry
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("headroom")
    parser.add_argument("--seed", type=int, default=int.from_bytes(os.urandom(4), "big"))
    parser.add_argument("--episodes", type=int, default=1000)
    arguments = parser.parse_args()
    met = Counter()
    for number in range(arguments.episodes):
        run = run_retry_episode if number % 10 == 9 else run_episode
        wrong = run(arguments.headroom, f"{arguments.seed}/{number}", met)
        if wrong:
            sys.exit(f"seed {arguments.seed} episode {number}:\n{wrong}")
    print(f"seed {arguments.seed}:", ", ".join(f"{met[kind]} {kind}" for kind in WANTED))
    if arguments.episodes >= 20 and not all(met[kind] for kind in WANTED):
        sys.exit("some of these were never seen")


if __name__ == "__main__":
    main()
