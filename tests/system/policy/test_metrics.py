"""The metrics of real nodes add up to what their clients were told, whichever way the requests took."""
import os
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import scrape  # noqa: E402
from background import background  # noqa: E402

KEYS = 12
LABELS = "safe_attributes: [route, plan]\nmetrics: {labels: [route, plan]}\n"
LIMITS = """
signals:
  payments: {when: {route: pay}, errors: [5xx], above: 50%, min_requests: 2, window: 1h, cool_down: 1h}
  cpu: {gauge: true, ttl: 1h}
rules:
  - {name: banned, when: {route: banned}, action: deny}
limits:
  - {name: rate, key: [user], algorithm: token_bucket, rate: 1/d, burst: 10}
  - {name: yearly, key: [org], algorithm: quota, quota: 20/year}
  - {name: slots, key: [job], algorithm: concurrency, slots: 5, ttl: 1h}
  - {name: trial, key: [tester], algorithm: token_bucket, rate: 1/d, burst: 1, mode: shadow}
"""
LOOSE = """
limits:
  - {name: loose, key: [user], algorithm: quota, quota: 10/year, scope: global, cap: loose, on_partition: whole}
  - {name: slots, key: [job], algorithm: concurrency, slots: 9, ttl: 1h, scope: global, cap: loose}
"""


