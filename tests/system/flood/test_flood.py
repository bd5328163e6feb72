"""Real nodes under floods of new keys, request ids and throttle rates. Run as region/case.py describes."""
import contextlib
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crash"))
import case
import cluster
import scrape
from cluster import rpc
from node import Node

LIMITS = case.limits_file(
    "name: ip, key: [ip], algorithm: token_bucket, rate: 10/d",
    "name: user, key: [user], algorithm: quota, quota: 10/year",
    "name: trial, key: [trial], algorithm: quota, quota: 10/year, mode: shadow",
    "name: wide, key: [wide], algorithm: token_bucket, rate: 1G/s",
)
NUMBER = "#" * 10
BATCH = 500


def flood(node, count, params, method="check", per_second=None):
    """Sends requests in which NUMBER counts up, and returns (allowed, errors). Decodes nothing, to be fast."""
    parts = rpc.pack([0, 1, method, [params]]).split(NUMBER.encode())
    allowed = errors = 0
    began = time.monotonic()
    with contextlib.closing(node.client()) as client:
        for first in range(0, count, BATCH):
            numbers = range(first, min(count, first + BATCH))
            if per_second:
                time.sleep(max(0, began + first / per_second - time.monotonic()))
            sent = time.monotonic()
            client.socket.sendall(b"".join([(b"%d" % (10**9 + n)).join(parts) for n in numbers]))
            data = b""
            while data.count(b"\xa6action") + data.count(b"RESOURCE_EXHAUSTED") < len(numbers):
                more = client.socket.recv(1 << 20)
                assert more and b"UNAVAILABLE" not in more and b"INVALID" not in more, more[:300]
                data += more
            allowed += data.count(b"\xa7allowed\xc3\xa6action")
            errors += data.count(b"RESOURCE_EXHAUSTED")
            began += max(0, time.monotonic() - sent - 0.1)  # a stall is not made up for by a burst
    return allowed, errors


def keys(attribute, prefix="", cost=1):
    return case.check({attribute: prefix + NUMBER}, cost, detail=False)


def by_limit(node):
    return {limit["name"]: limit for limit in node.ask("status")["by_limit"]}


def resident_kib(node):
    return int(pathlib.Path(f"/proc/{node.process.pid}/status").read_text().split("RssAnon:")[1].split()[0])


class Flood(case.Case):
    def lone(self, memory="", workers=1):
        node = Node(case.OPTIONS.build, tempfile.mkdtemp(dir=self.folder), LIMITS, workers, memory)
        self.addCleanup(node.kill)
        return node.start()

    def spend(self, node, count):
        self.assertEqual(flood(node, count, keys("ip", "heavy", 10)), (count, 0))
        self.assertEqual(flood(node, count, keys("user", cost=3)), (count, 0))

    def assert_still_spent(self, node, count):
        self.assertEqual(flood(node, count, keys("ip", "heavy")), (0, 0))
        self.assertEqual(flood(node, count, {**keys("user", cost=7), "peek": True}), (count, 0))
        self.assertEqual(flood(node, count, keys("user", cost=8)), (0, 0))

    def assert_logged(self, node, text):
        cluster.until(f"the log says {text}", lambda: text in node.read_log(), 20)


