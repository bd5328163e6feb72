"""api.refusals at real nodes. tests/interop/test_refusals.py has the gateways.

    python3 test_refusals.py BUILD"""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
import unittest.mock

import envoy_nodes
from http_node import BUILD, NodeCase, cluster, request

BODY = b'{"error":\n  "no credits"}\n'
PAGE = "https://app.example"
LIMITS = """rules:
  - {name: unpaid, when: {path: /unpaid}, action: deny}
limits:
  - {name: credits, key: [api_key], when: {path: /credits}, quota: 1/lifetime, on_unavailable: deny}
  - {name: hourly, key: [api_key], when: {path: /hourly}, algorithm: sliding_log, rate: 1/h}
  - {name: other, key: [api_key], when: {path: /other}, algorithm: sliding_log, rate: 1/h}
  - {name: guarded, key: [api_key], when: {path: /guarded}, quota: 1/lifetime,
     penalty: {within: 1h, steps: [{after: 2, do: block, for: 1h}]}}
"""
API = f"""api:
  cors_origins: ['{PAGE}']
  refusals:
    credits: &paid
      status: 402
      content_type: application/json
      body: |
        {{"error":
          "no credits"}}
    guarded: *paid
    unpaid: {{status: 402}}
    hourly: {{status: 403}}
    misspelt: {{status: 402}}
"""
UNUSED = "api.refusals has an answer for misspelt, but no limit or rule has that name"


