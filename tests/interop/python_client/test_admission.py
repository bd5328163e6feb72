"""`wait` and `reserve` of both clients, on real nodes."""
import asyncio
import concurrent.futures
import contextlib
import signal
import tempfile
import threading
import time
import unittest

import headroom
import regions
from background import background
from support import BUILD, PATIENT, ROOT, LossyRelay, NodeCase, cluster, new_key, until, with_both_clients

DAY = 86400
EXAMPLES = ROOT / "docs" / "examples"


def used(node, **attributes):
    return {row["name"]: row["used"] for row in node.ask("usage", attributes=attributes)["limits"]}


class Waiting(NodeCase):
    LIMITS = """limits:
  - {name: quick, key: quick, rate: 10/s, burst: 1}
  - {name: window, key: window, algorithm: sliding_log, rate: 1 per 200ms}
  - {name: second, key: second, rate: 1/s, burst: 1}
  - {name: daily, key: daily, rate: 1/d}
  - {name: log, key: log, algorithm: sliding_log, rate: 2/d}
  - {name: leaky, key: leaky, algorithm: leaky_bucket, rate: 1/d, burst: 5}
  - {name: slot, key: slot, slots: 1, ttl: 1h}
  - {name: attempts, key: attempts, rate: 1/d, burst: 1000, count_denied: true}
  - {name: never, key: never, rate: 0/s}
"""

    def cancel_when(self, kind, condition, call, nodes=None, first=lambda: None, then=lambda: None):
        """Cancels call(client) as soon as the condition holds, and closes the client. It connects before `first`."""
        async def cancel():
            async with headroom.AsyncClient(nodes or self.address, **PATIENT) as client:
                await client.check({})
                first()
                task = asyncio.ensure_future(call(client))
                await asyncio.to_thread(until, "the call can be cancelled", condition)
                task.cancel()
                await asyncio.wait([task])
                then()
            self.assertTrue(task.cancelled())

        def interrupt():
            try:
                until("the call can be interrupted", condition)
            finally:  # or the call would wait for days
                signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

        def on_signal(*_):
            then()
            raise KeyboardInterrupt

        if kind == "asyncio":
            asyncio.run(cancel())
            return
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, on_signal))
        with headroom.Client(nodes or self.address, **PATIENT) as client:
            client.check({})
            first()
            with background(interrupt):
                self.assertRaises(KeyboardInterrupt, call, client)

    @with_both_clients
    def test_calls_are_spaced_by_a_bucket_and_by_a_window(self, connect):
        client = connect()
        for name, interval in ("quick", 0.1), ("window", 0.2):
            attributes, began_at = {name: new_key()}, time.monotonic()
            self.assertTrue(all(client.wait(attributes, timeout) for timeout in (0, 60, None, 60)))
            self.assertGreater(time.monotonic() - began_at, 3 * interval - 0.01)

    @with_both_clients
    def test_a_wait_that_cannot_end_in_time_raises_at_once_and_takes_nothing(self, connect):
        client = connect()
        for name, spent in ("daily", 1), ("log", 2), ("leaky", 1):
            attributes = {name: new_key()}
            client.wait(attributes, 0, cost=spent)
            with self.assertRaises(headroom.Denied) as denial:
                client.wait(attributes, 0.9 * DAY)
            self.assertGreater(denial.exception.decision.retry_after, 0.99 * DAY)
            self.assertEqual(used(self.node, **attributes), {name: spent})
        self.assertRaises(headroom.Denied, client.wait, {"never": "k"}, None)
        self.assertRaises(headroom.InvalidArgument, client.wait, {"daily": "x" * 2000}, None)

    @with_both_clients
    def test_a_slot_is_taken_when_it_is_released_although_its_ttl_is_too_long(self, connect):
        client, attributes = connect(), {"slot": new_key(), "attempts": new_key()}
        held = client.wait(attributes, 0)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiter = pool.submit(client.wait, attributes, 60)
            until("the waiter is denied", lambda: used(self.node, **attributes)["attempts"] > 1)
            client.release(held.limits[0].lease)
            self.assertTrue(waiter.result().limits[0].lease)

    @with_both_clients
    def test_without_a_node_the_fail_option_decides(self, connect):
        nowhere = self.region.free_address()
        self.assertTrue(connect(nowhere, fail="open").wait({"daily": "k"}, DAY).failure)
        self.assertRaises(headroom.Denied, connect(nowhere, fail="closed").wait, {"daily": "k"}, 0.5)
        self.assertRaises(headroom.Unavailable, connect(nowhere).wait, {"daily": "k"}, DAY)
        with connect(nowhere, fail="open").reserve({"daily": "k"}, 1) as reservation:
            self.assertFalse(reservation.settle(5))

    def test_a_cancellation_during_the_delay_gives_everything_back(self):
        for kind in "sync", "asyncio":
            attributes = {name: new_key() for name in ("daily", "log", "slot")}
            self.node.ask("check", attributes=attributes, limits=["daily"])
            self.cancel_when(kind, lambda attributes=attributes: used(self.node, **attributes)["slot"] == 1,
                             lambda client, attributes=attributes: client.wait(attributes, 2 * DAY))
            self.assertEqual(used(self.node, **attributes), {"daily": 1, "log": 0, "slot": 0}, kind)

    def test_the_refill_during_the_delay_does_not_swallow_the_refund(self):
        def turn():
            """The earliest and the latest time at which the next call could go ahead."""
            before = time.monotonic()
            wait = self.node.ask("check", attributes=attributes, peek=True)["retry_after_ms"] / 1000
            return before + wait, time.monotonic() + wait

        attributes = {"second": new_key()}
        self.node.ask("charge", attributes=attributes, cost=1000)
        (_, latest), began_at = turn(), time.monotonic()
        self.cancel_when("asyncio", lambda: turn()[0] > latest + 0.5 and time.monotonic() > began_at + 1.5,
                         lambda client: client.wait(attributes, DAY))
        self.assertLess(turn()[0], latest + 0.01)

    def test_a_cancellation_while_the_check_is_in_flight_gives_everything_back(self):
        relay = self.enterContext(contextlib.closing(LossyRelay(self.node)))
        for kind in "sync", "asyncio":
            for method, argument in ("wait", DAY), ("reserve", 1):
                attributes = {name: new_key() for name in ("daily", "log", "slot")}
                self.cancel_when(kind, lambda attributes=attributes: used(self.node, **attributes)["slot"] == 1,
                                 lambda client, m=method, a=(attributes, argument): getattr(client, m)(*a),
                                 relay.address, first=relay.passes_answers.clear, then=relay.passes_answers.set)
                self.assertEqual(used(self.node, **attributes), {"daily": 0, "log": 0, "slot": 0}, (kind, method))


