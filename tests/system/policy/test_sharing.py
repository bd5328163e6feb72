"""borrow_from and max_wait_ms on three real nodes with default settings, and on two regions under loose caps."""
import itertools
import os
import sys
import time
from collections import Counter

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import regions  # noqa: E402
import rpc  # noqa: E402

HOUR_MS = 3_600_000
SLACK_MS = 300_000  # more than the test takes
LIMITS = case.limits_file(
    "name: backend, when: {tenant: '*'}, rate: 100/s",
    "name: tenant, key: [tenant], rate: 25/s, borrow_from: backend",
    "name: account, key: [account], rate: 1/10h",
    "name: provider, key: [provider], rate: 1/h",
    "name: models, key: [lender], rate: 1000/100d",
    "name: team, key: [lender, team], rate: 250/100d, borrow_from: models",
    "name: shared, key: [shared], rate: 10/s",
    "name: second, key: [second], rate: 1/2s",
    "name: kept, key: [kept], rate: 1/h, durability: reserved")
LOOSE_LIMITS = case.limits_file(
    "name: member, key: [org, user], rate: 2/100d, borrow_from: org, scope: global, cap: loose",
    "name: org, key: [org], rate: 10/100d, scope: global, cap: loose",
    "name: provider, key: [provider], rate: 1/h, scope: global, cap: loose")
ROUND_S = 0.05
KEYS = range(8)  # enough for every node to own some counters


def hours(ms):
    return (ms + SLACK_MS) // HOUR_MS


def turn(node, peek=False, **attributes):
    """After how many hours the call may be made; None if its owner was not heard."""
    answer = node.ask("check", attributes=attributes, max_wait_ms=1000 * HOUR_MS, peek=peek)
    return None if "degraded" in answer else hours(answer["delay_ms"])


class Borrowing(case.Case):
    def any_id(self):
        return {"id": f"{self.dice.getrandbits(64):x}", "id_ttl_ms": 100}

    def offer(self, pool, tenants, with_ids):
        """Sends these tenants' requests every 50 ms. Returns what each was admitted and denied by the owners, and the
        time in which the backend's refill could be used."""
        admitted, denied, seconds = Counter(), Counter(), 0
        for number in range(80):
            began = time.monotonic()
            checks = [case.check({"tenant": tenant}, **(self.any_id() if with_ids else {})) for tenant in tenants]
            answers = pool.ask_all([(self.dice.randrange(3), "check", check) for check in checks])
            time.sleep(max(0, began + ROUND_S - time.monotonic()))
            if number >= 20 and all(isinstance(answer, dict) and "degraded" not in answer for answer in answers):
                seconds += min(time.monotonic() - began, 2 * ROUND_S)
                for tenant, answer in zip(tenants, answers):
                    (admitted if answer["allowed"] else denied)[tenant] += 1
        print(f"in {seconds:.2f} s: admitted {dict(admitted)}, denied {dict(denied)}")
        self.assertGreater(seconds, 0)
        return admitted, denied, seconds

    def test_a_quiet_tenant_gets_its_rate_and_a_lone_one_everything(self):
        pool = self.pool(self.region(LIMITS).start().nodes)
        for with_ids in False, True:
            admitted, denied, _ = self.offer(pool, ["a", "b", "c"] * 50 + ["quiet"], with_ids)
            self.assertGreaterEqual(admitted["quiet"], 9 * denied["quiet"])  # a stall lets all bursts come at once
            self.assertGreater(denied["a"], admitted["a"])
            admitted, _, seconds = self.offer(pool, ["a"] * 50, with_ids)
            self.assertGreater(admitted["a"], 75 * seconds)

    def test_a_settle_above_the_estimate_leaves_the_quiet_their_half(self):
        nodes = self.pool(self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes).clients
        for lender in KEYS:
            def ask(method, team, cost, lender=lender, **more):
                attributes = {"lender": lender, "team": team}
                return self.dice.choice(nodes).ask(method, attributes=attributes, cost=cost, **more)

            self.assertEqual([ask("check", "busy", 100)["allowed"] for _ in range(6)], [True] * 5 + [False])
            for _ in range(5):
                ask("charge", "busy", 400, settle=True)
            self.assertEqual([ask("check", "busy", 100)["allowed"] for _ in range(20)], [False] * 20)
            self.assertEqual([ask("check", team, 50)["allowed"] for team in "ab" * 5], [True] * 10)
            self.assertEqual(ask("check", "c", 50)["decided_by"], "models")  # it is still a cap
            usage = nodes[0].ask("usage", attributes={"lender": lender}, limits=["models"])
            self.assertEqual(usage["limits"][0]["used"], 3000)

    def test_a_put_needs_a_lender(self):
        node = self.region(LIMITS, size=1).start().nodes[0]
        with self.assertRaisesRegex(rpc.Refused, 'INVALID_ARGUMENT.*"bakend", which is not the name of a limit'):
            node.ask("limits.put", name="user", key="user", rate="1/s", borrow_from="bakend")
        with self.assertRaisesRegex(rpc.Refused, 'tenant borrows from "backend", which is no token_bucket'):
            node.ask("limits.put", name="backend", quota="1/day")
        put = node.ask("limits.put", name="user", key="user", rate="1/s", borrow_from="backend")
        self.assertEqual(put["borrow_from"], "backend")
        self.assertIn("borrows from backend", node.ask("explain", attributes={"tenant": "a"})["text"])


