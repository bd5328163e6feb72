"""docs/operate/runbook/disasters.md, on real nodes."""
import pathlib
import runpy
import shutil
import time

import deployment
import case
import cluster
import customers
import runbook

SIPHASH = runpy.run_path(runbook.SOURCE / "clients/python/src/headroom_client/_siphash.py")["siphash_first_half"]
RECOVER, RESTORE, RECLAIM = runbook.blocks("disasters", "Continue from a survivor")
[KEEP_SHARES] = runbook.blocks("disasters", "Keep strict shares without a backup")
[SAVE] = runbook.blocks("disasters", "Save a stopped node's store")
COUNT = 30
QUOTA = customers.QUOTA


def accuracy(node, kind="regional", customer="c0"):
    return node.ask("usage", attributes={kind: customer})["limits"][0].get("accuracy", "exact")


def has_all_partitions():
    """Whether the first node has them, as owner or standby."""
    return case.OPTIONS.single_owner in ("owner", "standby")


class Disasters(deployment.Case):
    def spend(self, **sizes):
        self.where = self.deploy(customers.LIMITS, deadline=cluster.COUNTING_DEADLINE, **sizes).start()
        cluster.until("the standbys are in place", self.is_map_stable)
        self.people = customers.Customers(self.where, COUNT)
        self.people.spend_half()
        nodes = self.where.lined_up("eu")
        nodes[0].shell("headroom override set regional 7 regional=special")
        # A restore waits until each node has flushed, and its standbys have that in memory. The next flush stores it.
        nodes[0].shell("headroom backup online && headroom restore online && headroom restore online")
        return nodes

    def is_map_stable(self):
        version = self.where.nodes[0].ask("status")["cluster"]["charter"]
        time.sleep(1.5)  # long enough for the next map, and to drop what has moved
        return version == self.where.nodes[0].ask("status")["cluster"]["charter"]

    def recover(self, survivor, command=RECOVER):
        def is_done():
            try:
                return "recovered" in survivor.follow(command)
            except deployment.CommandFailed as error:
                self.assertRegex(str(error), "is not lost|try again")
                return False

        cluster.until("the region is recovered", is_done)
        self.where.settle()

    def remaining(self, kind="regional"):
        rows = [self.people.ask("eu", kind, f"c{i}", peek=True)["limits"][0] for i in range(COUNT)]
        return [row.get("region_remaining", row["remaining"]) for row in rows]

    def saved(self, node, name="eu-1.backup"):
        """What `backup --stopped` prints."""
        return node.follow(SAVE.replace("/var/backups/headroom/eu-1.backup", f"{self.folder}/{name}"))

    def held_by(self, nodes, kind, roles=("owners", "standbys")):
        """For each customer, whether one of these nodes has such a role for its counter."""
        members = nodes[0].ask("members", partitions=True)
        places = {i for i, member in enumerate(members["members"]) if member["name"] in {one.name for one in nodes}}
        [key] = [route["hash_key"] for route in nodes[0].ask("placement")["routes"] if route["limit"] == kind]
        names = [f"c{i}".encode() for i in range(COUNT)]
        partitions = [SIPHASH(key, len(name).to_bytes(2, "little") + name) >> 52 for name in names]
        return [any(members["partitions"][role][p] in places for role in roles) for p in partitions]

    def assert_kept(self, held, kind, left, lost):
        """A copy is also charged what its owner had preallocated."""
        for is_held, remaining in zip(held, self.remaining(kind)):
            self.assertTrue(left - QUOTA // 10 <= remaining <= left if is_held else remaining == lost,
                            (kind, is_held, remaining))

    def drain_strict(self):
        for _ in range(3):
            self.people.drain_strict(0)
        self.assertLessEqual(max(units for key, units in self.people.spent.items() if key[0] == "strict"), QUOTA)

    def test_a_survivor_continues_with_all_that_it_holds_and_the_lost_nodes_may_return(self):
        survivor, *lost = self.spend(eu=3, us=1)
        held = {kind: self.held_by([survivor], kind) for kind in ("regional", "strict")}
        self.assertRaisesRegex(deployment.CommandFailed, "in contact with a majority", survivor.follow, RECOVER)
        self.assertRaisesRegex(deployment.CommandFailed, "another region", self.where.of("us")[0].follow, RECOVER)
        for node in lost:
            node.kill()
        cluster.until("it has no majority", lambda: not survivor.ask("status")["cluster"]["has_lease"])
        survivor.ask("charge", attributes={"regional": "journal"}, cost=33)
        self.recover(survivor, KEEP_SHARES)
        self.assertRegex(survivor.read_log(), "region_recovered.*kept")
        self.assert_kept(held["regional"], "regional", 500, QUOTA)
        self.assert_kept(held["strict"], "strict", 250, 0)
        cluster.until("the loose counts are back", lambda: max(self.remaining("loose")) <= 500, 20)
        cluster.until("the journal is charged", lambda: self.people.ask(
            "eu", "regional", "journal", peek=True)["limits"][0]["remaining"] == QUOTA - 33)
        self.assertEqual(self.people.ask("eu", "regional", "special", peek=True)["limits"][0]["remaining"], 7)
        for kind, customer in (one for one in self.people.counters if one[0] != "strict"):  # that has no `used`
            self.assertEqual(accuracy(survivor, kind, customer), "loss")
        self.drain_strict()

        survivor.kill()  # the forced map is stored
        survivor.systemctl("start")
        cluster.start_all(lost)
        self.drain_strict()
        self.where.settle()
        cluster.until("the lost counts are merged", lambda: max(self.remaining()) == 500)
        self.drain_strict()

    def test_the_steps_give_new_customers_their_whole_strict_quota_at_the_stated_risk(self):
        survivor, *lost = self.spend(eu=3, us=1)
        backup = f"{self.folder}/last.backup"
        survivor.shell(f"headroom backup {backup}")
        after_backup = 100
        self.assertTrue(self.people.charge("eu", "strict", "c0", after_backup)["allowed"])
        for node in lost:
            node.kill()
        self.recover(survivor)

        def follow(step):
            return survivor.follow(step.replace("/var/backups/headroom/eu-20260301T0900.backup", backup))

        def shares(customer):
            return [self.people.ask(region, "strict", customer, peek=True)["limits"][0]["region_remaining"]
                    for region in ("eu", "us")]

        follow(RESTORE)
        self.assertIn("share_forfeited", survivor.shell("headroom status"))
        self.assertEqual(shares("new"), [0, QUOTA // 2])
        self.assertNotIn("note", follow(RECLAIM))
        cluster.until("the forfeit has ended", lambda: "share_forfeited" not in survivor.shell("headroom status"))
        self.people.counters.append(("strict", "new"))
        self.people.wait_for("the strict quotas can be spent", lambda: self.people.drain_strict(QUOTA // 10))
        self.people.drain_strict(0)
        spent = {key[1]: units for key, units in self.people.spent.items() if key[0] == "strict"}
        self.assertEqual(spent["new"], QUOTA)
        self.assertLessEqual(spent.pop("c0"), QUOTA + after_backup)
        self.assertLessEqual(max(spent.values()), QUOTA)

    def test_the_lost_nodes_bring_their_shares_back_to_a_survivor_that_kept_its_own(self):
        survivor, *lost = self.spend(eu=3, us=1)
        for node in lost:
            node.kill()
        self.recover(survivor, KEEP_SHARES)
        if has_all_partitions():
            self.assert_kept([True] * COUNT, "strict", 250, 0)
        else:
            cluster.until("the forfeit shows", lambda: survivor.ask("status")["caps"]["forfeited"] > 0)
        cluster.start_all(lost)
        self.where.settle()
        cluster.until("no share is forfeited", lambda: not any(
            node.ask("status")["caps"]["forfeited"] for node in self.where.of("eu")))
        self.assert_kept([True] * COUNT, "strict", 250, 0)
        self.drain_strict()

    def test_a_survivor_that_the_others_went_on_without_exceeds_no_strict_quota(self):
        survivor, *lost = self.spend(eu=3, us=1)
        survivor.pause()
        self.where.settle()
        self.drain_strict()
        for node in lost:
            node.kill()
        survivor.resume()
        self.recover(survivor)
        self.drain_strict()
        self.assertRegex(survivor.read_log(), "region_recovered.*forfeited")

    def test_empty_nodes_keep_the_counts_of_the_survivor_and_show_the_forfeit(self):
        survivor, *lost = self.spend(eu=3, us=1)
        held = self.held_by([survivor], "regional")
        for node in lost:
            node.kill()
        cluster.until("it has no majority", lambda: not survivor.ask("status")["cluster"]["has_lease"])
        for node in lost:
            shutil.rmtree(node.data)
        cluster.start_all(lost)
        self.where.settle()
        self.assert_kept(held, "regional", 500, QUOTA)
        self.assertEqual(self.remaining("strict"), [0] * COUNT)
        owner = next(node for node in (survivor, *lost) if node.ask("status")["cluster"]["partitions_held"])
        self.assertIn("share_forfeited", str(owner.ask("status")["problems"]))
        cluster.until("it is logged", lambda: "share_forfeited" in owner.read_log(), 2)  # a node looks every 100 ms

    def test_a_restore_without_counters_marks_usage(self):
        [node] = self.deploy(customers.LIMITS, eu=1).start().nodes
        node.stop()
        self.saved(node)
        node.systemctl("start")
        self.assertEqual(accuracy(node), "exact")
        node.shell(f"headroom restore {self.folder}/eu-1.backup")
        self.assertEqual(accuracy(node), "loss")

    def test_two_survivors_of_five_continue_together_and_an_old_disk_does_not_replace_newer_counts(self):
        first, second, *lost = self.spend(eu=5)
        held = self.held_by([first, second], "regional")
        for node in lost:
            node.kill()
        self.recover(first)
        self.assert_kept(held, "regional", 500, QUOTA)

        old = pathlib.Path(lost[0].data).rename(lost[0].data + ".old")
        lost[0].start()
        self.where.settle()
        for i, remaining in enumerate(self.remaining()):
            self.assertTrue(self.people.charge("eu", "regional", f"c{i}", remaining)["allowed"])
        first.shell("headroom backup online && headroom restore online")
        lost[0].kill()
        shutil.rmtree(lost[0].data)
        old.rename(lost[0].data)
        time.sleep(1)  # two stores of one name that start in one second get the same boot generation
        lost[0].start()
        self.where.settle()
        self.assertEqual(self.remaining(), [0] * COUNT)

    def test_the_stores_of_stopped_nodes_are_restored_into_a_new_region(self):
        nodes = self.spend(eu=3, us=1)
        held = {"regional": self.held_by(nodes[:1], "regional"),
                "strict": self.held_by(nodes[:2], "strict", ["owners"])}
        self.assertRaisesRegex(deployment.CommandFailed, "stop the node first", self.saved, nodes[0])
        for node in nodes:
            node.kill()
        store = pathlib.Path(nodes[0].data, "store", "data.mdb")
        before = store.read_bytes()
        note = r"\Abacked up" if has_all_partitions() else r"has \d+ of its region's 4096 partitions"
        self.assertRegex(self.saved(nodes[0]), f"(?s){note}.* 1 overrides")
        self.assertEqual(store.read_bytes(), before)
        for number, node in enumerate(nodes[1:], 2):
            self.saved(node, f"eu-{number}.backup")
        for node in nodes:
            shutil.rmtree(node.data)
        self.assertRaisesRegex(deployment.CommandFailed, "cannot open the store", self.saved, nodes[0], "none")
        cluster.start_all(nodes)
        self.where.settle()

        def reclaim(numbers):
            return nodes[0].shell(f"headroom restore --reclaim-shares {self.folder}/eu-[{numbers}].backup")

        self.assertIn("may have gone on without this node", reclaim("1"))
        self.assert_kept(held["regional"], "regional", 500, QUOTA)
        self.assertEqual(self.remaining("strict"), [0] * COUNT)
        self.assertEqual(accuracy(nodes[0]), "loss")
        self.assertEqual("only for the partitions" in reclaim("12"), not all(held["strict"]))
        self.assert_kept(held["strict"], "strict", 250, 0)
        self.assertNotIn("forfeits", reclaim("123"))
        self.people.count(lost=QUOTA // 10)


if __name__ == "__main__":
    deployment.main()
