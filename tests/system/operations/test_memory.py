"""docs/operate/runbook/memory.md: standby copies give way to customers, and come back."""
import contextlib
import re

import customers
import deployment
import cluster
import runbook
import scrape

LOOK, START, RAISE = runbook.blocks("memory", "Get missing copies back")
[RESTART] = runbook.blocks("nodes", "Restart the nodes")
ROOM = 4000
OLD = ROOM * 70 // 100 * 3 // 2  # each of three nodes has two thirds of them
NEW = 200


def missing(node):
    return int(re.search(r"copies_missing\W+(\d+)", node.follow(LOOK))[1])


def pool(node, name):
    return next(one for one in node.ask("status")["memory"]["pools"] if one["name"] == name)


def problems(node):
    return {problem["kind"]: problem["advice"] for problem in node.ask("status")["problems"]}


class Memory(deployment.Case):
    def spend(self, node, keys, left):
        """One unit of a regional and of a strict quota for each key. The id makes a retry safe."""
        calls = [("check", {"attributes": {kind: f"k{key}"}, "id": f"{kind}{key}-{left}"})
                 for key in keys for kind in ("regional", "strict")]

        def ask():
            with contextlib.closing(node.client()) as client:
                for call, answer in zip(calls[:200], client.ask_all(calls[:200])):
                    self.assertNotIn("RESOURCE_EXHAUSTED", str(answer))
                    if isinstance(answer, dict) and "degraded" not in answer:
                        self.assertTrue(answer["allowed"], answer)
                        self.assertEqual(answer["limits"][0]["remaining"], left, call)
                        calls.remove(call)
            return not calls

        cluster.until("all keys are served", ask)

    def stop_one_of_three(self):
        where = self.deploy(customers.LIMITS, eu=3, us=1, deadline=cluster.COUNTING_DEADLINE)
        for node in where.nodes:
            node.write(memory={"counters": ROOM})
        where.start()
        people = customers.Customers(where, count=10)
        people.spend_half()
        first, second, stopped = where.of("eu")
        self.spend(first, range(OLD), customers.QUOTA - 1)
        cluster.until("the nodes are 70 % full",
                      lambda: sum(pool(n, "counters")["used"] for n in where.of("eu")) >= 2 * OLD)
        with people.load():
            stopped.stop()
            where.settle()
            for node in (first, second):
                cluster.until(f"{node.name} warns", lambda node=node: "copies_missing" in node.read_log())
                cluster.until("strict copies arrive", lambda node=node: pool(node, "strict_counters")["used"] >= OLD)
                self.assertGreater(scrape.Samples([node]).sum("copies_missing"), 0)
                self.assertIn("Start any node that is down", problems(node)["copies_missing"])
            self.spend(first, range(OLD, OLD + NEW), customers.QUOTA - 1)
        people.assert_none_denied()
        return where, people, stopped

    def expect_all_copies(self, where, people):
        cluster.until("the copies are back", lambda: not any(missing(node) for node in where.of("eu")) and
                      sum(pool(node, "counters")["used"] for node in where.of("eu")) == 2 * (OLD + NEW + 20))
        self.assertNotIn("copies_missing", problems(where.of("eu")[0]))
        self.spend(where.of("eu")[0], range(OLD + NEW), customers.QUOTA - 2)
        people.count()

    def test_copies_return_with_the_node(self):
        where, people, stopped = self.stop_one_of_three()
        stopped.follow(START)
        where.settle()
        self.expect_all_copies(where, people)

    def test_copies_return_with_more_memory(self):
        where, people, stopped = self.stop_one_of_three()
        stopped.follow(RAISE.replace("2M", "20k"))
        stopped.follow(START)
        for node in where.of("eu")[:2]:
            where.settle()
            node.follow(RAISE.replace("2M", "20k"))
            node.follow(RESTART)
        where.settle()
        self.expect_all_copies(where, people)


if __name__ == "__main__":
    deployment.main()
