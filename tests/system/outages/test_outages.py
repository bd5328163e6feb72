"""Regions of one node each, from `headroom init`, while one of them is down or a link between two is slow."""
import calendar
import json
import os
import ssl
import time
from typing import Any

import cli
import gossip_proxy
import made_cluster
import rpc
import wall_clock

QUOTA = 120
RATE = 10
BURST = 60
LOOSE = "scope: global, cap: loose"
LIMITS = f"""limits:
  - {{name: share, key: share, quota: {QUOTA}/lifetime, {LOOSE}}}
  - {{name: observed, key: observed, quota: {QUOTA}/lifetime, {LOOSE}, on_partition: observed}}
  - {{name: rate, key: rate, rate: {RATE}/s, burst: {BURST}, {LOOSE}, on_partition: observed}}
  - {{name: monthly, key: monthly, quota: {QUOTA}/month, keep_previous: true}}
  - {{name: yearly, key: yearly, quota: {QUOTA}/year}}
"""
GOSSIP_PORT = made_cluster.PORT + 1


class Case(made_cluster.Case):
    def init(self, *regions: str) -> None:
        self.host = {region: f"{self.network}.{number}" for number, region in enumerate(regions, 1)}
        self.clients: dict[str, rpc.Client] = {}
        self.prints("init", "prod", *(f"{region}={host}:{made_cluster.PORT}" for region, host in self.host.items()),
                    "--data", "data")
        for region in regions:
            self.write(f"prod/nodes/{region}-1/limits.yaml", LIMITS)

    def start_regions(self, *regions: str, **environment: str) -> None:
        self.start(*(f"{region}-1" for region in regions), **environment)
        for region in regions:
            self.until_ready(f"{region}-1")
            context = ssl.create_default_context(cafile=self.path(f"{region}-1/client/ca.pem"))
            self.clients[region] = rpc.Client(made_cluster.PORT, host=self.host[region], context=context,
                                              token=self.read(f"{region}-1/client/token").strip())
            self.addCleanup(self.clients[region].close)
        for region in self.host:
            self.until(lambda region=region: self.clients[region].ask("status")["caps"],
                       lambda caps: caps["adopted"] and caps["agreed"] and caps["origin"] != "unknown")
            self.await_share(region, 100)

    def check(self, region: str, limit: str, key: str, **more: Any) -> dict[str, Any]:
        return self.clients[region].ask("check", attributes={limit: key}, **more)

    def remaining(self, region: str, limit: str, key: str) -> int:
        return self.check(region, limit, key, peek=True)["limits"][0]["remaining"]

    def problem(self, region: str, kind: str) -> str:
        return " ".join(one["what"] for one in self.clients[region].ask("status")["problems"] if one["kind"] == kind)

    def await_problem(self, region: str, kind: str, words: str) -> None:
        self.until(lambda: self.problem(region, kind), lambda what: words in what)

    def await_share(self, region: str, percent: int) -> None:
        self.until(lambda: self.clients[region].ask("status")["loose"], lambda loose: loose["share_percent"] == percent)


class SlowLink(Case):
    def admitted(self, region: str, limit: str, key: str) -> int:
        return sum(self.check(region, limit, key)["allowed"] for _ in range(QUOTA + 10))

    def set_delay(self, delay_s: float) -> None:
        self.proxy.delay_s["eu", "us"].value = self.proxy.delay_s["us", "eu"].value = delay_s

    def test_a_third_region_carries_the_reports(self) -> None:
        self.init("ap", "eu", "us")
        ends = [gossip_proxy.End(region, host, GOSSIP_PORT) for region, host in self.host.items()]
        self.proxy = self.enterContext(gossip_proxy.Proxy(ends, delay_s=0.02))
        for region in self.host:  # `advertise` and `join`; the line of `listen` ends with a comment
            self.replace(f"prod/nodes/{region}-1/node.yaml", f':{GOSSIP_PORT}"\n',
                         f':{GOSSIP_PORT + gossip_proxy.PORT_OFFSET}"\n')
        self.start_regions(*self.host)

        self.set_delay(1.5)
        time.sleep(15)  # for 10 s, a longer round trip passes for a queue
        self.assertEqual(self.admitted("ap", "share", "ann"), QUOTA)
        for first, second in ("eu", "us"), ("us", "eu"):
            self.assertEqual(self.admitted(first, "observed", first), QUOTA)
            self.until(lambda key=first, region=second: self.remaining(region, "observed", key), lambda left: left == 0)
            self.assertEqual(self.admitted(second, "observed", first), 0)
            self.await_problem(first, "link_down", f"region {second} is too slow, so packets go through the region ap")

        self.set_delay(0.02)
        self.until(lambda: self.problem("eu", "link_down") + self.problem("us", "link_down"), lambda what: not what)


