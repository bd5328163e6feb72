"""The accuracy of bills after one fault under steady load, judged by a ledger of what callers were told.

Three nodes run with default settings. Each test spans three daily periods. The nodes' clocks are stepped to get there,
while no request is under way. The fault happens on the second day, at the real time, since a restart ends such a step.

A starved node is a fault too, and may rightly mark figures. So this test needs the machine to itself."""
import collections
import concurrent.futures
import contextlib
import itertools
import threading
import time

import case
import cluster
import rpc
from test_usage_faults import Usage, call, customers

HOUR_S, DAY_S = 3600, 86_400
NOON = time.gmtime().tm_hour - 12  # the zone in which it is about noon
FIRST_MIDNIGHT_S = (int(time.time()) - NOON * HOUR_S) // DAY_S * DAY_S + NOON * HOUR_S - DAY_S  # yesterday's
QUOTA = 10_000
DURABILITIES = ("periodic", "reserved")  # each has a limit of that name
LIMITS = case.limits_file(*(f"name: {one}, key: [customer], quota: {QUOTA}/day, time_zone: Etc/GMT{NOON:+d}, "
                            f"keep_previous: true, durability: {one}" for one in DURABILITIES))
PREALLOCATED_MAX = {"periodic": 0, "reserved": QUOTA // 100}  # docs/reference/guarantees.md

BUSY = customers(151)
EARLY = [f"early {name}" for name in customers(49)]  # they send nothing in the hour of the fault
CALLERS_PER_NODE = 4
INTERVAL_S = 0.04  # of one caller: 300 checks a second in all
INCIDENT_S_MAX = 30

# Each try of a request. `told` is the change of usage that its answer has confirmed.
Request = collections.namedtuple("Request", "customer sent_s units told")
Figure = collections.namedtuple("Figure", "used accuracy")


class Caller:
    """Sends one request at a time, to its own node whenever that listens. With ids, it retries at other nodes."""

    def __init__(self, test, node, has_ids):
        self.test, self.node, self.has_ids = test, node, has_ids
        self.clients = {}

    def close(self):
        for client in self.clients.values():
            client.close()

    def try_at(self, node, method, request):
        """The answer, or None."""
        try:
            self.clients[node] = self.clients.get(node) or node.client()
        except OSError:
            return None
        sent_s, answer, told = self.test.now_s(), None, 0
        try:
            answer = self.clients[node].ask(method, **request)
            told = request["cost"] * (answer["allowed"] if method == "check" else -answer["refunded"])
            denial = "denied without its owner" if method == "check" and "degraded" in answer else "denied"
            self.test.outcomes.append(f"{method} {'confirmed' if told else denial}")
        except rpc.Refused as refusal:
            self.test.outcomes.append(f"{method} {str(refusal).partition(':')[0]}")
        except OSError:
            self.test.outcomes.append(f"{method} unanswered")
            self.clients.pop(node).close()
        self.test.requests.append(Request(request["attributes"]["customer"], sent_s, request["cost"], told))
        return answer

    def ask(self, method, request, number):
        if not self.has_ids:
            return self.try_at(self.node, method, request)
        nodes = itertools.chain([self.node], itertools.cycle(self.test.cluster.nodes))
        return cluster.until(f"a {method} is answered",
                             lambda: self.try_at(next(nodes), method, {**request, "id": f"{method} {number}"}))

    def run(self, names, is_over):
        """Every fifth check is a reservation, which is then settled at 1."""
        with contextlib.closing(self):
            while not is_over.wait(INTERVAL_S):
                number, began = next(self.test.numbers), time.monotonic()
                name, cost = names[number % len(names)], 2 + number % 8
                answer = self.ask("check", call(name, cost), number)
                if answer and answer["allowed"] and number % 5 == 0:
                    age_ms = int(1000 * (time.monotonic() - began))
                    self.ask("refund", call(name, cost - 1, settle=True, age_ms=age_ms), number)


class Accuracy(Usage):
    def setUp(self):
        super().setUp()
        self.requests, self.outcomes, self.incidents, self.numbers = [], [], [], itertools.count()
        self.shift_s = 0
        self.cluster = self.region(LIMITS, counters="1M")
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.write(more="chaos: true")
        self.cluster.start()
        self.await_rest()

    def now_s(self):
        """On the nodes' clocks."""
        return time.time() + self.shift_s

    def rows(self):
        """By (limit, customer)."""
        names = BUSY + EARLY
        answers = self.ask_until_answered(self.nodes, "usage", [{"attributes": {"customer": name}} for name in names])
        return {(row["name"], name): row for name, answer in zip(names, answers) for row in answer["limits"]}

    def final_rows(self):
        def read():
            rows = self.rows()
            return all(row.get("accuracy") != "pending" for row in rows.values()) and rows
        self.await_healing()
        return cluster.until("no figure is pending", read)

    def shift_clocks(self, shift_s):
        self.final_rows()
        self.shift_s = shift_s
        for node in self.nodes:
            node.ask("chaos.clock", wall_offset_ms=1000 * shift_s)
        left_s = DAY_S - (self.now_s() - FIRST_MIDNIGHT_S) % DAY_S
        cluster.until("all owners have the new time", lambda: all(
            abs(row["reset_after_ms"] / 1000 - left_s) < HOUR_S for row in self.rows().values()))

    def begin_day(self, day):
        """Each day at another hour, since only the time of day shows that an owner has followed."""
        self.shift_clocks(FIRST_MIDNIGHT_S + day * DAY_S + (1 + 2 * day) * HOUR_S - int(time.time()))

    @contextlib.contextmanager
    def load(self, names):
        """Serves a round of requests before the block. Yields a function that waits for another round."""
        def await_round():
            end = len(self.requests) + 2 * len(names)
            cluster.until("all customers have sent requests",
                          lambda: len(self.requests) >= end or any(caller.done() for caller in callers))

        is_over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(CALLERS_PER_NODE * len(self.nodes)) as threads:
            callers = [threads.submit(Caller(self, node, has_ids=i % 2 == 1).run, names, is_over)
                       for node in self.nodes for i in range(CALLERS_PER_NODE)]
            try:
                await_round()
                yield await_round
            finally:
                is_over.set()
        for caller in callers:
            caller.result()

    def serve_all(self):
        with self.load(BUSY + EARLY):
            pass

    def judge(self, day, figures):
        """Checks each figure of that day against the bound of its class. Returns the share of exact ones."""
        told, exposed = collections.Counter(), collections.Counter()
        for request in self.requests:
            if (request.sent_s - FIRST_MIDNIGHT_S) // DAY_S == day:
                told[request.customer] += request.told
                exposed[request.customer] += request.units * any(
                    one["start_ms"] <= 1000 * request.sent_s <= one["end_ms"] for one in self.incidents)
        self.assertGreater(told.total(), len(figures))

        errors, beyond = collections.defaultdict(list), []
        for (limit, customer), figure in figures.items():
            error = figure.used - told[customer]
            errors[figure.accuracy].append(abs(error))
            is_brief = figure.accuracy == "brief"
            if not -exposed[customer] * is_brief <= error <= (exposed[customer] + PREALLOCATED_MAX[limit]) * is_brief:
                beyond.append(f"{limit} {customer}: {figure}, told {told[customer]}, {exposed[customer]} in incidents")
        for accuracy, found in sorted(errors.items()):
            print(f"  day {day}, {accuracy}: {len(found) / len(figures):.1%} of {len(figures)} figures; "
                  f"{sum(map(bool, found))} are wrong, by {sum(found)} of {len(DURABILITIES) * told.total()} units, "
                  f"and at most by {max(found)}", flush=True)
        self.assertLessEqual(set(errors), {"exact", "brief"})
        self.assertEqual(beyond, [])
        return len(errors["exact"]) / len(figures)

    def bill(self):
        """The figures of the last period and of this one."""
        rows = self.final_rows()
        self.incidents = self.nodes[0].ask("incidents")["incidents"]
        for row in rows.values():
            self.assertEqual(row.get("estimate", False),
                             {row.get("accuracy", "exact"), row.get("previous_accuracy", "exact")} != {"exact"}, row)
        return [{key: Figure(row[used], row.get(accuracy, "exact")) for key, row in rows.items()}
                for used, accuracy in (("previous", "previous_accuracy"), ("used", "accuracy"))]

    def run_three_days(self, fault, silences_both_copies=False):
        """Returns the share of exact figures on the day of the fault. Those of the other days must all be exact."""
        for day in 0, 1:
            self.begin_day(day)
            self.serve_all()
        self.shift_clocks(0)
        with self.load(BUSY) as await_round:
            fault()
            self.cluster.settle()
            await_round()
        before, during = self.bill()
        print(f"\n  {dict(collections.Counter(self.outcomes))}")
        for one in self.incidents:
            print(f"  {one['cause']} of {one['node']}: {one['class']}, {one['length_ms']} ms", flush=True)
        self.assertEqual([one for one in self.incidents
                          if one["class"] != "brief" or one["length_ms"] > 1000 * INCIDENT_S_MAX], [])
        self.assertEqual(self.judge(0, before), 1)
        share = self.judge(1, during)

        self.begin_day(2)
        self.serve_all()
        closed, after = self.bill()
        self.assertEqual(closed, during)
        self.assertEqual(self.judge(2, after), 1)
        denials = {one for one in self.outcomes if "denied" in one}
        self.assertLessEqual(denials, {"check denied without its owner"} if silences_both_copies else set())
        return share

    def causes(self):
        return {(one["cause"], one["node"]) for one in self.incidents}

    def pause(self, seconds):
        self.nodes[2].pause()
        time.sleep(seconds)
        self.nodes[2].resume()

    def test_without_a_fault_all_is_exact(self):
        self.assertEqual(self.run_three_days(lambda: None), 1)
        self.assertEqual(self.incidents, [])

    def test_a_rolling_restart_leaves_all_exact(self):
        def restart():
            for node in self.nodes:
                node.stop()
                node.start()
                self.cluster.settle()
        self.assertEqual(self.run_three_days(restart), 1)
        self.assertEqual(self.incidents, [])

    def test_a_pause_of_300_ms_leaves_nearly_all_exact(self):
        self.assertGreaterEqual(self.run_three_days(lambda: self.pause(0.3)), 0.95)

    def test_a_pause_of_3_s_is_at_worst_brief(self):
        self.run_three_days(lambda: self.pause(3))

    def test_a_crash_makes_its_period_brief(self):
        def crash():
            self.nodes[2].kill()
            self.cluster.settle()
            self.nodes[2].start()
        self.assertEqual(self.run_three_days(crash), 0)
        self.assertLessEqual({("crash", "n3"), ("failover", "n3")}, self.causes())

    def test_a_staggered_reboot_is_at_worst_brief(self):
        def reboot():
            with concurrent.futures.ThreadPoolExecutor() as threads:
                list(threads.map(cluster.Node.stop, self.nodes))
            self.nodes[0].start()
            for node in self.nodes[1:]:
                time.sleep(2)
                node.start()
        self.run_three_days(reboot, silences_both_copies=True)


if __name__ == "__main__":
    case.main()
