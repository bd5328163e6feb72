"""All nodes of a region stop under load. Any two then have all that was admitted. Run as region/case.py describes."""
import collections
import concurrent.futures
import contextlib
import pathlib
import time

import case
import cluster
import quotas

BURST = 1_000_000
LIMITS = case.limits_file(f"name: rate, key: [rate], rate: 1/d, burst: {BURST}, durability: periodic, "
                          "on_unavailable: deny")
KEYS = quotas.keys(30, ["rate"])


def spend_until_closed(node):
    """Counts the admitted checks of each key."""
    admitted = collections.Counter()
    calls = [("check", case.check(dict([key]))) for key in KEYS]
    with contextlib.closing(node.client()) as client, contextlib.suppress(OSError):
        while True:
            answers = zip(KEYS, client.ask_all(calls))
            admitted.update(key for key, answer in answers if isinstance(answer, dict) and answer["allowed"])
            time.sleep(0.01)
    return admitted


class RegionStop(case.Case):
    def assert_nothing_is_forgotten(self, workers):
        region = self.region(LIMITS, workers=workers, deadline=cluster.COUNTING_DEADLINE)
        for node in region.nodes:  # only the stop makes a node flush
            file = pathlib.Path(node.file)
            file.write_text(file.read_text().replace("storage: {", "storage: {flush_interval: 60s, "))
        quotas.start(region)
        with concurrent.futures.ThreadPoolExecutor(2 * len(region.nodes)) as threads:
            callers = [threads.submit(spend_until_closed, node) for node in region.nodes]
            time.sleep(0.5)
            list(threads.map(cluster.Node.stop, region.nodes))
        admitted = sum((caller.result() for caller in callers), collections.Counter())
        self.assertEqual(admitted.keys(), set(KEYS))

        returning = self.dice.sample(region.nodes, 2)
        cluster.start_all(returning)
        quotas.await_rest(region)
        counted = {key: BURST - case.remaining(returning[0], dict([key])) for key in KEYS}
        self.assertEqual({key: admitted[key] - counted[key] for key in KEYS if counted[key] < admitted[key]}, {})

    def test_with_one_worker(self):
        self.assert_nothing_is_forgotten(workers=1)

    def test_with_three_workers(self):
        self.assert_nothing_is_forgotten(workers=3)


if __name__ == "__main__":
    case.main()
