"""deploy/monitoring under Debian's Prometheus: the rules pass their tests, and on two real regions every query of the
dashboard and every series that a rule reads has data."""
import json
import math
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.error
import urllib.parse
import urllib.request

import programs
import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "system" / "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402
import credentials  # noqa: E402
import regions  # noqa: E402
import scrape  # noqa: E402

MONITORING = ROOT / "deploy" / "monitoring"
PORT = 9090
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
NODE_FILE = """safe_attributes: [route, plan]
metrics: {labels: [route, plan]}
"""
LIMITS = """
signals:
  payments: {when: {route: pay}, errors: [5xx], above: 50%, min_requests: 20, window: 10s, cool_down: 30s}
  cpu: {gauge: true, ttl: 1h}
limits:
  - {name: rate, key: [user], algorithm: token_bucket, rate: 1/d, burst: 3}
  - {name: yearly, key: [user], algorithm: quota, quota: 2/year}
  - {name: trial, key: [user], algorithm: token_bucket, rate: 1/d, burst: 1, mode: shadow}
  - {name: slots, key: [job], algorithm: concurrency, slots: 5, ttl: 1h}
  - {name: loose, key: [user], algorithm: token_bucket, rate: 100/h, scope: global, cap: loose}
  - {name: strict, when: {route: backend}, algorithm: token_bucket, rate: 10/s, scope: global}
"""
SELECTOR = re.compile(r"\b(?:\w+:headroom_[\w:]+|headroom_\w+|up\b)(?:\{[^}]*\})?")


def rules():
    return [rule for group in yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]
            for rule in group["rules"]]


