"""The recipes for Envoy in real Envoy, before a real upstream and real nodes; and grpcio and grpcurl as clients.

    python3 test_envoy.py BUILD [Envoy[.TEST]...]"""
import collections
import contextlib
import itertools
import json
import pathlib
import struct
import subprocess
import sys
import tempfile
import unittest

import gateway
import programs
from envoy_sites import NATIVE, PROTECTED, RECIPES, Sites
from gateway import cluster, credentials, expect, new_key, new_source

sys.path.insert(0, str(gateway.HERE.parent / "system" / "doors"))
from envoy_nodes import avoid_full_hour, brief, post_json, request

BUILD = sys.argv.pop(1)
GRPCURL = "1.9.3"
SERVICE = "envoy.service.ratelimit.v3.RateLimitService"
CLOSED = {"failure_mode_deny: false": "failure_mode_deny: true"}
# For a test that pauses the only node for as long as it takes to send its requests. All others keep the timeouts.
PATIENT = {"timeout: 4s": "timeout: 60s", "max_interval: 1.25s": "max_interval: 60s"}
CLIENTS = """domain: clients
descriptors: [{key: user, rate_limit: {name: daily, unit: day, requests_per_unit: 2}}]
"""
GLOBAL = f"""domain: edge
descriptors:
  - {{key: api_key, rate_limit: {{unit: hour, requests_per_unit: {gateway.LIMIT}, scope: global, cap: loose}}}}
  - {{key: tenant, rate_limit: {{unit: hour, requests_per_unit: 20, scope: global}}}}
"""
COLLECTOR = "grpc_service: {envoy_grpc: {cluster_name: nowhere}}"
TRACERS = {"opentelemetry": ("OpenTelemetryConfig", f"service_name: site, {COLLECTOR}"),
           "skywalking": ("SkyWalkingConfig", COLLECTOR),
           "datadog": ("DatadogConfig", "service_name: site, collector_cluster: nowhere"),
           "zipkin": ("ZipkinConfig", "collector_cluster: nowhere, collector_endpoint: /, trace_context_option: "
                                      "USE_B3_WITH_W3C_PROPAGATION, collector_endpoint_version: HTTP_JSON")}


def write_config(folder, text):
    (folder / "envoy").mkdir(parents=True)
    (folder / "envoy" / "limits.yaml").write_text(text)
    return folder


def check_grpcurl(program, node):
    def grpcurl(*arguments, data=None):
        return programs.run([program, "-cacert", credentials.ca(), "-H", f"authorization: Bearer {gateway.TOKEN}",
                             *(["-d", json.dumps(data)] if data else []), node.grpc, *arguments], env={})

    assert grpcurl("list").split() == [SERVICE, "grpc.health.v1.Health", "grpc.reflection.v1.ServerReflection"]
    assert "rpc ShouldRateLimit" in grpcurl("describe")
    assert json.loads(grpcurl("grpc.health.v1.Health/Check")) == {"status": "SERVING"}
    message = request("clients", "user=grpcurl")
    answers = [json.loads(grpcurl(f"{SERVICE}/ShouldRateLimit", data=message)) for _ in range(3)]
    assert list(map(brief, answers)) == ["OK: 1/2", "OK: 0/2", "OVER_LIMIT: over/2"], answers
    assert answers[0]["statuses"][0]["durationUntilReset"].endswith("s"), answers


def check_key_lines(envoy):
    """A further X-Api-Key line gives no new counter, and an empty one is no key."""
    key, empty = new_key(), [("X-Api-Key", "")]
    gateway.spend(envoy, "/keyed", key)
    for headers in (new_key() + key, key + new_key(), empty + new_key() + key):
        expect(envoy, 400, "/keyed", headers)
    for headers in (key + key, empty + key, key + empty):
        expect(envoy, 429, "/keyed", headers)
    for headers in (empty, empty + empty, []):
        for _ in range(gateway.LIMIT + 1):
            expect(envoy, 200, "/keyed", headers)
    gateway.spend(envoy, "/keyed", [("X-Api-Key", new_key()[0][1] + ",with a comma")])


def check_trusted_proxy(sidecar):
    client = new_source()
    gateway.spend(sidecar, "/login", [("X-Forwarded-For", client)])
    expect(sidecar, 429, "/login", [("X-Forwarded-For", f"198.51.100.7, {client}")])
    expect(sidecar, 200, "/login", [("X-Forwarded-For", new_source())])


