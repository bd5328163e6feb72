"""TLS on every listener, and between the nodes of a region."""
import contextlib
import datetime
import fcntl
import os
import pathlib
import resource
import shutil
import socket
import ssl
import subprocess
import termios
import threading
import unittest

import door_clients as doors
from door_clients import CHECK, DOORS, case, cluster
import fixtures

SECRET_USER = "somebody-to-be-hidden"


def certify_server(folder, host, name="server"):
    """NAME.pem and NAME.key for that address, signed by doors-ca.pem."""
    fixtures.certify(folder, name, key=f"{fixtures.ECDSA} -addext subjectAltName=IP:{host}", ca="doors-ca")


def client_context(folder, certificate=None):
    context = ssl.create_default_context(cafile=pathlib.Path(folder, "doors-ca.pem"))
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the CA that docs/operate/security.md makes has no key usage
    context.set_alpn_protocols(["h2", "http/1.1"])
    if certificate:
        context.load_cert_chain(pathlib.Path(folder, f"{certificate}.pem"), pathlib.Path(folder, f"{certificate}.key"))
    return context


def subject(node, door):
    with doors.connect(node, door) as connection:
        return connection.getpeercert()["subject"][0][0][1]


def owner_of_check(nodes):
    """Starts the region. The owner forwards nothing, so its count of decisions shows how far it has got."""
    nodes[0].cluster.start()
    nodes[0].cluster.await_rest()
    name = nodes[0].ask("check", **CHECK, peek=True, detail=True)["node"]
    return next(node for node in nodes if node.name == name)


def failovers(node):
    """How often it has declared a member dead, and how many partitions it has received since its start."""
    counts = node.ask("status")["cluster"]
    return node.read_log().count('what="is dead"'), counts["partitions_taken"], counts["partitions_inherited"]


def sign(folder, name, days, issuer="doors-ca", extensions="basicConstraints=CA:FALSE"):
    """Returns a certificate for NAME.key. days: from when to when it is valid. issuer: None for itself."""
    (folder / "index").write_text("")
    (folder / "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\nnew_certs_dir=.\nserial=serial\n"
                                   f"default_md=sha256\npolicy=any\n[any]\nCN=supplied\n[more]\n{extensions}\n")
    start, end = (f"{datetime.datetime.now(datetime.UTC) + datetime.timedelta(day):%Y%m%d%H%M%SZ}" for day in days)
    signer = f"-cert {issuer}.pem -keyfile {issuer}.key" if issuer else f"-selfsign -keyfile {name}.key"
    fixtures.openssl(folder, f"req -new -key {name}.key -subj /CN={name} -out dated.csr")
    fixtures.openssl(folder, f"ca -batch -notext -config ca.cnf -extensions more -rand_serial {signer} "
                             f"-startdate {start} -enddate {end} -in dated.csr -out dated.pem")
    return (folder / "dated.pem").read_text()


def headroom(node, *arguments, **environment):
    return subprocess.run([pathlib.Path(node.cluster.program).with_name("headroom"), *arguments], text=True,
                          env=os.environ | environment, capture_output=True, check=False, timeout=doors.TIMEOUT_S)


def system_policy(folder, setting):
    """The environment of a system whose OpenSSL configuration has this setting."""
    path = folder / f"{setting}.cnf"
    path.write_text(f"openssl_conf=init\n[init]\nssl_conf=ssl\n[ssl]\nsystem_default=all\n[all]\n{setting}\n")
    return {"OPENSSL_CONF": str(path)}


def named_cas(node, door, version):
    said = subprocess.run(["openssl", "s_client", "-connect", f"{node.host}:{node.port(door)}", version,
                           "-cert", "client.pem", "-key", "client.key"], cwd=node.cluster.folder, input="",
                          capture_output=True, text=True, check=True, timeout=doors.TIMEOUT_S).stdout
    names = said.partition("Acceptable client certificate CA names\n")[2]
    return {line.partition("=")[2].strip() for line in names.splitlines() if line.startswith("CN")}


class Newcomer:
    """An RPC client whose handshake the test takes step by step. Its first message is ready before it connects."""

    def __init__(self, node):
        self.address, self.socket = (node.host, node.rpc_port), socket.socket()
        self.socket.settimeout(doors.TIMEOUT_S)
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = node.tls_context("rpc").wrap_bio(self.incoming, self.outgoing, server_hostname=node.host)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()

    def connect(self):
        self.socket.connect(self.address)
        self.send()

    def close(self):
        self.socket.close()

    def send(self):
        self.socket.sendall(self.outgoing.read())

    def complete(self, operation):
        """Receives what the operation needs, and sends nothing."""
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                return operation()
            data = self.socket.recv(1 << 16)
            assert data, "the node has closed the connection"
            self.incoming.write(data)


