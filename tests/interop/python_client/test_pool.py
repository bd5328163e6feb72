"""The blocking client's pool of connections, behind a load balancer."""
import concurrent.futures
import itertools
import socket
import threading
import time

import headroom
from balancer import Balancer
from headroom_client._sync import HANDSHAKES_MAX
from support import ACCESS, NodeCase, new_key, until

TIMEOUT_S = 6  # longer than the default, for a busy machine
POOL = 25


class Pool(NodeCase):
    LIMITS = "limits: [{name: one, key: k, quota: 1/lifetime}]"

    def setUp(self) -> None:
        self.balancer = self.enterContext(Balancer([(self.node.host, self.node.rpc_port)]))
        self.client = self.enterContext(
            headroom.Client(self.balancer.address, timeout=TIMEOUT_S, remember_denials=False, **ACCESS))
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(2 * POOL))
        self.ended, self.key = threading.Event(), new_key()
        self.addCleanup(self.ended.set)
        self.assertEqual([self.check().allowed, self.check().allowed], [True, False])

    def check(self) -> headroom.Decision:
        return self.client.check({"k": self.key})

    def keep_checking(self) -> int:
        """Returns how many checks have passed."""
        passed = 0
        while not self.ended.is_set():
            passed += self.check().allowed
        return passed

    def hang_new_connections(self) -> None:
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=1000))
        self.balancer.targets = itertools.cycle([silent.getsockname()])

    def test_one_timeout_discards_the_connections_that_the_balancer_has_forgotten(self) -> None:
        self.balancer.answer_delay_s = 0.1
        callers = [self.threads.submit(self.keep_checking) for _ in range(2 * POOL)]
        until("the pool is large", lambda: len(self.balancer.chosen) >= POOL)
        self.ended.set()
        for caller in callers:
            caller.result()
        self.balancer.answer_delay_s = 0
        self.balancer.forget()
        self.assertEqual((sum(self.check().allowed for _ in range(POOL)), self.balancer.dropped), (0, 1))

    def test_a_handshake_that_hangs_discards_no_connection(self) -> None:
        self.hang_new_connections()
        self.balancer.answer_delay_s = 0.5
        calls = [self.threads.submit(self.check) for _ in range(2)]
        self.assertEqual(([call.result().allowed for call in calls], len(self.balancer.chosen)), ([False] * 2, 2))

    def occupy_the_connection_and_all_handshakes(self, answer_delay_s: float) -> list[concurrent.futures.Future[int]]:
        self.hang_new_connections()
        self.balancer.answer_delay_s = answer_delay_s
        callers = [self.threads.submit(self.keep_checking) for _ in range(1 + HANDSHAKES_MAX)]
        until("the handshakes hang", lambda: len(self.balancer.chosen) > HANDSHAKES_MAX)
        return callers

    def test_all_calls_share_the_old_connection_while_new_ones_hang(self) -> None:
        callers = self.occupy_the_connection_and_all_handshakes(0.02)
        time.sleep(TIMEOUT_S)
        self.ended.set()
        self.assertEqual(sum(caller.result() for caller in callers), 0)

    def test_no_call_outlasts_its_timeout_while_an_old_connection_answers_and_new_ones_hang(self) -> None:
        """The one connection would need three times the timeout for these calls."""
        self.occupy_the_connection_and_all_handshakes(0.5)
        ends_at = time.monotonic() + 1.5 * TIMEOUT_S
        calls = [self.threads.submit(self.check) for _ in range(6 * TIMEOUT_S)]
        failures = [call.result(ends_at - time.monotonic()).failure for call in calls]
        self.assertIn(None, failures)
        self.assertIn(f"{self.balancer.address} did not answer in time", "".join(filter(None, failures)))