class Keys(Flood):
    def test_a_shadow_limit_gives_way(self):
        node = self.lone("counters: 1000")
        self.assertEqual(flood(node, 2000, keys("trial")), (2000, 0))
        self.assertEqual(flood(node, 900, keys("ip", cost=10)), (900, 0))
        self.assertEqual(flood(node, 900, keys("ip")), (0, 0))
        self.assert_logged(node, "limit_overflow limit=trial pool=counters")

    def test_a_flooded_rate_evicts_and_says_so(self):
        for workers in (1, 3):
            with self.subTest(workers=workers):
                node = self.lone("counters: 6000", workers)
                self.spend(node, 500)
                self.assertEqual(flood(node, 30000, keys("ip")), (30000, 0))
                self.assert_still_spent(node, 500)
                self.assertEqual(by_limit(node)["ip"]["evicted"], 25000)
                self.assertEqual(node.ask("status")["memory"]["warning"], "counters 100% full: raise memory.counters")
                self.assert_logged(node, "limit_overflow limit=ip pool=counters")
                metrics = scrape.text(node).splitlines()
                self.assertIn('headroom_evictions_total{limit="ip"} 25000', metrics)
                self.assertIn('headroom_pool_used_ratio{pool="counters"} 1.00', metrics)
                node.stop()
                self.assert_still_spent(node.start(), 500)

    def test_on_full_refuse_hurts_only_its_own_new_keys(self):
        node = self.lone("counters: 1000")
        node.ask("limits.put", name="login", key=["login"], algorithm="token_bucket", rate="10/d", on_full="refuse")
        self.assertEqual(node.ask("limits.get", name="login")["on_full"], "refuse")
        self.assertEqual(flood(node, 2000, keys("login")), (900, 1100))
        self.assertEqual(flood(node, 900, keys("login")), (900, 0))
        self.spend(node, 20)
        self.assert_still_spent(node, 20)
        self.assertEqual(by_limit(node)["login"]["refused"], 1100)
        with self.assertRaisesRegex(rpc.Refused, "on_full must be refuse"):
            node.ask("limits.put", name="q", algorithm="quota", quota="1/day", on_full="evict")

    def test_every_pool_warns_at_80_percent(self):
        node = self.lone("counters: 4000, leases: 1000, log_blocks: 1000, reserved: 1000, replies: 1000")
        node.ask("limits.put", name="a", key=["ip"], algorithm="concurrency", slots=5, ttl="1h")
        node.ask("limits.put", name="b", key=["ip"], algorithm="sliding_log", rate="5/h")
        node.ask("limits.put", name="c", key=["ip"], algorithm="quota", quota="5/year", durability="reserved")
        self.assertEqual(flood(node, 799, {**keys("ip"), "id": NUMBER}), (799, 0))
        self.assertIsNone(node.ask("status")["memory"]["warning"])
        self.assertNotIn("memory_high", node.read_log())
        node.ask("check", attributes={"ip": "last"}, id="last")
        for pool in ("counters", "leases", "log_blocks", "reserved", "replies"):
            self.assertIn(f"{pool} 80% full", node.ask("status")["memory"]["warning"])
            self.assert_logged(node, f"memory_high pool={pool} ")

    def test_full_standbys_keep_quotas_and_heavy_users(self):
        region = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE, workers=2).start()
        node = region.nodes[0]
        self.assertEqual(flood(node, 40000, keys("ip")), (40000, 0))
        self.spend(node, 500)
        self.assertEqual(flood(node, 40000, keys("ip", "more")), (40000, 0))
        began = time.monotonic()
        for each in region.nodes:
            cluster.until("the copies are made", lambda n=each: (time.monotonic() - began) * 1000
                          > n.ask("status")["store"]["lag_ms"] + 200)
        cluster.until("each quota has a copy",
                      lambda: sum(by_limit(n)["user"]["counters"] for n in region.nodes) >= 1000)
        self.assertGreater(sum(by_limit(each)["ip"]["evicted"] for each in region.nodes), 40000)
        region.nodes[2].kill()
        region.settle()
        self.assert_still_spent(node, 500)
        self.assertEqual(flood(node, 500, keys("user", "new")), (500, 0))