class Tap:
    """Stands before a node's RPC port, and records what passes in both directions."""

    def __init__(self, node):
        self.target, self.chunks = (node.host, node.rpc_port), []
        self.listener = socket.create_server((node.host, 0))
        with open(node.file, "a", encoding="utf-8") as file:
            file.write(f'advertise: {{rpc: "{node.host}:{self.listener.getsockname()[1]}"}}\n')
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, near):
        with contextlib.suppress(OSError), near, socket.create_connection(self.target) as far:
            back = threading.Thread(target=self.copy, args=(far, near), daemon=True)
            back.start()
            self.copy(near, far)
            back.join()

    def copy(self, source, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 16):
                self.chunks.append(chunk)
                sink.sendall(chunk)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class Case(doors.Case):
    def nodes(self, size=1, tls="", omit=(), **options):
        """The doors have certificates of their own, which a test may replace. `tls`: further keys for each door."""
        lines = "".join(f"  {door}: {{certificate: server.pem, key: server.key, {tls}}}\n" for door in DOORS)
        nodes = super().nodes(size, more="tls:\n" + lines, omit=[*omit, *(f"tls.{door}" for door in DOORS)], **options)
        folder = nodes[0].cluster.folder
        certify_server(folder, nodes[0].host)
        fixtures.certify(folder, "client", ca="doors-ca")
        context = client_context(folder, "client")
        for node in nodes:
            node.tls_context = lambda _: context
        return nodes


