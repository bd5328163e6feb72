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


def spend_until_closed(client, admitted):
    """Counts the admitted checks of each key."""
    calls = [("check", case.check(dict([key]))) for key in KEYS]
    with contextlib.closing(client), contextlib.suppress(OSError):
        while True:
            answers = zip(KEYS, client.ask_all(calls))
            admitted.update(key for key, answer in answers if isinstance(answer, dict) and answer["allowed"])
            time.sleep(0.01)


class RegionStop(case.Case):
    def assert_nothing_is_forgotten(self, workers):
        region = self.region(LIMITS, workers=workers, deadline=cluster.COUNTING_DEADLINE)
        for node in region.nodes:  # only the stop makes a node flush
            file = pathlib.Path(node.file)
            file.write_text(file.read_text().replace("storage: {", "storage: {flush_interval: 60s, "))
        quotas.start(region)
        clients = [node.client() for node in region.nodes]
        counts = [collections.Counter() for _ in clients]
        with concurrent.futures.ThreadPoolExecutor(2 * len(region.nodes)) as threads:
            callers = threads.map(spend_until_closed, clients, counts)
            try:
                cluster.until("each caller has spent of each key", lambda: all(len(one) == len(KEYS) for one in counts))
            finally:  # the callers end only with their nodes
                list(threads.map(cluster.Node.stop, region.nodes))
            list(callers)
        admitted = sum(counts, collections.Counter())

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