class Reserving(unittest.TestCase):
    """In a region, so that most calls have several owners. The gateway's limits are the example's, slowed down."""
    LIMITS = (EXAMPLES / "llm-gateway" / "limits.yaml").read_text().replace("60/minute", "60/day").replace(
        "rate: 10k/minute", "rate: 1/day\n    burst: 10k").replace("quota: 100k/day", "rate: 1/day, burst: 100k") + """
  - {name: cents, key: payer, rate: 1/day, burst: 1000}
  - {name: payments, key: payer, rate: 1/day, burst: 1000, cost: 1}
  - {name: uncosted, key: shop, rate: 1/day, burst: 1000}
  - {name: priced, key: shop, rate: 1/day, burst: 1000, cost: {from: [items, price], max: 100}}
  - {name: money, key: team, rate: 1/day, burst: 1000, cost: {sum: {input: 3, output: 15}}}
  - {name: inputs, key: team, rate: 1/day, burst: 1000, cost: {from: input}}
  - {name: outputs, key: team, rate: 1/day, burst: 1000, cost: {from: output}}
  - {name: calls, key: team, rate: 1/day, burst: 1000}
  - {name: brief, key: job, slots: 1, ttl: 3s, cost: 1}
"""

    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        region = cls.enterClassContext(cluster.Cluster(BUILD, folder, cls.LIMITS, deadline=cluster.COUNTING_DEADLINE))
        region.start()
        cls.node, cls.address = region.nodes[0], [node.address for node in region.nodes]

    def assert_gateway(self, attributes, tokens, streams=0):
        self.assertEqual(used(self.node, **attributes),
                         {"requests": 1, "tokens": tokens, "daily": tokens, "streams": streams})

    @staticmethod
    def caller(**more):
        return {"api_key": new_key(), "org": new_key(), **more}

    @with_both_clients
    def test_only_the_limits_of_tokens_are_settled_and_only_once(self, connect):
        client = connect()
        for actual in 0, 200, 500, 1300, 14500:
            attributes = self.caller()
            with client.reserve(attributes, 500, cost_from="tokens") as reservation:
                self.assert_gateway(attributes, 500, streams=1)
                for bad in -1, 1.5, None, float("nan"):
                    self.assertRaises(headroom.InvalidArgument, reservation.settle, bad)
                self.assertEqual([reservation.settle(actual), reservation.settle(7)], [True, False])
            self.assert_gateway(attributes, actual)

    @with_both_clients
    def test_a_fixed_cost_stays(self, connect):
        for actual in 0, 900:
            attributes = self.caller(tool="images")
            with connect().reserve(attributes, 500, cost_from="tokens") as reservation:
                reservation.settle(actual)
            self.assert_gateway(attributes, 2000)

    @with_both_clients
    def test_an_estimate_as_the_cost_of_the_request(self, connect):
        for actual in 30, 250:
            attributes = {"payer": new_key()}
            with connect().reserve(attributes, 100) as reservation:
                reservation.settle(actual)
            self.assertEqual(used(self.node, **attributes), {"cents": actual, "payments": 1})

    @with_both_clients
    def test_a_product_and_its_bound(self, connect):
        client = connect()
        for estimate, actual, cost in (5, 8, 24), (5, 2, 6), (5, 90, 100), (90, 50, 100), (90, 5, 15):
            attributes = {"shop": new_key(), "price": 3}
            with client.reserve(attributes, estimate, cost_from="items") as reservation:
                reservation.settle(actual)
            self.assertEqual(used(self.node, **attributes), {"uncosted": 1, "priced": cost})

    @with_both_clients
    def test_the_end_of_a_block_keeps_the_estimate(self, connect):
        client = connect()
        for actual, error, tokens in (None, None, 500), (None, KeyError, 500), (80, KeyError, 80):
            attributes = self.caller()
            with (self.assertRaises(error) if error else contextlib.nullcontext(),
                  client.reserve(attributes, 500, cost_from="tokens") as reservation):
                if actual:
                    reservation.settle(actual)
                if error:
                    raise error
            self.assert_gateway(attributes, tokens)

    def test_a_stream_that_its_user_closes_pays_the_estimate(self):
        def stream(client, attributes):
            with client.reserve(attributes, 500, cost_from="tokens"):
                yield "chunk"

        async def async_stream(attributes):
            async with (headroom.AsyncClient(self.address, **PATIENT) as client,
                        client.reserve(attributes, 500, cost_from="tokens")):
                yield "chunk"

        async def read_and_close(chunks):
            await anext(chunks)
            await chunks.aclose()

        with headroom.Client(self.address, **PATIENT) as client:
            with contextlib.closing(stream(client, first := self.caller())) as chunks:
                next(chunks)
        asyncio.run(read_and_close(async_stream(second := self.caller())))
        self.assert_gateway(first, 500)
        self.assert_gateway(second, 500)

    @with_both_clients
    def test_priced_amounts_and_their_mistakes(self, connect):
        client, attributes = connect(), {"team": new_key()}
        with client.reserve(attributes, {"input": 10, "output": 20}) as reservation:
            for bad in 5, {"outptu": 5}, {"input": -1}:
                self.assertRaises(headroom.InvalidArgument, reservation.settle, bad)
            self.assertTrue(reservation.settle({"input": 30, "output": 2}))
        self.assertEqual(used(self.node, **attributes), {"money": 120, "inputs": 30, "outputs": 2, "calls": 1})
        for estimate, options in ({}, {}), ({"input": 1}, {"cost_from": "input"}), ({"input": 0.5}, {}):
            with self.assertRaises(headroom.InvalidArgument), client.reserve(attributes, estimate, **options):
                pass

    @with_both_clients
    def test_a_denial_raises_and_takes_nothing(self, connect):
        attributes = self.caller()
        with self.assertRaises(headroom.Denied), connect().reserve(attributes, 10001, cost_from="tokens"):
            pass
        self.assertEqual(set(used(self.node, **attributes).values()), {0})

    @with_both_clients
    def test_a_lost_answer_settles_once(self, connect):
        with contextlib.closing(LossyRelay(self.node)) as relay:
            for actual in 100, 900:
                attributes = self.caller()
                with connect(relay.address).reserve(attributes, 500, cost_from="tokens") as reservation:
                    relay.losses = 1
                    self.assertTrue(reservation.settle(actual))
                    self.assertEqual(relay.losses, 0)
                self.assert_gateway(attributes, actual)

    @with_both_clients
    def test_slots_are_renewed_during_the_block(self, connect):
        def expires_after():
            return time.monotonic() + self.node.ask("usage", attributes=job)["limits"][0]["reset_after_ms"] / 1000

        job = {"job": new_key()}
        with connect().reserve(job, 1):
            first_expiry = time.monotonic() + 3
            until("the slot is renewed", lambda: expires_after() > first_expiry + 0.5)

    def test_without_a_block(self):
        async def reserve_and_settle(attributes):
            async with headroom.AsyncClient(self.address, **PATIENT) as client:
                reservation = await client.reserve(attributes, 500, cost_from="tokens")
                self.assertEqual(await asyncio.gather(reservation.settle(700), reservation.settle(9)), [True, False])

        first, second = self.caller(), self.caller()
        asyncio.run(reserve_and_settle(first))
        with headroom.Client(self.address, **PATIENT) as client:
            client.reserve(second, 500, cost_from="tokens").settle(700)
        self.assert_gateway(first, 700)
        self.assert_gateway(second, 700)

    def test_a_cancelled_handler_keeps_the_estimate_and_a_cancelled_settle_goes_on(self):
        async def handle(client, attributes, actual):
            async with client.reserve(attributes, 500, cost_from="tokens") as reservation:
                asyncio.current_task().cancel()
                await (reservation.settle(actual) if actual else asyncio.sleep(DAY))

        async def run(*arguments):
            async with headroom.AsyncClient(self.address, **PATIENT) as client:
                await asyncio.wait([task := asyncio.create_task(handle(client, *arguments))])
            self.assertTrue(task.cancelled())

        for actual, tokens in (None, 500), (900, 900):
            asyncio.run(run(attributes := self.caller(), actual))
            self.assert_gateway(attributes, tokens)