def dashboard_queries():
    """As Grafana would send them."""
    dashboard = json.loads((MONITORING / "grafana-dashboard.json").read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            queries.append(f"count by ({label}) ({selector})")
    values = {"__rate_interval": "1m", "job": "headroom", "region": "(eu|us)", "instance": ".+"}
    values |= {one["name"]: one["query"] for one in dashboard["templating"]["list"] if one["type"] == "textbox"}
    return [re.sub(r"\$(\w+)", lambda match: values[match[1]], query) for query in queries]


class Monitoring(case.Case):
    @classmethod
    def setUpClass(cls):
        cls.programs = programs.debian("prometheus", ["prometheus"]) / "usr" / "bin"

    def promtool(self, *arguments, text=None):
        done = subprocess.run([self.programs / "promtool", *arguments], input=text, capture_output=True, text=True,
                              check=False, cwd=MONITORING)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_the_rules_pass_their_tests(self):
        self.promtool("check", "config", "prometheus.yaml")
        self.promtool("test", "rules", "alerts_test.yaml")

    def test_each_alert_is_seen_to_fire_and_is_in_the_manual(self):
        tests = yaml.safe_load((MONITORING / "alerts_test.yaml").read_text())["tests"]
        fired = {step["alertname"] for test in tests for step in test.get("alert_rule_test", []) if step["exp_alerts"]}
        documented = set(re.findall(r"`(Headroom\w+)`", (ROOT / "docs/operate/monitoring.md").read_text()))
        alerts = {rule["alert"] for rule in rules() if "alert" in rule}
        self.assertEqual(fired, alerts)
        self.assertEqual(documented, alerts)
        for rule in rules():  # tests/lint/check_links.py checks that the page and the heading exist
            if "alert" in rule:
                self.assertRegex(rule["annotations"]["runbook"], r"^docs/operate/\S+\.md#\S+$")

    def start_prometheus(self, nodes):
        """With the shipped files, but faster: the baseline of an hour does not begin ten minutes ago."""
        folder, self.address = pathlib.Path(self.folder), f"{cluster.own_host()}:{PORT}"
        shutil.copy(credentials.ca(), folder / "ca.pem")
        (folder / "token").write_text(credentials.TOKENS["read"])
        text = re.sub(r"# (?=scheme:|tls_config:|authorization:)", "", (MONITORING / "prometheus.yaml").read_text())
        config = yaml.safe_load(text.replace("/etc/prometheus/headroom", str(folder)))
        config["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        config["scrape_configs"][0]["static_configs"] = [  # with a label of each target, as in Kubernetes
            {"targets": [f"{node.host}:{node.http_port}"], "labels": {"pod": node.name}} for node in nodes]
        (folder / "prometheus.yaml").write_text(json.dumps(config))
        (folder / "alerts.yaml").write_text((MONITORING / "alerts.yaml").read_text().replace("offset 10m", "offset 1s"))
        with open(folder / "prometheus.log", "wb") as log:
            self.prometheus = self.enterContext(subprocess.Popen(
                [self.programs / "prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=tsdb",
                 f"--web.listen-address={self.address}"], cwd=folder, env={}, stdout=log, stderr=log))
        self.addCleanup(self.prometheus.kill)
        cluster.until("Prometheus is ready", self.is_ready)

    def get(self, path):
        with OPENER.open(f"http://{self.address}{path}", timeout=cluster.ANSWER_S_MAX) as answer:
            return answer.read()

    def is_ready(self):
        self.assertIsNone(self.prometheus.poll(), pathlib.Path(self.folder, "prometheus.log").read_text())
        try:
            return bool(self.get("/-/ready"))
        except OSError:
            return False

    def series(self, query):
        try:
            answer = json.loads(self.get("/api/v1/query?" + urllib.parse.urlencode({"query": query})))
        except urllib.error.HTTPError as refusal:
            self.fail(f"{query}: {refusal.read().decode()}")
        return answer["data"]["result"]

    def has_data(self, query):
        return any(math.isfinite(float(series["value"][1])) for series in self.series(query))

    def send_traffic(self, pool):
        user = {"user": f"u{self.dice.random()}", "route": '/a"\\\n', "plan": "free"}
        requests = [user] * 4 + [{"job": "export"}] + [{"route": "backend"}] * 10
        pool.ask_all([(i % len(pool.clients), "check", {"attributes": one}) for i, one in enumerate(requests)])

    def test_every_query_has_data_from_a_real_cluster(self):
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LIMITS, ("eu", "us"), 2))
        nodes = [node for region in world.regions.values() for node in region.nodes]
        for node in nodes:
            world.write(node, more=NODE_FILE)
        self.start_prometheus(nodes)
        world.start()
        nodes[0].ask("signals.set", name="cpu", value=85)
        pool = self.pool(world.nodes("eu"))
        waiting = {*dashboard_queries(), *(selector for rule in rules() for selector in SELECTOR.findall(rule["expr"]))}
        self.assertGreater(len(waiting), 60)
        [problems] = [query for query in dashboard_queries() if "headroom_problems" in query]
        waiting.remove(problems)  # it has data only during a fault, which follows below

        def all_have_data():
            self.send_traffic(pool)
            waiting.difference_update([query for query in waiting if self.has_data(query)])
            return not waiting

        try:
            cluster.until("every query has data", all_have_data)
        except AssertionError as failure:
            self.fail("\n".join([str(failure), *waiting]))
        by_pod = [query for query in dashboard_queries() if any("pod" in one["metric"] for one in self.series(query))]
        self.assertEqual(by_pod, [])
        groups = json.loads(self.get("/api/v1/rules"))["data"]["groups"]
        self.assertEqual([rule for group in groups for rule in group["rules"] if rule["health"] == "err"], [])
        for node in nodes:
            self.promtool("check", "metrics", text=scrape.text(node))
        self.check_problems(problems, nodes)

    def check_problems(self, query: str, nodes: list[cluster.Node]) -> None:
        def rows() -> list[dict[str, str]]:
            return [series["metric"] for series in self.series(query)]

        first, last = nodes[0], nodes[-1]
        expected = [{"kind": "member_down", "region": "eu", "node": first.name,
                     "instance": f"{first.host}:{first.http_port}"},
                    {"kind": "scrape_failing", "instance": f"{last.host}:{last.http_port}"}]
        cluster.until("the board shows no problem", lambda: not rows())
        last.pause()
        cluster.until("the board shows the fault", lambda: all(row in rows() for row in expected))
        last.resume()
        cluster.until("the problems leave the board", lambda: not rows())


if __name__ == "__main__":
    case.main()