class Waiting(case.Case):
    def test_calls_at_once_get_turns_of_their_own(self):
        region = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start()
        pool = self.pool(region.nodes)
        accounts = range(30)
        first = pool.ask_all([(0, "check", case.check({"account": account})) for account in accounts])
        self.assertEqual(case.admitted(first), len(accounts))
        answers = pool.ask_all([(account % 3, "check", case.check({"account": account, "provider": "mail"},
                                                                  max_wait_ms=29 * HOUR_MS + SLACK_MS))
                                for account in accounts])
        self.assertEqual(case.admitted(answers), 20)
        self.assertEqual(sorted(hours(answer["delay_ms"]) for answer in answers if answer["allowed"]),
                         list(range(10, 30)))
        with self.assertRaisesRegex(rpc.Refused, "INVALID_ARGUMENT: max_wait_ms"):
            region.nodes[0].ask("throttle", key="k", rate="1/h", max_wait_ms=-1)

    def test_explain_says_which_limits_delay_and_refuses_as_a_check_does(self):
        node = self.region(case.limits_file(
            "name: bucket, key: [k], rate: 1/h",
            "name: window, key: [k], algorithm: fixed_window, rate: 9/h",
            "name: strict, key: [s], rate: 1/h, scope: global")).start().nodes[0]
        explained = node.ask("explain", attributes={"k": "a"}, max_wait_ms=250)["limits"]
        self.assertEqual({limit["name"]: limit.get("max_wait_ms") for limit in explained},
                         {"bucket": 250, "window": None, "strict": None})
        error, = (limit["error"] for limit in node.ask("explain", attributes={"s": "a"}, max_wait_ms=250)["limits"]
                  if limit["touched"])
        with self.assertRaises(rpc.Refused) as refusal:
            node.ask("check", attributes={"s": "a"}, max_wait_ms=250)
        self.assertEqual(str(refusal.exception), f"INVALID_ARGUMENT: {error}")

    def test_a_waiting_key_does_not_hold_up_a_shared_bucket(self):
        nodes = self.pool(self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes).clients
        self.assertEqual([turn(node, account="a", tenant="a") for node in nodes], [0, 10, 20])
        for key in KEYS:
            self.assertEqual(turn(nodes[key % 3], account=key, tenant=key), 0)
            self.assertEqual(nodes[key % 3].ask("check", attributes={"tenant": key})["action"], "allow")

    def test_a_cancelled_turn_is_given_back_only_if_nobody_is_behind_it(self):
        nodes = self.pool(self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes).clients
        for key in KEYS:
            def cancel(hour, key=key):
                return self.dice.choice(nodes).ask("refund", attributes={"provider": key, "tenant": key}, cost=1,
                                                   delay_left_ms=hour * HOUR_MS)

            self.assertEqual([turn(nodes[0], provider=key) for _ in range(12)], list(range(12)))
            turns = []
            for hour in range(1, 11):
                cancel(hour)
                turns.append(turn(nodes[1], provider=key))
            self.assertEqual(turns, list(range(12, 22)))
            cancel(21)
            cancel(20)
            self.assertEqual(turn(nodes[2], provider=key), 20)

    def test_a_queue_has_room_for_4096_gaps(self):
        """Each call waits 10 minutes longer than the last for its account, which leaves a gap at the provider."""
        limits = case.limits_file("name: account, key: [account], rate: 1/10m", "name: provider, rate: 1/m")
        node = self.region(limits, size=1, counters="1M").start().nodes[0]  # it takes 12,000 cells
        client, = self.pool([node]).clients

        def ask():
            return client.ask("check", attributes={"account": "a"}, max_wait_ms=2**32 - 1)

        self.assertTrue(all(ask()["allowed"] for _ in range(1 + 4096)))
        denial = ask()
        self.assertEqual(denial["decided_by"], "provider")
        self.assertTrue(0 < denial["retry_after_ms"] <= 64 * 600_000)

    def test_a_plain_refund_gives_no_turn_out_twice(self):
        """As the C client and released clients cancel."""
        nodes = self.pool(self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes).clients
        for key, more in zip(KEYS, itertools.cycle(({}, {"age_ms": 20}, {"limits": ["provider"]}))):
            def refund(key=key, cost=1, **more):
                return self.dice.choice(nodes).ask("refund", attributes={"provider": key, "tenant": key}, cost=cost,
                                                   **more)

            self.assertEqual([turn(nodes[0], provider=key) for _ in range(2)], [0, 1])
            self.assertTrue(refund(**more)["refunded"])  # it is the only one that waits
            self.assertEqual([turn(nodes[0], provider=key) for _ in range(11)], list(range(1, 12)))
            turns = []
            for _ in range(10):
                refund(**more)
                turns.append(turn(nodes[1], provider=key))
            self.assertEqual(turns, list(range(12, 22)))
            refund(settle=True)  # corrections of an estimate always count
            refund(cost=2, age_ms=20)
            self.assertEqual(turn(nodes[2], provider=key), 19)

            debtor = {"provider": f"debtor {key}"}
            nodes[0].ask("charge", attributes=debtor, cost=5)
            nodes[1].ask("refund", attributes=debtor, cost=1, **more)
            self.assertEqual(turn(nodes[2], **debtor), 4)
            self.assertTrue(nodes[1].ask("refund", attributes=debtor, cost=1, **more)["refunded"])  # only one waits
            self.assertEqual(turn(nodes[2], **debtor), 4)

    def test_delayed_and_undelayed_calls_share_one_burst(self):
        """Ten calls wait 2 s for their own keys, while others ask all the time."""
        region = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start()
        pool, calls = self.pool(region.nodes), []

        def ask(requests, **more):
            before = time.monotonic()
            answers = pool.ask_all([(i % 3, "check", case.check(one, **more)) for i, one in enumerate(requests)])
            calls.extend((before + answer["delay_ms"] / 1000, time.monotonic() + answer["delay_ms"] / 1000)
                         for one, answer in zip(requests, answers) if answer["allowed"] and "shared" in one)

        ask([{"second": key} for key in range(10)])
        ask([{"second": key, "shared": "s"} for key in range(10)], max_wait_ms=60000)
        self.assertEqual(len(calls), 10)
        time.sleep(max(0, calls[0][0] - time.monotonic() - 0.2))
        while time.monotonic() < calls[0][1] + 0.3 or len(calls) == 10:
            ask([{"shared": "s"}] * 10)
        for begin, _ in calls:
            for _, end in calls:
                within = sum(begin <= earliest and latest <= end for earliest, latest in calls)
                self.assertLessEqual(within, 10 + 10 * max(0, end - begin + 0.002))

    def test_debt_survives_a_handover_and_a_restart(self):
        region = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start()
        counters = [{name: key} for name in ("provider", "kept") for key in KEYS]

        def expect_turns(what):
            node = region.running()[0]
            cluster.until(what, lambda: all(turn(node, True, **counter) is not None for counter in counters))
            self.assertEqual([turn(node, True, **counter) for counter in counters], [4] * len(counters), what)

        for counter in counters:
            self.assertEqual([turn(self.dice.choice(region.nodes), **counter) for _ in range(4)], [0, 1, 2, 3])
        region.nodes[2].stop()
        region.settle()
        expect_turns("after a handover")
        for node in region.running():
            node.stop()
        region.start()
        expect_turns("after a restart")


class Loose(case.Case):
    def test_loans_and_debt_count_in_the_other_region(self):
        world = regions.World(case.OPTIONS.build, self.folder, LOOSE_LIMITS, names=("eu", "us"), size=1)
        self.enterContext(world).start()
        here, there = world.nodes("eu")[0], world.nodes("us")[0]
        cluster.until("the regions are linked", lambda: all(
            (loose := node.ask("status")["loose"]) and loose["share_percent"] == 100 and
            all(region["up"] for region in loose["regions"]) for node in (here, there)))
        answers = [here.ask("check", attributes={"org": "o", "user": "ann"}) for _ in range(6)]
        self.assertEqual([answer["allowed"] for answer in answers], [True] * 5 + [False])
        self.assertEqual([turn(here, provider="mail") for _ in range(3)], [0, 1, 2])
        cluster.until("the debt is known", lambda: turn(there, True, provider="mail") == 3)
        cluster.until("the loans are known", lambda: not there.ask(
            "check", attributes={"org": "o", "user": "ann"}, peek=True)["allowed"])
        self.assertTrue(there.ask("check", attributes={"org": "o", "user": "bob"})["allowed"])


if __name__ == "__main__":
    case.main()
