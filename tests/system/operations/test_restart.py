"""docs/operate/runbook/nodes.md: a rolling restart."""
import customers
import deployment
import runbook


class Restart(deployment.Case):
    def test_a_rolling_restart_keeps_every_count(self):
        [restart] = runbook.blocks("nodes", "Restart the nodes")
        where = self.deploy(customers.LIMITS, eu=3, us=1).start()
        people = customers.Customers(where)
        people.spend_half()
        with people.load():
            for node in where.of("eu"):
                node.follow(restart)
        people.assert_none_denied()
        people.count()


if __name__ == "__main__":
    deployment.main()
