"""The policy language, slow and plain: attributes, lists, signals, rules, costs, overrides, amounts, penalties and
adjustments.

Written from the language's definition, not from the engine. A policy is the limits file itself, as a dict; an op is a
line of `headroom replay`. The counters are those of model.py. Time is in whole nanoseconds.

Where the definition leaves room, the choice is:
  - A counter takes the numbers of each request that is not a peek, keeps what it has spent, and drains by them.
    A bucket that is not full takes a slower rate from a check only if that is admitted and costs something.
  - A strike is a denial by the limit's counter or by its challenge, not one by its block. A step that holds is not
    extended.
  - A breaker that gets no report while half open closes after another cool-down and a window.
Which keys a canary picks is not defined, so the caller tells the model.
"""
import calendar
import copy
import ipaddress
import math
from collections import Counter, namedtuple
from datetime import UTC, datetime
from fractions import Fraction

import model

NS = {"s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
NEVER = model.NEVER


def duration_ns(text):
    return int(text[:-1]) * NS[text[-1]]


def part(text):
    return Fraction(text.removesuffix("%")) / 100


def status_is(patterns, status):
    return any(str(pattern) in (str(status), f"{str(status)[0]}xx") for pattern in patterns)


# ---------------------------------------------------------------- attributes, lists and signals


def address_of(text):
    """An address without its port, or None."""
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    return model.address_of(text)


def normalised(spec, text):
    """The value for conditions, and the value for keys."""
    text = text.strip() if spec.get("trim") else text
    text = text.casefold() if spec.get("fold_case") else text
    address = address_of(text) if spec.get("type") == "ip" else None
    if address is None:
        return text, text
    bits = spec.get(f"v{address.version}_prefix", address.max_prefixlen)
    return str(address), ipaddress.ip_network((address, bits), strict=False)


class List:
    """Each entry is in the list or not by its last edit that has not expired, and else by the file."""

    def __init__(self, values):
        self.in_file, self.edits = set(values), []

    def edit(self, values, is_added, until):
        self.edits += [(value, is_added, until) for value in values]

    def has(self, value, now):
        live = {entry: is_added for entry, is_added, until in self.edits if now < until}
        entries = {entry for entry in self.in_file | set(live) if live.get(entry, True)}
        return any(model.matches({"cidr": entry}, value) if "/" in entry else entry == value for entry in entries)


class Gauge:
    def __init__(self, spec):
        self.ttl_ns, self.value, self.until = duration_ns(spec["ttl"]), None, 0

    def set(self, value, now):
        self.value, self.until = str(value), now + self.ttl_ns

    def read(self, now):
        return self.value if now < self.until else None


class Breaker:
    def __init__(self, spec):
        self.spec, self.reports, self.opened = spec, [], None
        self.window_ns, self.cool_down_ns = duration_ns(spec["window"]), duration_ns(spec["cool_down"])

    def read(self, now):
        if self.opened is None or now >= self.opened + 2 * self.cool_down_ns + self.window_ns:
            return "closed"
        return "open" if now < self.opened + self.cool_down_ns else "half_open"

    def report(self, status, now):
        is_error, state = status_is(self.spec["errors"], status), self.read(now)
        if state == "half_open":
            self.opened = now if is_error else None
        elif state == "closed":
            self.reports = [report for report in self.reports if report[0] > now - self.window_ns] + [(now, is_error)]
            errors = sum(was_error for _, was_error in self.reports)
            if len(self.reports) >= self.spec["min_requests"] and errors > part(self.spec["above"]) * len(self.reports):
                self.opened, self.reports = now, []


# ---------------------------------------------------------------- counters


class AnchoredMonths:
    """Months in UTC that begin on a given day, or on the last day of a month that is shorter."""

    def __init__(self, day):
        self.day = day

    def begin(self, months):
        year, month = divmod(months, 12)
        day = min(self.day, calendar.monthrange(year, month + 1)[1])
        return calendar.timegm((year, month + 1, day, 0, 0, 0)) * NS["s"]

    def period(self, at_ns):
        today = datetime.fromtimestamp(at_ns // NS["s"], UTC)
        months = today.year * 12 + today.month - 1
        months -= at_ns < self.begin(months)
        return self.begin(months), self.begin(months + 1)


MONTHS = {day: AnchoredMonths(day) for day in range(1, 32)}


def rule_of(spec, anchor_day):
    algorithm = spec["algorithm"]
    if algorithm == "concurrency":
        return model.Rule(algorithm, spec["slots"], ttl_ns=duration_ns(spec["ttl"]))
    if algorithm == "quota":
        count, unit = spec["quota"].split("/")
        periods = MONTHS[anchor_day] if unit == "month" else model.Calendar.of(unit, "UTC")
        return model.Rule(algorithm, int(count), calendar=periods)
    count, period = spec["rate"].split("/")
    return model.Rule(algorithm, spec.get("burst", int(count)), int(count), duration_ns(period),
                      starts=spec.get("starts", "clock"))


def scaled(rule, factor):
    """The generator picks rates that scale to whole numbers."""
    return rule._replace(capacity=max(1, math.floor(rule.capacity * factor)), rate=max(1, int(rule.rate * factor)))


def with_amount(rule, text, most):
    """A bucket's burst keeps its proportion to the rate. The generator gives overrides the limit's period."""
    amount = min(int(text.replace("k", "000")), most)
    if not rule.algorithm.endswith("bucket"):
        return rule._replace(capacity=amount, rate=amount)
    return rule._replace(capacity=math.ceil(Fraction(rule.capacity, rule.rate) * amount), rate=amount)


def refund(counter, cost, age_ns, now):
    """Gives back no more than still counts of a charge of that age. Age 0 is an unknown one. Returns whether that
    was anything."""
    before, then = copy.deepcopy(counter), now.steady - age_ns
    rule = counter.rule
    if isinstance(counter, model.Bucket):
        units = min(cost, max(0, max(rule.capacity, cost) - age_ns * rule.rate // rule.period_ns))
        counter.missing, counter.at = max(0, counter.level(now) - units * rule.period_ns), now.steady
        return counter.level(now) != before.level(now)
    if isinstance(counter, model.SlidingWindow):
        counter.reshape(rule, now)
        windows_ago = counter.window - then // rule.period_ns
        here = min(cost, counter.spent) if windows_ago == 0 else 0
        counter.spent -= here
        counter.before -= min(cost - here, counter.before) if windows_ago == 1 or age_ns == 0 else 0
        return counter.view(now) != before.view(now)
    is_quota = isinstance(counter, model.Quota)
    begin = counter.current(now)[0] if is_quota else counter.end - rule.period_ns
    if then >= begin:
        counter.take(-min(cost, counter.used(now)), now)
    return counter.used(now) != before.used(now)


class Standing:
    """One key's strikes, and the steps that hold for it: at most one that reduces and one that denies."""

    def __init__(self, penalty):
        self.penalty, self.strikes, self.held = penalty, [], {}

    def step(self, reduces, now):
        step, until = self.held.get(reduces, (None, 0))
        return (step, until) if now < until else (None, 0)

    def strike(self, now):
        self.strikes = [at for at in self.strikes if at > now - duration_ns(self.penalty["within"])] + [now]
        for reduces in True, False:
            due = [step for step in self.penalty["steps"]
                   if step["after"] <= len(self.strikes) and (step["do"] == "reduce") == reduces]
            holding, _ = self.step(reduces, now)
            if due and (holding is None or holding["after"] < due[-1]["after"]):
                self.held[reduces] = due[-1], now + duration_ns(due[-1]["for"])

    def is_clear(self, now):
        return (not any(at > now - duration_ns(self.penalty["within"]) for at in self.strikes) and
                all(until <= now for _, until in self.held.values()))


Touch = namedtuple("Touch", "spec place counter cost standing is_shadow")


# ---------------------------------------------------------------- the pipeline


class Limiter:
    def __init__(self, policy, is_in_canary):
        self.policy, self.is_in_canary = policy, is_in_canary
        self.lists = {name: List(spec["values"]) for name, spec in policy["lists"].items()}
        self.signals = {name: (Gauge if spec.get("gauge") else Breaker)(spec)
                        for name, spec in policy["signals"].items()}
        self.counters, self.standings, self.overrides = {}, {}, {}
        self.ledger = Counter()  # what each quota has spent, by place and period
        self.shadow_checks = {}  # by place: (time, cost, whether it was counted)
        self.now, self.values, self.keys = model.Now(0, 0), {}, {}

    def stage(self, attributes):
        self.values, self.keys = {}, {}
        for name, value in attributes.items():
            self.values[name], self.keys[name] = normalised(self.policy["attributes"].get(name, {}), str(value))
        for name, signal in self.signals.items():
            self.values[f"signal.{name}"] = signal.read(self.now.steady)

    def matches(self, pattern, value):
        if isinstance(pattern, dict) and "not" in pattern:
            return not self.matches(pattern["not"], value)
        if isinstance(pattern, dict) and "in" in pattern:
            return value is not None and self.lists[pattern["in"]].has(value, self.now.steady)
        if isinstance(pattern, dict) and "above" in pattern:
            return value is not None and Fraction(value) > pattern["above"]
        return model.matches(pattern, value)

    def holds(self, entry):
        return all(self.matches(pattern, self.values.get(name)) for name, pattern in entry.get("when", {}).items())

    def first(self, entries):
        return next(filter(self.holds, entries), None)

    def cost_of(self, spec, own):
        cost = spec.get("cost", own)
        if isinstance(cost, list):
            cost = (self.first(cost) or {"cost": own})["cost"]
        if isinstance(cost, int):
            return cost
        factors = [self.values.get(name, cost["default"]) for name in cost["from"]]
        return min(math.prod(map(int, factors)), cost.get("max", math.inf))

    def place_of(self, spec):
        return spec["name"], tuple(self.keys[name] for name in spec.get("key", []))

    def override_of(self, spec):
        amount, until = self.overrides.get(self.place_of(spec), (None, 0))
        return amount if self.now.wall < until else None

    def numbers_of(self, spec, standing):
        anchor = spec.get("anchor_day", 1)
        anchor = int(self.values[anchor["from"]]) if isinstance(anchor, dict) else anchor
        override = self.first(spec.get("overrides", [])) or {}
        rule = rule_of({**spec, **override}, anchor)
        rule = scaled(rule, part(override["scale"])) if "scale" in override else rule
        if given := self.override_of(spec):
            rule = with_amount(rule, given, math.inf)
        elif given := self.values.get(spec.get("amount", {}).get("from")):
            rule = with_amount(rule, given, spec["amount"].get("max", math.inf))
        step, _ = standing.step(True, self.now.steady)
        return scaled(rule, part(step["to"])) if step else rule

    def touch(self, spec, op):
        """With a copy of the counter, by this request's numbers."""
        place = self.place_of(spec)
        standing = self.standings.setdefault(place, Standing(spec.get("penalty")))
        rule = self.numbers_of(spec, standing)
        counter = copy.copy(self.counters.get(place)) or model.COUNTERS[rule.algorithm](rule)
        for name in "entries", "leases":
            if hasattr(counter, name):
                setattr(counter, name, copy.copy(getattr(counter, name)))
        counter.reshape(rule, self.now)
        cost = self.cost_of(spec, op.get("cost", 1)) if op.get("op") not in ("reset", "report", "usage") else 0
        is_shadow = spec.get("mode") == "shadow" or ("canary" in spec and not self.is_in_canary(place))
        return Touch(spec, place, counter, cost, standing, is_shadow)

    def touches(self, op):
        return [self.touch(spec, op) for spec in self.policy["limits"]
                if all(name in self.keys for name in spec.get("key", [])) and self.holds(spec) and
                spec["name"] in op.get("limits", [spec["name"]])]

    def run(self, op):
        """The answer, as far as the definition fixes it."""
        self.now = model.Now(op["at_us"] * 1000, op["at_us"] * 1000)
        self.stage(op.get("attributes", {}))
        answer = getattr(self, op.get("op", "check").replace(".", "_"))(op)
        for place, counter in self.counters.items():
            if isinstance(counter, model.Quota):
                self.ledger[place, counter.current(self.now)] = counter.used(self.now)
        return answer

    # -------------------------------------------------------- check

    def fits(self, touch):
        """A counter in debt denies even cost 0. Slots are never in debt."""
        takes_no_slot = touch.cost == 0 and isinstance(touch.counter, model.Concurrency)
        return takes_no_slot or touch.counter.fits(touch.cost, self.now)

    def check(self, op):
        rule = self.first(self.policy["rules"])
        touches = self.touches(op) if rule is None or rule["action"] == "require_limit" else []
        if rule and all(touch.is_shadow or "" in touch.place[1] for touch in touches):
            allowed = rule["action"] == "allow"
            return {"allowed": allowed, "decided_by": rule["name"], "reason": "rule", "warning": None, "limits": []}
        gates = [touch.standing.step(False, self.now.steady) for touch in touches]
        fits = [step is None and self.fits(touch) for touch, (step, _) in zip(touches, gates)]
        allowed = all(fit or touch.is_shadow for touch, fit in zip(touches, fits))
        rows = [self.row(touch, gate, fit, allowed, op.get("peek")) for touch, gate, fit in zip(touches, gates, fits)]
        enforced = [row for row in rows if row["mode"] == "enforce"]
        severity = [None, "challenge", "block"]
        decider = max((row for row in enforced if not row["allowed"]), default={},
                      key=lambda row: severity.index(row["reason"]))
        return {"allowed": allowed, "decided_by": decider.get("name"), "reason": decider.get("reason"),
                "warning": (allowed and any(row["warns"] for row in enforced)) or None, "limits": rows}

    def row(self, touch, gate, fit, allowed, peek):
        spec, counter, now = touch.spec, touch.counter, self.now
        step, until = gate
        capacity = counter.rule.capacity
        warns = "warn_at" in spec and capacity - counter.remaining(now) + touch.cost >= part(spec["warn_at"]) * capacity
        _, reduced_until = touch.standing.step(True, now.steady)
        before = self.counters.get(touch.place)
        is_faster = model.is_slowed(before, counter.rule, now) and not reduced_until
        if not peek:
            keeps_rate = model.is_slowed(before, counter.rule, now) and not (fit and allowed and touch.cost > 0)
            kept = self.counters[touch.place] = before if keeps_rate else counter
            counts_excess = allowed and touch.is_shadow and isinstance(counter, model.Quota)
            is_counted = counts_excess or (step is None and ((fit and allowed) or spec.get("count_denied")))
            if allowed:
                self.note_shadow(touch, is_counted)
            if touch.cost > 0 and is_counted:
                kept.take(touch.cost, now, *([0] if isinstance(counter, model.Concurrency) else []))
            if keeps_rate:
                rule, counter = counter.rule, copy.copy(kept)
                counter.reshape(rule, now)
            if not fit and "penalty" in spec and (step is None or step["do"] != "block"):
                touch.standing.strike(now.steady)
        retry_ms = 0 if fit else model.ms_up(until - now.steady) if step else counter.retry_ms(touch.cost, now)
        if is_faster and not step and retry_ms > 0:
            retry_ms = model.ms_up(before.wait_ns(touch.cost + before.rule.capacity - capacity, now))
        return {"name": spec["name"], "allowed": fit, "mode": "shadow" if touch.is_shadow else "enforce",
                "limit": capacity, "remaining": 0 if step else counter.remaining(now), "retry_after_ms": retry_ms,
                "reason": step and step["do"], "warns": warns,
                "reduced_ms": None if fit or step or not reduced_until else model.ms_up(reduced_until - now.steady),
                "jitter": 0 if step else part(spec.get("jitter", "0%"))}

    # -------------------------------------------------------- other ops

    def unless_exempt(self, op):
        """An allow rule exempts a request from the limits. A deny rule does not undo work that was done."""
        rule = self.first(self.policy["rules"])
        return [] if rule and rule["action"] == "allow" else self.touches(op)

    def adjusted(self, op):
        return [touch for touch in self.unless_exempt(op) if not isinstance(touch.counter, model.Concurrency)]

    def note_shadow(self, touch, is_counted):
        if touch.is_shadow:
            self.shadow_checks.setdefault(touch.place, []).append((self.now.steady, touch.cost, is_counted))

    def was_counted(self, touch, age_ns):
        """In shadow, a refund belongs to the latest check of its age that cost as much, and has had no refund yet."""
        checks = self.shadow_checks.get(touch.place, []) if touch.is_shadow and touch.cost > 0 else []
        fitting = [i for i, (at, cost, _) in enumerate(checks)
                   if at <= self.now.steady - age_ns + 500_000 and cost >= touch.cost]
        return not fitting or checks.pop(fitting[-1])[2]

    def charge(self, op):
        touches = self.adjusted(op)
        for touch in touches:
            self.counters[touch.place] = touch.counter
            if touch.cost > 0:
                self.note_shadow(touch, True)
                touch.counter.take(touch.cost, self.now)
        return {"charged": any(touch.cost > 0 for touch in touches)}

    def refund(self, op):
        touches = self.adjusted(op)
        self.counters.update({touch.place: touch.counter for touch in touches})
        age_ns = op.get("age_ms", 0) * 10**6
        return {"refunded": any([refund(touch.counter, touch.cost, age_ns, self.now) or self.refund_late(touch, age_ns)
                                 for touch in touches if self.was_counted(touch, age_ns)])}

    def last_period(self, touch):
        return touch.counter.rule.calendar.period(touch.counter.current(self.now)[0] - 1)

    def refund_late(self, touch, age_ns):
        """With keep_previous, a charge of the last period is refunded there."""
        if not touch.spec.get("keep_previous"):
            return False
        begin, end = period = self.last_period(touch)
        units = min(touch.cost, self.ledger[touch.place, period]) if begin <= self.now.wall - age_ns < end else 0
        self.ledger[touch.place, period] -= units
        return units > 0

    def usage(self, op):
        """Rules do not apply, nor do the conditions of the limits that it names."""
        specs = {spec["name"]: spec for spec in self.policy["limits"]}
        touches = [self.touch(specs[name], op) for name in op["limits"]] if "limits" in op else self.touches(op)
        return {"usage": [self.usage_row(touch) for touch in touches]}

    def usage_row(self, touch):
        counter, now = touch.counter, self.now
        row = {"name": touch.spec["name"], "limit": counter.rule.capacity, "reset_after_ms": counter.reset_ms(now)}
        if isinstance(counter, model.Bucket):
            row["reset_after_ms"] = min(row["reset_after_ms"], self.counters.get(touch.place, counter).reset_ms(now))
            row["used"] = -(-counter.level(now) // counter.rule.period_ns)
        elif isinstance(counter, model.SlidingWindow):
            row["used"] = counter.rule.capacity - counter.room(now) // counter.rule.period_ns
        else:
            row["used"] = counter.used(now)
        if isinstance(counter, model.Quota):
            row["reset_after_ms"] = model.ms_up(counter.wait_ns(0, now))
        if touch.spec.get("keep_previous"):
            row["previous"] = self.ledger[touch.place, self.last_period(touch)]
        return row

    def reset(self, op):
        """For the limits that it names, whatever their conditions say."""
        was_there = False
        for touch in [self.touch(spec, op) for spec in self.policy["limits"] if spec["name"] in op["limits"]]:
            was_there |= touch.counter.reset_ns(self.now) > 0 or not touch.standing.is_clear(self.now.steady)
            if isinstance(touch.counter, model.Quota):
                self.ledger[touch.place, touch.counter.current(self.now)] = 0
            self.counters.pop(touch.place, None)
            del self.standings[touch.place]
        return {"reset": was_there}

    def report(self, op):
        for touch in self.unless_exempt(op):
            if status_is(touch.spec.get("penalty", {}).get("on_status", []), op["status"]):
                touch.standing.strike(self.now.steady)
        for signal in self.signals.values():
            if isinstance(signal, Breaker) and self.holds(signal.spec):
                signal.report(op["status"], self.now.steady)
        return {"reported": True}

    def signals_set(self, op):
        self.signals[op["name"]].set(op["value"], self.now.steady)
        return {"set": True}

    def edit_list(self, op, is_added):
        until = self.now.steady + duration_ns(op["ttl"]) if "ttl" in op else math.inf
        self.lists[op["name"]].edit(op["values"], is_added, until)

    def lists_add(self, op):
        self.edit_list(op, True)
        return {"added": True}

    def lists_remove(self, op):
        self.edit_list(op, False)
        return {"removed": True}

    def limit_of(self, op):
        return next(spec for spec in self.policy["limits"] if spec["name"] == op["limit"])

    def overrides_set(self, op):
        until = self.now.wall + duration_ns(op["ttl"]) if "ttl" in op else math.inf
        self.overrides[self.place_of(self.limit_of(op))] = op["amount"], until
        return {"set": True}

    def overrides_delete(self, op):
        was_there = self.override_of(self.limit_of(op)) is not None
        self.overrides.pop(self.place_of(self.limit_of(op)), None)
        return {"deleted": was_there}
