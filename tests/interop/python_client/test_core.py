"""The failover rules and the decoder, driven without sockets on a clock of the test's own."""
import random
import unittest

import headroom
import msgpack
from headroom._errors import parse_error
from headroom._failover import Exchange, Failover
from headroom._gate import Gate, Record
from headroom._wire import Address, Decoder
from headroom.asgi import RateLimitMiddleware

REFUSED, CLOSED, SILENT, OK = "refused", "closed", "silent", {"ok": True}
FULL = "RESOURCE_EXHAUSTED: in any words [IDS_FULL]"
FULL_IN_RELEASES = ["RESOURCE_EXHAUSTED: too many requests with an id within 60 s for this node to remember",
                    "RESOURCE_EXHAUSTED: too many request ids to remember: send a shorter id_ttl_ms"]
CHECK = {"attributes": {"k": "v"}}


class Script:
    def __init__(self, nodes="a,b,c", **options):
        self.now = 0.0
        self.core = Failover(nodes, options, lambda: self.now)

    def call(self, method, params, events):
        """events: what happens to each attempt; the last one repeats. Keeps (node, params) of each in `attempts`."""
        return self.run(self.core.call(method, params), events)

    def run(self, steps, events):
        self.attempts = []
        try:
            while True:
                step = next(steps)
                if isinstance(step, Exchange):
                    self.play(step, events[min(len(self.attempts), len(events) - 1)])
                else:
                    self.now += step
        except StopIteration as end:
            return end.value

    def play(self, exchange, event):
        self.attempts.append((exchange.node, msgpack.unpackb(exchange.data)[3][0]))
        exchange.sent = event != REFUSED
        if event == SILENT:
            self.now, exchange.problem = exchange.expires_at(self.now), TimeoutError()
        elif event in (REFUSED, CLOSED):
            exchange.problem = ConnectionError(event)
        else:
            exchange.answers[exchange.msgids[0]] = parse_error(event) if isinstance(event, str) else event

    def nodes(self):
        return [node for node, _ in self.attempts]


