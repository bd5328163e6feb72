"""No attribute value appears in anything that a node shows or keeps, unless its name is listed as safe."""
import base64
import json
import pathlib
import re

from door_clients import TOKENS, Case, Grpc, Http, Redis, case, cluster, connect, grpc_wire, read_to_end, reload

MARK = "zqxjmark"
ADDRESS = "198.51.100.213"
SAFE_ROUTE = "/safe-route"
# A domain is the gateway's configuration, not an attribute. This warning names it, and nothing else may.
DOMAIN_WARNING = f"event=envoy_unknown_domain domain={MARK} "
LIMITS = """
attributes:
  ip: {type: ip}
  email: {fold_case: true}
lists:
  banned: {values: [%(mark)s-banned]}
signals:
  backend: {errors: [5xx], above: 50%%, min_requests: 1, window: 1m, cool_down: 1m}
rules:
  - {name: banned, when: {api_key: {in: banned}}, action: deny, audit: true}
limits:
  - name: per-key
    key: [api_key]
    rate: 2 per 360d
    penalty: {within: 1h, on_status: [401], steps: [{after: 3, do: block, for: 1h}]}
  - {name: per-ip, key: [ip], rate: 2 per 360d}
  - {name: per-email, key: [email, route], rate: 1 per 360d, mode: shadow}
  - {name: special, key: [org], when: {org: "%(mark)s-*"}, quota: 3/year, cost: {from: tokens, default: 1}}
  - {name: slots, key: [job], slots: 1, ttl: 1h}
""" % {"mark": MARK}
NODE = """
log: {level: debug}
safe_attributes: [route]
audit: {admitted: 100%, denied: 100%}
metrics: {labels: [route]}
envoy: {config: envoy, native_domains: [native]}
"""
ENVOY = "domain: shop\ndescriptors: [{key: user, detailed_metric: true, rate_limit: {unit: day, requests_per_unit: 1}}]"
ATTRIBUTES = {"api_key": f"{MARK}-key", "ip": ADDRESS, "email": f"{MARK.upper()}@example.com", "org": f"{MARK}-org",
              "job": f"<b>{MARK}</b>", "route": SAFE_ROUTE, "signal.other": MARK}

# With requests that fail, whose errors may quote a value to their sender, but to nobody else.
CALLS = [
    *[("check", {"attributes": ATTRIBUTES, "detail": detail}) for detail in (True, False) * 50],
    *[("check", {"attributes": {"api_key": f"{MARK}-{number % 7}"}}) for number in range(100)],
    ("check", {"attributes": {"api_key": f"{MARK}-banned"}, "id": MARK}),
    ("check", {"attributes": {**ATTRIBUTES, "tokens": MARK}}),
    ("check", {"attributes": {"api_key": MARK * 200}}),
    ("check_many", {"requests": [{"attributes": ATTRIBUTES}] * 3}),
    *[("throttle", {"key": MARK, "rate": "1 per 360d"})] * 40,
    ("throttle", {"key": MARK, "rate": MARK}),
    ("report", {"attributes": ATTRIBUTES, "status": 503}),
    ("report", {"attributes": ATTRIBUTES, "status": 401}),
    ("charge", {"attributes": ATTRIBUTES, "cost": 1}),
    ("refund", {"attributes": ATTRIBUTES, "cost": 1}),
    ("explain", {"attributes": ATTRIBUTES}),
    ("reset", {"attributes": ATTRIBUTES, "limits": ["slots"]}),
    ("reset", {"key": MARK}),
    ("lists.add", {"name": "banned", "values": [f"{MARK}-new", ADDRESS + "/32"]}),
    ("lists.add", {"name": "banned", "values": [ADDRESS + "/8"]}),
    ("lists.remove", {"name": "banned", "values": [f"{MARK}-new", ADDRESS + "/32"]}),
    ("limits.put", {"name": "put", "rate": "1/s", "description": MARK, "when": {"org": [MARK, {"not": f"{MARK}*"}]},
                    "overrides": [{"when": {"ip": {"cidr": ADDRESS + "/32"}}, "rate": "2/s"}],
                    "cost": [{"when": {"org": MARK}, "cost": 2}]}),
    ("limits.put", {"name": "wrong", "rate": "1/s", "when": {"ip": {"cidr": MARK}}}),
    ("overrides.set", {"limit": "per-key", "attributes": ATTRIBUTES, "amount": 2}),
    ("overrides.set_many", {"items": [{"limit": "per-ip", "attributes": ATTRIBUTES, "amount": 2}]}),
    ("overrides.delete", {"id": MARK}),
    ("audit.search", {"attributes": {"api_key": MARK}}),
]


