"""The single-owner layout on real nodes: failover, memory, /ownerz, and a change of the layout."""
import shutil

import case
import cluster

QUOTA = 1000
FILE = case.limits_file(f"name: spend, key: [user], quota: {QUOTA}/year")


def probe(node, path):
    return node.fetch(path).status


def problems(node):
    return [problem["kind"] for problem in node.ask("status")["problems"]]


def counters(node):
    return node.ask("status")["counters"]


class Layout(case.Case):
    def start(self, layout, users, size=3, pool="2400", omit=()):
        self.nodes = self.region(FILE, size, deadline=cluster.COUNTING_DEADLINE, counters=pool, omit=omit)
        for node in self.nodes.nodes:
            node.write(layout=layout)
        self.nodes.start()
        self.wait_until_ready()
        self.users = users
        self.assertEqual(case.admitted(self.ask_all(cost=7)), users)
        return self.nodes

    def wait_until_ready(self):
        cluster.until("all are ready", lambda: all(probe(node, "/readyz") == 200 for node in self.nodes.running()))

    def ask_all(self, **more):
        pool = self.pool(self.nodes.running())
        calls = [(i % len(pool.clients), "check", case.check({"user": f"u{i}"}, **more)) for i in range(self.users)]
        return [answer for i in range(0, len(calls), 100) for answer in pool.ask_all(calls[i:i + 100])]

    def check_counts(self):
        self.assertEqual({answer["limits"][0]["remaining"] for answer in self.ask_all(peek=True)}, {QUOTA - 7})

    def roles(self):
        """The owner and the standby, once those have all counters and the others none."""
        self.nodes.settle()
        nodes = self.nodes.running()
        wanted = [0] * (len(nodes) - 2) + [self.users] * 2
        cluster.until("two nodes have the counters", lambda: sorted(map(counters, nodes)) == wanted)
        self.wait_until_ready()
        [owner] = [node for node in nodes if probe(node, "/ownerz") == 200]
        [standby] = [node for node in nodes if node is not owner and counters(node) > 0]
        self.assertEqual(set(self.nodes.owners(standby)), {owner.name})
        return owner, standby

    def test_counters_that_fill_the_advised_memory_survive_two_failovers(self):
        self.start("single-owner", 2000)
        for _ in range(2):
            owner, standby = self.roles()
            owner.kill()
            after = self.roles()
            self.assertIs(after[0], standby)
            self.check_counts()
            owner.start()
            self.assertEqual(self.roles(), after)
        self.check_counts()

    def test_usage_is_marked_when_a_node_without_counters_loses_its_journal(self):
        def accuracy():
            return roles[0].ask("usage", attributes={"user": "u0"})["limits"][0].get("accuracy", "exact")

        # Its first packets must wait in the sockets of the paused nodes, which make no handshake.
        region = self.start("single-owner", 1, omit=["cluster.tls"])
        roles = self.roles()
        [other] = set(region.nodes) - set(roles)
        cluster.until("usage is exact", lambda: accuracy() == "exact")
        for node in roles:  # or they might evict it before it is back, which makes the figures only `brief`
            node.pause()
        other.kill()
        shutil.rmtree(other.data)
        other.start()
        for node in roles:
            node.resume()
        self.assertEqual(self.roles(), roles)
        cluster.until("it is back", lambda: roles[0].ask("status")["cluster"]["nodes_away"] == 0)
        cluster.until("usage is marked as a loss", lambda: accuracy() == "loss")

    def test_the_layout_changes_when_the_last_node_agrees(self):
        region = self.start("spread", 100)
        self.assertEqual([probe(node, "/ownerz") for node in region.nodes], [200] * 3)
        for node in region.nodes:
            self.assertEqual({each.ask("status")["cluster"]["layout"] for each in region.nodes}, {"spread"})
            node.stop()
            node.write(layout="single-owner")
            node.start()
            region.settle()
            wanted = [[] if node is region.nodes[-1] else ["layout_differs"]] * 3
            cluster.until(f"status has {wanted}", lambda wanted=wanted: list(map(problems, region.nodes)) == wanted)
        self.roles()
        self.check_counts()

    def test_the_layout_stays_spread_until_each_node_has_room_for_all_counters(self):
        def restart(nodes, **settings):
            for node in nodes:
                node.stop()
                node.write(layout="single-owner", **settings)
                node.start()
                region.settle()

        def texts(node):
            return [problem["what"] for problem in node.ask("status")["problems"]]

        region = self.start("spread", 2600, size=4, pool="4000")
        small, *others = region.nodes
        restart([small], counters="2400")
        restart(others)
        wanted = ["The region's counters would not fit on this node, so the layout stays spread."]
        cluster.until("status says why", lambda: texts(small) == wanted)
        self.assertEqual({node.ask("status")["cluster"]["layout"] for node in region.nodes}, {"spread"})
        self.check_counts()
        restart([small])
        self.roles()
        self.check_counts()


if __name__ == "__main__":
    case.main()
