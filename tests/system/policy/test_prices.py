"""Priced costs, and one settle for several attributes, at three real nodes."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import rpc  # noqa: E402

LIMITS = case.limits_file(
    "name: money, key: [org], quota: 1M/year, cost: {sum: {input: 3, output: 15}}",
    "name: input, key: [org], quota: 1M/year, cost: {from: input}",
    "name: output, key: [org], quota: 1M/year, cost: {from: output}",
    "name: capped, key: [org], quota: 1M/year, cost: {sum: {input: 1, cached: 2}, default: 5, max: 150}",
    "name: requests, key: [org], quota: 1M/year")


class Prices(case.Case):
    def test_each_limit_is_settled_by_its_own_difference(self):
        nodes = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes

        def ask(method, org, **params):
            return self.dice.choice(nodes).ask(method, attributes={"org": org, "input": 100, "output": 1000}, **params)

        def used(org):
            return [row["used"] for row in ask("usage", org)["limits"]]

        for org, (actual, want) in enumerate((
                ({"input": 120, "output": 700}, [10860, 120, 700, 130, 1]),
                ({"input": 900, "output": 990}, [17550, 900, 990, 150, 1]),
                ({"output": 2000, "cached": 0}, [30300, 100, 2000, 100, 1]),
                ({"input": 0, "output": 0, "cached": 0}, [0, 0, 0, 0, 1]))):
            ask("check", org)
            self.assertEqual(used(org), [15300, 100, 1000, 110, 1])
            for method in "charge", "refund", "charge", "refund":
                ask(method, org, actual=actual, id=f"settle {org}")
            self.assertEqual(used(org), want)
        ask("check", "one")
        ask("refund", "one", cost_from="output", cost=400)
        self.assertEqual(used("one"), [9300, 100, 600, 110, 1])

        self.assertEqual(nodes[0].ask("limits.get", name="money")["cost"], {"sum": {"input": 3, "output": 15}})
        with self.assertRaisesRegex(rpc.Refused, "actual takes the place of cost"):
            ask("charge", "one", actual={"input": 1}, cost=1)
        with self.assertRaisesRegex(rpc.Refused, "limit money: attribute output gives the cost, but is missing"):
            nodes[0].ask("check", attributes={"org": "a", "input": 1})
        with self.assertRaisesRegex(rpc.Refused, "limit money: .* gives a cost above 2\\^53 - 1"):
            nodes[0].ask("check", attributes={"org": "a", "input": 2**51, "output": 2**49})


if __name__ == "__main__":
    case.main()
