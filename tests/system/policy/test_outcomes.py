"""refund_on on real nodes: which limits a report refunds, and that the refund outlasts a restart and a failover."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import rpc  # noqa: E402

# No period is likely to end while the test runs.
LIMITS = case.limits_file(
    "name: calls, key: [org], quota: 1000/year, refund_on: [4xx, 5xx, timeout]",
    "name: tokens, key: [org], quota: 1000/year, cost: {from: tokens}, refund_on: 5xx",
    "name: all, key: [org], quota: 1000/year, penalty: {on_status: 401, steps: [{after: 2, do: block, for: 1h}]}",
    "name: plain, key: [user], quota: 1000/year")
ORGS = [{"org": number, "tokens": 7} for number in range(24)]  # enough for every node to own some counters
DAYS_400_MS = 400 * 86_400_000


def used(node, org):
    """Of calls, tokens and all."""
    return [row["used"] for row in node.ask("usage", attributes=org)["limits"]]


class Outcomes(case.Case):
    def start(self, **options):
        self.nodes = self.region(LIMITS, **options).start()
        for org in ORGS:
            self.assertEqual(case.admitted([self.ask("check", attributes=org, cost=10) for _ in range(4)]), 4)

    def ask(self, method, **params):
        return self.dice.choice(self.nodes.running()).ask(method, **params)

    def expect(self, counts):
        node = self.nodes.running()[0]
        self.assertEqual([used(node, org) for org in ORGS], [counts] * len(ORGS))

    def report_all(self, status, **params):
        answers = []
        for org in ORGS:
            own = {**params, "id": f"{params['id']}-{org['org']}"} if "id" in params else params
            answers.append(self.ask("report", attributes=org, status=status, cost=10, **own))
            self.assertTrue(answers[-1]["reported"])
        return answers

    def test_a_report_refunds_the_limits_that_have_its_status(self):
        self.start(deadline=cluster.COUNTING_DEADLINE, workers=2)
        for status, params in ((200, {}), (499, {}), (503, {"age_ms": DAYS_400_MS})):
            self.report_all(status, **params)
        self.expect([40, 28, 40])
        for _ in range(3):
            self.report_all(503, id="first", age_ms=5)
        self.expect([30, 21, 40])
        self.report_all(503, limits=["tokens"])
        self.expect([30, 14, 40])
        for org in ORGS:  # the id of a report is not that of a refund
            self.assertEqual(self.ask("refund", attributes=org, cost=10, status="timeout", id=f"first-{org['org']}"),
                             {"refunded": True})
        self.expect([20, 14, 40])
        with self.assertRaisesRegex(rpc.Refused, "no limit is named typo"):
            self.ask("report", attributes=ORGS[0], status=503, limits=["typo"])

    def test_one_report_refunds_one_limit_and_strikes_at_another(self):
        self.start(deadline=cluster.COUNTING_DEADLINE)
        for _ in range(2):
            self.report_all(401, id="first", limits=["calls"])
        self.expect([30, 28, 40])
        self.assertTrue(all(self.ask("check", attributes=org, peek=True)["allowed"] for org in ORGS))
        self.report_all(401, id="second")
        self.assertEqual({self.ask("check", attributes=org)["reason"] for org in ORGS}, {"block"})

    def test_a_report_needs_the_attribute_of_a_cost_only_to_refund_it(self):
        self.start(deadline=cluster.COUNTING_DEADLINE)
        org = {"org": 0}
        with self.assertRaisesRegex(rpc.Refused, "tokens gives the cost, but is missing"):
            self.ask("report", attributes=org, status=503)
        self.ask("report", attributes=org, status=503, limits=["calls"], cost=10)
        self.assertEqual(used(self.nodes.nodes[0], ORGS[0]), [30, 28, 40])
        for _ in range(2):
            self.ask("report", attributes=org, status=401, cost=0)
        self.assertEqual(self.ask("check", attributes=ORGS[0])["reason"], "block")

    def test_only_an_admission_under_refund_on_is_refundable(self):
        self.start(deadline=cluster.COUNTING_DEADLINE)
        for org in ORGS:
            self.assertTrue(self.ask("check", attributes=org, detail=False)["refundable"])
            self.assertNotIn("refundable", self.ask("check", attributes=org, cost=1000))
            self.assertNotIn("refundable", self.ask("check", attributes={"user": org["org"]}))

    def test_refunds_outlast_a_restart_and_a_failover(self):
        self.start(deadline=cluster.COUNTING_DEADLINE)
        self.report_all(503, id="first", age_ms=5)
        for node in self.nodes.nodes:
            node.stop()
            node.write(deadline=None)  # for the silence below
            node.start()
            self.nodes.settle()
        self.report_all(503, id="first", age_ms=5)
        self.expect([30, 21, 40])

        silent = self.nodes.nodes[2]
        silent.pause()
        answers = self.report_all(503, id="second", age_ms=5)
        self.assertTrue(any("degraded" in answer for answer in answers), "no report found its owner silent")
        self.nodes.settle()
        silent.kill()
        silent.start()
        self.nodes.settle()
        cluster.until("every refund has arrived once", lambda: all(used(silent, org) == [20, 14, 40] for org in ORGS))


if __name__ == "__main__":
    case.main()
