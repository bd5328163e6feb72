"""Real servers with each middleware, before one region of three nodes.

    python3 test_region.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import collections
import contextlib
import itertools
import threading
import unittest

import servers
import suite

LIMIT = 100
LIMITS = f"limits: [{{name: per-key, key: api_key, rate: 1/d, burst: {LIMIT}}}]\n"
STORE = "express-rate-limit"
# Failing open would hide a broken failover. The timeout is longer than the default, for a busy machine.
OPTIONS = {"fail": "closed", "timeout_ms": 12000}


def status(server, key):
    return server.send({"headers": [("X-Api-Key", key)]}).status


def flood(chosen, key):
    """The statuses of twice the limit's requests to each server, from four threads each."""
    futures = suite.at_once(lambda server: [status(server, key) for _ in range(LIMIT // 2)], chosen * 4)
    return collections.Counter(one for future in futures for one in future.result())


class Load:
    """Two threads for each server, with a new key after every ten requests. A context."""

    def __init__(self, chosen):
        self.ended = threading.Event()
        self.outcomes = [(server, []) for server in chosen * 2]
        self.threads = [threading.Thread(target=self.work, args=pair) for pair in self.outcomes]

    def work(self, server, outcomes):
        prefix = suite.new_key()
        for count in itertools.count():
            if self.ended.wait(0.02):
                return
            try:
                outcomes.append(status(server, f"{prefix}-{count // 10}"))
            except Exception as error:
                outcomes.append(repr(error))

    def progress(self):
        goals = [len(outcomes) + 10 for _, outcomes in self.outcomes]
        suite.cluster.until("every thread gets answers",
                            lambda: all(len(outcomes) >= goal for (_, outcomes), goal in zip(self.outcomes, goals)))

    def errors(self):
        return collections.Counter((server.name, one) for server, outcomes in self.outcomes
                                   for one in outcomes if one != 200)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        for thread in self.threads:
            thread.join()


class Region(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        stack = cls.enterClassContext(contextlib.ExitStack())
        names = suite.chosen({**servers.CLIENTS, STORE: "node"})
        cls.region = suite.new_region(stack, LIMITS, size=3, deadline=suite.cluster.COUNTING_DEADLINE).start()
        options = {**OPTIONS, **suite.access(cls.region.nodes[0]),
                   "nodes": [node.address for node in cls.region.nodes]}
        cls.middleware = servers.start(stack, [name for name in names if name != STORE], options)
        cls.stores = servers.start(stack, [STORE] * 2 * (STORE in names),
                                   {**options, "limit": LIMIT, "window_ms": 20 * 86400000})

    def use_deadline(self, deadline):
        """The servers are slow to start, so the tests share them and their nodes."""
        if self.region.deadline != deadline:
            self.region.deadline = deadline
            for node in self.region.nodes:
                node.stop()
                node.write()
                node.start()
                self.region.settle()

    @contextlib.contextmanager
    def load(self):
        with Load(self.middleware + self.stores) as load:
            load.progress()
            yield load
            load.progress()
        self.assertEqual(load.errors(), {})

    def test_exactly_the_limit_passes(self):
        """At each server alone, and at all that share a counter."""
        self.use_deadline(suite.cluster.COUNTING_DEADLINE)
        for chosen in filter(None, [*([server] for server in self.middleware), self.middleware, self.stores]):
            with self.subTest([server.name for server in chosen]):
                self.assertEqual(flood(chosen, suite.new_key()), {200: LIMIT, 429: (2 * len(chosen) - 1) * LIMIT})

    def test_a_rolling_restart_gives_no_error_and_forgets_nothing(self):
        self.use_deadline(suite.cluster.COUNTING_DEADLINE)
        spent = {server: suite.new_key() for server in self.middleware + self.stores}
        for server, key in spent.items():
            flood([server], key)
        with self.load() as load:
            for node in self.region.nodes:
                node.stop()
                load.progress()
                node.start()
                self.region.settle()
        self.assertEqual([server.name for server, key in spent.items() if status(server, key) != 429], [])

    def test_kill_9_gives_no_error(self):
        """Each node in turn, so that every client loses the one that it has chosen."""
        self.use_deadline(None)
        with self.load() as load:
            for node in self.region.nodes:
                node.kill()
                self.region.settle()
                load.progress()
                node.start()
                self.region.settle()


if __name__ == "__main__":
    suite.main()
