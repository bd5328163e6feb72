"""Global limits over links that delay, drop and queue packets: python3 test_wan.py BUILD [UNITTEST-ARGUMENT...]"""
import os
import socket
import sys
import time
import unittest

import cluster
import regions
import wan

BUILD = os.path.abspath(sys.argv[1])
RELEASED = os.environ.get("HEADROOM_RELEASED_BUILD") or os.path.join(BUILD, "..", "released")
LIMITS = """limits:
  - {name: loose, key: [loose], algorithm: quota, quota: 100/month, scope: global, cap: loose}
  - {name: strict, key: [strict], algorithm: quota, quota: 100/month, scope: global, on_unavailable: deny}
"""
FAR = ("delay 150ms", "loss 1%")
FIRST_WINDOW = 256  # reports that a node may send before its peer accepts any from it


def admitted(answers):
    return sum(isinstance(answer, dict) and answer["allowed"] for answer in answers)


class Case(unittest.TestCase):
    def open(self, size, *faults, counters="200k"):
        return self.enterContext(wan.World(BUILD, LIMITS, size, faults, counters=counters, deadline=wan.DEADLINE))

    def await_remaining(self, node, customers, units):
        missing = list(customers)

        def has_all():
            while missing and set(wan.remaining(node, "loose", missing[-500:])) == {units}:
                del missing[-500:]
            return not missing

        cluster.until(f"{node.region} knows all usage", has_all, 120)


class Links(Case):
    def connect(self, world):
        eu, us = (region.host for region in world.regions.values())
        server = self.enterContext(socket.create_server((us, 0)))
        near = self.enterContext(socket.create_connection(server.getsockname(), 20, (eu, 0)))
        return near, self.enterContext(server.accept()[0])

    def test_tcp_sees_delay_and_bandwidth(self):
        world = self.open(1, "delay 150ms", "bandwidth 400kbit/s")
        begin = time.monotonic()
        near, far = self.connect(world)
        self.assertGreaterEqual(time.monotonic() - begin, 0.45)
        begin = time.monotonic()
        near.sendall(bytes(50000))
        self.assertEqual(len(far.recv(50000, socket.MSG_WAITALL)), 50000)
        self.assertGreaterEqual(time.monotonic() - begin, 1.15)

    def test_tcp_sees_loss(self):
        near, far = self.connect(self.open(1, "loss 5%"))
        for _ in range(30):
            near.sendall(bytes(14000))
            far.recv(14000, socket.MSG_WAITALL)
        total_retransmissions = near.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)[100:]
        self.assertNotEqual(total_retransmissions, bytes(4))

    def test_one_flow_dies_silently_until_the_fault_ends(self):
        world = self.open(1, "dead_flow eu")
        (dead, dead_far), (other, other_far) = self.connect(world), self.connect(world)
        dead.sendall(bytes(200))
        other.sendall(bytes(200))
        self.assertEqual(other_far.recv(200), bytes(200))
        self.assertRaises(BlockingIOError, dead_far.recv, 200, socket.MSG_DONTWAIT)
        world.set()
        self.assertEqual(dead_far.recv(200), bytes(200))


class Reports(Case):
    def test_a_narrow_link_makes_reports_late_and_nothing_else(self):
        world, customers = self.open(1, "delay 150ms", "bandwidth 1Mbit/s").start(), range(40000)
        eu, us = world.all
        world.await_links()
        with wan.partitions(world.all) as partitioned:
            self.assertEqual(admitted(wan.check(eu, "loose", customers, cost=50)), len(customers))
            self.await_remaining(us, customers, 50)
        self.assertEqual((partitioned, world.metric("eu", "loose_reports_failed_total")), (set(), 0))

    def test_a_resync_over_a_lossy_link_repeats_nothing(self):
        world, customers = self.open(1).start(), range(20000)
        eu, us = world.all
        world.await_links()
        self.assertEqual(admitted(wan.check(eu, "loose", customers, cost=50)), len(customers))
        self.await_remaining(us, customers, 50)
        world.set(*FAR)
        us.stop()
        us.start()
        world.await_links()
        failed = world.metric("eu", "loose_reports_failed_total")
        with wan.partitions(world.all) as partitioned:
            cluster.until("the resync", lambda: world.metric("us", "loose_reports_received_total") >= len(customers))
        self.assertEqual((partitioned, world.metric("eu", "loose_reports_failed_total")), (set(), failed))

    def test_reports_of_a_dead_flow_arrive_after_the_reconnect(self):
        world, customers = self.open(1, "delay 150ms").start(), range(2000)
        eu, us = world.all
        world.await_links()
        wan.kill_flows(eu, us)
        # Enough to be reported at once, and never again: only a repeat can bring what was lost.
        self.assertEqual(admitted(wan.check(eu, "loose", customers, cost=10)), len(customers))
        self.await_remaining(us, customers, 90)
        self.assertGreater(world.metric("eu", "loose_reports_failed_total"), 0)