class Rules(unittest.TestCase):
    def test_what_is_sent_again(self):
        for method, params, first, attempts in [
                ("check", CHECK, CLOSED, 2), ("check", CHECK, SILENT, 2), ("charge", CHECK, CLOSED, 2),
                ("refund", CHECK, "UNAVAILABLE: x", 2), ("check", CHECK, "DEADLINE_EXCEEDED: x", 2),
                ("release", {}, CLOSED, 2), ("throttle", {"peek": True}, CLOSED, 2), ("report", CHECK, REFUSED, 2),
                ("throttle", {}, REFUSED, 2), ("throttle", {}, "UNAVAILABLE: x", 2), ("throttle", {}, CLOSED, 2),
                ("throttle", {}, SILENT, 2), ("throttle", {}, "DEADLINE_EXCEEDED: x", 2), ("report", CHECK, CLOSED, 1),
                ("report", CHECK, "UNAVAILABLE: x", 1), ("refund", {"key": "k"}, CLOSED, 1),
                ("limits.put", {}, CLOSED, 1), ("check", CHECK, "INVALID_ARGUMENT: x", 1),
                ("check", CHECK, "RESOURCE_EXHAUSTED: counters", 1), ("check", {**CHECK, "id": "mine"}, FULL, 1)]:
            with self.subTest(method=method, params=params, first=first):
                script = Script()
                self.assertEqual(script.call(method, params, [first, OK]) == OK, attempts == 2)
                self.assertEqual(len(set(script.nodes())), attempts)
                self.assertEqual(script.attempts[0][1], script.attempts[-1][1])

    def test_an_id_is_kept_a_second_longer_than_its_call_can_take(self):
        for method, options, ttl_ms in [("check", {}, 3000), ("charge", {}, 6000), ("charge", {"timeout": 59}, 60000)]:
            script = Script(**options)
            script.call(method, CHECK, [OK])
            self.assertEqual(script.attempts[0][1]["id_ttl_ms"], ttl_ms)

    def test_a_node_of_the_first_release_gets_no_key_that_it_refuses(self):
        script, unknown = Script(), 'INVALID_ARGUMENT: unknown key "id_ttl_ms"'
        self.assertEqual(script.call("check", CHECK, [unknown, OK]), OK)
        (_, first), (_, second) = script.attempts
        self.assertEqual(second, {**CHECK, "id": first["id"]})
        self.assertEqual(script.call("check", CHECK, [unknown, FULL, OK]), OK)
        self.assertEqual(script.attempts[-1][1], CHECK)
        no_windows = 'INVALID_ARGUMENT: unknown key "windows"'
        self.assertEqual(script.call("check", {**CHECK, "windows": True}, [no_windows, unknown, OK]), OK)
        self.assertEqual(set(script.attempts[-1][1]), {"attributes", "id"})
        many = {"requests": [{**CHECK, "windows": True}] * 2}
        self.assertEqual(script.call("check_many", many, [no_windows.replace(": ", ": requests[0]: "), OK]), OK)
        self.assertEqual(script.attempts[-1][1], {"requests": [CHECK] * 2})
        self.assertIsInstance(script.call("check", CHECK, [unknown]), headroom.InvalidArgument)
        self.assertEqual(len(script.attempts), 2)

    def test_an_older_node_gets_the_routed_path_alone_and_no_ambiguous_request(self):
        def admit(headers, unknown):
            request = {"path": "/api/login", "root_path": "/api", "headers": headers}
            row = {"name": "a", "allowed": True, "mode": "enforce", "limit": 5, "remaining": 4, "retry_after_ms": 0,
                   "reset_after_ms": 1}
            answer = {"allowed": True, "retry_after_ms": 0, "delay_ms": 0, "node": "a", "region": "eu", "limits": [row]}
            return script.run(gate.admit(request, {}, 1, Record()),
                              [*(f'INVALID_ARGUMENT: unknown key "{key}"' for key in unknown), answer])

        script = Script()
        gate = Gate(script.core, attributes=None, trusted_proxies=None, limits=None, cost=1, max_delay=5,
                    x_ratelimit_headers=False, report=False)
        decision = admit([], ["full_path", "windows"]).decision
        self.assertEqual([(params["attributes"]["path"], params.get("full_path")) for _, params in script.attempts],
                         [(b"/login", b"/api/login"), (b"/login", None), (b"/login", None)])
        self.assertEqual(headroom.response_headers(decision)["RateLimit-Policy"], '"a";q=5')
        refusal = admit([(b"x-api-key", b"a"), (b"x-api-key", b"b")], ["invalid_attributes"])
        self.assertEqual((refusal.status, b"several values" in refusal.body), (400, True))

    def test_older_nodes_get_a_throttle_without_its_id_and_only_once(self):
        for refusal in 'INVALID_ARGUMENT: unknown key "id"', "UNAVAILABLE: in any words [OLDER_NODE]":
            script = Script()
            self.assertEqual(script.call("throttle", {"key": "k"}, [refusal, OK]), OK)
            self.assertEqual(script.attempts[-1][1], {"key": "k"})
            self.assertEqual(script.call("throttle", {"key": "k"}, [OK]), OK)
            self.assertEqual([params for _, params in script.attempts], [{"key": "k"}])
            for events in [CLOSED, refusal, OK], [refusal, CLOSED, OK]:
                script.now += 31  # the region may have been upgraded
                self.assertIsInstance(script.call("throttle", {"key": "k"}, events), headroom.Unavailable)
                self.assertEqual(len(script.attempts), 2)

    def test_a_refused_cost_of_0_is_left_out_of_reports_for_a_while_or_until_a_decision_is_refundable(self):
        def costs(events, cost=0):
            script.call("report", CHECK | {"cost": cost}, events)
            return [params.get("cost") for _, params in script.attempts]

        script, refusal = Script(), 'INVALID_ARGUMENT: unknown key "cost"'
        self.assertEqual([costs([refusal, OK]), costs([OK]), costs([refusal], 2)], [[0, None], [None], [2]])
        script.now += 31
        self.assertEqual(costs([refusal, OK]), [0, None])
        script.call("check", CHECK, [{"allowed": True, "refundable": True}])
        self.assertEqual(costs([OK]), [0])

    def test_a_full_pool_drops_the_id_only_if_nothing_is_in_doubt(self):
        script = Script()
        for full in FULL, *FULL_IN_RELEASES:
            self.assertEqual(script.call("check", CHECK, [REFUSED, full, OK]), OK)
            self.assertEqual(script.attempts[-1][1], CHECK)
        for events in [CLOSED, FULL, OK], [FULL, CLOSED, OK]:
            self.assertIsInstance(script.call("check", CHECK, events), headroom.Unavailable)
            self.assertEqual(len(script.attempts), 2)

    def test_a_silent_node_is_skipped_while_the_others_wait_for_a_failover(self):
        script = Script()
        self.assertEqual(script.call("charge", CHECK, [SILENT, *["UNAVAILABLE: x"] * 9, OK]), OK)
        self.assertNotIn(script.nodes()[0], script.nodes()[1:])

    def test_the_client_stays_on_the_next_node_and_returns_later(self):
        script = Script()
        script.call("check", CHECK, [REFUSED, OK])
        first, second = script.nodes()
        for script.now, node in (29, second), (31, first):
            script.call("check", CHECK, [OK])
            self.assertEqual(script.nodes(), [node])

    def test_a_degraded_answer_stands_and_moves_the_client_on_at_most_once_in_100_ms(self):
        script, degraded, nodes = Script(direct=False), {"degraded": True}, []
        for script.now, answer in (0, degraded), (0.05, degraded), (0.1, degraded), (0.2, OK), (29, OK):
            self.assertEqual(script.call("check", CHECK, [answer]), answer)
            nodes += script.nodes()
        self.assertEqual([nodes.index(node) for node in nodes], [0, 1, 1, 3, 3])

    def test_a_degraded_answer_does_not_lead_back_to_a_silent_node(self):
        script = Script(direct=False)
        script.call("check", CHECK, [SILENT, OK])
        silent, _ = script.nodes()
        for script.now in 1, 2, 3, 4:
            script.call("check", CHECK, [{"degraded": True}])
            self.assertNotEqual(script.nodes(), [silent])

    def test_a_degraded_answer_leads_nowhere_if_all_other_nodes_are_silent(self):
        script = Script("a,b", direct=False)
        script.call("check", CHECK, [SILENT, SILENT, {"degraded": True}])
        answering = script.nodes()[-1]
        script.call("check", CHECK, [OK])
        self.assertEqual(script.nodes(), [answering])

    def test_in_an_outage_calls_fail_at_once_until_a_probe_succeeds(self):
        for event, took, rest in (SILENT, 2, 1), (REFUSED, 0, 0.1):
            script = Script()
            self.assertIsInstance(script.call("check", CHECK, [event]), headroom.Unavailable)
            self.assertEqual((script.now, len(set(script.nodes()))), (took, 3))
            self.assertIsInstance(script.call("check", CHECK, [OK]), headroom.Unavailable)
            self.assertEqual(script.attempts, [])
            script.now += rest
            self.assertEqual([script.call("check", CHECK, [OK]) for _ in range(2)], [OK, OK])

    def test_an_outage_of_more_nodes_than_one_call_can_try(self):
        script = Script("a,b,c,d,e,f,g")
        script.call("check", CHECK, [SILENT])
        self.assertIsInstance(script.call("check", CHECK, [OK]), headroom.Unavailable)

    def test_a_lost_report_or_a_node_that_answers_too_late_is_no_outage(self):
        for method, events in ("report", [CLOSED]), ("charge", [*["UNAVAILABLE: x"] * 30, SILENT]):
            script = Script("balancer")
            self.assertIsInstance(script.call(method, CHECK, events), headroom.Unavailable)
            self.assertEqual(script.call("check", CHECK, [OK]), OK)

    def test_a_request_for_which_a_node_would_close_the_connection_is_not_sent(self):
        script, value = Script(), {}
        for levels in range(5, 40):  # The message, its params, their map and the attributes are four.
            check = {"attributes": {"k": value}}
            if levels <= 16:
                self.assertEqual(script.call("check", check, [OK]), OK)
            else:
                self.assertRaisesRegex(headroom.InvalidArgument, "16 levels", script.call, "check", check, [OK])
            value = [[value], (value,), {"k": value}][levels % 3]

    def test_any_faults_end_by_the_deadline_and_repeat_only_one_id(self):
        dice = random.Random(1)
        for _ in range(2000):
            script = Script("a,b,c"[:dice.choice([1, 3, 5])])
            events = dice.choices([REFUSED, CLOSED, SILENT, FULL, "UNAVAILABLE: x", "DEADLINE_EXCEEDED: x"], k=12)
            script.call("check", CHECK, [*events, OK])
            ids = [params.get("id") for (_, params), event in zip(script.attempts, [*events, OK])
                   if event not in (REFUSED, FULL, "UNAVAILABLE: x")]
            self.assertLessEqual(script.now, 2.000001)
            self.assertTrue(len(ids) <= 1 or (len(set(ids)) == 1 and ids[0]), events)


