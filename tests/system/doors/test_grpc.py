"""The gRPC door as a transport: health, tokens, bounds, floods and draining."""
import contextlib
import functools
import signal
import re
import ssl
import struct
import unittest

from door_clients import Http
from envoy_nodes import brief, build_folder, connect, request, running
import grpc_wire
import scrape
from credentials import TOKENS
from grpc_wire import (ACK, CANCEL, CONTINUATION, DATA, ENHANCE_YOUR_CALM, HEADERS, NO_ERROR, PING, PRIORITY,
                       REFUSED_STREAM, RST_STREAM, SETTINGS, SHOULD_RATE_LIMIT, WINDOW_MAX, WINDOW_UPDATE,
                       data_frames, decode_response, encode_request, field, frame, header_block, header_frames,
                       prefixed)

BUILD = build_folder()
FILES = {"app.yaml": "domain: app\ndescriptors: [{key: user, rate_limit: {unit: day, requests_per_unit: 100000}}]\n"}
CHECK, WATCH = "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch"
REFLECT = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
SERVING, NOT_SERVING = field(1, 1), field(1, 2)
INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, RESOURCE_EXHAUSTED = 3, 5, 7, 8
UNIMPLEMENTED, INTERNAL, UNAVAILABLE, UNAUTHENTICATED = 12, 13, 14, 16
TOO_MANY_HEADERS = {f"h{i}": "" for i in range(16000)}

call_headers = functools.partial(grpc_wire.call_headers, authorization=f"Bearer {TOKENS['check']}")


def message_of(user):
    return encode_request(request("app", f"user={user}"))


def whole_call(stream, user):
    return header_frames(stream, call_headers(SHOULD_RATE_LIMIT)) + data_frames(stream, prefixed(message_of(user)))


def reset(stream):
    return frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL))


class OneNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(running(BUILD, FILES, workers=2, more="rpc: {in_flight: 16}")).nodes[0]

    def setUp(self):
        self.connection = self.enterContext(connect(self.node))

    def tearDown(self):
        with connect(self.node) as connection:
            self.assertEqual(connection.should_rate_limit(request("app", "user=honest"))["overallCode"], "OK")

    def raw_call(self, headers, body):
        stream = self.connection.new_stream()
        self.connection.send(header_frames(stream, headers) + data_frames(stream, body))
        return self.connection.wait(stream)

    def test_health(self):
        for name in ("", "ratelimit", "envoy.service.ratelimit.v3.RateLimitService"):
            self.assertEqual(self.connection.call(CHECK, field(1, name)).messages, [SERVING])
        self.assertEqual(self.connection.call(CHECK, field(1, "other")).status, NOT_FOUND)

    def test_a_bad_call_leaves_the_connection_usable(self):
        headers, good = call_headers(SHOULD_RATE_LIMIT), prefixed(message_of("a"))
        self.assertEqual(self.raw_call(call_headers("/no.Such/Method"), good).status, UNIMPLEMENTED)
        self.assertEqual(self.raw_call({**headers, "content-type": "text/plain"}, good).headers[":status"], "415")
        self.assertEqual(self.raw_call({**headers, ":method": "PUT"}, good).headers[":status"], "405")
        self.assertEqual(self.raw_call(headers, b"\1" + good[1:]).status, UNIMPLEMENTED)
        self.assertEqual(self.raw_call(headers, good[:-1]).status, INTERNAL)
        self.assertEqual(self.raw_call(headers, b"").status, INTERNAL)
        self.assertEqual(self.raw_call(headers, prefixed(b"\xff\xff")).status, INVALID_ARGUMENT)
        self.assertEqual(self.raw_call(headers, prefixed(field(2, b"") * 400000)).status, INVALID_ARGUMENT)
        self.assertEqual(self.raw_call({**headers, **TOO_MANY_HEADERS}, good).reset, ENHANCE_YOUR_CALM)
        self.assertEqual(self.raw_call(headers, good).status, 0)

    def test_whatever_a_tracer_copies_from_the_end_user_gets_a_decision(self):
        cases = {"33,000 bytes": {"tracestate": "a=" + "x" * 33000},
                 "60 KiB, four times": dict.fromkeys(("tracestate", "baggage", "x-datadog-tags", "b3"), "x" * 61440),
                 "100 headers": {f"ot-baggage-{i}": "x" * 600 for i in range(100)},
                 "a space at the end": {"tracestate": "a=b "}, "a tab at the start": {"tracestate": "\ta=b"},
                 "a control character": {"x-datadog-origin": "a\x01b"}}
        for name, more in cases.items():
            with self.subTest(name), connect(self.node) as connection:
                reply = connection.call(SHOULD_RATE_LIMIT, message_of(name), **more)
                self.assertEqual([brief(decode_response(one)) for one in reply.messages], ["OK: 99999/100000"])

    def test_large_headers_cost_no_more_than_the_reset_of_their_call(self):
        headers = call_headers(SHOULD_RATE_LIMIT, tracestate="x" * 50000)
        for _ in range(1000):  # the recipes' max_requests_per_connection
            stream = self.connection.new_stream()
            self.connection.send(header_frames(stream, headers) + reset(stream))
        self.assertEqual(self.connection.call(SHOULD_RATE_LIMIT, message_of("next")).status, 0)

    def test_unfinished_messages_leave_room_for_other_calls(self):
        headers, part = call_headers(SHOULD_RATE_LIMIT), prefixed(bytes(60000))[:16000]
        for _ in range(600):  # long descriptor values, whose frames Envoy sends in turns
            stream = self.connection.new_stream()
            self.connection.send(header_frames(stream, headers) + frame(DATA, 0, stream, part))
            self.connection.call(CHECK, b"")  # by when the window is open again
        streams = [self.connection.new_stream() for _ in range(400)]
        self.connection.send(b"".join(header_frames(stream, headers) for stream in streams) +
                             b"".join(data_frames(stream, prefixed(message_of("beside"))) for stream in streams))
        self.assertEqual({self.connection.wait(stream).headers.get("grpc-status") for stream in streams}, {"0"})

    def test_an_oversized_message_is_refused_by_its_prefix(self):
        stream = self.connection.new_stream()
        self.connection.send(header_frames(stream, call_headers(SHOULD_RATE_LIMIT)) +
                             frame(DATA, 0, stream, struct.pack(">BI", 0, 2**20 + 1)))
        self.assertEqual(decode_response(self.connection.wait(stream).messages[0])["overallCode"], "OVER_LIMIT")
        self.connection.until(lambda _: self.connection.replies[stream].reset == NO_ERROR)

    def test_a_message_may_come_byte_by_byte(self):
        stream = self.connection.new_stream()
        self.connection.send(header_frames(stream, call_headers(SHOULD_RATE_LIMIT)))
        for byte in prefixed(message_of("slow")):
            self.connection.send(frame(DATA, 0, stream, bytes([byte])))
        self.assertEqual(brief(decode_response(self.connection.wait(stream).messages[0])), "OK: 99999/100000")

    def test_more_calls_than_may_be_in_flight_all_count_once(self):
        streams = [self.connection.new_stream() for _ in range(1000)]
        self.connection.send(b"".join(whole_call(stream, f"many{stream // 2 % 10}") for stream in streams))
        left = [decode_response(self.connection.wait(stream).messages[0])["statuses"][0]["limitRemaining"]
                for stream in streams]
        self.assertEqual(sorted(left), sorted(list(range(99900, 100000)) * 10))

    def test_a_busy_client_may_cancel_many_calls(self):
        for _ in range(30):
            streams = [self.connection.new_stream() for _ in range(200)]
            self.connection.send(b"".join(whole_call(stream, "busy") + (reset(stream) if i % 2 else b"")
                                          for i, stream in enumerate(streams)))
            self.assertEqual({self.connection.wait(stream).status for stream in streams[::2]}, {0})

    def test_unfinished_messages_are_bounded(self):
        streams = []
        for _ in range(12):
            stream = self.connection.new_stream()
            streams.append(stream)
            self.connection.send(header_frames(stream, call_headers(SHOULD_RATE_LIMIT)) +
                                 data_frames(stream, prefixed(bytes(2**20))[:-1], is_last=False))
            self.connection.call(CHECK, b"")  # by when the window is open again
        refused = [decode_response(reply.messages[0])["overallCode"]
                   for reply in map(self.connection.replies.get, streams) if reply.is_over]
        self.assertGreaterEqual(len(refused), 4)
        self.assertEqual(set(refused), {"OVER_LIMIT"})

    def test_responses_that_are_never_read_are_bounded(self):
        with connect(self.node, window=0) as connection:
            stream = connection.new_stream()
            connection.send(header_frames(stream, call_headers(REFLECT)) +
                            data_frames(stream, prefixed(field(3, "envoy/service.proto")) * 12000))
            connection.send(frame(PING, 0, 0, bytes(8)))
            connection.until(lambda kind: kind == PING)
            connection.send(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", WINDOW_MAX)))
            reply = connection.wait(stream)
            self.assertEqual(reply.status, RESOURCE_EXHAUSTED)
            self.assertLess(len(reply.body), 8 << 20)

    def assert_ended(self, flood, error_code=ENHANCE_YOUR_CALM):
        with connect(self.node) as connection:
            with contextlib.suppress(ConnectionError, ssl.SSLEOFError):
                connection.send(flood)
            while connection.receive() is not None:
                pass
            # Closing on unread bytes resets the connection, which may overtake the GOAWAY.
            self.assertIn([code for _, code in connection.goaways], ([error_code], []))

    def test_too_many_streams(self):
        streams = [self.connection.new_stream() for _ in range(1025)]
        self.connection.send(b"".join(header_frames(stream, call_headers(SHOULD_RATE_LIMIT)) for stream in streams))
        self.connection.until(lambda _: self.connection.goaways or
                              self.connection.replies[streams[-1]].reset == REFUSED_STREAM)

    def test_floods_end_the_connection(self):
        headers, count = call_headers(SHOULD_RATE_LIMIT), 20000
        streams = range(1, 2 * count, 2)
        floods = {
            "resets": b"".join(header_frames(stream, headers) + reset(stream) for stream in streams),
            "provoked resets": b"".join(header_frames(stream, {**headers, "UPPER": "case"}) for stream in streams),
            "pings": frame(PING, 0, 0, bytes(8)) * count,
            "settings": frame(SETTINGS, 0, 0) * count,
            "priorities": b"".join(frame(PRIORITY, 0, stream, bytes(5)) for stream in streams),
            "window updates": header_frames(1, headers) + reset(1) + frame(WINDOW_UPDATE, 0, 1, b"\0\0\0\1") * count,
            "empty data": header_frames(1, headers) + frame(DATA, 0, 1) * count,
            "continuations": frame(HEADERS, 0, 1, header_block(headers)) + frame(CONTINUATION, 0, 1) * count,
        }
        for name, flood in floods.items():
            with self.subTest(name):
                self.assert_ended(flood)

    def test_another_protocol_is_turned_away(self):
        with self.node.connect("grpc") as other:
            other.sendall(b"GET / HTTP/1.1\r\nHost: headroom\r\n\r\n")
            self.assertLess(len(other.makefile("rb").read()), 100)


class Refusals(unittest.TestCase):
    def test_they_are_counted_and_logged_once_a_minute(self):
        def errors(code):
            page = scrape.text(node)
            return sum(map(int, re.findall(f'^headroom_errors_total{{code="{code}"}} (.*)$', page, re.MULTILINE)))

        with running(BUILD, FILES) as doors, connect(node := doors.nodes[0]) as connection:
            for _ in range(3):
                self.assertEqual(connection.call(SHOULD_RATE_LIMIT, b"", **TOO_MANY_HEADERS).reset, ENHANCE_YOUR_CALM)
            self.assertEqual(connection.call(SHOULD_RATE_LIMIT, b"\xff\xff").status, INVALID_ARGUMENT)
            self.assertEqual(connection.call(SHOULD_RATE_LIMIT, bytes(2**20 + 1)).status, 0)
            connection.begin(SHOULD_RATE_LIMIT, b"", tracestate="x" * 65537)
            connection.until(lambda _: connection.goaways or connection.is_closed)
            self.assertEqual((errors("INVALID_ARGUMENT"), errors("RESOURCE_EXHAUSTED")), (5, 1))
            lines = [line for line in node.read_log().splitlines() if "event=request_refused" in line]
            self.assertEqual(len(lines), 1)
            self.assertIn('why="the HTTP/2 stream was ended with ENHANCE_YOUR_CALM" door=grpc', lines[0])


class Drain(unittest.TestCase):
    def test_a_request_on_its_way_is_answered(self):
        with running(BUILD, FILES) as doors, connect(doors.nodes[0]) as connection:
            watch = connection.begin(WATCH, b"")
            connection.until(lambda _: connection.replies[watch].messages == [SERVING])
            doors.nodes[0].process.send_signal(signal.SIGTERM)
            connection.until(lambda _: connection.pings)
            self.assertEqual(connection.goaways, [(WINDOW_MAX, NO_ERROR)])
            late = connection.new_stream()
            connection.send(whole_call(late, "late") + frame(PING, ACK, 0, connection.pings[0]))
            connection.until(lambda _: connection.is_closed)
            self.assertEqual(connection.goaways[1:], [(late, NO_ERROR)])
            self.assertEqual(connection.replies[late].status, 0)
            self.assertEqual(connection.replies[watch].messages, [SERVING, NOT_SERVING])
            self.assertEqual(connection.replies[watch].status, UNAVAILABLE)
            self.assertEqual(doors.nodes[0].process.wait(60), 0)


class Tokens(unittest.TestCase):
    def test_each_call_has_the_role_of_its_own_token(self):
        rows = [(f"Bearer {TOKENS['check']}", 0, 200), (None, UNAUTHENTICATED, 401),
                (f"bearer {TOKENS['admin']}", 0, 200), ("Bearer wrong", UNAUTHENTICATED, 401),
                (f"Bearer {TOKENS['read']}", PERMISSION_DENIED, 403), ("Bearer " + "x" * 9000, UNAUTHENTICATED, 401)]
        with running(BUILD, FILES) as doors:
            node = doors.nodes[0]
            with connect(node, role=None) as connection, contextlib.closing(Http(node, token=None)) as api:
                for domain in ("app", "unknown"):
                    for token, code, status in rows:
                        headers, message = {"authorization": token} if token else {}, request(domain, "user=a")
                        reply = connection.call(SHOULD_RATE_LIMIT, encode_request(message), **headers)
                        response = api.ask("/json", message, **headers)
                        self.assertEqual((reply.status, response.status), (code, status), token)
                anonymous, known = connection.new_stream(), connection.new_stream()
                headers, body = grpc_wire.call_headers(SHOULD_RATE_LIMIT), prefixed(message_of("b"))
                connection.send(header_frames(anonymous, headers) +
                                header_frames(known, call_headers(SHOULD_RATE_LIMIT)) +
                                data_frames(known, body) + data_frames(anonymous, body))
                self.assertEqual(connection.wait(known).status, 0)
                self.assertEqual(connection.wait(anonymous).status, UNAUTHENTICATED)
                self.assertEqual(connection.call(CHECK, b"").messages, [SERVING])
            self.assertNotIn("hr_", node.read_log())


if __name__ == "__main__":
    unittest.main()
