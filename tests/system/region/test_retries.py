"""Retries, leases and a shared cap on real processes that pause."""
import collections
import contextlib
import time

import case
import cluster
from background import background

QUOTA = 100000
LIMITS = case.limits_file(
    f"name: user, key: [user], quota: {QUOTA}/year",
    f"name: org, key: [org], quota: {QUOTA}/year",
    "name: slots, key: [job], slots: 10, ttl: 10m",
    "name: shared, key: [api], rate: 200/s",
    f"name: roomy, key: [site], rate: {QUOTA}/s",
)


class Retries(case.Case):
    def setUp(self):
        super().setUp()
        self.nodes = self.region(LIMITS).start().nodes

    def decide(self, pool, requests):
        """Sends each request to a random node of the pool. All must get a decision."""
        answers = pool.ask_all([(self.dice.randrange(len(pool.clients)), "check", one) for one in requests])
        self.assertEqual(collections.Counter(str(one) for one in answers if not isinstance(one, dict)), {})
        return answers

    @contextlib.contextmanager
    def paused(self, nodes, seconds):
        def resume():
            time.sleep(seconds)
            for node in nodes:
                node.resume()
        for node in nodes:
            node.pause()
        with background(resume):
            yield

    def owners_rows(self, requests):
        """The rows of a peek at each request, once nothing waits for an owner."""
        def peek():
            if any(node.ask("status")["cluster"].get("fallback_pending") for node in self.nodes):
                return None
            answers = pool.ask_all([(0, "check", case.check(one["attributes"], peek=True)) for one in requests])
            return all(isinstance(one, dict) and "degraded" not in one for one in answers) and answers
        pool = self.pool(self.nodes)
        return [answer["limits"] for answer in cluster.until("the owners answer", peek)]

    def assert_charged_once(self, requests):
        def spent():
            return collections.Counter(QUOTA - row["remaining"] for rows in self.owners_rows(requests) for row in rows)
        with contextlib.suppress(AssertionError):  # a paused owner's hold may not be aborted yet
            cluster.until("each counter has spent 1", lambda: set(spent()) == {1}, 5)
        self.assertEqual(spent(), {1: 2 * len(requests)})

    def inherited(self):
        return [node.ask("status")["cluster"]["partitions_inherited"] for node in self.nodes]

    @staticmethod
    def requests(name, count):
        return [case.check({"user": f"{name} {i}", "org": f"{name} {i}"}, id=f"{name} {i}") for i in range(count)]

    def test_retries_around_a_pause_are_charged_once(self):
        everyone = self.pool(self.nodes)
        for node in self.nodes:
            requests = self.requests(node.name, 198)
            others, sleeper = self.pool([other for other in self.nodes if other is not node]), self.pool([node])
            inherited = self.inherited()
            self.decide(everyone, requests[:66])
            with (self.paused([node], 0.3),
                  background(sleeper.ask_all, [(0, "check", one) for one in requests[132:]]) as unread):
                self.decide(others, requests)
                self.decide(others, requests)
            answers = unread.result() + self.decide(everyone, requests)
            self.assertEqual([answer for answer in answers if not answer["allowed"]], [])
            # Load may stretch the pause into a failover, which loses the answers of the last flush interval.
            self.assert_charged_once(requests if self.inherited() == inherited else requests[66:])

    def test_adjustments_and_throttles_with_ids_around_a_pause_take_effect_once(self):
        everyone, others = self.pool(self.nodes), self.pool(self.nodes[1:])
        for method, before in ("refund", 2), ("charge", 0), ("throttle", 0):
            requests = calls = self.requests(method, 90)
            self.decide(everyone, [{**one, "cost": before} for one in requests])
            self.owners_rows(requests)
            if method == "throttle":
                calls = [{"key": one["id"], "id": one["id"], "rate": "100/d"} for one in requests]
            with self.paused(self.nodes[:1], 0.3):
                for which in 0, 1:
                    others.ask_all([(which, method, one) for one in calls])
            answers = self.repeat_until_answered(everyone, method, calls)
            if method == "throttle":
                self.assertEqual({answer["limits"][0]["remaining"] for answer in answers}, {99})
            else:
                # A refund that met a silent second owner is not repeated there.
                self.assertLessEqual({QUOTA - row["remaining"] for rows in self.owners_rows(requests) for row in rows},
                                     {1, before or 1})

    def repeat_until_answered(self, pool, method, calls):
        """Sends each call again after an error, as a client does."""
        answers = {}

        def attempt():
            left = [i for i in range(len(calls)) if i not in answers]
            got = pool.ask_all([(self.dice.randrange(len(pool.clients)), method, calls[i]) for i in left])
            answers.update((i, one) for i, one in zip(left, got) if isinstance(one, dict))
            return len(answers) == len(calls)
        cluster.until(f"each {method} is answered", attempt)
        return [answers[i] for i in range(len(calls))]

    def test_two_stalled_nodes_leave_checks_with_ids_to_the_fallback(self):
        """It denies if owner and standby both resume too late. For four checks in nine, neither is needed."""
        requests, pool = self.requests("stall", 200), self.pool(self.nodes[:1])
        with self.paused(self.nodes[1:], 0.25):
            answers = self.decide(pool, requests)
        admitted = [request for request, answer in zip(requests, answers) if answer["allowed"]]
        self.assertTrue(all(answer["allowed"] or "degraded" in answer for answer in answers))
        self.assertGreater(len(admitted), len(requests) // 4)
        self.assert_charged_once(admitted)

    def test_leases_granted_during_a_pause_are_ordinary_leases(self):
        requests = [case.check({"job": str(i)}) for i in range(60)]
        pool = self.pool(self.nodes[1:])
        self.nodes[0].pause()
        answers = self.decide(pool, requests)
        self.nodes[0].resume()
        leases = [{"lease": answer["limits"][0]["lease"]} for answer in answers if "degraded" in answer]
        renewals = self.repeat_until_answered(pool, "renew", leases)
        requests = [request for request, answer in zip(requests, answers) if "degraded" in answer]
        self.assertEqual({one["renewed"] for one in renewals}, {True})
        # A slow owner may also have granted a lease whose answer came too late.
        before = [rows[0]["remaining"] for rows in self.owners_rows(requests)]
        self.assertLessEqual(set(before), {8, 9})
        self.assertEqual({one["released"] for one in self.repeat_until_answered(pool, "release", leases)}, {True})
        self.assertEqual([rows[0]["remaining"] - 1 for rows in self.owners_rows(requests)], before)

    def test_starved_nodes_decide_every_check_of_a_shared_cap(self):
        pool, sent, denied = self.pool(self.nodes), 0, collections.Counter()
        with self.starved(self.nodes, pauses=80, pause_s=(0, 0.15), running_s=0.005) as is_over:
            while not is_over():
                requests = [case.check({"user": str(i % 500), ("api", "site")[i % 3 == 0]: "all"},
                                       **({"id": str(i)} if i % 2 else {})) for i in range(sent, sent + 300)]
                sent += len(requests)
                denied.update("late nodes" if "degraded" in answer else answer["decided_by"]
                              for answer in self.decide(pool, requests) if not answer["allowed"])
        print(f"{sent} checks, denied by {dict(denied)}")
        self.assertLessEqual(set(denied), {"shared", "late nodes"})
        self.assertGreater(sum(node.ask("status")["cluster"]["calls_late"] for node in self.nodes), 0)
        self.assertLess(denied.total(), sent)


class HandOver(case.Case):
    def test_two_tries_get_one_answer_while_a_node_joins_and_leaves(self):
        """Limits without a key come first, so that the checks also look at their earlier anchor."""
        region = self.region(case.limits_file("name: all, quota: 1M/year", "name: new, quota: 1M/year, mode: shadow",
                                              "name: user, key: [user], quota: 1M/year",
                                              "name: org, key: [org], quota: 1M/year"),
                             deadline=cluster.COUNTING_DEADLINE, workers=3).start()
        pool, guest, sent = self.pool(region.nodes * 2), region.add(), 0

        def visit():
            for _ in range(6):
                guest.start()
                region.settle()
                guest.stop()

        with background(visit) as visits:
            while not visits.done():
                requests = [case.check({"user": str(i % 500), "org": str(i % 3)}, id=str(i), id_ttl_ms=10000)
                            for i in range(sent, sent + 30)]
                sent += len(requests)
                answers = pool.ask_all([(self.dice.randrange(6), "check", one) for one in requests * 2])
                self.assertEqual(case.admitted(answers), len(answers))
                self.assertEqual(answers[:30], answers[30:])
                time.sleep(0.01)  # keeps the load light
        self.assertGreater(sent, 0)
        self.assertEqual(case.remaining(region.nodes[0], {"user": "last"}), 1_000_000 - sent)


if __name__ == "__main__":
    case.main()