class Ids(Flood):
    def test_a_full_pool_evicts_the_oldest_and_a_short_ttl_avoids_that(self):
        node = self.lone("replies: 2000")
        short = {**keys("wide"), "id": NUMBER, "id_ttl_ms": 1}
        self.assertEqual(flood(node, 5000, short, per_second=5000), (5000, 0))
        self.assertIn("headroom_replies_evicted_total 0", scrape.text(node).splitlines())

        def left(request_id):
            return node.ask("check", attributes={"user": "u"}, id=request_id)["limits"][0]["remaining"]

        self.assertEqual(left("oldest"), 9)
        self.assertEqual(flood(node, 3000, {**keys("wide"), "id": "long" + NUMBER}), (3000, 0))
        self.assertEqual([left(request_id) for request_id in ("newest", "newest", "oldest")], [8, 8, 7])
        self.assertIn("headroom_replies_evicted_total 1003", scrape.text(node).splitlines())

    def test_the_ttl_holds_over_several_workers(self):
        node = self.lone(workers=3)
        for number in range(8):
            attributes = {"user": f"u{number}", "ip": f"i{number}"}
            for method, ttl_ms, left in (("check", 50000, 9), ("check", 1, 7), ("refund", 50000, 8), ("refund", 1, 10)):
                for _ in range(2):
                    node.ask(method, attributes=attributes, cost=1, id=f"{number} {ttl_ms}", id_ttl_ms=ttl_ms)
                    time.sleep(0.005)
                self.assertEqual(case.remaining(node, attributes), left)

    def test_a_bad_ttl_is_named(self):
        node = self.lone()
        for ttl_ms in (0, 60001, "2s"):
            with self.assertRaisesRegex(rpc.Refused, "id_ttl_ms must be a whole number from 1 to 60000"):
                node.ask("check", attributes={"ip": "a"}, id="a", id_ttl_ms=ttl_ms)
        with self.assertRaisesRegex(rpc.Refused, "id_ttl_ms needs an id"):
            node.ask("check", attributes={"ip": "a"}, id_ttl_ms=5)

    def test_a_denial_is_remembered_so_a_retry_takes_a_new_id(self):
        node = self.lone()
        node.ask("limits.put", name="quick", key=["quick"], algorithm="token_bucket", rate="1 per 200ms")
        attributes = {"quick": "a"}
        _, denial = node.ask("check_many", requests=[case.check(attributes), case.check(attributes, id="first")])
        self.assertFalse(denial["allowed"])
        time.sleep(denial["retry_after_ms"] / 1000 + 0.01)
        self.assertEqual(node.ask("check", attributes=attributes, id="first"), denial)
        self.assertTrue(node.ask("check", attributes=attributes, id="second")["allowed"])


class Throttle(Flood):
    def test_two_rates_on_one_key_are_independent(self):
        node = self.lone(workers=2)
        passed = 0
        for _ in range(12):
            hourly, quick = (node.ask("throttle", key="k", rate=rate)["allowed"] for rate in ("3/h", "1000/s"))
            passed += hourly and quick
            time.sleep(0.01)
        self.assertEqual(passed, 3)

    def test_a_restart_keeps_what_was_spent(self):
        node = self.lone()
        self.assertTrue(node.ask("throttle", key="k", rate="1/d")["allowed"])
        node.stop()
        self.assertFalse(node.start().ask("throttle", key="k", rate="1/d")["allowed"])

    def test_50000_rates_work_and_survive_a_restart(self):
        node = self.lone()
        params = {"key": NUMBER, "rate": NUMBER + "/d", "cost": 10**9}
        self.assertEqual(flood(node, 50000, params, "throttle"), (50000, 0))
        self.assert_logged(node, "memory_high pool=throttle_rates")
        node.stop()
        self.assertEqual(flood(node.start(), 50000, params, "throttle"), (0, 0))


class FullSize(Flood):
    def test_ten_million_addresses_against_room_for_one_million(self):
        node = self.lone()
        self.spend(node, 50000)
        resident = []
        for million in range(10):
            began = time.monotonic()
            self.assertEqual(flood(node, 10**6, keys("ip", str(million))), (10**6, 0))
            resident.append(resident_kib(node))
            print(f"million {million + 1}: {time.monotonic() - began:.1f} s, {resident[-1]} KiB", flush=True)
        self.assertLess(max(resident), resident[1] * 1.1)
        self.assertEqual(by_limit(node)["ip"]["evicted"], 9_100_000)
        self.assertEqual(node.ask("status")["errors"], 0)
        self.assert_still_spent(node, 50000)
        node.kill()
        self.assert_still_spent(node.start(), 50000)

    def test_50000_ids_a_second_at_two_seconds_fit_the_default_pool(self):
        node = self.lone()
        params = case.check({"wide": "one"}, id=NUMBER, id_ttl_ms=2000)
        began = time.monotonic()
        self.assertEqual(flood(node, 600000, params, per_second=50000), (600000, 0))
        print(f"{600000 / (time.monotonic() - began):.0f} a second", node.ask("status")["memory"]["pools"], flush=True)


if __name__ == "__main__":
    case.main()
