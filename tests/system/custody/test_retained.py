"""Counters for which the new owner has no room stay with their former owner, and block nothing.

Run as region/case.py describes."""
import contextlib
import subprocess

import case
import cluster
import quotas


class Retained(case.Case):
    def start(self, spent: list[quotas.Key], **shape: int) -> cluster.Cluster:
        region = self.region(quotas.LIMITS, deadline=cluster.COUNTING_DEADLINE, **shape)
        quotas.start(region)
        quotas.spend(region.nodes[0], spent)
        quotas.await_stored(region.nodes)
        return region

    def assert_pending(self, node: cluster.Node, spent: list[quotas.Key]) -> None:
        """Some figures are too low, and each of those says that it may still change."""
        rows = [answer["limits"][0] for answer in quotas.ask_all(node, "usage", spent)]
        with self.subTest("usage is pending"):
            self.assertEqual({row.get("accuracy") for row in rows if row["used"] < quotas.QUOTA}, {"pending"})

    def assert_recovered(self, region: cluster.Cluster, spent: list[quotas.Key]) -> None:
        quotas.assert_spent(region, spent)
        quotas.await_receipts(region)

        def final_figures() -> set[int] | None:
            rows = [answer["limits"][0] for answer in quotas.ask_all(region.nodes[0], "usage", spent[::20])]
            return None if any(row.get("accuracy") == "pending" for row in rows) else {row["used"] for row in rows}
        self.assertEqual(cluster.until("no figure is pending", final_figures), {quotas.QUOTA})

    def assert_closed(self, node: cluster.Node, strict: list[quotas.Key]) -> None:
        answers = quotas.undenied(node, strict, peek=False).values()
        self.assertTrue(answers, "no strict counter is left out")
        with self.subTest("no strict quota admits"):
            self.assertEqual(sum(isinstance(answer, dict) and answer["allowed"] for answer in answers), 0)

    def test_a_node_restarts_while_the_pools_are_three_quarters_full(self) -> None:
        spent = quotas.keys(11_250)
        region = self.start(spent, counters=5000)
        *others, node = region.nodes
        node.stop()
        quotas.await_rest(region)
        self.assertGreaterEqual(quotas.total(others, "cluster", "left_out"), len(spent) - 2 * 5000)
        self.assert_pending(others[0], spent[::10])
        node.start()
        self.assert_recovered(region, spent)

    def test_a_node_joins_with_too_small_a_pool(self) -> None:
        periodic, strict = quotas.keys(4500), quotas.keys(900, ["strict"])
        region = self.start(periodic + strict, size=2)
        first, second = region.nodes

        def assert_retained(*keepers: cluster.Node) -> None:
            """By at least one of these nodes."""
            quotas.await_rest(region)
            self.assert_closed(first, strict)
            self.assert_pending(first, periodic[::10])
            with self.subTest("status"):
                self.assertIn("have no room", str([quotas.problems(one).get("counters_retained") for one in keepers]))

        small = region.add()
        small.write(counters=1000)
        small.start()
        assert_retained(first)
        self.assertGreater(quotas.total([small], "cluster", "left_out"), 0)
        second.stop()
        assert_retained(first)
        cluster.start_all([second, region.add()])
        assert_retained(first, second)  # the small node gives partitions away, and may then have room for those of one

        small.stop()
        small.write()
        small.start()
        self.assert_recovered(region, periodic + strict)

    def test_a_pool_that_is_lowered_by_a_clean_restart_leaves_usage_exact(self) -> None:
        """The node's store has more counters than the new pool, but its part of them fits."""
        spent = quotas.keys(3000)
        region = self.start(spent)
        node = region.nodes[-1]
        quotas.await_rest(region)
        cluster.until("it has its copies",
                      lambda: sum(one.ask("status")["counters"] for one in region.nodes) == 2 * len(spent))
        quotas.await_stored(region.nodes)
        node.stop()
        node.write(counters=1500)
        node.start()
        self.assertGreater(node.ask("status")["restored_without_room"], 0)
        self.assert_recovered(region, spent)
        rows = [answer["limits"][0] for answer in quotas.ask_all(region.nodes[0], "usage", spent)]
        self.assertEqual({row.get("accuracy", "exact") for row in rows}, {"exact"})

        # What was left out has gone from the store, or it would take the room of the node's own counters now.
        quotas.await_stored(region.nodes)
        node.kill()
        node.start()
        self.assertEqual(node.ask("status")["restored_without_room"], 0)
        self.assert_recovered(region, spent)

    def assert_refused(self, region: cluster.Cluster, node: cluster.Node, setting: str) -> None:
        refused = subprocess.run([region.program, "--config", node.file], capture_output=True, text=True, check=False,
                                 timeout=cluster.START_S_MAX)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn(setting, refused.stderr)

    def test_a_node_does_not_start_with_workers_that_split_the_pool_too_finely(self) -> None:
        """One worker gets all the counters of an organisation, but only a quarter of the pool."""
        limits = case.limits_file("name: seats, key: [org, user], shard_by: [org], quota: 10/year")
        region = self.region(limits, size=2, counters=8000, deadline=cluster.COUNTING_DEADLINE)

        def admitted() -> int:
            calls = [("check", {"attributes": {"org": "big", "user": user}, "cost": 10}) for user in range(3500)]
            with contextlib.closing(region.nodes[0].client()) as client:
                batches = [client.ask_all(calls[at:at + quotas.BATCH]) for at in range(0, len(calls), quotas.BATCH)]
            return sum(case.admitted(answers) for answers in batches)

        quotas.start(region)
        self.assertEqual(admitted(), 3500)
        quotas.await_stored(region.nodes)
        holder = max(region.nodes, key=lambda node: node.ask("status")["decisions"])
        for node in region.nodes:
            node.kill()
        holder.write(workers=4)
        self.assert_refused(region, holder, "node.workers")

        holder.write()
        quotas.start(region)
        self.assertEqual(admitted(), 0)

    def test_a_node_does_not_start_with_a_pool_too_small_for_the_counters_that_it_holds(self) -> None:
        spent = quotas.keys(3000)
        region = self.start(spent, size=2)
        for node in region.nodes:
            node.kill()
        node.write(counters=1000)
        self.assert_refused(region, node, "memory.counters is too low")

        node.write()
        quotas.start(region)
        quotas.assert_spent(region, spent)


if __name__ == "__main__":
    case.main()
