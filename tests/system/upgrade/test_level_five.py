"""What waits for the last node of release 0.3.0."""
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
        self.cluster = self.region(FILE, deadline="5s")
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
