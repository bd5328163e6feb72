"""A region of release 0.4.0 is upgraded node by node under load, rolled back, and upgraded again."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "custody"))
import case
import cluster
import ledger
import quotas
from releases import install, released


class Rollback(case.Case):
    def test_every_charge_refund_and_reset_is_kept(self) -> None:
        old, new = released("level-six"), case.OPTIONS.build
        region = self.region(ledger.LIMITS, deadline=cluster.COUNTING_DEADLINE)
        install(region, old)
        quotas.start(region)
        customers = ledger.Ledger(region)
        for build, nodes in (new, region.nodes), (old, region.nodes), (new, region.nodes[::-1]):
            install(region, build)
            for node in nodes:
                print(f"{node.name} restarts with {build}", flush=True)
                with customers.moving(node):
                    node.stop()
                with customers.moving(node):
                    node.start()
                status = node.ask("status")
                self.assertEqual(status["version"].startswith("0.4.0"), build == old)
                self.assertEqual(status["store"]["damaged_records"], 0)
        quotas.await_receipts(region)


if __name__ == "__main__":
    case.main()