class ClockStep(Case):
    KEYS = tuple(map(str, range(30)))

    def setUp(self) -> None:
        """Spends the quotas an hour before the end of next year's March, and kills us."""
        super().setUp()
        self.init("eu", "us")
        self.to_april_s = calendar.timegm((time.gmtime().tm_year + 1, 4, 1, 0, 0, 0)) - int(time.time())
        self.clock = wall_clock.WallClock(os.path.dirname(cli.HEADROOM), self.folder, self.to_april_s - 3600)
        self.start_regions("eu", "us", **self.clock.environment)
        self.assertEqual(self.spend_quotas(), len(self.KEYS))
        self.kill("us-1")
        self.until(lambda: json.loads(self.at("eu-1", "members", "--json"))["members"],
                   lambda members: any(member["state"] == "dead" for member in members))

    def spend_quotas(self) -> int:
        return sum(self.check("eu", "monthly", key, cost=QUOTA)["allowed"] for key in self.KEYS)

    def assert_quotas_renew(self) -> None:
        self.until(lambda: self.remaining("eu", "monthly", self.KEYS[0]), lambda left: left == QUOTA)
        self.assertEqual(self.spend_quotas(), len(self.KEYS))
        self.assertEqual(self.problem("eu", "clock_wrong"), "")

    def accuracy(self, limit: str) -> tuple[str, str]:
        row, = self.clients["eu"].ask("usage", attributes={limit: self.KEYS[0]})["limits"]
        return row.get("accuracy", "exact"), row.get("previous_accuracy", "exact")

    def test_a_step_does_not_wait_for_a_lost_region(self) -> None:
        self.prints("region", "remove", "us", "--lost", "--profile", "eu-1/client")
        self.await_share("eu", 100)
        self.clock.set(self.to_april_s + 3600)
        self.assert_quotas_renew()

    def test_a_step_that_has_waited_marks_both_periods(self) -> None:
        self.clock.set(self.to_april_s + 3600)
        self.await_problem("eu", "clock_wrong", "have stepped")
        self.assertEqual(self.spend_quotas(), 0)

        self.start_regions("us", **self.clock.environment)
        self.assert_quotas_renew()
        self.assertEqual(self.accuracy("monthly"), ("brief", "brief"))
        self.assertEqual(self.accuracy("yearly"), ("exact", "exact"))
        self.assertIn("clock_step", self.at("eu-1", "incidents"))


class MovingCustomers(Case):
    KEYS = ("ann", "bob", "cy")

    def denied(self, region: str, seconds: int) -> int:
        """Each customer sends 0.8 of the rate. A delay of the test causes no burst."""
        denied = 0
        for _ in range(int(0.8 * RATE * seconds)):
            next_at = time.monotonic() + 1 / (0.8 * RATE)
            denied += sum(not self.check(region, "rate", key)["allowed"] for key in self.KEYS)
            time.sleep(max(0, next_at - time.monotonic()))
        return denied

    def test_customers_of_a_failed_region_keep_their_rate(self) -> None:
        self.init("eu", "us")
        self.start_regions("eu", "us")
        for key in self.KEYS:  # a bucket that is full again forgets where it was used
            self.assertTrue(self.check("us", "rate", key, cost=BURST * 2 // 3)["allowed"])
        self.until(lambda: [self.remaining("eu", "rate", key) for key in self.KEYS], lambda left: max(left) < BURST)

        self.kill("us-1")
        self.assertEqual(self.denied("eu", 12), 0)
        self.await_share("eu", 50)
        greedy = [self.check("eu", "rate", key) for key in self.KEYS for _ in range(3 * BURST)]
        self.assertTrue(any(answer.get("degraded") for answer in greedy), "eu presumes usage for us near the limit")


if __name__ == "__main__":
    cli.main()
