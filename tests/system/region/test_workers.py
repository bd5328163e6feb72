"""Nodes of a region with several workers each, and not all as many: for clients it is one limiter all the same."""
import case
import cluster

QUOTA = 1000
FILE = case.limits_file(f"name: spend, key: [user], algorithm: quota, quota: {QUOTA}/year, durability: periodic",
                        f"name: sure, key: [sure], algorithm: quota, quota: {QUOTA}/year, durability: reserved",
                        "name: hold, key: [job], algorithm: concurrency, slots: 10, ttl: 1h")
COUNTERS = 30
CONNECTIONS = 6  # to each node
PATIENT = {"deadline": cluster.COUNTING_DEADLINE}


class Workers(case.Case):
    def start(self, *counts):
        """A region whose nodes have so many workers."""
        region = self.region(FILE, size=len(counts), **PATIENT)
        self.set_workers(region, *counts)
        for node in region.nodes:  # in turn: members are listed in the order in which they joined
            node.start()
        region.settle()
        return region

    def set_workers(self, region, *counts):
        for node, count in zip(region.nodes, counts):
            node.write(workers=count)

    def spend(self, region, rounds):
        """Of every counter of both limits, so often, one of each under way together, through every worker."""
        pool = self.pool(region.running() * CONNECTIONS)
        for turn in range(rounds):
            calls = [case.check({"user": f"u{i}", "sure": f"s{(i + turn) % COUNTERS}"}) for i in range(COUNTERS)]
            answers = pool.ask_all([(self.dice.randrange(len(pool.clients)), "check", call) for call in calls])
            self.assertEqual(case.admitted(answers), len(calls))

    def check_spent(self, region, spent):
        for i in range(COUNTERS):
            node = region.running()[i % len(region.running())]
            self.assertEqual(QUOTA - case.remaining(node, {"user": f"u{i}"}), spent, i)
            self.assertEqual(QUOTA - case.remaining(node, {"sure": f"s{i}"}), spent, i)

    def test_they_count_as_one_whatever_their_numbers(self):
        region = self.start(1, 2, 5)
        self.assertEqual([node.ask("status")["shards"] for node in region.nodes], [1, 2, 5])
        self.assertEqual([member["name"] for member in region.nodes[0].ask("members")["members"]], ["n1", "n2", "n3"])
        self.spend(region, 40)
        told = [limit["admitted"] for node in region.nodes for limit in node.ask("status")["by_limit"]]
        self.assertEqual(sum(told), 2 * 40 * COUNTERS)
        self.check_spent(region, 40)
        pool = self.pool(region.nodes * CONNECTIONS)
        answers = pool.ask_all([(i % len(pool.clients), "check", case.check({"user": "one"})) for i in range(1500)])
        self.assertEqual(case.admitted(answers), QUOTA)

    def test_a_node_joins_and_one_leaves(self):
        region = self.start(2, 2)
        self.spend(region, 10)
        late = region.add()
        late.write(workers=3)
        late.start()
        region.settle()
        self.check_spent(region, 10)
        region.nodes[0].stop()
        region.settle()
        self.spend(region, 10)
        self.check_spent(region, 20)

    def test_each_starts_again_with_another_number(self):
        region = self.start(2, 2, 2)
        for number, count in enumerate((3, 1, 4)):
            self.spend(region, 5)
            region.nodes[number].stop()
            region.settle()
            region.nodes[number].write(workers=count)
            region.nodes[number].start()
            region.settle()
            self.check_spent(region, 5 * (number + 1))

    def test_all_start_again_with_other_numbers(self):
        region = self.start(2, 1, 3)
        self.spend(region, 10)
        lease = region.nodes[0].ask("check", attributes={"job": "j"})["limits"][0]["lease"]
        for node in region.nodes:
            node.stop()
        self.set_workers(region, 3, 2, 1)
        for node in region.nodes:
            node.start()
        region.settle()
        self.check_spent(region, 10)
        self.assertTrue(region.nodes[1].ask("release", lease=lease)["released"])

    def test_what_was_reserved_outlives_a_node_that_is_killed(self):
        region = self.start(2, 2, 2)
        self.spend(region, 20)
        region.nodes[1].kill()
        region.settle()
        for i in range(COUNTERS):
            self.assertGreaterEqual(QUOTA - case.remaining(region.nodes[0], {"sure": f"s{i}"}), 20, i)
        region.nodes[1].write(workers=4)
        region.nodes[1].start()
        region.settle()
        for i in range(COUNTERS):
            self.assertGreaterEqual(QUOTA - case.remaining(region.nodes[1], {"sure": f"s{i}"}), 20, i)

    def test_limits_hold_for_all_workers_at_once(self):
        region = self.start(2, 3)
        clients = [node.client() for node in region.nodes for _ in range(CONNECTIONS)]
        for number, client in enumerate(clients):
            client.ask("limits.put", name="put", key=["put"], algorithm="quota", quota=f"{number + 1}/year")
            for own in clients[:CONNECTIONS] if number < CONNECTIONS else clients[CONNECTIONS:]:
                self.assertIn(str(number + 1), str(own.ask("limits.get", name="put")["quota"]))
        cluster.until("every worker has the last one", lambda: all(
            str(len(clients)) in str(client.ask("limits.get", name="put")["quota"]) for client in clients))
        for client in clients:
            client.close()


if __name__ == "__main__":
    case.main()