class ForwardAuth(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS, MORE = LIMITS, API

    def question(self, path, route="/v1/auth", method="GET"):
        return request(method, route + path, {"X-Api-Key": self.id(), "Origin": PAGE})

    def deny(self, path, route="/v1/auth"):
        admission = self.send(self.question(path, route))
        self.assertEqual((admission.status, admission.body, admission.headers["X-Headroom-Body"]), (200, b"", None))
        return self.send(self.question(path, route))

    def test_a_denial_has_the_apis_answer_and_the_usual_headers(self):
        denial = self.deny("/credits")
        self.assertEqual((denial.status, denial.headers.get_all("Content-Type"), denial.body),
                         (402, ["application/json"], BODY))
        self.assertEqual(denial.headers["RateLimit"], '"credits";r=0')
        self.assertEqual(denial.headers["Access-Control-Allow-Origin"], PAGE)
        self.assertNotIn("Retry-After", denial.headers)  # waiting does not help
        self.assertNotIn("X-Headroom-Body", denial.headers)

    def test_head_gets_the_length_and_no_body(self):
        self.deny("/credits")
        connection = self.connect().send(self.question("/credits", method="HEAD") + self.question("/credits"))
        head = connection.read(has_body=False)
        self.assertEqual((head.status, int(head.headers["Content-Length"])), (402, len(BODY)))
        self.assertEqual(connection.read().body, BODY)

    def test_nginx_gets_403_with_the_answer_in_headers(self):
        denial = self.deny("/credits", "/v1/auth403")
        self.assertEqual((denial.status, denial.headers["X-Headroom-Status"]), (403, "402"))
        self.assertEqual(denial.headers["X-Headroom-Content-Type"], "application/json")
        self.assertEqual(denial.headers["X-Headroom-Body"].strip(), '{"error":   "no credits"}')

    def test_a_status_alone_keeps_the_problem(self):
        denial = self.deny("/hourly")
        self.assert_problem(denial, 403, "over the limit hourly")
        self.assertGreater(int(denial.headers["Retry-After"]), 3000)
        by_rule = self.send(self.question("/unpaid"))
        self.assert_problem(by_rule, 402, "denied by the rule unpaid")
        self.assertEqual(by_rule.json()["title"], "Payment Required")

    def test_other_limits_and_the_json_api_do_not_change(self):
        self.assert_problem(self.deny("/other"), 429, "over the limit other")
        self.assertEqual(self.result("check", attributes={"path": "/unpaid"})["decided_by"], "unpaid")

    def test_a_block_asks_for_no_payment(self):
        self.assertEqual(self.deny("/guarded").status, 402)
        block = [self.send(self.question("/guarded")) for _ in range(3)][-1]
        self.assertEqual((block.status, block.json()["reason"]), (429, "block"))

    def check_config(self, file):
        return subprocess.run([os.path.join(BUILD, "headroom"), "config", "check", file], capture_output=True,
                              text=True, check=False)

    def test_a_name_that_nothing_has_is_reported(self):
        checked = self.check_config(self.node.file)
        self.assertEqual(checked.returncode, 0, checked.stderr)
        for text in (checked.stdout, self.node.read_log()):
            self.assertIn(UNUSED, text)
            self.assertEqual(text.count("api.refusals"), 1)

    def test_config_check_names_a_strict_cap_that_asks_for_payment_early(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "limits.yaml").write_text("""limits:
  - {name: retained, quota: 1000/month, scope: global}
  - {name: lent, quota: 1000/month, scope: global, reserve: 0%}
  - {name: loose, quota: 1000/month, scope: global, cap: loose}
  - {name: unpaid, quota: 1000/month, scope: global}
""")
        for regions, wanted in ("eu: {weight: 1}, us: {weight: 1}", ["retained"]), ("eu: {weight: 1}", []):
            (folder / "node.yaml").write_text(f"""node: {{name: a, region: eu, data: data}}
limits: limits.yaml
regions: {{{regions}}}
api: {{refusals: {{retained: &paid {{status: 402}}, lent: *paid, loose: *paid, unpaid: {{status: 429}}}}}}
""")
            checked = self.check_config(folder / "node.yaml")
            self.assertEqual(checked.returncode, 0, checked.stderr)
            self.assertEqual(re.findall(r"(\w+) can answer 402", checked.stdout), wanted)

    def test_config_check_refuses_another_status(self):
        text = pathlib.Path(self.node.file).read_text().replace("{status: 403}", "{status: 503}")
        line = text.splitlines().index("    hourly: {status: 503}") + 1
        file = pathlib.Path(self.node.file).with_name("wrong.yaml")
        file.write_text(text)
        checked = self.check_config(file)
        self.assertEqual(checked.returncode, 2)
        self.assertIn(f"wrong.yaml:{line}:22", checked.stderr)
        self.assertIn('status must be 402, 403 or 429, not "503"', checked.stderr)


class Manual(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    TEXT = (envoy_nodes.TESTS.parent / "docs/reference/http.md").read_text()
    LIMITS, MORE = LIMITS, re.search(r"own answer:\n\n```yaml\n(.*?)```", TEXT, re.DOTALL)[1]

    def test_its_example_works(self):
        denial = [self.send(request("GET", "/v1/auth/credits", {"X-Api-Key": "k"})) for _ in range(2)][-1]
        self.assertEqual((denial.status, denial.json()["error"]["code"]), (402, "no_credits"))


class Degraded(unittest.TestCase):
    def test_a_silent_owner_makes_nobody_pay(self):
        def statuses(prefix):
            return {asked.fetch("/v1/auth/credits", headers={"X-Api-Key": f"{prefix}{i}"}, door="api").status
                    for i in range(12)}

        folder = self.enterContext(tempfile.TemporaryDirectory())
        region = self.enterContext(cluster.Cluster(BUILD, folder, LIMITS))
        asked = region.nodes[0]
        asked.write(more=API)
        region.start().await_rest()
        cluster.until("it is ready", lambda: envoy_nodes.is_ready(asked))
        self.assertIn(200, statuses("early"))
        for node in region.nodes[1:]:  # without a majority, no other node takes over their counters
            node.kill()
        seen = statuses("new")
        self.assertIn(429, seen)
        self.assertLessEqual(seen, {200, 429})


class StrictCap(unittest.TestCase):
    def test_payment_is_asked_for_when_all_regions_have_spent_it(self):
        self.spend(20, cost=1)

    def test_and_when_the_rest_in_all_regions_is_less_than_the_cost(self):
        self.spend(100, cost=40)

    def spend(self, amount, cost):
        def ask(node):
            response = node.fetch("/v1/auth", headers={"X-Api-Key": "k"}, door="api")
            status, body = response.status, response.text
            statuses.append(status)
            self.assertTrue(status != 429 or json.loads(body)["retry_after_ms"] <= 5000, f"no loan is due: {body}")
            self.assertTrue(status != 402 or statuses.count(200) == amount // cost, statuses)
            return status

        folder, statuses = self.enterContext(tempfile.TemporaryDirectory()), []
        limits = (f"limits: [{{name: credits, key: [api_key], quota: {amount}/year, cost: {cost}, scope: global, "
                  "reserve: 0%}]\n")  # as the manual says: a retained share is not lent until late in its period
        world = self.enterContext(cluster.Cluster(BUILD, folder, limits, size=2, deadline=cluster.COUNTING_DEADLINE))
        for node, region in zip(world.nodes, ("eu", "us")):
            node.write(region=region, more=API + "regions: {eu: {}, us: {}}\n")
        cluster.start_all(world.nodes)
        for node in world.nodes:
            cluster.until("it is ready", lambda node=node: envoy_nodes.is_ready(node))
        for node in world.nodes:
            cluster.until("each region has spent some", lambda node=node: ask(node) == 200)
        for node in world.nodes:
            cluster.until("the cap is spent", lambda node=node: ask(node) == 402)


class Envoy(unittest.TestCase):
    def metadata_of_two_requests(self, **environment):
        asked = envoy_nodes.request("edge", envoy_nodes.descriptor("api_key=k", "path=/credits"))
        with (unittest.mock.patch.dict(os.environ, environment),
              envoy_nodes.running(BUILD, {}, limits=LIMITS, envoy="native_domains: [edge]", more=API) as doors):
            return [envoy_nodes.post_json(doors.nodes[0], asked)[1].get("dynamicMetadata") for _ in range(2)]

    def test_the_status_is_in_the_metadata_of_a_denial(self):
        self.assertEqual(self.metadata_of_two_requests(), [None, {"headroom_status": "402"}])

    def test_shadow_mode_refuses_nothing(self):
        self.assertEqual(self.metadata_of_two_requests(SHADOW_MODE="true"), [None, None])


if __name__ == "__main__":
    unittest.main()