class FullSize(Case):
    def test_a_restart_with_800000_counters_makes_reports_late_and_nothing_else(self):
        world, customers = self.open(1, counters="2M").start(), 800_000
        eu, us = world.all
        parts = [range(first, first + 20000) for first in range(0, customers, 20000)]

        def reports(what):
            return [world.metric(name, f"loose_reports_{what}_total") for name in world.names]

        def is_resynced():
            time.sleep(5)
            print(f"{time.monotonic() - begin:.0f} s: sent {reports('sent')}, received {reports('received')}, "
                  f"failed {reports('failed')}, partitioned {sorted(partitioned)}", flush=True)
            return min(reports("received")) >= customers

        world.await_links()
        self.assertEqual(sum(admitted(wan.check(eu, "loose", part, cost=50)) for part in parts), customers)
        cluster.until("us has all reports", lambda: reports("received")[1] >= customers)
        world.set(*FAR)
        us.stop()
        us.start()
        world.await_links()
        begin = time.monotonic()
        with wan.partitions(world.all) as partitioned:
            self.assertEqual(admitted(wan.check(eu, "loose", range(-500, 0), cost=10)), 500)
            self.await_remaining(us, range(-500, 0), 90)
            self.assertLess(reports("received")[1], customers / 10, "new usage has waited for the resync")
            failed = reports("failed")
            self.assertLessEqual(failed[1], FIRST_WINDOW)
            cluster.until("the resync in both directions", is_resynced, 2000)
        for node in world.all:
            self.assertEqual({units for part in parts for units in wan.remaining(node, "loose", part)}, {50})
        self.assertEqual((partitioned, reports("failed")), (set(), failed))


class Sustained(Case):
    def test_10000_reports_a_second_on_2_mbit_are_late_and_nothing_else(self):
        world, customers = self.open(1, "delay 150ms", "bandwidth 2Mbit/s", counters="400k").start(), range(150_000)
        eu, us = world.all
        world.await_links()
        with wan.partitions(world.all) as partitioned:
            begin = time.monotonic()
            for first in customers[::1000]:  # each check is of a new counter, and is reported at once
                time.sleep(max(0, begin + first / 10_000 - time.monotonic()))
                self.assertEqual(admitted(wan.check(eu, "loose", customers[first:first + 1000], cost=50)), 1000)
            late = len(customers) - world.metric("us", "loose_reports_received_total")
            print(f"{len(customers)} checks in {time.monotonic() - begin:.1f} s; {late:.0f} reports are late")
            self.await_remaining(us, customers, 50)
        self.assertEqual((partitioned, world.metric("eu", "loose_reports_failed_total")), (set(), 0))
        self.assertGreater(late, 10_000, "the load has not filled the link")


class Released(Case):
    def test_reports_pass_both_ways_between_this_version_and_the_released_one(self):
        world = self.open(1, *FAR)
        world.regions["us"].program = os.path.join(RELEASED, "level-three", "headroomd")
        eu, us = world.start().all
        world.await_links()
        with wan.partitions(world.all) as partitioned:
            self.assertEqual(admitted(wan.check(eu, "loose", range(20000), cost=50)), 20000)
            self.await_remaining(us, range(20000), 50)
            self.assertEqual(admitted(wan.check(us, "loose", range(500), cost=10)), 500)
            self.await_remaining(eu, range(500), 40)
        self.assertEqual((partitioned, world.metric("eu", "loose_reports_failed_total")), (set(), 0))


class Reboots(Case):
    def spend_the_rest(self, world, kind, customers):
        """Unit by unit in both regions, since a strict share moves only on demand. Returns what each could spend."""
        spent, end = dict.fromkeys(customers, 0), time.monotonic() + 20
        while min(spent.values()) < 50 and time.monotonic() < end:
            for node in world.all:
                wanting = [one for one in customers if spent[one] < 50]
                for one, answer in zip(wanting, wan.check(node, kind, wanting, cost=1)):
                    spent[one] += admitted([answer])
        return spent

    def test_half_spent_quotas_can_be_spent_after_a_restart_and_a_staggered_reboot(self):
        world, customers = self.open(3, *FAR).start(), range(200)
        us = world.regions["us"]
        world.await_links()
        for kind in "loose", "strict":
            for name in world.names:
                self.assertEqual(admitted(wan.check(world.nodes(name)[0], kind, customers, cost=25)), len(customers))
        with wan.partitions(world.all) as partitioned:
            for node in us.nodes:
                node.stop()
                us.settle()
                node.start()
                us.settle()
            world.await_links()
            for node in us.nodes:
                node.process.terminate()
            self.assertEqual([node.process.wait(cluster.STOP_S_MAX) for node in us.nodes], [0, 0, 0])
            for node in us.nodes:
                time.sleep(2)
                node.start()
            us.settle()
            world.await_links()
            cluster.until("us knows its past", lambda: all(map(regions.knows_its_past, us.nodes)))
            for name in world.names:
                self.await_remaining(world.nodes(name)[0], customers, 50)
            for kind in "loose", "strict":
                spent = self.spend_the_rest(world, kind, customers)
                with self.subTest(kind):
                    self.assertEqual({one: units for one, units in spent.items() if units != 50}, {})
            for name in world.names:
                self.await_remaining(world.nodes(name)[0], customers, 0)
                self.assertEqual(admitted(wan.check(world.nodes(name)[0], "strict", customers, cost=1)), 0)
        self.assertEqual(partitioned, set())


if __name__ == "__main__":
    wan.require_root()
    unittest.main(argv=[sys.argv[0]] + sys.argv[2:])
