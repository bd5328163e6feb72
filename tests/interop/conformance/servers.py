"""Forward auth and the adapters' servers behind one interface. A request is a dictionary as in the suite's data."""
import collections
import contextlib
import http.client
import json
import re
import select
import socket
import sys
import types
import urllib.parse

import relay
import suite
import tomcat

sys.path.insert(0, str(suite.INTEROP.parent / "lib" / "py"))
import grpc_wire

CLIENTS = {"asgi": "python", "wsgi": "python", "express": "node", "fastify": "node", "http": "go", "echo": "go",
           "grpc": "go", **tomcat.SERVERS}
FRAMEWORKS = dict.fromkeys(["flask", "django", "django-asgi", "fastapi"], "python")
OTHERS = {**FRAMEWORKS, "gevent": "python", "express-rate-limit": "node"}
WEBSOCKETS = {"asgi", "fastapi", "express", "http", "echo", *tomcat.SERVERS}
HANDSHAKE = [(b"Connection", b"Upgrade"), (b"Upgrade", b"websocket"), (b"Sec-WebSocket-Version", b"13"),
             (b"Sec-WebSocket-Key", b"dGhlIHNhbXBsZSBub25jZQ==")]
API_KEYS = "attributes", "trusted_proxies", "x_ratelimit_headers"
HTTP_STATUSES = {0: 200, 3: 400, 7: 403, 8: 429, 14: 503, 16: 401}  # by gRPC code

Response = collections.namedtuple("Response", "status headers problem")


def headers_of(request):
    test = [("X-Test", request["test"])] if "test" in request else []
    return [(name.encode(), suite.expand(text)) for name, text in [*request.get("headers", ()), *test]]


def target_of(request):
    return suite.expand(request.get("target", "/"))


class Server:
    def __init__(self, name, host, port):
        self.name, self.address = name, (host, port)
        self.held = contextlib.ExitStack()
        """The connections of the responses that have not ended."""

    def can_send(self, request):
        return True

    def why_left_out(self, case):
        """The reason for which the server skips a scenario or a case, or None."""
        return None


class Absent(Server):
    """Stands for a server that lacks a group's options, so that the group counts as skipped."""

    def __init__(self, name, reason):
        super().__init__(name, None, None)
        self.reason = reason

    def why_left_out(self, case):
        return self.reason


class Http(Server):
    def can_send(self, request):
        return "upgrade" not in request or self.name in WEBSOCKETS

    def send(self, request):
        line = request.get("method", "GET").encode(), target_of(request)
        if request.get("test") == "work":
            return self.abandon(request, *line)
        return self.exchange(request, *line, HANDSHAKE if "upgrade" in request else ())

    def abandon(self, request, method, target):
        """Hangs up once the handler works, which it does for as long as its own connection is held."""
        with (socket.create_server(("127.0.0.1", 0)) as listener,
              self.open({**request, "test": f"work:{listener.getsockname()[1]}"}, method, target) as connection):
            assert listener in select.select([listener, connection], [], [], suite.ANSWER_S_MAX)[0], "no handler works"
            self.held.enter_context(listener.accept()[0])
        return Response(None, {}, None)

    def open(self, request, method, target, more=()):
        headers = [(b"Host", request.get("host", "app.example").encode()), *headers_of(request), *more]
        connection = socket.create_connection(self.address, suite.ANSWER_S_MAX)
        connection.sendall(b"\r\n".join([b"%s %s HTTP/1.1" % (method, target), *map(b": ".join, headers), b"\r\n"]))
        return connection

    def exchange(self, request, method, target, more=()):
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(self.open(request, method, target, more))
            response = stack.enter_context(http.client.HTTPResponse(connection, method=method.decode()))
            try:
                response.begin()
            except ConnectionError:
                return Response(None, {}, None)
            if response.status == 101 or (request.get("test") in ("hold", "large") and response.status == 200):
                self.held.push(stack.pop_all())
                body = b""
            else:
                body = response.read()
            is_problem = body and response.headers.get_content_type() == "application/problem+json"
            return Response(response.status, {name.lower(): response.getheader(name) for name in response.headers},
                            json.loads(body) if is_problem else None)


class Wsgi(Http):
    def can_send(self, request):
        """The server joins a header's lines, and drops or rewrites odd names, before the middleware sees them."""
        names = [name.lower() for name, _ in headers_of(request) if name.lower() != b"x-forwarded-for"]
        return (super().can_send(request) and len(set(names)) == len(names)
                and all(re.fullmatch(rb"[a-z-]+", name) for name in names))


class Tomcat(Http):
    def why_left_out(self, case):
        return tomcat.LEFT_OUT.get(case.get("name", case.get("target")))

    def read_log(self):
        return tomcat.PROCESS.read_log()


class ForwardAuth(Http):
    """Plays a gateway and the application behind it."""

    def __init__(self, node, reports):
        host, port = node.api.split(":")
        super().__init__("forward-auth", host, int(port))
        self.reports = reports
        self.token = [(b"X-Headroom-Token", node.token("check").encode())] if node.token() else []

    def send(self, request):
        line = [(b"X-Forwarded-Method", request.get("method", "GET").encode()),
                (b"X-Forwarded-Uri", target_of(request)), *self.token]
        response = self.exchange(request, b"GET", b"/v1/auth", line)
        if response.status != 200:
            return response
        status = int(request.get("test", 200))
        if self.reports:
            outcome = self.exchange(request, b"POST", b"/v1/outcome", [*line, (b"X-Headroom-Status", b"%d" % status)])
            assert outcome.status == 200, outcome
        return response._replace(status=status)


