"""Steps and checks that the tests of docs/operate/runbook/regions.md share."""
import customers
import cluster
import runbook


def roll(where, change):
    """Puts a block into the node file of each running node, and restarts them in turn."""
    [restart] = runbook.blocks("nodes", "Restart the nodes")
    for node in where.running():
        node.follow(change)
        node.follow(restart)


def assert_remainders(people):
    """Like Customers.count, but adds up what the regions hold of the strict quotas instead of spending it."""

    def held(region, customer):
        [row] = people.ask(region, "strict", customer, peek=True)["limits"]
        return row.get("region_remaining", row["remaining"])

    def wrong_shares():
        regions = people.where.regions()
        totals = {customer: people.spent[kind, customer, None] + sum(held(one, customer) for one in regions)
                  for kind, customer in people.counters if kind == "strict"}
        return [f"{customer}: {total}" for customer, total in totals.items() if total != customers.QUOTA]

    people.wait_for("regional and loose quotas have what is left", lambda: people.wrong_remainders(0))
    people.wait_for("the regions hold what is left of the strict quotas", wrong_shares)


def assert_only_told_to_retry(people):
    """A strict quota may ask for a short wait while its shares move."""
    people.denied = [one for one in people.denied if one[0] != "strict" or one[2]["retry_after_ms"] > 1000]
    people.assert_none_denied()


def charge_after_loan(people, region, kind, customer, cost):
    """A strict quota's units may be in another region, which has run low."""
    if not people.charge(region, kind, customer, cost)["allowed"]:
        assert kind == "strict", (kind, customer)
        cluster.until(f"{region} has borrowed", lambda: people.charge(region, kind, customer, cost)["allowed"])