class Metrics(case.Case):
    def start(self, limits=LIMITS, size=1, more="", workers=1):
        region = self.region(limits, size, deadline=cluster.COUNTING_DEADLINE, workers=workers)
        for node in region.nodes:
            node.write(more=more)
        return region.start()

    def send(self, nodes, requests, method="check"):
        """One after the other, each to the next node."""
        pool = self.pool(nodes)
        return [pool.clients[i % len(nodes)].ask(method, **params) for i, params in enumerate(requests)]

    def assert_sums(self, samples, expected):
        self.assertEqual([(name, labels, samples.sum(name, **labels)) for name, labels, _ in expected], expected)

    def test_sums_over_nodes_and_workers_are_right_on_every_route(self):
        nodes = self.start(size=3, workers=2, more=LABELS).nodes
        alone = [{"attributes": {"user": f"secret-a{key}", "route": "/one", "plan": "free"}, "detail": key % 2 == 0}
                 for key in range(KEYS) for _ in range(12)]
        # Two counters, which mostly have different owners.
        paired = [{"attributes": {"user": f"secret-b{key}", "org": f"secret-{key}", "route": "/two"}, "cost": cost}
                  for key in range(KEYS) for cost in (5, 1)]
        quota = [{"attributes": {"org": f"secret-{key}", "route": "/two"}, "cost": 14, "id": f"id-{key}"}
                 for key in range(KEYS // 2) for _ in range(2)]
        late = [{"attributes": {"user": "secret-c", "org": f"secret-{key}", "route": "/two"}}
                for key in range(KEYS // 2)]
        self.assertEqual(case.admitted(self.send(nodes, alone + paired + quota + late)), 13 * KEYS)
        self.send(nodes, [{"attributes": {"user": "secret-a0"}, "peek": True}, {"attributes": {"route": "banned"}}])
        self.send(nodes, [{"requests": [{"attributes": {"job": f"secret-{key}"}, "cost": 2} for key in range(KEYS)]}],
                  "check_many")
        self.send(nodes, [{"key": "secret-t", "rate": "1/d", "burst": 2}] * 3, "throttle")

        allowed, denied = 12 * KEYS + KEYS // 2 + KEYS + 2, 2 * KEYS + KEYS // 2 + 2
        self.assert_sums(scrape.Samples(nodes), [
            ("answers_total", {"result": "allowed"}, allowed),
            ("answers_total", {"result": "denied"}, denied),
            ("shard_decisions_total", {}, allowed + denied),
            ("shard_partitions", {}, cluster.PARTITIONS),
            ("answers_by_label_total", {"result": "allowed"}, allowed),
            ("answers_by_label_total", {"route": "/one", "plan": "free", "result": "denied"}, 2 * KEYS),
            ("answers_by_label_total", {"route": "/two", "plan": "", "result": "denied"}, KEYS // 2),
            ("denials_total", {}, denied),
            ("denials_total", {"limit": "(rule)"}, 1),
            ("denials_total", {"limit": "(throttle)"}, 1),
            ("retry_after_seconds_bucket", {"limit": "rate", "le": "3600"}, 0),
            ("retry_after_seconds_bucket", {"limit": "rate", "le": "86400"}, 2 * KEYS),
            ("burst_used_ratio_count", {"limit": "rate"}, 12 * KEYS),
            ("burst_used_ratio_bucket", {"limit": "rate", "le": "0.5"}, 6 * KEYS),
            ("near_misses_total", {"limit": "rate"}, 2 * KEYS),
            ("near_misses_total", {"limit": "yearly"}, KEYS // 2),
            ("quota_remaining_ratio_bucket", {"le": "0.1"}, KEYS // 2),
            ("quota_remaining_ratio_bucket", {"le": "0.75"}, 2 * KEYS + KEYS // 2),
            ("quota_exhausted_total", {}, KEYS // 2),
        ])
        for node in nodes:
            self.assertNotIn("secret", scrape.text(node))

        # The standbys have copies of all of these, which must not count.
        cluster.until("the standbys have the leases", lambda: scrape.Samples(nodes).sum("leases") == 2 * KEYS)
        gauges = {"concurrency_active": 2 * KEYS, "quota_keys": KEYS, "quota_exhausted_keys": KEYS // 2,
                  "quota_used": 13 * KEYS, "quota_remaining": 7 * KEYS}
        for name, value in gauges.items():
            cluster.until(f"{name} is {value}", lambda name=name, value=value: scrape.Samples(nodes).sum(name) == value)

    def test_labels_are_escaped_and_bounded_over_all_workers(self):
        nodes = self.start(workers=2, more="safe_attributes: [http.route]\n"
                                           "metrics: {labels: http.route, label_values: 3}\n").nodes
        odd = 'a"} 1\nheadroom_x{y="\\n <b>é'
        self.send(nodes, [{"attributes": {"user": f"u{i}", "http.route": route}}
                          for i, route in enumerate([odd, "x" * 1024, odd])])
        self.assertEqual(scrape.Samples(nodes).sum("answers_by_label_total", http_route=odd), 2)
        self.send(nodes, [{"attributes": {"user": f"v{i}", "http.route": f"/{i}"}} for i in range(100)])
        samples = scrape.Samples(nodes)
        self.assertEqual(len(samples.find("answers_by_label_total", result="allowed")), 4)
        self.assertEqual(samples.sum("answers_by_label_total", http_route="(other)"), 99)

    def test_a_node_file_with_a_wrong_label_is_refused(self):
        node = self.region(LIMITS, 1).nodes[0]
        for more, fault in [("metrics: {labels: [user]}", "add it to safe_attributes"),
                            ("safe_attributes: [a.b, a-b]\nmetrics: {labels: [a.b, a-b]}", "the same label"),
                            ("safe_attributes: [a, b, c, d, e]\nmetrics: {labels: [a, b, c, d, e]}", "more than 4"),
                            ("metrics: {label_values: 0}", "metrics.label_values")]:
            node.write(more=more)
            checked = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), "config", "check", node.file],
                                     capture_output=True, text=True, check=False)
            self.assertNotEqual(checked.returncode, 0, more)
            self.assertIn(fault, checked.stderr)

    def test_shadow_denials_stay_shadow_denials_once_the_limit_is_enforced(self):
        region = self.start()
        nodes = region.nodes

        def reload_and_send(mode):
            before = scrape.Samples(nodes).sum("limits_last_reload_success_timestamp_seconds")
            region.set_limits(LIMITS.replace("mode: shadow", mode))
            nodes[0].process.send_signal(signal.SIGHUP)
            cluster.until("the limits are reloaded",
                          lambda: scrape.Samples(nodes).sum("limits_last_reload_success_timestamp_seconds") > before)
            return KEYS - case.admitted(self.send(nodes, requests))

        requests = [{"attributes": {"tester": key}} for key in range(KEYS)]
        self.send(nodes, requests * 2)
        denied = reload_and_send("canary: 50%")
        self.assertIn(denied, range(1, KEYS))
        self.assertEqual(scrape.Samples(nodes).sum("shadow_denials_total", limit="trial"), 2 * KEYS - denied)
        self.assertEqual(reload_and_send("mode: enforce"), KEYS)
        self.assert_sums(scrape.Samples(nodes), [
            ("decisions_total", {"limit": "trial", "result": "shadow_denied"}, KEYS),
            ("decisions_total", {"limit": "trial", "result": "denied"}, 2 * KEYS),
            ("denials_total", {"limit": "trial"}, denied + KEYS),
        ])

    def test_a_shadow_denial_counts_when_another_limit_denies_the_request(self):
        for size, workers in (1, 1), (1, 2), (3, 1):
            with self.subTest(size=size, workers=workers):
                nodes = self.start(size=size, workers=workers).nodes
                requests = [{"attributes": {"user": key, "tester": key}, "cost": cost, "detail": key % 2 == 0}
                            for cost in (1, 10, 10, 10) for key in range(2 * KEYS)]
                self.assertEqual(case.admitted(self.send(nodes, requests)), 2 * KEYS)
                self.assert_sums(scrape.Samples(nodes), [
                    ("shadow_denials_total", {"limit": "trial"}, 6 * KEYS),
                    ("decisions_total", {"limit": "trial", "result": "denied"}, 0),
                    ("decisions_total", {"limit": "rate", "result": "denied"}, 6 * KEYS),
                ])

    def test_a_denial_counts_once_though_a_slow_owner_is_asked_again(self):
        nodes = self.start(size=3).nodes
        requests = [{"attributes": {"user": key, "tester": key}, "cost": 11} for key in range(2 * KEYS)]
        client = self.pool(nodes).clients[0]
        nodes[1].pause()
        with background(client.ask_all, [("check", params) for params in requests]) as answers:
            time.sleep(0.1)
            self.assertFalse(answers.done(), "no request waits for the paused node")
            nodes[1].resume()
        self.assertEqual(case.admitted(answers.result()), 0)
        self.assert_sums(scrape.Samples(nodes), [
            ("decisions_total", {"limit": "rate", "result": "denied"}, 2 * KEYS),
            ("shadow_denials_total", {"limit": "trial"}, 2 * KEYS),
        ])

    def test_signals_show_their_state(self):
        nodes = self.start().nodes

        def states():
            return {labels["state"] for labels, value in scrape.Samples(nodes).find("signal_state") if value == 1}

        self.assertEqual(states(), {"closed", "stale"})
        self.send(nodes, [{"attributes": {"route": "pay"}, "status": 503}] * 2, "report")
        nodes[0].ask("signals.set", name="cpu", value="-0.25")
        cluster.until("the breaker is open and the gauge set", lambda: states() == {"open", "fresh"})
        self.assertEqual(scrape.Samples(nodes).sum("signal_value", signal="cpu"), -0.25)

    def test_a_cut_between_regions_shows_as_staleness_and_then_as_overshoot(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LOOSE, ("eu", "us"), 1))
        eu, us = (world.regions[name].nodes for name in world.names)
        world.start()
        self.send(eu, [{"attributes": {"job": "j"}, "cost": 2}])
        self.send(us, [{"attributes": {"job": "j"}, "cost": 3}])
        cluster.until("eu knows of the slots in us", lambda: case.remaining(eu[0], {"job": "j"}) == 4)
        cluster.until("eu counts only its own", lambda: scrape.Samples(eu).sum("concurrency_active") == 2)

        us[0].stop()
        self.assertEqual(case.admitted(self.send(eu, [{"attributes": {"user": "u"}, "cost": 8}])), 1)
        cluster.until("us is silent", lambda: scrape.Samples(eu).sum("region_live_nodes", peer_region="us") == 0)
        cluster.until("its reports grow old",
                      lambda: scrape.Samples(eu).sum("global_staleness_seconds", cap="loose") > 1)
        eu[0].stop()
        us[0].start()
        world.regions["us"].settle()
        self.assertEqual(case.admitted(self.send(us, [{"attributes": {"user": "u"}, "cost": 7}])), 1)
        eu[0].start()
        for nodes in (eu, us):
            cluster.until("5 above 10", lambda nodes=nodes: scrape.Samples(nodes).sum("global_overshoot_total") == 5)
        cluster.until("reports are fresh", lambda: scrape.Samples(eu).sum("global_staleness_seconds", cap="loose") < 1)


if __name__ == "__main__":
    case.main()
