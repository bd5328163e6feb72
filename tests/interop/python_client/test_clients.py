"""Both clients against a real node."""
import asyncio
import concurrent.futures
import contextlib
import hashlib
import os
import signal
import time
import uuid

import gateway
import headroom
from support import PATIENT, LossyRelay, NodeCase, cluster, credentials, new_key, until, with_both_clients

LIMITS = """limits:
  - {name: ten, key: ten, rate: 1/d, burst: 10}
  - {name: many, key: many, rate: 1/d, burst: 10000}
  - {name: job, key: job, slots: 1, ttl: 1h}
  - {name: short, key: short, slots: 1, ttl: 6s}
  - {name: smooth, key: smooth, algorithm: leaky_bucket, rate: 2/s, burst: 5}
"""


class Methods(NodeCase):
    LIMITS = LIMITS

    @with_both_clients
    def test_check(self, connect):
        client, key = connect(), {"ten": uuid.uuid4(), "absent": None}
        first = client.check(key, cost=10)
        self.assertTrue(first)
        self.assertEqual((first.node, first.failure, first.retry_after), ("n1", None, 0))
        self.assertEqual(first.limits, (headroom.Limit("ten", True, "enforce", 10, 0, 0, 864000, 864000),))
        second = client.check(key)
        self.assertFalse(second)
        self.assertEqual(second.decided_by, "ten")
        self.assertAlmostEqual(second.retry_after, 86400, delta=100)
        self.assertIsNone(client.check(key, cost=11).retry_after)

    @with_both_clients
    def test_a_request_whose_attributes_are_all_absent_is_decided(self, connect):
        client = connect(fail="raise")
        self.assertTrue(client.check({"ten": None}))
        self.assertTrue(client.report({"ten": None}, 200))
        self.assertTrue(client.wait({}, 0))

    @with_both_clients
    def test_adjustments(self, connect):
        client, key = connect(), {"ten": new_key()}
        self.assertTrue(client.check(key, peek=True))
        self.assertEqual(client.check(key, id=key["ten"]), client.check(key, id=key["ten"]))
        self.assertTrue(client.charge(key, cost=5, limits=["ten"]))
        self.assertTrue(client.refund(key, cost=2, age=0.5))
        self.assertEqual(self.remaining("ten", **key), 6)
        self.assertTrue(client.report(key, "timeout"))
        self.assertTrue(client.reset(key, limits="ten"))
        self.assertEqual(self.remaining("ten", **key), 10)

    @with_both_clients
    def test_waiting_for_tokens(self, connect):
        client, key, day = connect(), {"ten": new_key()}, 86400
        self.assertEqual(client.check(key, cost=10, max_wait=day).delay, 0)
        self.assertFalse(client.check(key, max_delay=day))
        self.assertAlmostEqual(client.check(key, max_wait=day).delay, day, delta=600)
        denied, delayed = client.check_many([{"attributes": key, "max_wait": days * day} for days in (1, 2)])
        self.assertEqual((bool(denied), round(delayed.delay / day)), (False, 2))
        turns = [client.throttle(key["ten"], "1/d", max_wait=day) for _ in range(3)]
        self.assertEqual([(bool(turn), round(turn.delay / day)) for turn in turns], [(True, 0), (True, 1), (False, 0)])

    @with_both_clients
    def test_overrides(self, connect):
        client, key = connect(), {"ten": new_key()}
        self.assertIsNone(client.get_override("ten", key))
        made = client.set_override("ten", key, 3, ttl=3600, note="Acme")
        self.assertEqual((made["ttl_ms"], client.get_override("ten", key)["note"]), (3_600_000, "Acme"))
        self.assertEqual(client.check(key).limits[0].limit, 30)
        for first in (0, 600):
            client.call("overrides.set_many", items=[{"limit": "job", "attributes": {"job": f"own-{i}"}, "amount": i}
                                                     for i in range(first, first + 600)])
        self.assertEqual(sorted(one["amount"] for one in client.list_overrides("job")), list(range(1200)))
        self.assertEqual([client.delete_override("ten", key) for _ in range(2)], [True, False])
        with self.assertRaisesRegex(headroom.InvalidArgument, "attribute ten is in the key"):
            client.set_override("ten", {}, 3)

    @with_both_clients
    def test_throttle_and_raw_calls(self, connect):
        client, key = connect(), new_key()
        self.assertEqual([bool(client.throttle(key, "2/d", algorithm="sliding_log")) for _ in range(3)],
                         [True, True, False])
        self.assertEqual(client.call("limits.get", name="ten")["name"], "ten")
        self.assertRaisesRegex(headroom.Error, "NOT_FOUND", client.call, "limits.get", name="none")

    @with_both_clients
    def test_a_batch_with_a_malformed_request_charges_nothing(self, connect):
        client, one = connect(), {"attributes": {"ten": new_key()}, "cost": 4}
        with self.assertRaisesRegex(headroom.InvalidArgument, r"requests\[1\]"):
            client.check_many([one, {**one, "cost": -1}])
        self.assertEqual(sorted(map(bool, client.check_many([one] * 3))), [False, True, True])
        self.assertEqual(client.check_many([]), [])

    @with_both_clients
    def test_usage_shows_a_debt(self, connect):
        client, key = connect(), {"ten": new_key()}
        self.assertTrue(client.charge(key, cost=13))
        usage = client.usage(key)["ten"]
        self.assertEqual((usage.used, usage.limit, usage.previous, usage.estimate), (13, 10, None, False))
        self.assertEqual((usage.accuracy, usage.previous_accuracy), ("exact", "exact"))

    def test_an_estimate_without_a_class_is_a_loss(self):
        row = {"name": "q", "used": 1, "limit": 9, "reset_after_ms": 0, "previous": 2, "estimate": True}
        for marks, wanted in (({}, ("loss", "loss")),
                              ({"accuracy": "brief", "previous_accuracy": "exact"}, ("brief", "exact"))):
            usage = headroom.Usage.from_wire({**row, **marks})
            self.assertEqual((usage.accuracy, usage.previous_accuracy), wanted)

    @with_both_clients
    def test_a_long_pipeline_keeps_its_order(self, connect):
        key = new_key()
        *results, error = connect().pipeline([*(("throttle", {"key": f"{key}{n}", "rate": f"{n % 50 + 1}/d"})
                                                for n in range(3000)), ("nonsense", {})])
        self.assertEqual([result["limits"][0]["limit"] for result in results], [n % 50 + 1 for n in range(3000)])
        self.assertEqual(error.code, "UNIMPLEMENTED")

    @with_both_clients
    def test_threads_share_a_client(self, connect):
        client, key = connect(), {"many": new_key()}
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            left = pool.map(lambda _: client.check(key).limits[0].remaining, range(400))
            self.assertEqual(sorted(left), list(range(9600, 10000)))

    @with_both_clients
    def test_bad_requests_never_fail_open(self, connect):
        client = connect(fail="open")
        for value in "x" * 2000, "x" * 2_000_000, object(), "\ud800", 1 << 70:
            self.assertRaises(headroom.InvalidArgument, client.check, {"ten": value})

    @with_both_clients
    def test_a_lost_answer_charges_once(self, connect):
        with contextlib.closing(LossyRelay(self.node)) as relay:
            client, key = connect(relay.address), {"ten": new_key()}
            client.check({})
            for call, left in [(lambda: client.check(key), 9), (lambda: client.charge(key, cost=4), 5),
                               (lambda: client.refund(key, cost=2), 7),
                               (lambda: all(client.check_many([{"attributes": key}] * 2)), 5)]:
                relay.losses = 1
                self.assertTrue(call())
                self.assertEqual((relay.losses, self.remaining("ten", **key)), (0, left))
            relay.losses = 1
            self.assertEqual((client.throttle(key["ten"], "5/d").limits[0].remaining, relay.losses), (4, 0))
            self.assertEqual(connect().throttle(key["ten"], "5/d").limits[0].remaining, 3)

    @with_both_clients
    def test_without_a_node_the_fail_option_decides(self, connect):
        nowhere, key = [self.region.free_address(), self.region.free_address()], {"ten": "k"}
        for fail, allowed in ("open", True), ("closed", False):
            client = connect(nowhere, fail=fail)
            with self.assertLogs("headroom", "WARNING"):
                decision = client.check(key)
            self.assertEqual((decision.allowed, decision.degraded), (allowed, True))
            self.assertRegex(decision.failure, "|".join(nowhere))
            self.assertEqual([client.charge(key), client.report(key, 200)], [False, False])
        self.assertRaises(headroom.Unavailable, connect(nowhere).check, key)
        self.assertTrue(connect([*nowhere, self.address]).check({"ten": new_key()}))

    @with_both_clients
    def test_the_wrong_port_is_named(self, connect):
        self.assertRaisesRegex(headroom.Unavailable, "RPC port", connect(self.node.api).check, {"ten": "k"})

    @with_both_clients
    def test_a_host_name(self, connect):
        with contextlib.closing(LossyRelay(self.node)) as relay:
            self.assertTrue(connect(relay.address.replace("127.0.0.1", "localhost")).check({"ten": new_key()}))

    @with_both_clients
    def test_a_hung_node_costs_the_timeout(self, connect):
        self.node.pause()
        try:
            os.waitid(os.P_PID, self.node.process.pid, os.WSTOPPED)
            self.assertRaisesRegex(headroom.Unavailable, "time", connect(timeout=0.2).check, {"ten": "k"})
        finally:
            self.node.resume()
            self.region.settle()

    @with_both_clients
    def test_a_lease_is_released_after_an_exception(self, connect):
        client, key = connect(), {"job": new_key()}
        with self.assertRaises(KeyError), client.lease(key):
            with self.assertRaisesRegex(headroom.Denied, "denied by job"), client.lease(key):
                self.fail("the block ran without a slot")
            raise KeyError
        self.assertEqual(self.remaining("job", **key), 1)

    @with_both_clients
    def test_a_lease_waits_out_its_delay(self, connect):
        client, key = connect(), {"smooth": new_key()}
        began_at = time.monotonic()
        client.check(key)
        with client.lease(key):
            self.assertGreater(time.monotonic() - began_at, 0.49)

    @with_both_clients
    def test_a_lease_is_renewed_until_it_is_taken_away(self, connect):
        client, key = connect(), {"short": new_key()}
        with client.lease(key) as lease:
            began_at = time.monotonic()

            def is_renewed():
                held_for = time.monotonic() - began_at
                return held_for + client.check(key, peek=True).retry_after > 6.5
            until("the slot is held beyond its ttl", is_renewed)
            self.assertFalse(lease.lost)
            client.reset(key, limits=["short"])
            until("the loss is noticed", lambda: lease.lost)

    def test_a_cancelled_task_leaves_no_slot_behind(self):
        async def cancel_after(turns):
            async def work():
                async with client.lease(key):
                    await asyncio.Event().wait()
            task = asyncio.create_task(work())
            for _ in range(turns):
                await asyncio.sleep(0)
            if turns == 100:
                while await client.check(key, peek=True):
                    pass
            task.cancel()
            await asyncio.wait([task])
            await client.aclose()

        client = headroom.AsyncClient(self.address, **PATIENT)
        for turns in 1, 2, 3, 10, 100:
            key = {"job": new_key()}
            asyncio.run(cancel_after(turns))
            self.assertEqual(self.remaining("job", **key), 1, turns)

    def test_a_client_outlives_its_event_loop(self):
        client, key = headroom.AsyncClient(self.address, **PATIENT), {"ten": new_key()}
        before = len(os.listdir("/proc/self/fd"))
        self.assertEqual([asyncio.run(client.check(key)).limits[0].remaining for _ in range(3)], [9, 8, 7])
        self.assertLessEqual(len(os.listdir("/proc/self/fd")), before)

    def test_parent_and_child_get_their_own_answers_after_a_fork(self):
        def counts_down(cost):
            key = {"many": new_key()}
            return all(client.check(key, cost=cost).limits[0].remaining == 10000 - n * cost for n in range(1, 200))

        with headroom.Client(self.address, **PATIENT) as client:
            client.check({"many": "before the fork"})
            if (child := os.fork()) == 0:
                try:
                    os._exit(0 if counts_down(3) else 1)
                finally:
                    os._exit(2)
            self.assertTrue(counts_down(7))
            self.assertEqual(os.waitpid(child, 0)[1], 0)


