"""gRPC frame by frame, so that a test can also send what no library would. Envoy's messages are given and returned in
their JSON form. Response headers are decoded by the system's libnghttp2."""
import ctypes
import struct

import rpc

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, _, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM = ACK = 1
END_HEADERS = 4
NO_ERROR, REFUSED_STREAM, CANCEL, ENHANCE_YOUR_CALM = 0, 7, 8, 11
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
FRAME_BYTES_MAX = 16384
WINDOW_MAX = 2**31 - 1
SHOULD_RATE_LIMIT = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"
UNITS = ["UNKNOWN", "SECOND", "MINUTE", "HOUR", "DAY", "MONTH", "YEAR", "WEEK"]
CODES = ["UNKNOWN", "OK", "OVER_LIMIT"]


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    value = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(value)) + value


def fields(message):
    """Yields (number, int or bytes)."""
    at = 0

    def take_varint():
        nonlocal at
        number = shift = 0
        while True:
            byte, at = message[at], at + 1
            number, shift = number | (byte & 0x7F) << shift, shift + 7
            if byte < 0x80:
                return number

    while at < len(message):
        tag, value = take_varint(), take_varint()
        if tag & 7 == 2:
            value, at = message[at:at + value], at + value
        yield tag >> 3, value


def spelt_alike(members):
    return {name.replace("_", "").lower(): value for name, value in members.items()}


def encode_descriptor(descriptor):
    descriptor = spelt_alike(descriptor)
    message = b"".join(field(1, field(1, entry.get("key", "")) + field(2, entry.get("value", "")))
                       for entry in descriptor.get("entries", []))
    if "limit" in descriptor:
        limit = spelt_alike(descriptor["limit"])
        multiplier = field(3, field(1, limit["unitmultiplier"])) if "unitmultiplier" in limit else b""
        message += field(2, field(1, limit.get("requestsperunit", 0)) +
                         field(2, UNITS.index(limit.get("unit", "UNKNOWN"))) + multiplier)
    if "hitsaddend" in descriptor:
        message += field(3, field(1, int(descriptor["hitsaddend"])))
    return message + (field(4, 1) if descriptor.get("isnegativehits") else b"")


def encode_request(request):
    request = spelt_alike(request)
    return (field(1, request.get("domain", "")) +
            b"".join(field(2, encode_descriptor(one)) for one in request.get("descriptors", [])) +
            field(3, int(request.get("hitsaddend", 0))))


def decode(message, schema):
    return {schema[number][0]: schema[number][1](value) for number, value in fields(message)}


def decode_response(message):
    limit = {1: ("requestsPerUnit", int), 2: ("unit", UNITS.__getitem__), 3: ("name", bytes.decode),
             4: ("unitMultiplier", lambda wrapper: dict(fields(wrapper))[1])}
    status = {1: ("code", CODES.__getitem__), 2: ("currentLimit", lambda inner: decode(inner, limit)),
              3: ("limitRemaining", int), 4: ("durationUntilReset", lambda inner: f"{dict(fields(inner))[1]}s")}
    parts = list(fields(message))
    header = {1: ("key", bytes.decode), 2: ("value", bytes.decode)}
    more = {"responseHeadersToAdd": [decode(value, header) for number, value in parts if number == 3],
            "rawBody": dict(parts).get(5)}
    return {"overallCode": CODES[dict(parts)[1]],
            "statuses": [decode(value, status) for number, value in parts if number == 2],
            **{name: value for name, value in more.items() if value}}


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def header_block(headers):
    """HPACK literals, which need no table."""
    def text(value):
        value = value.encode()
        return (bytes([len(value)]) if len(value) < 127 else b"\x7f" + varint(len(value) - 127)) + value
    return b"".join(b"\0" + text(name) + text(value) for name, value in headers.items())


def call_headers(path, **more):
    return {":method": "POST", ":scheme": "http", ":path": path, ":authority": "headroom",
            "content-type": "application/grpc", "te": "trailers", **more}


def prefixed(message):
    return struct.pack(">BI", 0, len(message)) + message


def header_frames(stream, headers):
    block = header_block(headers)
    return b"".join(frame(CONTINUATION if at else HEADERS, END_HEADERS * (at + FRAME_BYTES_MAX >= len(block)), stream,
                          block[at:at + FRAME_BYTES_MAX]) for at in range(0, len(block), FRAME_BYTES_MAX))


def data_frames(stream, body, is_last=True):
    return b"".join(frame(DATA, END_STREAM * (is_last and at + FRAME_BYTES_MAX >= len(body)), stream,
                          body[at:at + FRAME_BYTES_MAX]) for at in range(0, len(body) or 1, FRAME_BYTES_MAX))


