"""What waits for the last node of release 0.3.0."""
import json

import case
import cluster
import rpc
from releases import install, released, upgrade

FILE = """attributes: {tenant: {of: path, match: "/t/{}/*"}}
limits:
  - {name: per-tenant, key: [tenant], quota: 100/year}
  - {name: per-user, key: [user], quota: 100/year}
"""


class LevelFive(case.Case):
    def setUp(self):
        super().setUp()
        self.cluster = self.region(FILE, deadline=cluster.COUNTING_DEADLINE)
        self.old, *self.new = self.cluster.nodes
        install(self.cluster, released("level-five"))
        self.old.start()
        install(self.cluster)
        cluster.start_all(self.new)
        self.cluster.settle()

    def spend(self, tenant):
        """Six units, with one owner and with several. Returns the usage of the written key and of its lower case."""
        for node in self.new:
            for user in ({}, {"user": tenant}):
                params = {"attributes": {"path": f"/t/{tenant.lower()}", **user}, "written_path": f"/t/{tenant}"}
                self.assertTrue(node.ask("check", cost=2, **params)["allowed"])
            node.ask("refund", cost=1, **params)
        return [self.old.ask("usage", attributes={"tenant": key})["limits"][0]["used"]
                for key in (tenant, tenant.lower())]

    def test_a_key_has_one_counter_before_and_after(self):
        self.assertEqual([self.spend(f"Ab{i}") for i in range(20)], [[0, 6]] * 20)
        upgrade(self.old)
        self.assertEqual([self.spend(f"Cd{i}") for i in range(20)], [[6, 0]] * 20)

    def test_the_type_integer_waits_for_the_old_node(self):
        self.cluster.set_limits(FILE.replace("of: path", "type: integer, of: path"))
        self.assertIn('tenant has "type: integer", which node n1 in eu does not support',
                      str(self.new[0].ask("reload")["errors"]))
        self.cluster.set_limits(FILE)
        upgrade(self.old)
        self.cluster.set_limits(FILE.replace("of: path", "type: integer, of: path"))
        self.new[0].ask("reload")
        with self.assertRaisesRegex(rpc.Refused, "tenant must be an integer"):
            self.new[0].ask("check", attributes={"path": "/t/4_2"})

    def test_warn_left_and_warn_in_shadow_wait_for_the_old_node(self):
        limits = {"warn_left": {"quota": "9/year", "warn_left": [5, 0]},
                  "warn_in_shadow": {"quota": "9/year", "warn_at": "50%", "mode": "shadow", "warn_in_shadow": True}}
        for key, fields in limits.items():
            refusal = f"new has {key}, which node n1 in eu does not support"
            with self.assertRaisesRegex(rpc.Refused, refusal):
                self.new[0].ask("limits.put", name="new", **fields)
            self.cluster.set_limits(f"{FILE}  - {json.dumps({'name': 'new', **fields})}\n")
            self.assertIn(refusal, str(self.new[0].ask("reload")["errors"]))
        self.cluster.set_limits(FILE)
        upgrade(self.old)
        for key, fields in limits.items():
            self.new[0].ask("limits.put", name=key, **fields)
            cluster.until("the upgraded node has it", lambda key=key: key in str(self.old.ask("limits.list")))

    def test_both_releases_give_a_notice_the_same_id(self):
        self.new[0].ask("limits.put", name="warns", key="org", quota="9/year", warn_at=["50%", "100%"])
        cluster.until("all have the limit", lambda: all("warns" in str(node.ask("limits.list"))
                                                        for node in self.cluster.nodes))

        def ids(nodes):
            for i in range(30):
                self.new[0].ask("check", attributes={"org": i}, cost=9)
            return {json.loads(line)["id"] for node in nodes
                    for line in node.ask("audit.search", kind="thresholds", count=1000)["lines"]}

        by_old = ids([self.old])
        self.assertTrue(by_old)
        self.old.stop()
        self.cluster.settle()
        by_new = ids(self.new)
        self.assertEqual((len(by_new), by_old - by_new), (60, set()))

    def test_no_limit_is_called_unused_while_the_old_node_cannot_say(self):
        node = self.new[0]
        self.old.ask("check", attributes={"user": "ann"})
        for _ in range(200):
            node.ask("check", attributes={"ip": "192.0.2.1"})
        self.assertEqual(node.ask("status")["unused_limits"], [])
        self.old.stop()
        cluster.until("the others agree", lambda: "per-tenant" in str(node.ask("status")["unused_limits"]))


if __name__ == "__main__":
    case.main()
