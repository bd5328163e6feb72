"""Breakers, gauges, retry budgets and max_hold on real nodes: alone, with several workers, and in a region."""
import os
import signal
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

FILE = """
signals:
  payments: {when: {route: "payments.*"}, errors: [5xx, timeout], above: 50%%, min_requests: 24, window: 1h,
             cool_down: %s}
  cpu: {gauge: true, ttl: 1h}
  blip: {gauge: true, ttl: 1s}
rules:
  - {name: read-only, when: {signal.payments: open, method: POST}, action: deny}
  - {name: shed, when: {signal.cpu: {above: 80}, method: PUT}, action: deny}
limits:
  - {name: calls, key: [user], rate: 1000/h}
  - {name: retries, key: [service], algorithm: retry_budget, retry_when: {retry: "1"}, ratio: 10%%, min_retries: 3,
     window: 1h}
  - {name: sockets, key: [socket], slots: 1, ttl: 1h, max_hold: 1h}
"""
LONG = FILE % "1h"
CONNECTIONS = 4  # to each node, so that its workers share them


def signal_of(node, name):
    return next(entry for entry in node.ask("status")["signals"] if entry["name"] == name)


def everywhere(pool, method, params):
    return pool.ask_all([(i, method, params) for i in range(len(pool.clients))])


def deniers(pool, method):
    """Over all connections: the rules that deny such a request, and None where it is admitted."""
    answers = everywhere(pool, "check", case.check({"method": method}))
    return {None if answer["allowed"] else answer["decided_by"] for answer in answers}


def report(pool, status, times, route="payments.charge"):
    params = {"attributes": {"route": route}, "status": status}
    for answer in pool.ask_all([(i % len(pool.clients), "report", params) for i in range(times)]):
        assert isinstance(answer, dict), repr(answer)


def reload(region, limits):
    region.set_limits(limits)
    for node in region.running():
        before = node.read_log().count("event=reloaded")
        node.process.send_signal(signal.SIGHUP)
        cluster.until("it reloads", lambda node=node, before=before: node.read_log().count("event=reloaded") > before)


