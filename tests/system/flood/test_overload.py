"""What an overloaded node answers and reports. Run as region/case.py describes."""
import contextlib
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "doors"))
import case
import cluster
import envoy_nodes
import grpc_wire
import redis_node
import rpc
import scrape

QUOTA, CONNECTIONS, EACH = 100_000, 5, 800
WINDOW_MAX = 512
LIMITS = case.limits_file(f"name: monthly, key: [api_key], quota: {QUOTA}/month",
                          "name: jobs, key: [job], algorithm: concurrency, slots: 1, ttl: 1h")


def problems(node):
    return [problem["kind"] for problem in node.ask("status")["problems"]]


def refusals(node):
    return scrape.Samples([node]).sum("overload_refusals_total")


def remote_keys(node, owner, count, peek=None):
    """Keys whose counters `owner` has. `peek` asks the node about a key."""
    keys = (f"key-{number}" for number in range(1000))
    found = []
    while len(found) < count:
        key, before = next(keys), owner.ask("status")["cluster"]["calls_received"]
        if peek is None:
            case.remaining(node, {"api_key": key})
        else:
            peek(key)
        if owner.ask("status")["cluster"]["calls_received"] > before:
            found.append(key)
    return found


@contextlib.contextmanager
def overloaded(node, owner, clients, requests, refused):
    """Each client sends the requests while their owner pauses, until the node has refused more than `refused`."""
    enough = refusals(node) + refused
    owner.pause()
    try:
        for client in clients:
            client.socket.sendall(requests)
        cluster.until("the node refuses requests", lambda: refusals(node) > enough)
        yield
    finally:
        owner.resume()


def checks(key, count):
    return b"".join(rpc.pack([0, i, "check", [case.check({"api_key": key})]]) for i in range(count))


