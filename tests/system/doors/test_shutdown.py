"""A stop sends clients elsewhere before it drains, and costs them no error."""
import contextlib
import itertools
import signal
import socket
import ssl
import threading
import time

import door_clients as doors
from door_clients import CHECK, DOORS, case, cluster
import fixtures
from background import background

CLOSED = ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError


def gateway(nodes, is_done):
    """Keeps a connection, as a proxy does, and goes to the next node if it gets no answer. Returns the answers."""
    answers = []
    for node in itertools.cycle(nodes):
        with contextlib.suppress(*CLOSED), contextlib.closing(doors.Http(node)) as api:
            while not is_done.wait(0.002):
                answers.append(api.ask("/v1/check", CHECK))
                if answers[-1].will_close:
                    break
        if is_done.is_set():
            break
    return answers


class Shutdown(doors.Case):
    def test_during_the_delay_only_readiness_fails(self):
        node, = self.nodes()
        fixtures.edit(node, "node: {", "node: {shutdown_delay: 5m, ")
        operator = self.closing(doors.Http(node.start(), "http"))
        node.process.send_signal(signal.SIGTERM)
        cluster.until("it is not ready", lambda: operator.ask("/readyz").status == 503)
        self.assertTrue(all(doors.works(node, door) for door in DOORS))
        self.assertEqual(self.closing(doors.Http(node)).ask("/healthcheck").status // 100, 5)
        self.assertEqual(node.end(signal.SIGTERM), 1)

    def test_idle_and_unfinished_clients_do_not_hold_it_up(self):
        node = self.node()
        clients = {door: self.closing(doors.client(node, door)) for door in DOORS}
        self.assertTrue(all(client.works() for client in clients.values()))
        for door in DOORS:
            self.closing(doors.connect(node, door, context=None)).sendall(b"\x16")
        node.stop()
        clients["grpc"].until(lambda _: clients["grpc"].goaways)
        self.assertEqual(clients["grpc"].goaways[0][1], doors.grpc_wire.NO_ERROR)

    def test_a_node_that_restarts_waits_for_its_region_before_it_answers_a_gateway(self):
        nodes = self.nodes(3)
        nodes[0].cluster.start()
        for node in nodes:
            node.kill()
        began = time.monotonic()
        with self.assertRaises(CLOSED):
            self.closing(doors.Http(nodes[0].start())).ask("/v1/check", CHECK)
        self.assertGreaterEqual(time.monotonic() - began, 3)

        def listens(door):
            with socket.socket() as probe:
                return probe.connect_ex((nodes[0].host, nodes[0].port(door))) == 0

        def listening():
            return [door for door in ("api", "grpc", "redis") if listens(door)]

        cluster.until("gateways are refused", lambda: not listening())
        nodes[1].start()
        cluster.until("gateways are accepted", lambda: len(listening()) == 3)
        self.assertIn('"allowed":true', self.closing(doors.Http(nodes[0])).ask("/v1/check", CHECK).text)
        for node in nodes:
            node.kill()

    def test_a_rolling_restart_gives_no_error(self):
        nodes, is_done = self.nodes(3, deadline=cluster.COUNTING_DEADLINE), threading.Event()
        nodes[0].cluster.start()
        with contextlib.ExitStack() as stack:
            gateways = [stack.enter_context(background(gateway, nodes[i:] + nodes[:i], is_done, stop=is_done))
                        for i in range(3)]
            for node in nodes:
                node.stop()
                node.start().cluster.settle()
        answers = [answer for one in gateways for answer in one.result()]
        self.assertEqual({answer.text for answer in answers if '"allowed":true' not in answer.text}, set())
        self.assertTrue(any(answer.will_close for answer in answers))
        for node in nodes:
            node.kill()


if __name__ == "__main__":
    case.main()