class Listeners(Case):
    def test_every_door_speaks_tls_and_nothing_else(self):
        node = self.node()
        anonymous = client_context(node.cluster.folder)
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            anonymous.maximum_version = version
            self.assertEqual([door for door in DOORS if doors.works(node, door, context=anonymous)], list(DOORS))
        self.assertEqual([door for door in DOORS if doors.works(node, door, context=None)], [])
        for door, protocol in (("grpc", "h2"), ("api", "http/1.1")):
            self.assertEqual(self.closing(doors.connect(node, door)).selected_alpn_protocol(), protocol)
        with self.assertRaisesRegex(doors.rpc.Refused, "UNAUTHENTICATED: this port requires TLS"):
            self.closing(doors.Rpc(node, token=None, context=None)).ask("auth", token="any")

    def test_long_messages_and_deep_pipelines(self):
        node = self.node()
        many = {"requests": [{"attributes": {"user": f"{i:0900}"}, "detail": True} for i in range(1000)]}
        client, redis = self.closing(doors.Rpc(node)), self.closing(doors.Redis(node))
        self.assertEqual(case.admitted(client.ask("check_many", **many)), 1000)
        self.assertEqual(self.closing(doors.Http(node)).ask("/v1/check_many", many).text.count('"allowed":true'), 2000)
        self.assertEqual(case.admitted(client.ask_all([("check", CHECK)] * 1000)), 1000)
        commands = [doors.command("CL.THROTTLE", f"k{i}", str(i % 9), "1", "3600") for i in range(1000)]
        self.assertTrue(redis.works())
        redis.socket.sendall(b"".join(commands))
        self.assertEqual([redis.next()[1] for _ in range(1000)], [f":{i % 9 + 1}" for i in range(1000)])

    def test_a_crowd_of_handshakes_does_not_hold_up_an_open_connection(self):
        nodes = self.nodes(self.times(1, 3), tls="client_ca: doors-ca.pem", workers=1)
        node = owner_of_check(nodes) if len(nodes) > 1 else nodes[0].start()
        peers = [peer for peer in nodes if peer is not node]
        before = [failovers(peer) for peer in peers]
        regular = self.closing(doors.Rpc(node))
        regular.ask("status")
        files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        context = node.tls_context("rpc")
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE  # saves the test's time, of which the node allows a handshake 10 s
        login = doors.rpc.pack([2, "auth", [{"token": node.token("check")}]])
        crowd = [self.closing(Newcomer(node)) for _ in range(self.times(100, 1000))]
        for one in crowd:
            one.connect()
        for one in crowd:
            one.complete(one.tls.do_handshake)
            one.tls.write(login + doors.rpc.pack([0, 1, "check", [CHECK]]))
        node.pause()
        os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
        for one in crowd:
            one.send()  # its certificate, which the node must verify, and the check
        regular.socket.sendall(doors.rpc.pack([0, 99, "status", [{}]]))
        node.resume()
        self.assertLess(regular.next()[2]["decisions"], 50)
        answers = [doors.rpc.unpack(one.complete(one.tls.read), 0)[0][3] for one in crowd]
        self.assertEqual(case.admitted(answers), len(crowd))
        self.assertEqual([failovers(peer) for peer in peers], before)

    def test_close_notify_is_answered(self):
        node = self.node()
        for door in ("rpc", "api", "redis"):
            with doors.connect(node, door).unwrap() as bare:
                self.assertEqual(doors.read_to_end(bare), b"")

    def test_client_certificates(self):
        node = self.node(tls="client_ca: doors-ca.pem")
        fixtures.certify(node.cluster.folder, "stranger", ca="other-ca")
        for certificate, admitted in (("client", list(DOORS)), ("stranger", []), (None, [])):
            context = client_context(node.cluster.folder, certificate)
            self.assertEqual([door for door in DOORS if doors.works(node, door, context=context)], admitted)
        self.assertEqual(doors.metric(node, 'headroom_connections_closed_total{reason="tls"}'), 2 * len(DOORS))

    def test_the_cas_are_named_to_the_client(self):
        [node] = self.nodes(tls="client_ca: trusted.pem")
        folder = pathlib.Path(node.cluster.folder)
        fixtures.certify(folder, "pinned", ca="other-ca")
        trusted = (folder / "doors-ca.pem").read_text() + (folder / "pinned.pem").read_text()
        (folder / "trusted.pem").write_text(trusted)
        node.start()
        for door in DOORS:
            for version in ("-tls1_2", "-tls1_3"):
                self.assertEqual(named_cas(node, door, version), {"doors-ca", "other-ca"})

        fixtures.openssl(folder, "req -x509 -key client.key -out long.pem -subj /CN=long" + f"/OU={'x' * 60}" * 1000)
        (folder / "trusted.pem").write_text(trusted + (folder / "long.pem").read_text())
        doors.reload(node, "event=files_reloaded section=tls")
        self.assertEqual(named_cas(node, "rpc", "-tls1_3"), set())
        self.assertTrue(doors.works(node, "rpc"))

    @unittest.skipUnless(shutil.which("javac"), "needs a JDK")
    def test_a_java_client_with_two_identities_connects(self):
        [node] = self.nodes(tls="client_ca: trusted.pem")
        folder = pathlib.Path(node.cluster.folder)
        fixtures.certify(folder, "other", ca="other-ca")
        for name in ("client", "other"):
            fixtures.openssl(folder, f"pkcs12 -export -in {name}.pem -inkey {name}.key -passout pass:secret "
                                     f"-out {name}.p12")
        # Whichever identity Java prefers, one of these needs the other.
        for ca, name in ("doors-ca", "client"), ("other-ca", "other"):
            node.tls_context = lambda _, name=name: client_context(folder, name)
            (folder / "trusted.pem").write_text((folder / f"{ca}.pem").read_text())
            node.start()
            done = subprocess.run(["java", pathlib.Path(__file__).with_name("TwoIdentities.java"),
                                   f"https://{node.host}:{node.port('http')}/livez"], cwd=folder,
                                  capture_output=True, text=True, check=False, timeout=doors.TIMEOUT_S)
            self.assertEqual(done.stdout, "200\n", done.stderr)
            node.stop()

    def test_a_handshake_message_without_a_reply_is_acknowledged_at_once(self):
        """Until then, a client without TCP_NODELAY holds back what it writes next."""
        node = self.node(tls="client_ca: doors-ca.pem", workers=1)
        regular = self.closing(doors.Rpc(node))
        node.tls_context("rpc").minimum_version = ssl.TLSVersion.TLSv1_3
        for end in [None, 10] * 5:
            one = self.closing(Newcomer(node))
            one.connect()
            one.complete(one.tls.do_handshake)
            one.socket.sendall(one.outgoing.read()[:end])  # its last messages, or only their beginning
            for _ in range(3):  # turns of the node's loop, in which it reads them
                regular.ask("check", **CHECK)
            unacknowledged = fcntl.ioctl(one.socket, termios.TIOCOUTQ, bytes(4))
            self.assertEqual(unacknowledged, bytes(4))

    def test_a_system_that_demands_tls_1_3_is_obeyed(self):
        [node] = self.nodes()
        folder = pathlib.Path(node.cluster.folder)
        fixtures.start_with(node, **system_policy(folder, "MinProtocol=TLSv1.3"))
        context = client_context(folder)
        for version, working in ((ssl.TLSVersion.TLSv1_2, []), (ssl.TLSVersion.TLSv1_3, list(DOORS))):
            context.maximum_version = version
            self.assertEqual([door for door in DOORS if doors.works(node, door, context=context)], working)

    def test_the_c_client_obeys_such_a_system_too(self):
        [node] = self.nodes()
        folder = pathlib.Path(node.cluster.folder)
        fixtures.start_with(node, **system_policy(folder, "MaxProtocol=TLSv1.2"))
        status = ("status", "--node", node.address, "--token", node.token(), "--tls-ca", folder / "doors-ca.pem")
        self.assertEqual(headroom(node, *status).returncode, 0)
        refused = headroom(node, *status, **system_policy(folder, "MinProtocol=TLSv1.3"))
        self.assertIn("protocol version", refused.stderr)

    def test_certificates_that_are_not_valid_now_are_refused(self):
        nodes = self.nodes(2, tls="client_ca: trusted.pem")
        node, folder = nodes[0], pathlib.Path(nodes[0].cluster.folder)
        for one in nodes:
            fixtures.use_tls(one)
        (folder / "trusted.pem").write_text((folder / "doors-ca.pem").read_text())
        node.cluster.start()
        past, future, ca = (-2, -1), (1, 2), "basicConstraints=CA:TRUE"
        old_ca = sign(folder, "doors-ca", past, None, ca)
        no_ca = "every CA of the file has expired or is not valid yet"

        for name, text, why in (
                ("server.pem", sign(folder, "server", past), "certificate 1 of the file has expired"),
                ("server.pem", sign(folder, "server", future), "certificate 1 of the file is not valid yet"),
                ("server.pem", (folder / "server.pem").read_text() + old_ca, "certificate 2 of the file has expired"),
                ("trusted.pem", old_ca, no_ca),
                (f"{node.name}.pem", sign(folder, node.name, past, "ca"), "certificate 1 of the file has expired"),
                ("ca.pem", sign(folder, "ca", future, None, ca), no_ca)):
            good = (folder / name).read_text()
            (folder / name).write_text(text)
            checked = headroom(node, "config", "check", node.file)
            self.assertEqual(checked.returncode, 2, checked)
            self.assertRegex(checked.stderr, f"{why}.*/{name}")
            doors.reload(node, f'event=files_refused section=tls what="{why}"')
            self.assertEqual([door for door in DOORS if doors.works(node, door)], list(DOORS))
            (folder / name).write_text(good)

        (folder / "trusted.pem").write_text(old_ca + (folder / "ca.pem").read_text())
        (folder / "server.pem").write_text(sign(folder, "server", (30 / 86400, 1)))  # from a clock that is ahead
        self.assertEqual(headroom(node, "config", "check", node.file).returncode, 0)
        doors.reload(node, "event=files_reloaded section=tls")

    def test_a_reload_renews_certificates_and_keeps_connections(self):
        node = self.node()
        folder = pathlib.Path(node.cluster.folder)
        clients = [self.closing(doors.client(node, door)) for door in DOORS]
        certify_server(folder, node.host, "renewed")
        (folder / "renewed.pem").rename(folder / "server.pem")
        doors.reload(node, 'event=files_refused section=tls what="the key does not match the certificate"')
        self.assertEqual({subject(node, door) for door in DOORS}, {"server"})
        (folder / "renewed.key").rename(folder / "server.key")
        doors.reload(node, "event=files_reloaded section=tls")
        self.assertEqual({subject(node, door) for door in DOORS}, {"renewed"})
        self.assertTrue(all(client.works() for client in clients))