def check_outage(region, edge, closed, small):
    """`small` is a sidecar whose local bucket never refills."""
    key = new_key()
    gateway.spend(edge, "/keyed", key)
    for node in region.nodes:
        node.kill()
    expect(edge, 200, "/keyed", key)
    expect(closed, 500, "/keyed", new_key())
    denial = cluster.until("the local limit holds", lambda: (seen := small.ask("/keyed", key)).status != 200 and seen)
    assert (denial.status, denial.headers["Retry-After"]) == (429, "1"), denial


def grpc_clients(build, folder, python, grpcurl):
    with gateway.Region(build, write_config(folder, CLIENTS), more="envoy: {config: envoy}",
                        doors=(*cluster.SHIPPED_DOORS, "grpc"), deadline=cluster.COUNTING_DEADLINE) as region:
        region.start()
        avoid_full_hour()
        subprocess.run([python, "-B", gateway.HERE / "grpcio_client.py", region.nodes[0].grpc, credentials.ca(),
                        gateway.TOKEN], check=True, timeout=120)
        check_grpcurl(grpcurl, region.nodes[1])


def one_region(build, folder, sites):
    more = "envoy: {config: envoy, native_domains: [edge, sidecar]}\n"
    with gateway.RecipeRegion(build, write_config(folder, CLIENTS), more=more,
                              deadline=cluster.COUNTING_DEADLINE) as region:
        region.start()
        edge = sites.start("edge", "envoy-edge.yaml", region, region.nodes)
        sidecar = sites.start("sidecar", "envoy-sidecar.yaml", region, region.nodes)
        closed = sites.start("closed", "envoy-edge.yaml", region, region.nodes, CLOSED)
        small = sites.start("small", "envoy-sidecar.yaml", region, region.nodes,
                            {"2000, tokens_per_fill: 2000, fill_interval: 1s": "50, fill_interval: 86400s"})
        for envoy in (edge, sidecar, closed, small):
            envoy.wait_until_limiting()
        for envoy in (edge, sidecar):
            gateway.check_limit(envoy)
            gateway.check_evasion(envoy)
            check_key_lines(envoy)
        check_trusted_proxy(sidecar)
        gateway.check_rolling_restart(region, [edge, sidecar, closed])
        check_outage(region, edge, closed, small)


def over_tls(build, folder, sites):
    folder.mkdir()
    right, wrong = gateway.tls_cases(folder)
    more = "envoy: {native_domains: [edge, sidecar]}\n"
    with gateway.RecipeRegion(build, folder, more=more, size=1, added=["tls.grpc"]) as region:
        region.start()
        for name in ("edge", "sidecar"):
            envoy = sites.start(f"{name}-tls", f"envoy-{name}.yaml", region, region.nodes, right, tls=True)
            envoy.wait_until_limiting()
            gateway.check_limit(envoy)
        for what, change in wrong.items():
            envoy = sites.start(f"wrong-{what}", "envoy-edge.yaml", region, region.nodes, CLOSED | change, tls=True)
            gateway.check_no_node_is_trusted(envoy)


def with_auth(build, folder, sites):
    """Unlike the other gateways, Envoy fails open without a token."""
    with gateway.node_with_auth(build, folder, "envoy: {native_domains: [edge]}\n") as region:
        token = {"# - {key: authorization": "- {key: authorization", "TOKEN": gateway.TOKEN}
        sites.start("token", "envoy-edge.yaml", region, region.nodes, token).wait_until_limiting()
        envoy, key = sites.start("no-token", "envoy-edge.yaml", region, region.nodes), new_key()
        envoy.wait_for(200)
        for _ in range(gateway.LIMIT + 1):
            expect(envoy, 200, "/keyed", key)


def check_loose_limit(envoys, nodes):
    """The regions take turns, each once it has heard of the other's hit."""
    key = new_key()
    look = request("edge", {"entries": [{"key": "api_key", "value": key[0][1]}], "hitsAddend": 0})
    for i in range(gateway.LIMIT):
        expect(envoys[i % 2], 200, "/", key)
        heard = f"OK: {gateway.LIMIT - 1 - i}/{gateway.LIMIT}"
        cluster.until(heard, lambda i=i, heard=heard: brief(post_json(nodes[1 - i % 2], look)[1]) == heard)
    for envoy in envoys:
        assert 0 < int(expect(envoy, 429, "/", key).headers["Retry-After"]) <= 3600