class Grpc(Server):
    def can_send(self, request):
        """The path and the method are those of the call, and metadata is printable ASCII."""
        return (not {"target", "method"} & request.keys()
                and all(text.isascii() and text.decode().isprintable() for _, text in headers_of(request)))

    def send(self, request):
        holds = request.get("test") == "hold"
        line = grpc_wire.call_headers(f"/grpc.health.v1.Health/{'Watch' if holds else 'Check'}",
                                      **{":authority": request.get("host", "app.example")})
        pairs = [*line.items(), *((name.decode().lower(), text.decode()) for name, text in headers_of(request))]
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(grpc_wire.Connection(*self.address, timeout=suite.ANSWER_S_MAX))
            stream = connection.new_stream()
            reply = connection.replies[stream]
            connection.send(grpc_wire.header_frames(stream, types.SimpleNamespace(items=lambda: pairs))
                            + grpc_wire.data_frames(stream, grpc_wire.prefixed(b"")))
            connection.until(lambda _: reply.is_over or (holds and reply.body))
            if not reply.is_over:
                self.held.push(stack.pop_all())
                return Response(200, reply.headers, None)
        detail = urllib.parse.unquote(reply.headers.get("grpc-message", ""))
        return Response(HTTP_STATUSES.get(reply.status, 500), reply.headers, {"detail": detail} if detail else None)


KINDS = {"grpc": Grpc, **dict.fromkeys(["wsgi", "flask", "django", "django-asgi"], Wsgi)}


def start(stack, names, options):
    """The adapters' servers of these names. Those that have a process of their own end with the ExitStack."""
    in_jvm = [name for name in names if name in tomcat.SERVERS]
    names = [name for name in names if name not in tomcat.SERVERS]
    adapters = [stack.enter_context(suite.Adapter((CLIENTS | OTHERS)[name], name, options)) for name in names]
    started = [KINDS.get(name, Http)(name, "127.0.0.1", adapter.read())
               for name, adapter in zip(names, adapters)]
    for server, adapter in zip(started, adapters):
        server.read_log = adapter.read_log
    return started + [start_in_jvm(name, options) for name in in_jvm]


def start_in_jvm(name, options):
    if reason := tomcat.why_not_started(name, options):
        return Absent(name, reason)
    return Tomcat(name, "127.0.0.1", tomcat.PROCESS.start(name, options))


def skip_if_left_out(test, server, case):
    if reason := server.why_left_out(case):
        print(f"skipped: {test.id().partition(' ')[0].rpartition('.')[2]}: {server.name}: {reason}", flush=True)
        test.skipTest(reason)


class Sites:
    """For each set of options in the groups the chosen servers, and a node with forward auth."""

    def __init__(self, stack, limits_file, groups):
        self.stack, self.limits = stack, (suite.DATA / limits_file).read_text(encoding="utf-8")
        self.names = suite.chosen({"forward-auth": None, **CLIENTS, **FRAMEWORKS})
        # A node takes seconds to get ready, so all start now. Servers start when they are needed.
        self.nodes = {key: self.new_node(*json.loads(key)) for key in set(map(node_key, groups))}
        suite.cluster.start_all(list(self.nodes.values()))
        self.sites = {}

    def of(self, group):
        """The site for a group of the data, and the servers that run that group."""
        key = json.dumps([group.get("options"), node_key(group)])
        if key not in self.sites:
            self.sites[key] = self.start_site(self.nodes[node_key(group)], group.get("options", {}))
        site, has_reference = self.sites[key], "forward-auth" in self.names and group.get("only") != "middleware"
        return site, [site.reference] * has_reference + site.middleware

    def new_node(self, api, counters, has_relay):
        omit = "tls.api", *(relay.OMIT if has_relay else ())  # ForwardAuth plays a recipe, and those have no TLS
        node = suite.new_region(self.stack, self.limits, f"api: {json.dumps(api)}\n", omit=omit).nodes[0]
        suite.gateway.edit(node, "memory: .*", f"memory: {{counters: {counters}}}")
        return node

    def start_site(self, node, options):
        relays = self.stack.enter_context(relay.Relays())
        others = {"dead": node.cluster.free_address, "relay": lambda: relays.add(node)}
        nodes = [others[name]() for name in options.get("nodes", ())] or [node.address]
        names = [name for name in self.names if name != "forward-auth" and takes(name, options)]
        middleware = start(self.stack, names, {**suite.access(node), **options, "nodes": nodes})
        suite.cluster.until("the node is ready", lambda: suite.gateway.is_ready(node))
        return types.SimpleNamespace(node=node, middleware=middleware, relays=relays,
                                     reference=ForwardAuth(node, options.get("report")))


def takes(server, options):
    """A gRPC method has no prefix, and in Go the types leave `identify` nothing but text to return. The frameworks
    share their options with `asgi` and `wsgi`."""
    if "route" in options:
        return server not in ("asgi", "wsgi", "grpc")
    if server in FRAMEWORKS:
        return not options
    return not (server == "grpc" and "mount" in options) and not (CLIENTS[server] == "go" and "identify" in options)


def node_key(group):
    options = group.get("options", {})
    api = {key: options[key] for key in API_KEYS if key in options}
    if "max_delay_ms" in options:
        api["max_delay"] = f"{options['max_delay_ms']}ms"
    return json.dumps([api, group.get("counters", "20k"), "relay" in options.get("nodes", ())])