class Region(Case):
    def forward(self, has_cluster_tls):
        """Returns whether the attributes of forwarded requests could be read on the wire."""
        nodes = self.nodes(3, tls="client_ca: doors-ca.pem", deadline=cluster.COUNTING_DEADLINE,
                           limits=case.limits_file("name: day, key: [user], rate: 4/day"),
                           omit=[] if has_cluster_tls else ["cluster.tls"])
        taps = [self.closing(Tap(node)) for node in nodes]
        nodes[0].cluster.start()
        users = [{"user": f"{SECRET_USER}-{i}"} for i in range(30)]
        calls = [("check", {"attributes": user, "id": f"{SECRET_USER}-{i}"}) for i, user in enumerate(users)]
        calls += [("check_many", {"requests": [{"attributes": user}]}) for user in users]
        answers = [answer for node in nodes for answer in self.closing(node.client()).ask_all(calls)]
        self.assertEqual(case.admitted([answer[0] if isinstance(answer, list) else answer for answer in answers]), 180)
        if has_cluster_tls:
            nodes[1].stop()
            nodes[1].start().cluster.settle()
        for node in nodes:
            peeks = [("check", {"attributes": user, "peek": True}) for user in users]
            answers = self.closing(node.client()).ask_all(peeks)
            self.assertEqual({answer["limits"][0]["remaining"] for answer in answers}, {0})
        self.assertEqual(doors.metric(nodes[0], "headroom_degraded_decisions_total"), 0)
        for node in nodes:
            node.kill()
        self.assertTrue(all(tap.chunks for tap in taps))
        return any(SECRET_USER.encode() in chunk for tap in taps for chunk in tap.chunks)

    def test_nodes_need_no_token_and_no_client_certificate(self):
        self.assertTrue(self.forward(has_cluster_tls=False))

    def test_cluster_tls_hides_forwarded_requests(self):
        self.assertFalse(self.forward(has_cluster_tls=True))


if __name__ == "__main__":
    case.main()
