"""Gossip as platforms arrange it: certificates that are renewed in place, long names of machines, and load balancers.

    python3 test_gossip.py BUILD [UNITTEST-ARGUMENT...]"""
import os
import pathlib
import re
import socket
import ssl
import subprocess
import sys
import time

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", name) for name in ("region", "upgrade")]
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import fixtures  # noqa: E402
import relay  # noqa: E402
import releases  # noqa: E402
import scrape  # noqa: E402
import wall_clock  # noqa: E402

LIMITS = case.limits_file("name: q, key: [user], quota: 100/lifetime")
DAY_S = 86400


def await_all_alive(nodes):
    cluster.until("all know each other as alive",
                  lambda: all([*cluster.Cluster.states(node).values()] == ["alive"] * len(nodes) for node in nodes), 20)


def gossip_connections(node):
    """The other ends of the connections to its gossip port."""
    rows = subprocess.check_output(["ss", "-tnH", "state", "established", "src", f"{node.host}:{node.gossip_port}"],
                                   text=True)
    return {row.split()[3] for row in rows.splitlines()}


def expiry_in_days(node):
    expiry = scrape.Samples([node]).sum("certificate_expiry_timestamp_seconds", listener="cluster")
    return round((expiry - time.time()) / DAY_S)


class Renewal(case.Case):
    """The CA lasts a year, and the nodes' first certificates two days."""

    def setUp(self):
        super().setUp()
        self.cluster = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE)
        self.clock = wall_clock.WallClock(case.OPTIONS.build, self.folder)
        self.etc = pathlib.Path(self.cluster.folder)
        fixtures.openssl(self.etc,
                         f"req -x509 -newkey {fixtures.ECDSA} -nodes -days 365 -subj /CN=ca -keyout ca.key -out ca.pem")
        fixtures.certify(self.etc, "visitor")
        for node in self.cluster.nodes:
            node.environment = self.clock.environment
            fixtures.use_tls(node)
        fixtures.edit(self.cluster.nodes[1], "workers: 1", "workers: 2, watch: true")
        self.cluster.start()

    def shown_days(self, node):
        """What is left of the certificate that its gossip port shows."""
        context = ssl.create_default_context(cafile=self.etc / "ca.pem")
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(self.etc / "visitor.pem", self.etc / "visitor.key")
        with context.wrap_socket(socket.create_connection((node.host, node.gossip_port), 20)) as connection:
            return round((ssl.cert_time_to_seconds(connection.getpeercert()["notAfter"]) - time.time()) / DAY_S)

    def test_a_node_that_restarts_after_the_old_expiry_joins(self):
        first, watching, last = nodes = self.cluster.nodes
        self.assertTrue(first.ask("check", attributes={"user": "ann"}, cost=60)["allowed"])
        cluster.until("both others have dialled", lambda: len(gossip_connections(first)) >= 2)
        before = gossip_connections(first)
        for node in nodes:
            fixtures.certify(self.etc, node.name, days=90)
        for node in first, last:
            self.assertIsNone(node.ask("reload")["errors"]["tls"])
        cluster.until("the node with node.watch has it too", lambda: expiry_in_days(watching) == 90, 20)
        self.assertEqual([(expiry_in_days(node), self.shown_days(node)) for node in nodes], [(90, 90)] * 3)
        self.assertTrue(before & gossip_connections(first))

        self.clock.set(3 * DAY_S)
        last.stop()
        last.start()
        await_all_alive(nodes)
        self.cluster.settle()
        cluster.until("it is ready", lambda: last.ask("status")["ready"], 20)
        self.assertEqual(case.remaining(last, {"user": "ann"}), 40)
        self.assertNotIn("tls_refused", last.read_log())

    def test_a_bad_file_leaves_the_old_certificate_and_is_named(self):
        node = self.cluster.nodes[0]
        for spoil, reason in (
                (lambda: (self.etc / "n1.pem").write_text("half a file"), "n1.pem"),
                (lambda: fixtures.certify(self.etc, "n1", ca="other", days=90), "not signed by cluster.tls.ca"),
                (lambda: fixtures.certify(self.etc, "n1", key="ed25519", days=90), "Ed25519 is not supported"),
                (lambda: fixtures.certify(self.etc, "n1", usage="serverAuth", days=90), "serverAuth and clientAuth")):
            spoil()
            self.assertIn(reason, str(node.ask("reload")["errors"]["tls"]))
            cluster.until("it is logged", lambda reason=reason: re.search(f"files_refused.*{reason}", node.read_log()))
            self.assertEqual((expiry_in_days(node), self.shown_days(node)), (2, 2))
        fixtures.certify(self.etc, "n1", days=90)
        self.assertIsNone(node.ask("reload")["errors"]["tls"])
        self.assertEqual((expiry_in_days(node), self.shown_days(node)), (90, 90))


