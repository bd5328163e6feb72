"""on_unavailable: local on real processes: what is admitted while an owner is silent, and who pays for it."""
import contextlib
import time

import case
import cluster
import rpc

LIMITS = case.limits_file(
    "name: monthly, key: [org], algorithm: quota, quota: 3000/month, durability: reserved",
    "name: minute, key: [user], algorithm: token_bucket, rate: 100/m",
)


class Fallback(case.Case):
    def setUp(self):
        super().setUp()
        self.nodes = self.region(LIMITS).start().nodes

    def ask(self, nodes, requests):
        """Each request at each of the nodes, all at once."""
        calls = [(i, "check", request) for request in requests for i in range(len(nodes))]
        answers = self.pool(nodes).ask_all(calls)
        for answer in answers:
            self.assertIsInstance(answer, dict)
        return answers

    def peek(self, attributes):
        """The owner's answer."""
        def ask():
            answer = self.nodes[0].ask("check", attributes=attributes, peek=True)
            return "degraded" not in answer and answer
        return cluster.until("the owner answers", ask)

    def split(self, attributes):
        """The counter's owner, and the other nodes."""
        name = self.peek(attributes)["node"]
        owner = next(node for node in self.nodes if node.name == name)
        return owner, [node for node in self.nodes if node is not owner]

    def admitted_during_pause(self, attributes, count):
        owner, others = self.split(attributes)
        owner.pause()
        end = time.monotonic() + 0.3
        answers = self.ask(others, [case.check(attributes)] * count)
        time.sleep(max(0, end - time.monotonic()))
        owner.resume()
        self.assertTrue(any("degraded" in answer for answer in answers))
        return sum(answer["allowed"] for answer in answers)

    def test_a_spent_quota_stays_spent_while_its_owner_is_paused(self):
        org = {"org": "spent"}
        owner, _ = self.split(org)
        self.assertEqual(sum(owner.ask("check", attributes=org, cost=100)["allowed"] for _ in range(31)), 30)
        self.assertEqual(self.admitted_during_pause(org, 1000), 0)

    def test_a_node_that_resumes_reopens_no_spent_quota_and_serves_the_others(self):
        node = self.nodes[0]
        spent, new = ([{"org": f"{name}{i}"} for i in range(60)] for name in ("spent", "new"))
        self.assertEqual(case.admitted(self.ask([node], [case.check(org, 3000) for org in spent])), len(spent))
        backlog = b"".join(rpc.pack([0, i, "check", [case.check(org)]]) for i, org in enumerate(spent + new))
        client = self.enterContext(contextlib.closing(node.client()))
        client.ask("status")

        node.pause()
        client.socket.sendall(backlog)
        time.sleep(1.5)  # longer than an ownership lease
        node.resume()

        answers = sorted(client.next() for _ in spent + new)
        self.assertEqual([error or result["allowed"] for _, error, result in answers],
                         [False] * len(spent) + [True] * len(new))

    def test_a_new_customer_is_served_and_charged_once(self):
        org = {"org": "new"}
        self.assertEqual(self.admitted_during_pause(org, 10), 20)
        cluster.until("all is charged",
                      lambda: not any(node.ask("status")["cluster"].get("fallback_pending") for node in self.nodes))
        self.assertEqual(self.peek(org)["limits"][0]["remaining"], 2980)

    def test_a_cost_above_one_node_s_part_is_admitted(self):
        self.nodes[2].kill()
        answers = self.ask(self.nodes[:1], [case.check({"user": f"u{i}"}, 60 + i % 2 * 41) for i in range(200)])
        self.assertTrue(any("degraded" in answer for answer in answers))
        self.assertEqual({answer["retry_after_ms"] for answer in answers[0::2]}, {0})
        self.assertEqual({answer["retry_after_ms"] for answer in answers[1::2]}, {-1})


if __name__ == "__main__":
    case.main()
