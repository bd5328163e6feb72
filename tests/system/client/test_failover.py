"""What libheadroom sends, and returns, when servers misbehave. The servers read the wire, so it is cleartext."""
import signal
import socket
import subprocess
import threading
import time
import unittest

import application as app
import cluster
import fake_node
from background import background

ALLOWED = {"allowed": True}
ANSWERS = {"check": ALLOWED, "charge": {"charged": True}, "refund": {"refunded": True}, "release": {"released": True},
           "report": {"reported": True}, "status": {}}
POOL_FULL = ValueError("RESOURCE_EXHAUSTED: in any words [IDS_FULL]")
POOL_FULL_IN_RELEASES = [ValueError("RESOURCE_EXHAUSTED: " + words) for words in (
    "too many requests with an id within 60 s for this node to remember",
    "too many request ids to remember: send a shorter id_ttl_ms, or raise memory.replies")]


def in_turn(*answers):
    left = list(answers)
    return lambda params: left.pop(0)


class Failover(app.Case):
    def node(self, answers=None, **how):
        node = fake_node.FakeNode({**ANSWERS, **(answers or {})}, **how)
        self.addCleanup(node.close)
        return node

    def refusing(self):
        """An address where nobody listens, and nobody else can."""
        taken = self.enterContext(socket.socket())
        taken.bind(("127.0.0.1", 0))
        return "127.0.0.1:%d" % taken.getsockname()[1]

    def silent(self):
        """An address that takes connections and never reads."""
        return "127.0.0.1:%d" % self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]

    def test_every_kind_of_bad_node_is_passed_over(self):
        good = self.node()
        for bad in (self.refusing(), self.silent(), "slow.test:1", self.node(raw=b"").address,
                    self.node(raw=b"HTTP/1.1 400").address, self.node(raw=b"\xdd\xff\xff\xff\xff").address,
                    self.node({"check": ValueError("UNAVAILABLE: stopping")}).address):
            with self.subTest(bad=bad):
                call = self.client(bad, good.address, attempt_timeout_ms=100)
                self.assert_has(call("check"), status=app.OK, failure=app.OK, allowed=1, node=good.address, error="")

    def test_the_applications_own_delay_is_not_the_nodes_silence(self):
        """The application is stopped for longer than its timeout, between logging in and asking."""
        def stall(_params):
            call.process.send_signal(signal.SIGSTOP)
            is_stopped.set()
            return {"name": "app", "role": "check"}

        def resume():
            self.assertTrue(is_stopped.wait(cluster.ANSWER_S_MAX), "the application has not logged in")
            time.sleep(1.2)
            call.process.send_signal(signal.SIGCONT)

        is_stopped = threading.Event()
        node = self.node({"auth": stall, "check": {"allowed": False}})
        call = self.client(node.address, token="secret", timeout_ms=1000, attempt_timeout_ms=1000)
        with background(resume):
            self.assert_has(call("check"), failure=app.OK, allowed=0)

    def test_a_degraded_answer_is_returned_and_causes_a_failover(self):
        cut_off, good = self.node({"check": {"allowed": False, "degraded": True}}), self.node()
        call = self.client(cut_off.address, good.address, flags=app.NO_DIRECT)
        self.assert_has(call("check"), failure=app.OK, allowed=0)
        for _ in range(3):
            self.assert_has(call("check"), allowed=1, node=good.address)

    def test_degraded_answers_cause_no_new_connections(self):
        login = {"name": "app", "role": "check"}
        nodes = [self.node({"auth": login, "check": {"allowed": True, "degraded": True}}) for _ in range(3)]
        call = self.client(*(node.address for node in nodes), order=0, token="secret")
        for _ in range(9):
            self.assert_has(call("check"), failure=app.OK, allowed=1)
            time.sleep(0.11)  # the client moves on at most once in 100 ms
        self.assertEqual([[method for method, _ in node.asked] for node in nodes], [["auth"] + ["check"] * 3] * 3)

    def test_a_retry_has_the_same_id_and_the_next_call_another(self):
        for method in "check", "charge", "refund":
            with self.subTest(method=method):
                closing, good = self.node(raw=b""), self.node()
                call = self.client(closing.address, good.address)
                call(method)
                call(method)
                self.assertEqual(closing.asked, good.asked[:1])
                first, second = (params for _, params in good.asked)
                self.assertEqual((len(first["id"]), first["id_ttl_ms"]), (16, app.PATIENT_MS + 1000))
                self.assertNotEqual(first["id"], second["id"])

    def test_what_could_count_twice_is_sent_once(self):
        for arguments, status in (("report", "k1", 500), app.OK), (("call", "status", 0), app.UNREACHABLE):
            with self.subTest(arguments=arguments):
                closing, good = self.node(raw=b""), self.node()
                call = self.client(self.refusing(), closing.address, good.address)
                self.assert_has(call(*arguments), status=status)
                self.assertEqual((len(closing.asked), good.asked), (1, []))
                self.assert_has(call(*arguments), status=app.OK, node=good.address)

    def test_an_idempotent_call_is_sent_again(self):
        closing = self.node(raw=b"")
        self.assert_has(self.client(closing.address, self.node().address)("call", "status", 1), status=0)
        self.assertEqual(len(closing.asked), 1)

    def test_a_full_pool_of_ids_is_not_an_outage(self):
        for refusal in POOL_FULL, *POOL_FULL_IN_RELEASES:
            node = self.node({"check": in_turn(refusal, {"allowed": False})})
            self.assert_has(self.client(node.address)("check"), failure=app.OK, allowed=0)
            self.assertEqual(node.asked[1], ("check", {"attributes": {"k": "k1"}, "cost": 1}))

    def test_an_id_is_not_dropped_if_it_is_the_callers_or_may_have_been_used(self):
        node = self.node({"charge": POOL_FULL})
        self.assert_has(self.client(node.address)("charge", own_id="mine"), status=app.RESOURCE_EXHAUSTED)
        self.assertEqual(node.asked, [("charge", {"attributes": {"k": "k1"}, "cost": 1, "id": b"mine"})])
        self.assert_has(self.client(self.node(raw=b"").address, node.address)("charge"), status=app.RESOURCE_EXHAUSTED)
        self.assertEqual(len(node.asked), 2)

    def test_a_full_node_is_no_reason_to_fail_open(self):
        node = self.node({"check": ValueError("RESOURCE_EXHAUSTED: no room for another counter")})
        self.assert_has(self.client(node.address)("check"), status=app.OK, allowed=0, failure=app.RESOURCE_EXHAUSTED)

    def test_a_node_of_the_first_release_is_understood(self):
        node = self.node({"check": in_turn(ValueError('INVALID_ARGUMENT: unknown key "id_ttl_ms"'), ALLOWED)})
        self.assert_has(self.client(node.address, token="t")("check"), status=app.OK, failure=app.OK)
        self.assertEqual([sorted(params) for _, params in node.asked],
                         [["token"], ["attributes", "cost", "id", "id_ttl_ms"], ["attributes", "cost", "id"]])

    def test_a_check_fails_open_or_closed_and_other_calls_fail(self):
        nobody = self.refusing()
        error = f"the node cannot be reached: Connection refused ({nobody})"
        self.assert_has(self.client(nobody)("check"), status=app.OK, allowed=1, failure=app.UNREACHABLE, error=error)
        call = self.client(nobody, flags=app.FAIL_CLOSED)
        self.assert_has(call("check"), status=app.OK, allowed=0, failure=app.UNREACHABLE, retry_after_ms=1000)
        for name in "charge", "refund", "report", "renew", "release", "connect":
            self.assert_has(call(name), status=app.UNREACHABLE, error=error)

    def test_a_bad_request_never_fails_open(self):
        node = self.node({"check": in_turn(ValueError("INVALID_ARGUMENT: no"), ValueError("UNAUTHENTICATED: no"))})
        call = self.client(node.address)
        self.assert_has(call("check"), status=app.INVALID_ARGUMENT, allowed=0)
        self.assert_has(call("check"), status=app.UNAUTHENTICATED, allowed=0)
        self.assert_has(call("check", "x" * 2000000), status=app.INVALID_ARGUMENT, allowed=0)
        self.assertEqual(len(node.asked), 2)

    def test_the_timeout_covers_the_lookup_the_handshake_and_the_answer(self):
        for node, flags, words in (("slow.test:1", 0, "the node's name was not resolved"),
                                   (self.silent(), app.TLS, "the node did not answer"),
                                   (self.silent(), 0, "the node did not answer")):
            self.assert_has(self.client(node, flags=flags, timeout_ms=200)("charge"), status=app.TIMEOUT,
                            error=f"{words} within 200ms ({node})")

    def test_checks_do_not_wait_during_an_outage_and_resume_after_it(self):
        is_back = threading.Event()
        self.addCleanup(is_back.set)
        node = self.node({"check": lambda params: is_back.wait() and ALLOWED})
        call = self.client(node.address, timeout_ms=200)
        self.assert_has(call("check"), allowed=1, failure=app.TIMEOUT)
        cluster.until("a check is not sent", lambda: "a moment ago" in call("check").error)
        is_back.set()
        cluster.until("a check is decided", lambda: call("check").failure == app.OK)

    def test_every_address_of_a_name_is_tried(self):
        try:
            nodes = [self.node(), self.node(family=socket.AF_INET6)]
        except OSError:
            self.skipTest("this machine has no IPv6")
        for node in nodes:
            with socket.socket(socket.AF_INET6 if node is nodes[0] else socket.AF_INET) as other:
                try:
                    other.bind(("::1" if node is nodes[0] else "127.0.0.1", node.port))
                except OSError:
                    continue  # somebody else has the port at the name's other address
                self.assert_has(self.client(f"both.test:{node.port}")("check"), failure=app.OK)

    def test_known_addresses_serve_while_dns_is_down(self):
        node = self.node({"check": in_turn(ValueError("UNAVAILABLE: later"), ALLOWED)})
        self.assert_has(self.client(f"once.test:{node.port}")("check"), failure=app.OK, allowed=1)

    def test_clients_spread_over_the_nodes(self):
        nodes = [self.node().address, self.node().address]
        seen = set()

        def connect():
            result = subprocess.run([f"{app.PROGRAMS}/client_shell", "nodes=" + " , ".join(nodes)], text=True,
                                    input="connect - 0\n", capture_output=True, check=True)
            seen.update(node for node in nodes if f"node={node}\t" in result.stdout)
            return len(seen) == 2

        cluster.until("both nodes were chosen", connect)

    def test_the_command_fails_over_too(self):
        closing, good = self.node(raw=b""), self.node()
        nodes = f"{self.refusing()},{closing.address}, {good.address}"
        for command in ["charge", "k=1"], ["release", "0" * 32]:
            subprocess.run([f"{app.BUILD}/headroom", *command, "--node", nodes], check=True, capture_output=True)
        cluster.until("both nodes got the same", lambda: dict(closing.asked) == dict(good.asked))
        self.assertEqual(len(good.asked[0][1]["id"]), 16)


if __name__ == "__main__":
    unittest.main(verbosity=2)
