"""Each client with TLS and one address, that of a load balancer before three nodes. A spent key must stay spent.

    python3 test_balancer.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import contextlib
import unittest
from collections.abc import Callable, Iterable

import scenarios
import suite
from balancer import Balancer

TIMEOUT_S = 8  # longer than the default, for a busy machine
CHECKS = 25


class Balanced(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.names = suite.chosen(scenarios.CLIENTS)
        cls.region = scenarios.start_region(cls.enterClassContext(contextlib.ExitStack()), "three")
        cls.spent = {"turn": suite.new_key()}
        first = cls.region.nodes[0]
        suite.cluster.until("the key is spent", lambda: not first.ask("check", attributes=cls.spent)["allowed"])

        def owner() -> str | None:
            answer = first.ask("check", attributes=cls.spent, id=suite.new_key())
            return None if answer.get("degraded") else answer["node"]
        name = suite.cluster.until("the owner answers", owner)
        cls.nodes = sorted(cls.region.nodes, key=lambda node: node.name == name)  # The owner is last, and never hangs.
        cls.targets = [(node.host, node.rpc_port) for node in cls.nodes]

    def with_each(self, names: Iterable[str], play: Callable[[suite.Adapter, Balancer], None]) -> None:
        def run(name: str) -> None:
            with Balancer(self.targets) as balancer:
                options = {"nodes": [balancer.address], "timeout_ms": TIMEOUT_S * 1000, "remember_denials": False,
                           **suite.access(self.nodes[0])}
                mode = "asyncio-agent" if name == "python-asyncio" else "agent"
                with suite.Adapter(scenarios.CLIENTS[name], mode, options) as agent:
                    play(agent, balancer)

        chosen = [name for name in names if name in self.names]
        for name, result in zip(chosen, suite.at_once(run, chosen)):
            with self.subTest(name):
                result.result()

    def assert_denied(self, agent: suite.Adapter) -> None:
        answers = [agent.ask({"call": "check", "attributes": self.spent, "cost": 1}) for _ in range(CHECKS)]
        self.assertEqual(sum(answer["allowed"] for answer in answers), 0, agent.read_log())

    def test_one_node_hangs_and_makes_no_handshake(self) -> None:
        def play(agent: suite.Adapter, balancer: Balancer) -> None:
            self.assert_denied(agent)
            self.assertEqual(balancer.chosen[:2], self.targets[:2])

        self.addCleanup(self.region.settle)
        self.addCleanup(self.nodes[0].resume)
        self.nodes[0].pause()
        self.with_each(self.names, play)

    def test_it_forgets_its_connections(self) -> None:
        def play(agent: suite.Adapter, balancer: Balancer) -> None:
            self.assert_denied(agent)
            balancer.forget()
            self.assert_denied(agent)
            self.assertGreater(balancer.dropped, 0)

        self.with_each(self.names, play)

    def test_every_handshake_is_slow(self) -> None:
        """It outlasts a quarter of the timeout. Node.js and Python's blocking client take that for an outage."""
        def play(agent: suite.Adapter, balancer: Balancer) -> None:
            balancer.accept_delay_s = 0.3 * TIMEOUT_S
            self.assert_denied(agent)

        self.with_each(["c", "go", "java", "python-asyncio"], play)


if __name__ == "__main__":
    suite.main()