class FullPool(NodeCase):
    LIMITS = LIMITS

    @classmethod
    def prepare(cls):
        gateway.edit(cls.node, "memory: {", "memory: {replies: 1k, ")

    @with_both_clients
    def test_limits_hold_when_no_more_ids_fit(self, connect):
        client, key = connect(), {"ten": new_key()}
        client.pipeline(("check", {"attributes": {"many": "filler"}, "id": new_key()}) for _ in range(2100))
        own_id = new_key()
        self.assertTrue(client.check(key, id=own_id) and client.check(key, id=own_id))
        self.assertTrue(all(client.check_many([{"attributes": key}] * 7)))
        self.assertEqual([bool(client.check(key)) for _ in range(3)], [True, True, False])


class Secured(NodeCase):
    LIMITS = LIMITS

    @classmethod
    def add_token(cls, token):
        with open(credentials.TOKENS_FILE, "a", encoding="ascii") as file:
            file.write(f"check {token} {hashlib.sha256(token.encode()).hexdigest()}\n")

    @with_both_clients
    def test_tls_and_a_token(self, connect):
        client, key = connect(token=self.node.token("check") + "\n"), {"ten": new_key()}
        self.assertEqual([client.check(key).limits[0].remaining for _ in range(2)], [9, 8])
        self.assertRaisesRegex(headroom.Unauthorized, "PERMISSION_DENIED", client.call, "status")

    @with_both_clients
    def test_a_certificate_is_verified(self, connect):
        self.assertRaisesRegex(headroom.Unavailable, "CERTIFICATE_VERIFY_FAILED", connect(tls=True).check, {"a": 1})
        with contextlib.closing(LossyRelay(self.node, cluster.own_host())) as relay:
            self.assertRaisesRegex(headroom.Unavailable, "mismatch", connect(relay.address).check, {})

    @with_both_clients
    def test_cleartext_does_not_fail_open(self, connect):
        self.assertRaisesRegex(headroom.Unauthorized, "TLS", connect(tls=False, fail="open").check, {"a": 1})

    @with_both_clients
    def test_a_token_is_refused_until_the_node_knows_it(self, connect):
        def is_accepted():
            with contextlib.suppress(headroom.Unauthorized):
                return client.check({"ten": token})

        token = new_key()
        client = connect(token=token, fail="open")
        self.assertFalse(is_accepted())
        self.add_token(token)
        self.node.process.send_signal(signal.SIGHUP)
        self.assertIsNone(until("the token is accepted", is_accepted).failure)