class Overload(case.Case):
    def start(self, *doors, more=""):
        """Two nodes of a started region. The first also has these doors."""
        # A paused owner stands for a slow one. At the default deadline the fallback would empty the queue.
        region = self.region(LIMITS, deadline="10s", workers=1)
        region.nodes[0].write(doors=(*cluster.SHIPPED_DOORS, *doors), more=more)
        return region.start().nodes[:2]

    def test_a_flood_of_one_key_is_refused_by_name_and_others_are_served(self):
        node, owner = self.start()
        flooder, honest = remote_keys(node, owner, 2)
        *floods, customer = [self.enterContext(contextlib.closing(node.client())) for _ in range(CONNECTIONS + 1)]
        self.assertEqual(node.fetch("/v1/auth/", headers={"X-Api-Key": honest}, door="api").text, "")
        for client in *floods, customer:
            client.ask("status")
        self.assertNotIn("overloaded", problems(node))

        with overloaded(node, owner, floods, checks(flooder, EACH), 1000):
            customer.socket.sendall(checks(honest, 20))
            denial = node.fetch("/v1/auth/", headers={"X-Api-Key": flooder}, door="api")

        answers = [client.next() for client in floods for _ in range(EACH)]
        errors = [error for _, error, _ in answers if error is not None]
        admitted = case.admitted([result for _, error, result in answers if error is None])
        self.assertGreater(len(errors), 1000)
        for error in set(errors):
            self.assertRegex(error, r"^RESOURCE_EXHAUSTED: the node is overloaded.* \[OVERLOADED\]$")
        self.assertEqual(case.admitted([customer.next()[2] for _ in range(20)]), 20)
        body = json.loads(denial.text)
        self.assertEqual((denial.status, denial.headers["Retry-After"], body["reason"], body["detail"]),
                         (429, "1", "overloaded", "the rate limiter is overloaded"))
        self.assertIn("overloaded", problems(node))
        self.assertEqual(scrape.Samples([node]).sum("problems", kind="overloaded"), 1)
        self.assertEqual(refusals(node), len(errors) + 1)
        cluster.until("refusals spend nothing",
                      lambda: case.remaining(node, {"api_key": flooder}) == QUOTA - admitted)
        cluster.until("the problem ends", lambda: "overloaded" not in problems(node))

    def test_charges_refunds_and_releases_overtake_the_queued_checks(self):
        node, owner = self.start()
        flooder, = remote_keys(node, owner, 1)
        job, = remote_keys(node, owner, 1, lambda key: node.ask("check", attributes={"job": key}, peek=True))
        lease = node.ask("check", attributes={"job": job})["limits"][0]["lease"]
        node.ask("check", attributes={"api_key": flooder}, cost=10)
        *floods, last = [self.enterContext(contextlib.closing(node.client())) for _ in range(CONNECTIONS + 1)]
        for client in *floods, last:
            client.ask("status")
        calls = [("release", {"lease": lease}), ("refund", {"attributes": {"api_key": flooder}, "cost": 10}),
                 ("charge", {"attributes": {"api_key": flooder}, "cost": QUOTA}), ("status", {})]

        with overloaded(node, owner, floods, checks(flooder, EACH), 1000):
            last.socket.sendall(b"".join(rpc.pack([0, i, name, [params]]) for i, (name, params) in enumerate(calls)))
            self.assertEqual(last.next()[0], 3)  # so the node has read the others

        self.assertEqual(sorted(last.next() for _ in range(3)),
                         [(0, None, {"released": True}), (1, None, {"refunded": True}), (2, None, {"charged": True})])
        answers = [client.next() for client in floods for _ in range(EACH)]
        decisions = [result for _, error, result in answers if error is None]
        self.assertGreater(len(decisions), 2 * WINDOW_MAX)
        self.assertLessEqual(case.admitted(decisions), WINDOW_MAX)  # those that had left before the charge

    def test_envoy_does_not_repeat_a_refused_check_without_its_id(self):
        node, owner = self.start("grpc", more="envoy: {native_domains: [edge]}\n")
        flooder, = remote_keys(node, owner, 1)
        floods = [self.enterContext(contextlib.closing(node.client())) for _ in range(CONNECTIONS)]
        envoy = self.enterContext(envoy_nodes.connect(node))
        request = envoy_nodes.request("edge", f"api_key={flooder}")
        self.assertEqual(envoy.should_rate_limit(request)["overallCode"], "OK")
        for client in floods:
            client.ask("status")

        with overloaded(node, owner, floods, checks(flooder, EACH), 1000):
            stream = envoy.begin(grpc_wire.SHOULD_RATE_LIMIT, grpc_wire.encode_request(request),
                                 **{"headroom-id": "1"})
            self.assertIn(b"overloaded", envoy.wait(stream).body)

        refused = sum(client.next()[1] is not None for client in floods for _ in range(EACH))
        self.assertEqual(refusals(node), refused + 1)

    def test_the_redis_port_denies_instead_of_failing(self):
        node, owner = self.start("redis")
        clients = [self.enterContext(contextlib.closing(redis_node.Client(node))) for _ in range(64)]
        bucket = (QUOTA - 1, 1, 86400)
        throttled, = remote_keys(node, owner, 1, lambda key: clients[0].ask("CL.THROTTLE", key, *bucket, 0))
        checked, = remote_keys(node, owner, 1)
        for command, limit in (("CL.THROTTLE", throttled, *bucket), QUOTA), (("HR.CHECK", 1, "api_key", checked), -1):
            for client in clients:
                client.ask("PING")
            before = refusals(node)

            with overloaded(node, owner, clients, redis_node.encode(*command) * 60, 500):
                self.assertIn("overloaded", problems(node))

            replies = [client.read() for client in clients for _ in range(60)]
            denials = [reply for reply in replies if reply[0] != 0]
            self.assertGreater(len(denials), 500)
            for denial in denials:
                self.assertEqual(denial, [1, limit, 0, 1, 1])
            self.assertEqual(refusals(node) - before, len(denials))


if __name__ == "__main__":
    case.main()
