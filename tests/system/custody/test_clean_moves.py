"""A clean move undoes no refund or reset, and usage stays exact. Run as region/case.py describes."""
import case
import cluster
import ledger
import quotas


class CleanMoves(case.Case):
    def test_a_rolling_restart_a_join_and_a_stop(self) -> None:
        region = self.region(ledger.LIMITS, deadline=cluster.COUNTING_DEADLINE)
        quotas.start(region)
        customers = ledger.Ledger(region)
        for node in region.nodes:
            with customers.moving(node):
                node.stop()
            with customers.moving(node):
                node.start()
        new, old = region.add(), region.nodes[0]
        with customers.moving(new):
            new.start()
        with customers.moving(old):
            old.stop()
        quotas.await_receipts(region)


if __name__ == "__main__":
    case.main()