class LongNames(case.Case):
    def test_machines_are_told_apart_by_the_ends_of_their_names_also_by_the_last_release(self):
        region = self.region(LIMITS, size=4)
        *new, old = region.nodes
        for node, end in zip(new, "aab"):
            fixtures.edit(node, "workers: 1", f"workers: 1, host: {'machine.' * 31}pool{end}")
        cluster.start_all(new)
        releases.install(region, releases.released("level-five"))
        old.start()
        region.settle()

        def machines_of_copies():
            answer = old.ask("members", partitions=True)
            names, places = [member["name"] for member in answer["members"]], answer["partitions"]
            return {names[standby] for owner, standby in zip(places["owners"], places["standbys"])
                    if names[owner] == "n1" and standby >= 0}

        cluster.until("n1 has its copies on the other machines", lambda: machines_of_copies() == {"n3", "n4"}, 20)


class Direct(case.Case):
    """The nodes advertise gossip at a load balancer's address, which passes nothing on until a test opens it."""

    def plan(self, size):
        region = self.region(LIMITS, size=size, deadline=cluster.COUNTING_DEADLINE)
        self.balancer = cluster.own_host()
        for node in region.nodes:
            node.write(advertise={"gossip": f"tcp://{self.balancer}:{node.gossip_port}"})
        return region

    @staticmethod
    def make_direct(nodes):
        for node in nodes:
            fixtures.edit(node, "secret_file:", "direct_gossip: true, secret_file:")

    def open_balancer(self, node):
        front = relay.Relay(self.balancer, (node.host, node.gossip_port), node.gossip_port)
        self.addCleanup(front.close)
        return front

    def test_a_region_forms_and_replaces_a_node_without_its_load_balancers(self):
        region = self.plan(3)
        self.make_direct(region.nodes)
        first, _, last = region.start().nodes
        self.assertTrue(first.ask("check", attributes={"user": "ann"}, cost=60)["allowed"])
        before = gossip_connections(first)
        time.sleep(5)  # a connection whose peer is not heard is reopened after 2 s
        self.assertTrue(before & gossip_connections(first))
        self.assertNotIn("is dead", first.read_log())
        last.kill()
        cluster.until("it is dead", lambda: cluster.Cluster.states(first)[last.name] == "dead")
        last.start()
        await_all_alive(region.nodes)
        region.settle()
        self.assertEqual(case.remaining(last, {"user": "ann"}), 40)
        stored = first.ask("limits.put", name="late", key="org", rate="1/s")
        cluster.until("gossip has brought the limit", lambda: stored in last.ask("limits.list"), 20)

    def test_a_node_of_the_last_release_goes_on_through_the_load_balancers(self):
        region = self.plan(3)
        *new, old = region.nodes
        fronts = [self.open_balancer(node) for node in region.nodes]
        self.make_direct(new)
        cluster.start_all(new)
        releases.install(region, releases.released("level-five"))
        old.start()
        await_all_alive(region.nodes)
        region.settle()
        self.assertTrue(old.ask("check", attributes={"user": "ann"}, cost=60)["allowed"])
        self.assertEqual(case.remaining(new[0], {"user": "ann"}), 40)
        cluster.until("the old node has used them", lambda: fronts[0].heard and fronts[1].heard)
        self.assertEqual(fronts[2].heard, [])


if __name__ == "__main__":
    case.main()
