"""What an overloaded node answers and reports. Run as region/case.py describes."""
import contextlib
import http.client
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
import case
import cluster
import rpc

QUOTA, CONNECTIONS, EACH = 100_000, 5, 800


def metric(node, name):
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as page:
        page.request("GET", "/metrics")
        lines = page.getresponse().read().decode().splitlines()
    return next(int(line.split()[-1]) for line in lines if line.startswith(name + " "))


def problems(node):
    return [problem["kind"] for problem in node.ask("status")["problems"]]


def remote_keys(node, count):
    """Keys whose counters another node owns."""
    keys = (f"key-{number}" for number in range(1000))
    found = []
    while len(found) < count:
        key, before = next(keys), node.ask("status")["cluster"]["calls_sent"]
        case.remaining(node, {"api_key": key})
        if node.ask("status")["cluster"]["calls_sent"] > before:
            found.append(key)
    return found


def checks(key, count):
    return b"".join(rpc.pack([0, i, "check", [case.check({"api_key": key})]]) for i in range(count))


class Overload(case.Case):
    def test_a_flood_of_one_key_is_refused_by_name_and_others_are_served(self):
        region = self.region(case.limits_file(f"name: monthly, key: [api_key], quota: {QUOTA}/month"),
                             deadline="10s", workers=1)
        node = region.nodes[0]
        node.write(http=True)
        api_port, file = node.rpc_port + 2000, pathlib.Path(node.file)
        file.write_text(file.read_text().replace("listen: {", f'listen: {{api: "{node.host}:{api_port}", '))
        region.start()
        flooder, honest = remote_keys(node, 2)
        *floods, customer = [self.enterContext(contextlib.closing(node.client())) for _ in range(CONNECTIONS + 1)]
        gateway = self.enterContext(contextlib.closing(http.client.HTTPConnection(node.host, api_port)))
        gateway.request("GET", "/v1/auth/", headers={"X-Api-Key": honest})
        self.assertEqual(gateway.getresponse().read(), b"")
        for client in *floods, customer:
            client.ask("status")
        self.assertNotIn("overloaded", problems(node))
        flood = checks(flooder, EACH)

        node.pause()  # so that it reads all of this before any owner answers
        for client in floods:
            client.socket.sendall(flood)
        customer.socket.sendall(checks(honest, 20))
        gateway.request("GET", "/v1/auth/", headers={"X-Api-Key": flooder})
        node.resume()

        answers = [client.next() for client in floods for _ in range(EACH)]
        errors = [error for _, error, _ in answers if error is not None]
        admitted = case.admitted([result for _, error, result in answers if error is None])
        self.assertGreater(len(errors), 1000)
        for error in set(errors):
            self.assertRegex(error, r"^RESOURCE_EXHAUSTED: the node is overloaded.* \[OVERLOADED\]$")
        self.assertEqual(case.admitted([customer.next()[2] for _ in range(20)]), 20)
        denial = gateway.getresponse()
        body = json.load(denial)
        self.assertEqual((denial.status, denial.headers["Retry-After"], body["reason"], body["detail"]),
                         (429, "1", "overloaded", "the rate limiter is overloaded"))
        self.assertIn("overloaded", problems(node))
        self.assertEqual(metric(node, 'headroom_problems{kind="overloaded"}'), 1)
        self.assertEqual(metric(node, "headroom_overload_refusals_total"), len(errors) + 1)
        cluster.until("refusals spend nothing",
                      lambda: case.remaining(node, {"api_key": flooder}) == QUOTA - admitted)
        cluster.until("the problem ends", lambda: "overloaded" not in problems(node))


if __name__ == "__main__":
    case.main()
