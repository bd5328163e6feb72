"""State of every kind that a node keeps: how to create it, and how to check that all of it is still there.

Periods are so long that nothing refills by a whole unit during a test."""
import cluster

CAPACITY = 100
USERS = 12
RULES = {
    "token": "algorithm: token_bucket, rate: 100 per 366d",
    "leaky": "algorithm: leaky_bucket, rate: 100 per 366d",
    "fixed": "algorithm: fixed_window, rate: 100 per 366d",
    "sliding": "algorithm: sliding_window, rate: 100 per 366d",
    "log": "algorithm: sliding_log, rate: 100 per 366d",
    "quota": "algorithm: quota, quota: 100/year",
    "zoned": "algorithm: quota, quota: 100/month, time_zone: Asia/Kathmandu",
    "slots": "algorithm: concurrency, slots: 100, ttl: 1d",
}
REGIONAL = {f"{name}-{durability}": f"{rule}, durability: {durability}"
            for name, rule in RULES.items() for durability in ("periodic", "reserved")}
GLOBAL = {f"{name}-global": f"{RULES[name]}, scope: global" for name in ("token", "fixed", "quota", "zoned", "slots")}
OTHERS = {"volatile": RULES["quota"] + ", durability: memory", "deleted": RULES["quota"], "once": RULES["quota"]}
RUNTIME = {"name": "runtime", "key": ["runtime"], "when": {"plan": {"not": "pro*"}}, "algorithm": "quota",
           "quota": "100/month", "time_zone": "Europe/Berlin"}
GLOBAL_USERS = 3
GLOBAL_SPENT = 4  # in each of two regions
# The released version stores a strict quota as charged ahead, by up to twice the recent demand, even at a clean stop.
GLOBAL_LOST_MAX = 2 * 2 * GLOBAL_SPENT


def limit_lines(rules):
    return "".join(f"  - {{name: {name}, key: [{name}], {rule}}}\n" for name, rule in rules.items())


def check(node, limit, user, **params):
    answer = node.ask("check", attributes={limit: f"u{user}"}, **params)
    assert "degraded" not in answer, (limit, user, answer)
    return answer


def remaining(node, limit, user):
    return check(node, limit, user, peek=True)["limits"][0]["remaining"]


def limit_names(node):
    return {limit["name"] for limit in node.ask("limits.list")}


def create(nodes):
    """User n spends n + 1 of each regional limit. Returns what verify needs, as JSON data."""
    node = nodes[0]
    runtime = node.ask("limits.put", **RUNTIME)
    assert node.ask("limits.delete", name="deleted")["deleted"]
    cluster.until("all nodes have the new limits",
                  lambda: all(limit_names(one) & {"runtime", "deleted"} == {"runtime"} for one in nodes))
    leases = []
    for limit in [*REGIONAL, "runtime", "volatile"]:
        for user in range(USERS):
            answer = check(node, limit, user, cost=user + 1)
            assert answer["allowed"], (limit, user, answer)
            leases += [[limit, user, row["lease"]] for row in answer["limits"] if "lease" in row]
    return {"runtime": runtime, "leases": leases}


def verify(test, node, created, crashed=False):
    """Changes nothing. After a crash a reserved counter is also charged a chunk and a request reserved ahead."""
    test.assertLessEqual(created["runtime"].items(), node.ask("limits.get", name="runtime").items())
    test.assertNotIn("deleted", limit_names(node))
    for limit in [*REGIONAL, "runtime"]:
        for user in range(USERS):
            lost = CAPACITY - (user + 1) - remaining(node, limit, user)
            ahead = CAPACITY // 8 + user + 1 if crashed and limit.endswith("reserved") else 0
            test.assertIn(lost, range(ahead + 1), f"{limit}, user {user}")


def verify_leases(test, node, created):
    """Releases them."""
    test.assertEqual(len(created["leases"]), 2 * USERS)
    for limit, user, lease in created["leases"]:
        test.assertTrue(node.ask("renew", lease=lease)["renewed"], (limit, user))
        test.assertTrue(node.ask("release", lease=lease)["released"], (limit, user))
        test.assertEqual(remaining(node, limit, user), CAPACITY)


def ask_with_ids(node, prefix="id"):
    """The same answers each time, as long as the ids are remembered."""
    return [check(node, "once", user, id=f"{prefix}-{user}") for user in range(USERS)]


def create_global(nodes):
    """nodes: one of each of two regions."""
    for node in nodes:
        for limit in GLOBAL:
            for user in [*range(GLOBAL_USERS)] * GLOBAL_SPENT:
                cluster.until(f"{limit} admits", lambda at=(node, limit, user): check(*at)["allowed"])


def verify_global(test, nodes, may_be_empty=()):
    """Spends what is left of each strict cap: no more than create_global left, and no region's share is missing."""
    left = {(limit, user): CAPACITY - 2 * GLOBAL_SPENT for limit in GLOBAL for user in range(GLOBAL_USERS)}

    def spend():
        for counter in left:
            for node in nodes:
                while check(node, *counter)["allowed"]:
                    left[counter] -= 1
                    test.assertGreaterEqual(left[counter], 0, f"{counter} admits more than its cap")
        return all(units <= GLOBAL_LOST_MAX or limit in may_be_empty for (limit, _), units in left.items())

    try:
        cluster.until("the rest of every cap is admitted", spend, 30)
    except AssertionError as failure:
        failure.add_note(f"left: {left}")
        raise