class Inflater:
    class Header(ctypes.Structure):
        _fields_ = [("name", ctypes.c_void_p), ("value", ctypes.c_void_p), ("name_bytes", ctypes.c_size_t),
                    ("value_bytes", ctypes.c_size_t), ("flags", ctypes.c_uint8)]

    FINAL, EMIT = 1, 2

    def __init__(self):
        self.library = ctypes.CDLL("libnghttp2.so.14")
        self.handle = ctypes.c_void_p()
        assert self.library.nghttp2_hd_inflate_new(ctypes.byref(self.handle)) == 0

    def inflate(self, block):
        headers, header, flags = {}, self.Header(), ctypes.c_int()
        while not flags.value & self.FINAL:
            used = self.library.nghttp2_hd_inflate_hd2(self.handle, ctypes.byref(header), ctypes.byref(flags), block,
                                                       ctypes.c_size_t(len(block)), 1)
            assert used >= 0
            block = block[used:]
            if flags.value & self.EMIT:
                name = ctypes.string_at(header.name, header.name_bytes).decode()
                headers[name] = ctypes.string_at(header.value, header.value_bytes).decode()
        self.library.nghttp2_hd_inflate_end_headers(self.handle)
        return headers

    def close(self):
        self.library.nghttp2_hd_inflate_del(self.handle)


class Reply:
    def __init__(self):
        self.headers, self.body, self.reset, self.is_over = {}, b"", None, False

    @property
    def status(self):
        return int(self.headers["grpc-status"])

    @property
    def messages(self):
        messages, at = [], 0
        while at < len(self.body):
            end = at + 5 + struct.unpack_from(">I", self.body, at + 1)[0]
            messages.append(self.body[at + 5:end])
            at = end
        return messages


class Connection:
    """A context. `window` is what the server may send on each stream. Pings are collected, not answered.
    `begin` sends the token with each call."""

    def __init__(self, host, port, window=WINDOW_MAX, timeout=30, context=None, token=None):
        self.headers = {"authorization": f"Bearer {token}"} if token else {}
        self.socket = rpc.connect(host, port, timeout, context)
        self.file = self.socket.makefile("rb")
        self.inflater = Inflater()
        self.replies, self.goaways, self.pings, self.next_stream, self.is_closed = {}, [], [], 1, False
        try:
            self.send(PREFACE + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window)) +
                      frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_MAX - 65535)))
            self.until(lambda kind: kind == SETTINGS)
        except (OSError, AssertionError):
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.file.close()
        self.socket.close()
        self.inflater.close()

    def send(self, data):
        self.socket.sendall(data)

    def new_stream(self):
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        self.replies[stream] = Reply()
        return stream

    def receive(self):
        """Reads one frame and returns its type; None at the end of the connection."""
        try:
            head = self.file.read(9)
        except ConnectionResetError:
            head = b""
        if len(head) < 9:
            self.is_closed = True
            return None
        word, flags, stream = struct.unpack(">IBI", head)
        kind, payload, reply = word & 0xFF, self.file.read(word >> 8), self.replies.get(stream, Reply())
        if kind == HEADERS:
            reply.headers.update(self.inflater.inflate(payload))
            reply.is_over = bool(flags & END_STREAM)
        elif kind == DATA:
            reply.body += payload
        elif kind == RST_STREAM:
            reply.reset, reply.is_over = struct.unpack(">I", payload)[0], True
        elif kind == GOAWAY:
            self.goaways.append(struct.unpack(">II", payload[:8]))
        elif kind == PING and not flags & ACK:
            self.pings.append(payload)
        elif kind == SETTINGS and not flags & ACK:
            self.send(frame(SETTINGS, ACK, 0))
        return kind

    def until(self, condition):
        """condition gets the type of the last frame."""
        kind = None
        while not condition(kind):
            assert not self.is_closed, f"the connection has ended, after the GOAWAYs {self.goaways}"
            kind = self.receive()

    def begin(self, path, message, **headers):
        stream = self.new_stream()
        self.send(header_frames(stream, call_headers(path, **self.headers | headers)) +
                  data_frames(stream, prefixed(message)))
        return stream

    def wait(self, stream):
        self.until(lambda _: self.replies[stream].is_over)
        return self.replies[stream]

    def call(self, path, message, **headers):
        return self.wait(self.begin(path, message, **headers))

    def should_rate_limit(self, request, **headers):
        """The response, or the gRPC status if that is an error."""
        reply = self.call(SHOULD_RATE_LIMIT, encode_request(request), **headers)
        return reply.status or decode_response(reply.messages[0])