class Inputs(unittest.TestCase):
    def test_addresses(self):
        for text, parsed in {"a": ("a", 7400), " a:1 ": ("a", 1), "[::1]:2": ("::1", 2), "tcp://a:3": ("a", 3)}.items():
            self.assertEqual(Address.parse(text), parsed)
        for text in "", ":1", "a:b", "a:0", "a:70000", "http://a:1", "::1", "a..b", "u@a":
            self.assertRaisesRegex(ValueError, "HOST:PORT", headroom.Client, [text])

    def test_options(self):
        self.assertRaisesRegex(ValueError, "empty", headroom.Client, [])
        self.assertRaisesRegex(ValueError, "seconds", headroom.Client, timeout=500)
        self.assertRaisesRegex(ValueError, "'closed'", headroom.Client, fail="deny")
        self.assertRaisesRegex(TypeError, "SSLContext", headroom.Client, tls="ca.pem")
        self.assertRaisesRegex(TypeError, "'tokn'", headroom.AsyncClient, tokn="x")

    def test_a_wrong_type_is_named(self):
        self.assertRaisesRegex(TypeError, "a node is text", headroom.Client, [("a", 1)])
        self.assertRaisesRegex(ValueError, "seconds", headroom.Client, timeout="1")
        self.assertRaisesRegex(TypeError, "AsyncClient", RateLimitMiddleware, None, headroom.Client("a"))
        self.assertRaisesRegex(TypeError, "mapping", headroom.Client("a").check, "k1")
        self.assertRaisesRegex(TypeError, "'attributes'", headroom.Client("a").check_many, [{"api_key": "k1"}])

    def test_the_decoder_takes_any_pieces_and_refuses_garbage_in_one_way(self):
        good = msgpack.packb([1, 7, None, {"allowed": True, "limits": [{"name": "a"}]}])
        decoder = Decoder()
        self.assertEqual([msgid for byte in good * 2 for msgid, _ in decoder.feed(bytes([byte]))], [7, 7])
        dice, refused = random.Random(1), 0
        for _ in range(5000):
            damaged = bytearray(good)
            damaged[dice.randrange(len(good))] = dice.randrange(256)
            try:
                Decoder().feed(bytes(damaged))
            except ConnectionError:
                refused += 1
        self.assertGreater(refused, 0)