def check_strict_limit(nodes):
    def spend():
        admitted.extend(node for node in nodes if post_json(node, request("edge", "tenant=t"))[0] == 200)
        return len(admitted) >= 20

    admitted = []
    cluster.until("the regions have used the whole cap", spend)
    for _ in range(20):
        spend()
    assert len(admitted) == 20, len(admitted)


def two_regions(build, folder, sites):
    more = "envoy: {config: envoy}\nregions: {eu: {weight: 1}, us: {weight: 1}}\n"
    with gateway.RecipeRegion(build, write_config(folder, GLOBAL), "limits: []\n", more, size=2) as world:
        world.nodes[1].write(more=more, region="us")
        avoid_full_hour()
        cluster.start_all(world.nodes)
        envoys = [sites.start(node.name, "envoy-edge.yaml", world, [node]) for node in world.nodes]
        for envoy in envoys:
            envoy.wait_until_limiting()
        for node in world.nodes:
            cluster.until("the regions hear each other", lambda node=node: hears_all(node))
        check_loose_limit(envoys, world.nodes)
        check_strict_limit(world.nodes)


def hears_all(node):
    loose = node.ask("status").get("loose")
    return loose and loose["share_percent"] == 100 and all(region["up"] for region in loose["regions"])


def frame(kind, flags, stream, payload):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def cancel_requests(envoy, count):
    """Sends GET / over HTTP/2 and resets it at once, `count` times. Returns when Envoy has answered a ping after it."""
    headers, reset, settings, ping, data = 1, 3, 4, 6, b""
    for stream in range(1, 2 * count, 2):
        data += frame(headers, 5, stream, b"\x82\x86\x84\x01\x04site") + frame(reset, 0, stream, struct.pack(">I", 8))
    with gateway.connect(envoy, "127.0.0.1") as connection:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0, b"") + data +
                           frame(ping, 0, 0, b"the ping"))
        received = b""
        while b"the ping" not in received:
            more = connection.recv(4096)
            assert more, "Envoy has closed the connection"
            received += more


def check_cancelled_requests(envoy, node):
    """Envoy resets its call for each, and a node closes a connection after 2,000 resets, with the calls of others.
    The node is paused, so that those calls are still open when it reads the resets."""
    key, source = new_key(), new_source()
    gateway.spend(envoy, "/keyed", key)
    request = gateway.raw_request(b"/keyed", "{}: {}\r\n\r\n".format(*key[0]).encode())
    with contextlib.ExitStack() as stack:
        others = [stack.enter_context(gateway.connect(envoy, source)) for _ in range(120)]
        node.pause()
        for other in others:
            other.sendall(request)
            cancel_requests(envoy, 100)
        node.resume()
        statuses = collections.Counter(other.recv(12)[9:] for other in others)
    assert set(statuses) == {b"429"}, f"{envoy.name}: {statuses}"


def with_tracer(name):
    """Changes to a recipe. The collector's cluster has no address, so no span is sent."""
    kind, settings = TRACERS[name]
    config = f'{{"@type": type.googleapis.com/envoy.config.trace.v3.{kind}, {settings}}}'
    tracing = f"tracing: {{provider: {{name: envoy.tracers.{name}, typed_config: {config}}}}}"
    return {" route_config:": f" {tracing}\n                route_config:",
            "\n  clusters:\n": "\n  clusters:\n    - name: nowhere\n"}


def traced_requests(sizes):
    """(name, query, headers). By default Envoy takes 60 KiB and 100 headers."""
    parent = [("traceparent", f"00-{'1' * 32}-{'2' * 16}-01")]
    datadog = [("x-datadog-trace-id", "1"), ("x-datadog-parent-id", "2"), ("x-datadog-sampling-priority", "1")]
    for size in sizes:
        for letter in "x~":  # HPACK shortens only the first
            text = letter * size
            yield f"a query of {size} {letter}", f"?{text}", []
            for name in ("tracestate", "baggage"):
                yield f"{name} of {size} {letter}", "", [*parent, (name, f"a={text}")]
            yield f"an origin of {size} {letter}", "", [*datadog, ("x-datadog-origin", text)]
    yield "90 lines", "", parent + [("tracestate", f"a{i}={'x' * 600}") for i in range(90)]
    yield "empty lines", "", [*parent, ("tracestate", ""), ("tracestate", "a=b"), ("tracestate", "")]
    yield "an origin that ends in a space", "", [*parent, ("tracestate", "dd=s:1;o:a ;t.dm:-1")]


