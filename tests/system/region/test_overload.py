"""A region that is offered twice what it can answer: for a minute with --long, else for five seconds.

The nodes share one processor, so that the load generator has the others and can really offer more."""
import collections
import json
import os
import subprocess
import time

import case
import cluster

QUOTA = 2000
LIMITS = case.limits_file("name: rate, key: [api_key], algorithm: token_bucket, rate: 1000/s",
                          f"name: quota, key: [user], algorithm: quota, quota: {QUOTA}/year, durability: reserved")
SPENT = [f"spent{i}" for i in range(10)]
FRESH = [f"fresh{i}" for i in range(10)]
COST = 5
ADVANCE = QUOTA // 100 + 3 * COST  # what the fallback may admit with no copy in reach


def start_load(node, **options):
    command = [os.path.join(case.OPTIONS.build, "headroom"), "bench", *node.options(),
               "--spread", "--json", "--keys", "10000", "--timeout", "20s"]
    for name, value in options.items():
        command += [f"--{name}", str(value)]
    return subprocess.Popen(command, stdout=subprocess.PIPE)


def result_of(load):
    output, _ = load.communicate()
    assert load.returncode == 0, output
    return json.loads(output)


def status(region, *keys):
    parts = [node.ask("status")["cluster"] for node in region.nodes]
    return [{key: part[key] for key in keys} for part in parts]


class Overload(case.Case):
    def start_on_one_processor(self):
        processors = sorted(os.sched_getaffinity(0))
        self.addCleanup(os.sched_setaffinity, 0, processors)
        os.sched_setaffinity(0, processors[:1])
        region = self.region(LIMITS).start()
        os.sched_setaffinity(0, processors[1:] or processors)
        return region

    def spend_during(self, load, pool):
        """Units admitted for each user."""
        admitted = collections.Counter()
        calls = [(i % 3, "check", case.check({"user": user}, COST)) for i in range(30) for user in SPENT + FRESH]
        while load.poll() is None:
            for (_, _, params), answer in zip(calls, pool.ask_all(calls), strict=True):
                admitted[params["attributes"]["user"]] += COST * (isinstance(answer, dict) and answer["allowed"])
            time.sleep(0.05)
        return admitted

    def test_twice_the_capacity(self):
        region = self.start_on_one_processor()
        node, pool = region.nodes[0], self.pool(region.nodes)
        spending = pool.ask_all([(0, "check", case.check({"user": user}, QUOTA)) for user in SPENT])
        self.assertEqual(case.admitted(spending), len(SPENT))
        before = result_of(start_load(node, rate=5000, seconds=2))
        capacity = result_of(start_load(node, connections=24, pipeline=64, seconds=2))["requests_per_second"]
        ownership = status(region, "partitions_held", "partitions_inherited", "lease_lapses")

        load = self.enterContext(
            start_load(node, connections=300, pipeline=256, rate=2 * capacity, seconds=self.times(5, 60)))
        admitted = self.spend_during(load, pool)
        during = result_of(load)
        time.sleep(1)
        after = result_of(start_load(node, rate=min(5000, capacity // 4), seconds=1))
        print(f"\ncapacity {capacity}/s\nbefore {before}\nduring {during}\nafter {after}\nadmitted {dict(admitted)}")
        print(status(region, "requests_degraded", "calls_late", "packets_dropped"))

        self.assertGreater(during["unsent"] + during["errors"], 0, "the region kept up, so this was no overload")
        self.assertEqual(status(region, *ownership[0]), ownership)
        self.assertEqual(max(admitted[user] for user in SPENT), 0)
        self.assertGreater(sum(admitted[user] for user in FRESH), 0)
        self.assertLessEqual(max(admitted[user] for user in FRESH), QUOTA + QUOTA // 2 + ADVANCE)
        self.assertEqual(after["errors"], 0)
        cluster.until("no work is left", lambda: not any(
            any(counts.values()) for counts in status(region, "holds_open", "fallback_pending")))
        cluster.until("the overload has ended", lambda: all(
            problem["kind"] != "overloaded" for one in region.nodes for problem in one.ask("status")["problems"]))


if __name__ == "__main__":
    case.main()
