"""The same requests, one at a time, are answered alike by a node, by one with two workers, and by regions asked
at any of their nodes: by whatever limits, ids, leases and refunds."""
import json
import random

import case
import cluster
import rpc

KINDS = ((1, 1), (1, 2), (3, 1), (3, 2))  # nodes, and workers of each
CONNECTIONS = 4  # to each node
POLICIES = 25
REQUESTS = 50
SIZES = (1, 2, 3, 5, 8, 10, 20, 100, 1000)
KEYS = (["key"], ["org"], ["key"], ["org"], ["key", "org"], ["key", "route"], [])
WHENS = ({"route": "pay.*"}, {"route": {"not": "pay.*"}}, {"route": ["pay.read", "get.read"]}, {"org": "o0"},
         {"org": {"not": "o0"}})
ALGORITHMS = ("token_bucket", "gcra", "leaky_bucket", "fixed_window", "sliding_window", "sliding_log", "quota",
              "concurrency")
# Each unit takes hours to come back, so the answers may differ by the time that the requests took.
TIMES = ("retry_after_ms", "reset_after_ms", "delay_ms", "ttl_ms")
SLACK_MS = 60_000


def draw_limit(dice, name, policy):
    """Its counters are new for each value of `run`."""
    algorithm, size = dice.choice(ALGORITHMS), dice.choice(SIZES)
    limit = {"name": name, "key": ["run"] + dice.choice(KEYS), "algorithm": algorithm,
             "when": {"policy": policy, **(dice.choice(WHENS) if dice.random() < 0.4 else {})},
             "durability": dice.choice(("memory", "periodic", "reserved")),
             "mode": "shadow" if dice.random() < 0.15 else "enforce"}
    if algorithm == "quota":
        limit.update(quota=f"{size}/year", time_zone=dice.choice(("UTC", "Europe/Berlin")))
    elif algorithm == "concurrency":
        limit.update(slots=size, ttl="1d")
    else:
        limit.update(rate=f"{size} per {dice.choice((100, 366))}d")
        if algorithm in ALGORITHMS[:3] and dice.random() < 0.5:
            limit.update(burst=dice.choice(SIZES))
    return limit


def draw_request(dice, policy, number):
    attributes = {"policy": policy, "key": f"k{dice.randrange(3)}", "org": f"o{dice.randrange(2)}",
                  "route": dice.choice(("pay.write", "pay.read", "get.read", "get.x"))}
    if dice.random() < 0.1:
        del attributes[dice.choice(("key", "org", "route"))]
    request = case.check(attributes, dice.choice((1, 1, 1, 1, 1, 2, 3, 5, 0, 7, 50, 1001)))
    kind = dice.random()
    if kind < 0.05:
        # Its requests overlap, which could make a counter hot and `remaining` an estimate. So it has its own counters.
        return "check_many", {"requests": [request] * dice.randint(1, 6)}
    if kind < 0.15:
        return "refund", request
    if kind < 0.25:
        return dice.choice(("release", "release", "renew")), {"lease": dice.randrange(1 << 30)}
    if kind < 0.30:
        return "throttle", {"key": policy, "rate": f"{dice.choice((3, 5))} per 300d", "cost": dice.randrange(3)}
    options = {"id": str(number)} if kind < 0.4 else {"peek": True} if kind < 0.5 else {"detail": kind < 0.95}
    return "check", {**request, **options}


def draw_requests(dice, policy):
    requests = []
    for number in range(REQUESTS):
        with_id = [request for request in requests if "id" in request[1]]
        again = with_id and dice.random() < 0.1
        requests.append(dice.choice(with_id) if again else draw_request(dice, policy, number))
    return requests


class Limiter:
    """What clients see of some nodes. Leases go by the order in which they were given."""

    def __init__(self, clients, observers, seed):
        self.clients = clients
        self.observers = observers  # one for each node
        self.dice = random.Random(seed)
        self.leases = []

    def ask(self, method, params, run):
        if method in ("release", "renew"):
            if not self.leases:
                return None
            params = {"lease": self.leases[params["lease"] % len(self.leases)]}
        try:
            answer = self.dice.choice(self.clients).ask(method, **of_run(params, run))
        except rpc.Refused as refusal:
            return str(refusal)
        if method == "check" and not answer["allowed"]:
            self.wait_for_aborts()
        if method == "check_many":  # they are decided in any order
            return sorted(self.plain(one)["allowed"] for one in answer)
        return self.plain(answer)

    def wait_for_aborts(self):
        """A denial is answered while its aborts travel. Until they arrive, `remaining` counts the held units."""
        for observer in self.observers:
            cluster.until("no hold is open", lambda node=observer: node.ask("status")["cluster"]["holds_open"] == 0)

    def plain(self, answer):
        """Without what tells one limiter from another."""
        for limit in answer.get("limits", ()):
            if "lease" in limit:
                self.leases += [limit["lease"]] if limit["lease"] not in self.leases else []
                limit["lease"] = "given"
        return {key: value for key, value in answer.items() if key not in ("node", "region")}


def of_run(params, run):
    if "requests" in params:
        return {"requests": [of_run(request, f"{run} many") for request in params["requests"]]}
    params = {key: f"{run} {value}" if key in ("id", "key") else value for key, value in params.items()}
    if "attributes" in params:
        params["attributes"] = {"run": run, **params["attributes"]}
    return params


def are_alike(one, other, key=None):
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(are_alike(one[key], other[key], key) for key in one)
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(are_alike, one, other))
    return one == other or key in TIMES and min(one, other) > 0 and abs(one - other) < SLACK_MS


class Alike(case.Case):
    limiters = []
    runs = 0

    def test_one_node_and_a_region_answer_alike(self):
        policies = [[draw_limit(self.dice, f"p{number}-{place}", str(number))
                     for place in range(self.dice.choice((1, 2, 2, 2, 3, 4, 9)))]
                    for number in range(self.times(POLICIES, 20 * POLICIES))]
        file = case.limits_file(*(json.dumps(limit)[1:-1] for limits in policies for limit in limits))
        self.limiters = [self.start(file, nodes, workers) for nodes, workers in KINDS]
        for number, limits in enumerate(policies):
            requests = draw_requests(self.dice, str(number))
            count, difference = self.compare(requests)
            if difference:
                requests, difference = self.shrink(requests[:count], difference)
                self.fail("\n".join(map(json.dumps, limits + requests)) + difference)

    def start(self, file, nodes, workers):
        region = self.region(file, nodes, workers=workers, deadline=cluster.COUNTING_DEADLINE).start()
        return Limiter(self.pool(region.nodes * CONNECTIONS).clients, self.pool(region.nodes).clients,
                       self.dice.random())

    def compare(self, requests):
        """Of untouched counters. How many requests there were up to the first difference, and what it is."""
        self.runs += 1
        for limiter in self.limiters:
            limiter.leases = []
        for count, (method, params) in enumerate(requests, 1):
            answers = [limiter.ask(method, params, str(self.runs)) for limiter in self.limiters]
            if not all(are_alike(answers[0], answer) for answer in answers):
                return count, "".join(f"\n{kind}: {json.dumps(answer)}" for kind, answer in zip(KINDS, answers))
        return len(requests), None

    def shrink(self, requests, difference):
        """Leaves out what is not needed for a difference."""
        for place in reversed(range(len(requests))):
            fewer = requests[:place] + requests[place + 1:]
            count, found = self.compare(fewer)
            if found:
                requests, difference = fewer[:count], found
        return requests, difference


if __name__ == "__main__":
    case.main(seed=1)