class StrictCaps(unittest.TestCase):
    LIMITS = """limits:
  - {name: strict, key: org, rate: 1/day, burst: 1000, scope: global, cap: strict}
  - {name: local, key: org, rate: 1/day, burst: 1000}
"""

    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        world = cls.enterClassContext(regions.World(BUILD, folder, cls.LIMITS, ("eu", "us"), size=1))
        cls.node = world.start().nodes("eu")[0]
        cls.address = cls.node.address
        until("the cap is open", lambda: cls.node.ask("check", attributes={"org": "first"})["allowed"])

    def left(self, attributes):
        strict, local = self.node.ask("check", attributes=attributes, cost=0, peek=True)["limits"]
        return strict["region_remaining"], local["remaining"]

    @with_both_clients
    def test_wait_works_although_the_bucket_cannot_delay(self, connect):
        self.assertTrue(connect().wait({"org": new_key()}, 60))

    @with_both_clients
    def test_a_refund_reaches_the_cap_and_an_excess_only_the_other_limits(self, connect):
        client, attributes = connect(), {"org": new_key()}
        share, _ = self.left(attributes)
        with client.reserve(attributes, 10) as reservation:
            reservation.settle(4)
        self.assertEqual(self.left(attributes), (share - 4, 996))
        with client.reserve(attributes, 10) as reservation:
            self.assertRaisesRegex(headroom.InvalidArgument, "limit strict", reservation.settle, 30)
        self.assertEqual(self.left(attributes), (share - 14, 966))
