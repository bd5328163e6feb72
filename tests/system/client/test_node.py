"""libheadroom against one real node."""
import os
import pathlib
import select
import signal
import socket
import subprocess
import threading
import unittest

import application as app
import cluster
import credentials
from background import background

LIMITS = f"limits: [{app.bucket('units', 'k')}, {{name: jobs, key: k, slots: 9, cost: 1, ttl: 1h}}]"


def drop_an_answer(listener, node, is_armed):
    """Passes one connection on. Once it is armed, it closes in place of the node's next answer."""
    listener.settimeout(cluster.ANSWER_S_MAX)
    with listener.accept()[0] as client, socket.create_connection((node.host, node.rpc_port)) as server:
        while True:
            source, *_ = select.select([client, server], [], [], cluster.ANSWER_S_MAX)[0]
            data = source.recv(65536)
            assert data, "the connection has ended before an answer"
            if source is server and is_armed.is_set():
                return
            (server if source is client else client).sendall(data)


class Node(app.Case):
    def prepare(self, more="", omit=()):
        region = self.enterContext(cluster.Cluster(app.BUILD, self.folder, LIMITS, 1, omit=omit))
        region.nodes[0].write(join=[], more=more)
        return region.nodes[0]

    def start(self, omit=()):
        return self.prepare(omit=omit).cluster.start().nodes[0]

    def test_all_calls_share_one_breaker(self):
        node = self.start()
        lease = "0" * 32
        calls = [("charge",), ("refund",), ("check",), ("usage",), ("report", "k1", 200), ("renew", lease),
                 ("release", lease), ("call", "status", 0)]
        for opener in calls[:3]:
            call = self.client_of(node, timeout_ms=200)
            node.pause()
            try:
                self.assertIn("within 200ms", call(*opener).error)
                for arguments in calls:  # One call a second is a probe.
                    cluster.until(f"{arguments[0]} fails at once",
                                  lambda call=call, arguments=arguments: "a moment ago" in call(*arguments).error)
            finally:
                node.resume()
            cluster.until("a charge closes the breaker", lambda call=call: call("charge").status == app.OK)

    def test_each_call_does_its_job(self):
        call = self.client_of(self.start(), role="admin")
        taken = call("check", "k1", 5)
        self.assert_has(taken, status=app.OK, allowed=1, units=app.BURST - 5, jobs=8)
        self.assert_has(call("renew", taken.lease), status=app.OK, ttl_ms=3600000)
        self.assert_has(call("release", taken.lease), status=app.OK, done=1)
        self.assert_has(call("release", taken.lease), status=app.OK, done=0)
        self.assert_has(call("renew", taken.lease), status=app.OK, ttl_ms=0)
        self.assert_has(call("charge", "k1", 10), status=app.OK, done=1)
        self.assert_has(call("refund", "k1", 3), status=app.OK, done=1)
        self.assert_has(call("peek", "k1", 0), units=app.BURST - 12)
        self.assert_has(call("check", "k1", app.BURST + 1), status=app.OK, allowed=0, retry_after_ms=-1)
        self.assert_has(call("report", "k1", 503), status=app.OK)
        self.assert_has(call("report", "k1", -1), status=app.OK)
        self.assert_has(call("report", "k1", 1000), status=app.INVALID_ARGUMENT)
        self.assert_has(call("check", "x" * 1025), status=app.INVALID_ARGUMENT, allowed=0)
        self.assert_has(call("check", "NULL"), status=app.OK, allowed=1, failure=app.OK)
        self.assert_has(call("call", "status", 0), status=app.OK)
        self.assert_has(call("call", "nothing", 0), status=app.UNIMPLEMENTED)

    def test_a_check_may_wait_for_tokens(self):
        call = self.client_of(self.start())
        self.assert_has(call("wait", "k1", app.BURST), allowed=1, delay_ms=0)
        self.assert_has(call("check", "k1", 1), allowed=0)
        self.assertAlmostEqual(int(call("wait", "k1", 2).delay_ms), 2 * 86_400_000, delta=600_000)
        self.assert_has(call("wait", "k1", 6), allowed=0)

    def test_a_lost_answer_is_not_charged_twice(self):
        node = self.start()
        for name, cost, spent in ("check", 5, 5), ("charge", 10, 15), ("refund", 3, 12):
            listener, is_armed = self.enterContext(socket.create_server(("127.0.0.1", 0))), threading.Event()
            call = self.client_of(node, role="admin", first=["127.0.0.1:%d" % listener.getsockname()[1]])
            with background(drop_an_answer, listener, node, is_armed):
                self.assert_has(call("peek"), failure=app.OK)
                is_armed.set()
                self.assert_has(call(name, "k1", cost), status=app.OK, node=node.address)
            self.assert_has(call("peek", "k1", 0), units=app.BURST - spent)
            self.assert_has(call("usage", "k1"), status=app.OK, units=spent, units_previous=-1)

    def test_usage_has_its_accuracy(self):
        node = self.start()
        self.assert_has(self.client_of(node, role="read")("usage", "k1"), status=app.OK, units_exact_exact=1)
        node.kill()
        call = self.client_of(node.start(), role="read")
        cluster.until("the crash shows", lambda: hasattr(call("usage", "k1"), "units_brief_loss"))

    def test_a_node_that_resumes_does_not_run_abandoned_requests(self):
        self.check_abandoned_requests(self.start())

    def test_it_does_not_run_those_of_connections_that_it_had_not_accepted(self):
        """Only without a handshake and a login does a request wait in such a connection."""
        self.check_abandoned_requests(self.start(omit=("auth", "tls.rpc")))

    def check_abandoned_requests(self, node):
        connected, fresh = (self.client_of(node, timeout_ms=200) for _ in range(2))
        cluster.until("the client is connected", lambda: connected("peek").failure == app.OK)
        node.pause()
        os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
        for call in connected, fresh:
            self.assert_has(call("check"), failure=app.TIMEOUT)
        node.resume()
        self.assert_has(self.client_of(node)("check"), units=app.BURST - 1)

    def test_limits_hold_when_the_memory_for_ids_is_full(self):
        node = self.prepare()
        file = pathlib.Path(node.file)
        self.assertIn("memory: {", file.read_text())
        file.write_text(file.read_text().replace("memory: {", "memory: {replies: 1000, "))
        node.cluster.start()
        call = self.client_of(node)
        for i in range(1100):
            self.assert_has(call("check", f"filler{i}", own_id=f"id{i}"), failure=app.OK)
        for _ in range(2):
            self.assert_has(call("charge", own_id="own"), status=app.OK)
        self.assert_has(call("check"), failure=app.OK, units=app.BURST - 2)

    def test_a_report_finds_a_node_that_has_restarted(self):
        node = self.start()
        call = self.client_of(node)
        call("check")
        node.stop()
        node.start()
        self.assert_has(call("report", "k1", 1000), status=app.INVALID_ARGUMENT)  # so the node has seen it

    def test_parent_and_child_both_go_on_after_a_fork(self):
        call = self.client_of(self.start())
        self.assertEqual([app.BURST - call(name).units for name in ("check", "fork", "check", "fork")], [1, 2, 3, 4])

    def test_tls_and_tokens(self):
        node = self.prepare(omit=cluster.CLIENT_SECURITY)  # it gets its own, which ask for a client's certificate
        for name in "node", "client":
            subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} "
                           f"-addext subjectAltName=IP:{node.host} -keyout {name}.key -out {name}.pem".split(),
                           cwd=self.folder, check=True, capture_output=True)
        token = subprocess.run([f"{app.BUILD}/headroom", "token", "new", "check", "app", "--append", "tokens"],
                               cwd=self.folder, check=True, capture_output=True, text=True).stdout.strip()
        with open(node.file, "a", encoding="utf-8") as file:
            file.write("auth: {tokens_file: tokens}\n"
                       "tls: {rpc: {certificate: node.pem, key: node.key, client_ca: client.pem}}\n")
        right = {"token": token, "tls_ca": "node.pem", "tls_certificate": "client.pem", "tls_key": "client.key"}
        call = self.client_of(node, **right)
        for spent in 1, 2:
            node.end(signal.SIGTERM)
            node.start()
            cluster.until("the node owns its counters", lambda: not call("peek").degraded)
            self.assert_has(call("check"), failure=app.OK, units=app.BURST - spent)
        for wrong, status, words in (({"token": "wrong"}, app.UNAUTHENTICATED, "token"),
                                     ({"tls_ca": "client.pem"}, app.UNREACHABLE, "certificate"),
                                     ({"tls_ca": "none.pem"}, app.INVALID_ARGUMENT, "none.pem"),
                                     ({"tls_key": "node.key"}, app.INVALID_ARGUMENT, "does not match"),
                                     ({"tls_certificate": ""}, app.INVALID_ARGUMENT, "needs tls_certificate")):
            outcome = self.client_of(node, **{**right, **wrong})("connect")
            self.assert_has(outcome, status=status)
            self.assertIn(words, outcome.error)

    def test_a_certificate_must_name_the_node(self):
        tls = cluster.flow({"rpc": credentials.identity(cluster.own_host())})
        node = self.prepare(f"tls: {tls}", omit=cluster.CLIENT_SECURITY).start()  # it gets another host's instead
        self.assertIn("mismatch", self.client(node.address, tls_ca=credentials.ca())("connect").error)


if __name__ == "__main__":
    unittest.main()