def spellings(value):
    raw = value.encode()
    return [raw, raw.hex().encode(), base64.b64encode(raw)[:-4].lower()]


class Privacy(Case):
    def use_every_door(self, node):
        token = TOKENS["admin"]
        client, api = self.closing(node.client()), self.closing(Http(node, token=token))
        client.ask_all(CALLS)
        for method, params in CALLS:
            api.ask(f"/v1/{method}", params)
        self.assertEqual(client.ask("limits.get", name="put")["description"], MARK)
        gateway = {"X-Headroom-Token": token, "X-Api-Key": f"{MARK}-gateway", "X-Forwarded-For": ADDRESS,
                   "X-Forwarded-Uri": f"/{MARK}?q={MARK}", "X-Forwarded-Host": f"{MARK}.example"}
        self.assertEqual([api.ask("/v1/auth", **gateway).status for _ in range(3)][-1], 429)
        api.ask(f"/{MARK}")
        grpc, redis = self.closing(Grpc(node, token)), self.closing(Redis(node, token))
        for domain, key in [("shop", "user"), ("native", "api_key"), (MARK, "user")] * 3:
            request = {"domain": domain, "descriptors": [{"entries": [{"key": key, "value": MARK}]}]}
            call = grpc.call(grpc_wire.SHOULD_RATE_LIMIT, grpc_wire.encode_request(request))
            self.assertEqual(call.status, 0)
            api.ask("/json", request)
        for words in ["CL.THROTTLE", MARK, "0", "1", "3600"], ["CL.THROTTLE", MARK, MARK], ["DEL", MARK], [MARK]:
            redis.ask(*words)
        operator = self.closing(Http(node, "http", token))
        for path in "explain", "peek":
            self.assertEqual(operator.ask(f"/dashboard/{path}", {"attributes": ATTRIBUTES}).status, 200)
        for door in "rpc", "http", "api", "grpc", "redis":
            with connect(node, door) as connection:
                connection.sendall(f"*{MARK} {MARK}\r\n\r\n".encode() * 10)
                read_to_end(connection)

    def shown_by(self, node):
        """By where it is shown."""
        operator, client = self.closing(Http(node, "http", TOKENS["read"])), self.closing(node.client())
        cluster.until("the dashboard has the traffic", lambda: SAFE_ROUTE in operator.ask("/dashboard/activity/0").text)
        shown = {method: json.dumps(client.ask(method)) for method in ("status", "hot_keys", "members")}
        files = re.findall(r'(?:src|href)="(dashboard/[^"]+)"', operator.ask("/").text)
        for path in "", "metrics", "readyz", "dashboard/activity/0", *files:
            response = operator.ask(f"/{path}")
            self.assertEqual(response.status, 200, path)
            shown[f"/{path}"] = response.text
        return {f"{node.name} {where}": text.encode() for where, text in shown.items()}

    def test_only_safe_values_are_found(self):
        nodes = self.nodes(2, limits=LIMITS, more=NODE, deadline=cluster.COUNTING_DEADLINE)
        folder = pathlib.Path(nodes[0].cluster.folder)
        (folder / "envoy").mkdir()
        (folder / "envoy" / "shop.yaml").write_text(ENVOY)
        nodes[0].cluster.start()
        shown = {}
        for node in nodes:
            self.use_every_door(node)
            cluster.until("the unknown domain is logged", lambda node=node: DOMAIN_WARNING in node.read_log())
            reload(node, "event=reloaded")
        for node in nodes:
            shown |= self.shown_by(node)
        for node in nodes:
            node.stop()
            shown[f"{node.name} log"] = pathlib.Path(node.log).read_bytes().replace(DOMAIN_WARNING.encode(), b"")
            shown[f"{node.name} decisions"] = pathlib.Path(node.data, "audit.jsonl").read_bytes()
        for where in "decisions", "/metrics", "/dashboard/activity/0":
            self.assertIn(SAFE_ROUTE.encode(), shown[f"n1 {where}"] + shown[f"n2 {where}"], where)
        leaks = [(where, line[:300]) for where, text in shown.items() for line in text.lower().splitlines()
                 if any(spelling in line for value in (MARK, ADDRESS) for spelling in spellings(value))]
        self.assertEqual(leaks, [])


if __name__ == "__main__":
    case.main()
