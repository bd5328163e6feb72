"""Each middleware with many requests at once while a node hangs, and with TLS. Also on gevent's greenlets.

    python3 test_crowd.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import collections
import contextlib
import unittest

import relay
import scenarios
import servers
import suite

CUSTOMERS = 150
OPTIONS = {"attributes": {"turn": "X-Api-Key"}}


def status(server, key):
    return server.send({"headers": [("X-Api-Key", key)]}).status


class Crowd(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.names = suite.chosen({**servers.CLIENTS, "gevent": "python"})

    def test_no_spent_customer_is_served_while_one_node_of_three_hangs(self):
        node = scenarios.start_region(self.stack, "one", relay.OMIT).nodes[0]
        keys = [suite.new_key() for _ in range(CUSTOMERS)]
        node.ask("check_many", requests=[{"attributes": {"turn": key}} for key in keys])

        def statuses(name):
            with contextlib.ExitStack() as stack:
                relays = stack.enter_context(relay.Relays())
                options = {"nodes": [relays.add(node) for _ in range(3)], "timeout_ms": 12000, **OPTIONS}
                server, = servers.start(stack, [name], options)
                relays.set_fault("hang")
                answers = suite.at_once(lambda key: status(server, key), keys)
                relays.assert_struck()
                return collections.Counter(one.result() for one in answers)

        results = {name: one.result() for name, one in zip(self.names, suite.at_once(statuses, self.names))}
        self.assertEqual(results, {name: {429: CUSTOMERS} for name in self.names})

    def test_tls(self):
        node = scenarios.start_region(self.stack, "one").nodes[0]
        options = {"nodes": [node.address], **suite.access(node)}
        for server in servers.start(self.stack, self.names, options | OPTIONS):
            key = suite.new_key()
            self.assertEqual([status(server, key) for _ in range(2)], [200, 429], server.name)

    def test_middleware_without_tls_lets_nothing_pass(self):
        node = scenarios.start_region(self.stack, "one").nodes[0]
        options = {"nodes": [node.address], "token": node.token("check")}
        for server in servers.start(self.stack, self.names, options | OPTIONS):
            with self.subTest(server.name):
                self.assertEqual([status(server, suite.new_key()) for _ in range(2)], [500, 500])


if __name__ == "__main__":
    suite.main()