class Signals(case.Case):
    def agree(self, pool, method, denier):
        began = time.monotonic()
        cluster.until(f"{method} is denied by {denier}", lambda: deniers(pool, method) == {denier})
        if case.OPTIONS.strict:
            print(f"agreed in {time.monotonic() - began:.3f} s")
            self.assertLess(time.monotonic() - began, 1)

    def alone(self, limits, workers):
        """A node without gossip."""
        region = self.region(limits, size=1, workers=workers)
        node = region.nodes[0]
        node.write(standalone=True)
        node.start()
        return region

    def open_and_recover(self, region):
        pool = self.pool(region.nodes * CONNECTIONS)
        report(pool, 500, 50, route="search")
        report(pool, 200, 11)
        report(pool, "timeout", 12)
        for node in region.nodes:
            cluster.until("the reports add up", lambda node=node: signal_of(node, "payments") == {
                "name": "payments", "value": "closed", "requests": 23, "errors": 12})
        self.assertEqual(deniers(pool, "POST"), {None})
        report(pool, 503, 1)
        self.agree(pool, "POST", "read-only")
        self.assertEqual(deniers(pool, "GET"), {None})
        reload(region, LONG + "  - {name: more, key: [more], rate: 1/h}\n")
        self.assertEqual(deniers(pool, "POST"), {"read-only"})

        reload(region, FILE % "1ms")
        cluster.until("it is half open", lambda: signal_of(region.nodes[-1], "payments")["value"] == "half_open")
        report(pool, 200, 1)
        for node in region.nodes:
            cluster.until("it closes", lambda node=node: "signal=payments value=closed" in node.read_log())
            self.assertIn("event=signal_changed signal=payments value=open", node.read_log())
        reload(region, LONG)
        self.agree(pool, "POST", None)

    def test_a_breaker_of_one_worker(self):
        self.open_and_recover(self.alone(LONG, 1))

    def test_a_breaker_of_three_workers(self):
        self.open_and_recover(self.alone(LONG, 3))

    def test_a_breaker_of_a_region(self):
        self.open_and_recover(self.region(LONG, workers=2).start())

    def test_a_lone_node_keeps_its_signals_over_a_restart(self):
        node = self.alone(LONG, 2).nodes[0]
        pool = self.pool([node] * CONNECTIONS)
        report(pool, 500, 24)
        self.agree(pool, "POST", "read-only")
        node.ask("signals.set", name="signal.cpu", value="80.5")
        self.assertEqual(deniers(pool, "PUT"), {"shed"})
        node.stop()
        pool = self.pool([node.start()] * CONNECTIONS)
        self.assertEqual((deniers(pool, "POST"), deniers(pool, "PUT")), ({"read-only"}, {"shed"}))

    def test_gauges_and_their_errors(self):
        node = self.alone(LONG, 1).nodes[0]
        self.assertTrue(node.ask("check", attributes={"method": "PUT", "signal.cpu": "99"})["allowed"])
        self.assertEqual(node.ask("signals.set", name="blip", value=1), {"set": True})
        cluster.until("it goes stale", lambda: signal_of(node, "blip")["value"] is None)
        with self.assertRaisesRegex(rpc.Refused, 'NOT_FOUND: the limits file has no signal "disk"'):
            node.ask("signals.set", name="disk", value=1)
        with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT: .* is a circuit breaker"):
            node.ask("signals.set", name="payments", value=1)

    def test_signals_stay_in_their_region_and_a_new_node_learns_them(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LONG, ("eu", "us"), 2))
        world.start()
        eu, us = self.pool(world.nodes("eu")), self.pool(world.nodes("us"))
        report(eu, 500, 24)
        self.agree(eu, "POST", "read-only")
        world.nodes("eu")[1].ask("signals.set", name="cpu", value=90)
        self.agree(eu, "PUT", "shed")
        late = world.regions["eu"].add()
        world.write(late)
        late.start()
        world.regions["eu"].settle()
        pool = self.pool([late])
        cluster.until("it learns", lambda: (deniers(pool, "POST"), deniers(pool, "PUT")) == ({"read-only"}, {"shed"}))
        late.ask("signals.set", name="cpu", value=10)
        self.agree(eu, "PUT", None)
        self.assertEqual([entry["value"] for entry in world.nodes("us")[0].ask("status")["signals"]],
                         ["closed", None, None])
        self.assertEqual(deniers(us, "POST"), {None})


class Counters(case.Case):
    def test_budgets_and_lease_ages_survive_hand_over_and_restart(self):
        region = self.region(LONG, workers=2, deadline=cluster.COUNTING_DEADLINE).start()
        services = [f"s{i}" for i in range(6)]

        def admitted(service, times, **more):
            calls = [case.check({"service": service, "user": f"{service}-{i}", **more}) for i in range(times)]
            return case.admitted(pool.ask_all([(i % len(pool.clients), "check", call) for i, call in enumerate(calls)]))

        pool = self.pool(region.nodes * 2)
        for service in services:
            self.assertEqual((admitted(service, 100), admitted(service, 5, retry="1")), (100, 5))
        leases = [region.nodes[0].ask("check", attributes={"socket": service})["limits"][0]["lease"]
                  for service in services]
        granted = time.monotonic()
        region.nodes[0].stop()
        region.settle()
        region.nodes[0].start()
        region.settle()
        for node in region.nodes:
            node.stop()
        pool = self.pool(region.start().nodes * 2)
        for service, lease in zip(services, leases):
            self.assertEqual(admitted(service, 20, retry="1"), 8)
            age_ms = (time.monotonic() - granted) * 1000
            self.assertLess(region.nodes[1].ask("renew", lease=lease)["ttl_ms"], 3_600_000 - age_ms / 2)


if __name__ == "__main__":
    case.main()
