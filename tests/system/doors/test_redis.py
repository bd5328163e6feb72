"""The Redis door of a region of three nodes, so that answers come out of order."""
import hashlib
import json
import os
import pathlib
import sys
import tempfile
import time
import unittest

from redis_node import DOORS, Client, Error, cluster, encode

BUILD = sys.argv.pop(1)
RECORDINGS = os.environ.get("HEADROOM_RECORDINGS")
LIMITS = """
rules:
  - {name: banned, when: {user: mallory}, action: deny}
limits:
  - {name: wide, key: [user], rate: 100/d}
  - {name: narrow, key: [user], rate: 2/d}
  - {name: jobs, key: [job], slots: 1, ttl: 1h}
  - {name: paced, key: [queue], algorithm: leaky_bucket, rate: 2/s, burst: 5}
  - {name: slow, key: [lane], algorithm: leaky_bucket, rate: 1/h, burst: 5}
"""
HOUR = 3600


class Redis(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.region = cls.enterClassContext(cluster.Cluster(BUILD, folder, LIMITS, doors=DOORS,
                                                           deadline=cluster.COUNTING_DEADLINE))
        cls.region.start()

    @classmethod
    def tearDownClass(cls):
        for node in cls.region.nodes:
            node.stop()  # a sanitizer's finding shows in the exit status

    def setUp(self):
        self.client = self.connect()

    def connect(self, number=0):
        client = Client(self.region.nodes[number])
        self.addCleanup(client.close)
        return client

    def remaining(self, key, burst=9, count=1, period=HOUR, quantity=1):
        return self.client.ask("CL.THROTTLE", key, burst, count, period, quantity)[2]

    def assert_error(self, reply, words):
        self.assertIsInstance(reply, Error)
        self.assertIn(words, reply)

    def test_a_script_that_passes_its_arguments_on_is_the_command(self):
        for number, (script, key_count, *arguments) in enumerate([
                ("return redis.call('cl.throttle',KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4])", 1, 9, 1, HOUR, 2),
                ('return redis.pcall("CL.THROTTLE", KEYS[1], unpack(ARGV));\n', 1, 9, 1, HOUR, 2),
                ("return redis.call('CL.THROTTLE', ARGV[1], 9, 1, 3600, tonumber(ARGV[2]))", 0, 2),
                ("return redis.call('CL.THROTTLE', KEYS[1], KEYS[3], KEYS[2], ARGV[1], 2)", 3, 1, 9, HOUR),
                ("-- per user\nlocal k = KEYS[1]; local n = tonumber(ARGV[1]) -- größe\n"
                 "return redis.call('CL.THROTTLE', k, n, 1, 3600, 2)", 1, 9)]):
            with self.subTest(script):
                key, name = f"scripted{number}", hashlib.sha1(script.encode()).hexdigest()
                self.assert_error(self.client.ask("EVALSHA", name, key_count, key, *arguments), "NOSCRIPT ")
                self.assertEqual(self.client.ask("EVAL", script, key_count, key, *arguments), [0, 10, 8, -1, 2 * HOUR])
                self.assertEqual(self.connect().ask("EVALSHA", name.upper(), key_count, key, *arguments)[2], 6)
                other = self.connect(1)
                self.assertEqual(other.ask("SCRIPT", "EXISTS", name), [0])
                self.assertEqual(other.ask("SCRIPT", "LOAD", script), name.encode())
                self.assertEqual(other.ask("SCRIPT", "EXISTS", name, "x"), [1, 0])
                self.assertEqual(other.ask("EVALSHA", name, key_count, key, *arguments)[2], 4)
                self.assertEqual(self.remaining(key), 3)

    def test_any_other_script_is_refused_and_spends_nothing(self):
        call = "redis.call('CL.THROTTLE', KEYS[1], 9, 1, ARGV[1])"
        for script in ("", call, f"return {call}[1]", f"return {call} + 1", f"{call}; return {call}",
                       f"--[[ ]] error() \nreturn {call}", "return " + call.replace("9", "9.5"),
                       "return " + call.replace("9", "n"), "return " + call.replace("CL.THROTTLE", "GET")):
            self.assert_error(self.client.ask("EVAL", script, 1, "unscripted", HOUR), "no Lua runs here")
            self.assert_error(self.client.ask("SCRIPT", "LOAD", script), "no Lua runs here")
        for arguments, words in (((1, "unscripted"), "more KEYS or ARGV"), ((3, "unscripted", HOUR), "number of keys"),
                                 ((1, "unscripted", "soon"), "period must be")):
            self.assert_error(self.client.ask("EVAL", f"return {call}", *arguments), words)
        self.assertEqual(self.remaining("unscripted", quantity=0), 10)

    def test_a_web_page_cannot_send_commands(self):
        self.assertEqual(self.remaining("posted"), 9)
        for method in (b"POST", b"GET"):
            browser = self.connect()
            browser.socket.sendall(method + b" / HTTP/1.1\r\nHost: node\r\n\r\nDEL posted\r\n")
            self.assertIn(b"not HTTP", browser.file.read())
        self.assertEqual(self.remaining("posted"), 8)

    @unittest.skipUnless(RECORDINGS, "HEADROOM_RECORDINGS is not set")
    def test_the_recorded_answers_of_redis_cell(self):
        cases = [json.loads(line) for line in pathlib.Path(RECORDINGS, "cl-throttle.jsonl").read_text().splitlines()]
        self.assertTrue(cases)
        for case, reply in zip(cases, self.client.ask_all([case["command"] for case in cases]), strict=True):
            with self.subTest(case["command"]):
                self.assertEqual("error" if isinstance(reply, Error) else reply, case.get("reply", "error"))

    def test_a_bucket_is_spent_looked_at_refunded_and_deleted(self):
        replies = self.client.ask_all([("cl.throttle", "ann", 1, 1, HOUR, n) for n in (1, 1, 1, 3, 0, -1)])
        self.assertEqual([reply[:3] for reply in replies],
                         [[0, 2, 1], [0, 2, 0], [1, 2, 0], [1, 2, 0], [0, 2, 0], [0, 2, 1]])
        self.assertEqual(replies[0][3:], [-1, HOUR])
        self.assertAlmostEqual(replies[2][3], HOUR, delta=cluster.ANSWER_S_MAX)
        self.assertEqual(replies[3][3], -1)
        self.assertEqual(self.connect(1).ask("DEL", "ann", "nobody", "ann"), 1)
        self.assertEqual(self.remaining("ann", burst=1), 1)

    def test_a_reply_has_the_seconds_until_the_cost_fits_and_until_the_bucket_is_full(self):
        """The bucket holds max_burst + 1 = 8 units, and one returns every 900 s."""
        for quantity, expected in [(0, [0, 8, 8, -1, 0]), (9, [1, 8, 8, -1, 0]), (6, [0, 8, 2, -1, 5400]),
                                   (5, [1, 8, 2, 2700, 5400]), (9, [1, 8, 2, -1, 5400]), (-2, [0, 8, 4, -1, 3600]),
                                   (4, [0, 8, 0, -1, 7200]), (0, [0, 8, 0, -1, 7200])]:
            reply = self.client.ask("CL.THROTTLE", "seconds", 7, 4, HOUR, quantity)
            self.assertEqual(reply[:3], expected[:3], quantity)
            for seconds, at_most in zip(reply[3:], expected[3:], strict=True):
                passed = cluster.ANSWER_S_MAX if at_most > 0 else 0
                self.assertTrue(at_most - passed <= seconds <= at_most, (quantity, reply))

    def test_the_quantity_is_one_by_default_and_may_take_a_whole_bucket(self):
        self.assertEqual(self.client.ask("CL.THROTTLE", "default", 0, 7, HOUR), [0, 1, 0, -1, 515])
        self.assertEqual(self.client.ask("CL.THROTTLE", "whole", 11, 6, HOUR, 12), [0, 12, 0, -1, 2 * HOUR])

    def test_a_max_burst_of_minus_one_denies_all(self):
        self.assertEqual(self.client.ask("CL.THROTTLE", "closed", -1, 9, 60), [1, 0, 0, -1, 0])

    def test_times_are_cut_to_milliseconds_and_then_rounded_up(self):
        for count, reset in (999, 1), (1000, 1), (1001, 0):
            self.assertEqual(self.client.ask("CL.THROTTLE", f"fast {count}", 5, count, 1), [0, 6, 5, -1, reset])

    def test_a_new_rate_keeps_the_units_spent(self):
        self.assertEqual(self.remaining("plan", quantity=4), 6)
        self.assertEqual(self.remaining("plan", burst=19, count=2), 15)
        self.assertEqual(self.remaining("plan", burst=19, count=2, period=2 * HOUR), 14)

    def test_the_rpc_reaches_the_same_counter(self):
        self.assertEqual(self.remaining("shared"), 9)
        answer = self.region.nodes[2].ask("throttle", key="shared", rate="1/h", burst=10)
        self.assertEqual(answer["limits"][0]["remaining"], 8)

    def test_keys_are_any_bytes_in_any_database(self):
        keys = [b"", b"\0", b"\0\0", b"\xff", b"a\r\nb", b"x" * 1024, b"x" * 1025, b"x" * 99999 + b"y", b"\x01", b"db"]
        for expected in 9, 8:
            self.assertEqual([self.remaining(key) for key in keys], [expected] * len(keys))
        self.assertEqual(self.client.ask("SELECT", 3), "OK")
        self.assertEqual(self.remaining("db"), 9)
        self.assertEqual(self.client.ask("DEL", *keys), 1)

    def test_replies_keep_the_order_of_a_long_pipeline(self):
        commands = [[("CL.THROTTLE", f"order {i}", i, 1, HOUR), ("ECHO", i), ("HR.CHECK", 1, "none", i)][i % 3]
                    for i in range(1500)]
        expected = [[[0, i + 1, i, -1, HOUR], b"%d" % i, [0, -1, -1, -1, 0]][i % 3] for i in range(1500)]
        self.assertEqual(self.client.ask_all(commands), expected)

    def test_a_check_names_the_tightest_limit(self):
        replies = [self.client.ask("HR.CHECK", 1, "user", "bob") for _ in range(3)]
        self.assertEqual([reply[:3] for reply in replies], [[0, 2, 1], [0, 2, 0], [1, 2, 0]])
        self.assertAlmostEqual(replies[2][3], 12 * HOUR, delta=60)
        self.assertEqual(self.client.ask("HR.CHECK", 1, "user", "mallory"), [1, -1, -1, -1, 0])

    def test_a_check_grants_leases_that_can_be_released(self):
        denied, _, _, _, _, lease = self.client.ask("HR.CHECK", 1, "job", "j")
        self.assertEqual((denied, self.client.ask("HR.CHECK", 1, "job", "j")[0]), (0, 1))
        self.assertEqual(self.client.ask("HR.RELEASE", lease), 1)
        self.assertEqual(self.client.ask("HR.CHECK", 1, "job", "j")[0], 0)

    def test_a_check_waits_out_a_leaky_bucket(self):
        began = time.monotonic()
        replies = self.client.ask_all([("HR.CHECK", 1, "queue", "q")] * 3 + [("PING",)])
        self.assertGreaterEqual(time.monotonic() - began, 0.99)
        self.assertEqual([reply[0] for reply in replies], [0, 0, 0, "P"])

    def test_a_check_that_would_wait_too_long_is_denied(self):
        first, second = (self.client.ask("HR.CHECK", 1, "lane", "l") for _ in range(2))
        self.assertEqual((first[0], second[0]), (0, 1))
        self.assertIn(second[3], range(HOUR - 60, HOUR - 4))

    def test_handshakes(self):
        hello = self.client.ask("HELLO")
        self.assertEqual(hello[hello.index(b"proto") + 1], 2)
        self.assertEqual(self.client.ask_all([("CLIENT", "GETNAME"), ("CONFIG", "GET", "save")]), [None, []])
        token = self.region.nodes[0].token("check")
        self.assertEqual(self.client.ask("hello", 3, "auth", "default", token, "setname", "web")[b"proto"], 3)
        self.assertEqual(self.client.ask_all([("client", "getname"), ("COMMAND", "DOCS"), ("PING", "x")]),
                         [b"web", {}, b"x"])
        self.assertIn(b"\r\nloading:0\r\n", self.client.ask("INFO"))
        self.client.socket.sendall(b"\r\n ping \r\nQUIT\nPING\r\n")
        self.assertEqual((self.client.read(), self.client.read(), self.client.file.read()), ("PONG", "OK", b""))

    def test_a_bad_command_names_its_cause_and_the_connection_goes_on(self):
        for words, *command in [
            ('ERR unknown command "GE??+OK"', b"GE\r\n+OK"),
            ("wrong number of arguments", "CL.THROTTLE", "k", 1),
            ("max_burst", "CL.THROTTLE", "k", -2, 1, 1),
            ("count", "CL.THROTTLE", "k", 1, 2**63, 1),
            ("count", "CL.THROTTLE", "k", 3, 0, 60),
            ("period", "CL.THROTTLE", "k", 3, 2, 0),
            ("period", "CL.THROTTLE", "k", 3, 2, "0.25"),
            ("366 days", "CL.THROTTLE", "k", 1, 1, 367 * 24 * HOUR),
            ("quantity", "CL.THROTTLE", "k", 1, 1, 1, "x"),
            ("no value", "HR.CHECK", 1, "user", "a", "plan"),
            ("cost", "HR.CHECK", "user", "a", "b"),
            ("UTF-8", "HR.CHECK", 1, "user", b"\xff"),
            ("lease", "HR.RELEASE", "x"),
            ("NOPROTO", "HELLO", 4),
            ("syntax error", "HELLO", 3, "AUTH"),
            ("unknown subcommand", "CONFIG", "SET", "a", "b"),
        ]:
            self.assert_error(self.client.ask(*command), words)
        self.assertEqual(self.client.ask("PING"), "PONG")

    def test_a_broken_stream_ends_after_the_earlier_replies(self):
        for words, data in [("1 MiB", b"*1\r\n$99999999\r\n"), ("1024 arguments", b"*5000\r\n"),
                            ("bulk string", b"*1\r\n:1\r\n"), ("not HTTP", b"POST / HTTP/1.1\r\n\r\nDEL a\r\n")]:
            client = self.connect()
            client.socket.sendall(encode("CL.THROTTLE", words, 0, 1, HOUR) + data)
            self.assertEqual(client.read(), [0, 1, 0, -1, HOUR])
            self.assert_error(client.read(), words)
            self.assertEqual(client.file.read(), b"")


if __name__ == "__main__":
    unittest.main(verbosity=2)