def check_traced_requests(envoy, sizes):
    """A spent key is denied, and a new one admitted, by a decision. Only that has X-RateLimit-Limit."""
    spent, wrong = new_key(), []
    gateway.spend(envoy, "/keyed", spent)
    for name, query, headers in traced_requests(sizes):
        for key in (spent, new_key()):
            response = envoy.ask(f"/keyed{query}", key + headers)
            if (response.status == 429) != (key is spent) or "X-RateLimit-Limit" not in response.headers:
                wrong.append(f"{name}: {response.status}")
    assert not wrong, f"{envoy.name}: {wrong}"


class Envoy(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # Envoy itself refuses a request whose Connection header names X-Forwarded-For.
        gateway.FORGERIES = [headers for headers in gateway.FORGERIES if headers[0][0] != "Connection"]
        cls.tools = programs.pypi("envoy", gateway.HERE / "envoy.txt")
        cls.upstream = cls.enterClassContext(gateway.Upstream())

    def setUp(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder = folder / "nodes"
        self.sites = Sites(self.tools / "envoy", folder, self.upstream, self.enterContext(contextlib.ExitStack()))

    def each_recipe(self, changes=None):
        """A node, and an Envoy with each recipe."""
        self.folder.mkdir()
        region = self.enterContext(gateway.RecipeRegion(BUILD, self.folder, more=NATIVE, size=1)).start()
        return region.nodes[0], self.sites.start_each(region, region.nodes, changes)

    def test_one_region(self):
        one_region(BUILD, self.folder, self.sites)

    def test_grpc_clients(self):
        grpc_clients(BUILD, self.folder, self.tools / "python", programs.conda("grpcurl", GRPCURL))

    def test_two_regions(self):
        two_regions(BUILD, self.folder, self.sites)

    def test_tls(self):
        over_tls(BUILD, self.folder, self.sites)

    def test_token(self):
        with_auth(BUILD, self.folder, self.sites)

    def test_hostile_requests_are_no_outage(self):
        for envoy in self.each_recipe()[1]:
            gateway.check_hostile_requests(envoy, self.upstream, gateway.broken_bodies)
            gateway.check_hostile_requests(envoy, self.upstream, gateway.odd_heads)
            gateway.check_slow_bodies(envoy, self.upstream)
            gateway.check_failing_application(envoy)

    def test_cancelled_requests_are_no_outage(self):
        node, envoys = self.each_recipe({"max_tokens: 2000, tokens_per_fill: 2000": "max_tokens: 100000", **PATIENT})
        for envoy in envoys:
            with self.subTest(envoy.name):
                check_cancelled_requests(envoy, node)

    def check_tracers(self, recipes, changes, sizes):
        self.folder.mkdir()
        region = self.enterContext(gateway.RecipeRegion(BUILD, self.folder, more=NATIVE, size=1)).start()
        for tracer, recipe in itertools.product(TRACERS, recipes):
            with self.subTest(tracer=tracer, recipe=recipe):
                envoy = self.sites.start(f"{tracer}-{recipe}", f"envoy-{recipe}.yaml", region, region.nodes,
                                         with_tracer(tracer) | changes)
                envoy.wait_until_limiting()
                check_traced_requests(envoy, sizes)

    def test_a_node_takes_what_tracers_forward_by_default(self):
        """SkyWalking's header has the path in base64, and so may exceed 64 KiB."""
        self.check_tracers(["edge"], {"sw8.*|tracestate|baggage|x-datadog-.*": "sw8"}, (33000, 60000))

    def test_the_recipes_forward_no_large_header(self):
        raised = {"common_http_protocol_options: {headers": "max_request_headers_kb: 96\n" + " " * 16 +
                  "common_http_protocol_options: {headers"}
        self.check_tracers(RECIPES, raised, (60000, 90000))

    def test_own_authentication_holds(self):
        node, envoys = self.each_recipe(PROTECTED)
        for step in (lambda: None, node.kill):
            step()
            for envoy in envoys:
                expect(envoy, 401, "/free")
                expect(envoy, 401, "/free", gateway.WRONG_PASSWORD)
                expect(envoy, 200, "/free", gateway.PASSWORD)


if __name__ == "__main__":
    unittest.main()
