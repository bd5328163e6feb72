"""An owner goes on replicating while its disk refuses more deletes of leases than a batch holds.

Run as region/case.py describes."""
import contextlib
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "crash"))
import case
import cluster
import failing_store
import quotas

NAMES = [f"slots{i}" for i in range(8)]
JOBS, SLOTS = 225, 100
LEASES = len(NAMES) * JOBS * SLOTS
DELETES_OF_A_BATCH = 167_000  # of 25 bytes each, in 4 MiB
LIMITS = quotas.LIMITS + "".join(f"  - {{name: {name}, key: [job], algorithm: concurrency, slots: {SLOTS}, ttl: 1h}}\n"
                                 for name in NAMES)


class RefusedDeletes(failing_store.FailingStore):
    def test_what_is_spent_afterwards_survives_the_owner(self) -> None:
        region = self.prepare(self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE))
        for node in region.nodes:
            node.write(layout="single-owner")
            file = Path(node.file)
            file.write_text(file.read_text("utf-8").replace("leases: 4k", f"leases: {2 * LEASES}"), "utf-8")
        quotas.start(region)
        owner, *others = self.owner_first(region.nodes)
        answers = quotas.ask_all(owner, "check", quotas.keys(JOBS, ["job"]) * SLOTS)
        leases = [row["lease"] for answer in answers for row in answer["limits"]]
        self.assertEqual(owner.ask("status")["leases"], LEASES)
        quotas.await_stored(region.nodes)

        failing_store.refuse_writes(owner)
        records = failing_store.store(owner)["records"]
        with contextlib.closing(owner.client()) as client:
            for i in range(0, LEASES, 1000):
                answers = client.ask_all([("release", {"lease": lease}) for lease in leases[i:i + 1000]])
                self.assertEqual(answers, [{"released": True}] * 1000)
        cluster.until("the deletes would fill a batch",
                      lambda: failing_store.store(owner)["records"] - records >= DELETES_OF_A_BATCH)

        self.await_failures(owner)
        spent = quotas.keys(300)
        quotas.spend(owner, spent)
        self.await_failures(owner)
        quotas.await_stored(others)
        owner.kill()
        quotas.assert_spent(region, spent)

    def await_failures(self, node: cluster.Node) -> None:
        """Each batch goes to the standby before the next is made."""
        failed = failing_store.store(node)["batches_failed"]
        cluster.until("more batches fail", lambda: failing_store.store(node)["batches_failed"] > failed + 10)


if __name__ == "__main__":
    case.main()
