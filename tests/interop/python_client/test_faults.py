"""Both clients in a region of three nodes that are restarted, killed and paused."""
import collections
import concurrent.futures
import contextlib
import itertools
import tempfile
import threading
import unittest

from support import ACCESS, BUILD, KINDS, cluster, new_key, until

BURST = 1000
LIMITS = f"limits: [{{name: spent, key: key, rate: 1/d, burst: {BURST}}}]\n"
# Each test has clients on defaults, which must raise nothing. They would hide a broken failover by failing open, and
# on a busy machine may take a slow node for silent. So it also has strict clients, whose charges are counted.
STRICT = {"fail": "raise", "timeout": 12}


class Load:
    """Threads that check through some clients, each with a new key after every ten calls. A context."""

    def __init__(self, clients):
        self.calls, self.degraded_keys = collections.Counter(), set()
        self.exceptions, self.failures = [], []
        self.ended = threading.Event()
        self.decided = [0] * (2 * len(clients))
        self.threads = [threading.Thread(target=self.work, args=pair) for pair in enumerate(clients * 2)]

    def work(self, number, client):
        prefix = new_key()
        for count in itertools.count():
            if self.ended.wait(0.01):
                return
            key = f"{prefix}-{count // 10}"
            try:
                decision = client.check({"key": key})
            except Exception as exception:
                self.exceptions.append(exception)
                continue
            self.calls[key] += 1
            self.decided[number] += decision.failure is None
            self.failures += [decision.failure] if decision.failure else []
            if decision.degraded:
                self.degraded_keys.add(key)

    def progress(self):
        before = list(self.decided)
        until("every thread gets decisions", lambda: all(now > then + 5 for now, then in zip(self.decided, before)))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        for thread in self.threads:
            thread.join()


class Faults(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.region = cls.enterClassContext(cluster.Cluster(BUILD, folder, LIMITS)).start()

    def clients_at(self, node, **options):
        """One of each kind that knows all nodes, and happens to begin with this one."""
        clients = []
        for kind in KINDS.values():
            while True:
                client = kind([one.address for one in self.region.nodes], **ACCESS, **options)
                if client.call("status")["node"] == node.name:
                    break
                client.close()
            clients.append(self.enterContext(contextlib.closing(client)))
        return clients

    def spent(self, keys):
        self.region.settle()
        until("all late charges are booked",
              lambda: all(node.ask("status")["cluster"]["fallback_pending"] == 0 for node in self.region.nodes))
        with contextlib.closing(self.region.nodes[0].client()) as client:
            def peek(key):
                answer = client.ask("check", attributes={"key": key}, cost=0, peek=True)
                return None if answer.get("degraded") else answer
            return {key: BURST - until("the owner answers", lambda key=key: peek(key))["limits"][0]["remaining"]
                    for key in keys}

    @contextlib.contextmanager
    def load_at(self, node):
        """Yields a function that waits until all clients get decisions."""
        def progress():
            default.progress()
            strict.progress()

        with Load(self.clients_at(node)) as default, Load(self.clients_at(node, **STRICT)) as strict:
            progress()
            yield progress
            progress()
        print(f"{self.id()}: on defaults {default.calls.total()} calls, {len(default.failures)} failed open")
        self.assertEqual(default.exceptions + strict.exceptions, [])
        self.assertEqual(self.overcharged(strict), {})

    def overcharged(self, load):
        """A degraded answer is not remembered, so the nodes promise nothing for those."""
        spent = self.spent(load.calls.keys() - load.degraded_keys)
        self.assertGreater(sum(spent.values()), 0)
        return {key: (count, load.calls[key]) for key, count in spent.items() if count > load.calls[key]}

    def test_a_rolling_restart(self):
        with self.load_at(self.region.nodes[0]) as progress:
            for node in self.region.nodes:
                node.stop()
                progress()
                node.start()
                self.region.settle()

    def test_kill_9(self):
        victim = self.region.nodes[1]
        with self.load_at(victim) as progress:
            victim.kill()
            self.region.settle()
            progress()
            victim.start()

    def test_a_paused_node_does_not_serve_what_was_retried_elsewhere(self):
        victim = self.region.nodes[2]
        strict = {new_key(): client for client in self.clients_at(victim, **STRICT) * 12}
        keys = strict | {new_key(): client for client in self.clients_at(victim) * 4}
        victim.pause()
        try:
            with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
                decisions = list(pool.map(lambda key: keys[key].check({"key": key}), keys))
            self.region.settle()
        finally:
            victim.resume()
        self.assertTrue(all(decisions))
        spent = self.spent(strict)
        self.assertEqual(max(spent.values()), 1, spent)
