"""Real nodes, started from what the Helm chart, the Compose file and the Dockerfile say (containers.py, kubelet.py).

    python3 test_containers.py BUILD [UNITTEST-ARGUMENT...]"""
import hashlib
import json
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import unittest

import chart
import containers
import kubelet
import programs
import yaml
from containers import cluster

BUILD = sys.argv[1]
HELM = chart.Helm()
COMPOSE = programs.conda("docker-compose", "5.5.1")
KUBECTL = programs.conda("kubernetes-client", "1.34.3", "kubectl")
DOCKERFILE = (chart.ROOT / "Dockerfile").read_text(encoding="utf-8")
IMAGE_USER = [int(number) for number in re.search(r"^USER (\d+):(\d+)$", DOCKERFILE, re.MULTILINE).group(1, 2, 2)]
IMAGE_COMMAND = json.loads(re.search(r"^CMD (.*)$", DOCKERFILE, re.MULTILINE).group(1))
USERS = [f"user-{i}" for i in range(200)]
QUICK = {"shutdownDelaySeconds": 0,
         "nodeFile": {"cluster": {"call_deadline": cluster.COUNTING_DEADLINE}, "memory": {"counters": "20k"}}}


def limits(amount, more=""):
    return f"limits:\n  - {{name: q, key: [user], algorithm: token_bucket, rate: {amount}/365d}}\n{more}"


def ask_for_all(node, **params):
    client = node.client()
    answers = client.ask_all([("check", {"attributes": {"user": user}, **params}) for user in USERS])
    client.close()
    assert all(isinstance(answer, dict) and "degraded" not in answer for answer in answers), answers
    return {answer["limits"][0]["remaining"] for answer in answers}


def remaining(node):
    return ask_for_all(node, peek=True)


def until_logged(nodes, text):
    cluster.until(f"all log {text}", lambda: all(text in node.read_log() for node in nodes))


def until_ready(pods):
    cluster.until("the pods are ready", lambda: all(pod.is_ready() for pod in pods))


def certificate(folder):
    """As cert-manager stores a self-signed one."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=headroom", "-addext", "subjectAltName=DNS:headroom,DNS:eu-headroom.limits.svc",
                    "-keyout", "key", "-out", "crt"], cwd=folder, check=True, capture_output=True)
    crt, key = (pathlib.Path(folder, name).read_bytes() for name in ("crt", "key"))
    return {"ca.crt": crt, "tls.crt": crt, "tls.key": key}


def tokens(**roles):
    lines = (f"{role} {role} {hashlib.sha256(token.encode()).hexdigest()}\n" for role, token in roles.items())
    return kubelet.secret("tokens", {"tokens": "".join(lines).encode()})


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.image = containers.Image(BUILD, self.folder)


class Chart(Case):
    def install(self, name, values):
        release = kubelet.Release(HELM, self.image, name, QUICK | values)
        self.addCleanup(release.kill)
        return release

    def test_a_region_starts_rolls_scales_and_stops_without_losing_a_count(self):
        eu = self.install("eu", {"limits": limits(100)})
        eu.create(0, 1, 2)
        cluster.until("the pods have started", lambda: all(pod.passes("startupProbe") for pod in eu.running()))
        self.image.publish(eu.records()[:1])
        until_ready(eu.running())
        containers.settle(eu.running())
        self.assertEqual(ask_for_all(eu.pods[0]), {99})

        for ordinal in 2, 1, 0:  # DNS is one step behind
            self.image.publish(eu.records())
            containers.stop([eu.pods[ordinal]])
            eu.create(ordinal)
            until_ready([eu.pods[ordinal]])
            containers.settle(eu.running())
            self.assertEqual(ask_for_all(eu.pods[ordinal]), {96 + ordinal})

        template = eu.template()
        eu.upgrade({"replicas": 7, "limits": limits(200)})
        self.assertEqual(eu.template(), template, "neither change restarts a pod")
        self.assertEqual(eu.check()[0], 0)
        until_logged(eu.running(), "event=reloaded")
        eu.create(3, 4, 5, 6)
        self.image.publish(eu.records())
        containers.settle(eu.running())
        self.assertEqual(ask_for_all(eu.pods[6]), {195})
        eu.upgrade({"replicas": 3})
        containers.stop([eu.pods[ordinal] for ordinal in (3, 4, 5, 6)])
        containers.settle(eu.running())
        self.assertEqual(ask_for_all(eu.pods[0]), {194})

        eu.upgrade({"limits": limits("many")})
        status, log = eu.check()
        self.assertEqual(status, 2)
        self.assertIn("/etc/headroom/limits/limits.yaml:2:", log)
        until_logged(eu.running(), "event=reload_refused")
        self.assertEqual(remaining(eu.pods[1]), {194})

        containers.stop(eu.running())
        eu.upgrade({"limits": limits(200)})
        eu.create(0, 1, 2)
        self.image.publish(eu.records())
        until_ready(eu.running())
        containers.settle(eu.running())
        self.assertEqual(remaining(eu.pods[2]), {194})

    def test_pods_with_direct_gossip_need_no_load_balancer(self):
        eu = self.install("eu", {"limits": limits(100),
                                 "gossip": {"advertiseHost": "${POD_NAME}.eu.example", "direct": True}})
        eu.create(0, 1, 2)
        self.image.publish(eu.records())  # without those names
        until_ready(eu.running())
        containers.settle(eu.running())
        self.assertEqual(ask_for_all(eu.pods[0]), {99})
        containers.stop([eu.pods[2]])
        eu.create(2)  # with another IP address
        self.image.publish(eu.records())
        until_ready(eu.running())
        containers.settle(eu.running())
        self.assertEqual(ask_for_all(eu.pods[2]), {98})
        stored = eu.pods[0].ask("limits.put", name="late", key="org", rate="1/s")
        cluster.until("gossip has brought the limit to all",
                      lambda: all(stored in pod.ask("limits.list") for pod in eu.running()), 20)

    def test_two_regions_join_over_tls_and_rotate_their_secrets(self):
        cap = "  - {name: cap, key: [org], algorithm: token_bucket, rate: 90/365d, scope: global, cap: loose}\n"
        shared = {"regions": {"eu": {"weight": 2}, "us": {"weight": 1}}, "limits": limits(100, cap), "ipv6": True,
                  "secret": {"existingSecret": "shared"}, "auth": {"existingSecret": "tokens"},
                  "listeners": {"grpc": True, "redis": True}, "clusterTls": {"existingSecret": "nodes"},
                  "tls": {"existingSecret": "server", "listeners": ["rpc", "api", "grpc", "redis", "http"]}}
        eu = self.install("eu", shared | {"region": "eu", "replicas": 2,
                                          "authKeys": {"existingSecret": "keys", "keys": ["key-1", "secret"]},
                                          "join": ["tcp://us-headroom-0.us.example:7401"]})
        us = self.install("us", shared | {"region": "us", "gossip": {"advertiseHost": "${POD_NAME}.us.example"},
                                          "authKeys": {"existingSecret": "keys", "keys": ["key-1"]},
                                          "clusterTls": {"existingSecret": "nodes", "mode": "prefer"},
                                          "persistence": {"enabled": False}, "workers": 2, "replicas": 1})
        server = certificate(self.folder)
        secrets = (kubelet.secret("shared", {"secret": b"0123456789abcdef"}) | kubelet.secret("server", server) |
                   kubelet.secret("keys", {"key-1": b"fedcba9876543210"}) |
                   kubelet.secret("nodes", certificate(self.folder)) | tokens(admin="first", read="scraper"))
        for release in eu, us:
            release.objects |= secrets
            release.tls, release.token = ssl.create_default_context(cadata=server["ca.crt"].decode()), "first"
            release.create(*range(release.values["replicas"]))
        pods = eu.running() + us.running()
        self.image.publish(eu.records() + us.records() + [(f"{pod.name}.us.example", pod.host) for pod in us.running()])
        until_ready(pods)
        for pod in pods:
            cluster.until("all have met", lambda pod=pod: [*cluster.Cluster.states(pod).values()] == ["alive"] * 3)
        containers.settle(eu.running())
        containers.settle(us.running())

        def left_in_us():
            return us.pods[0].ask("check", attributes={"org": "acme"}, peek=True)["limits"][0]["remaining"]

        cluster.until("us has all of the cap", lambda: left_in_us() == 90)
        answer = eu.pods[1].ask("check", attributes={"org": "acme"}, cost=30)
        self.assertEqual((answer["allowed"], answer.get("degraded")), (True, None))
        cluster.until("us knows what eu has spent", lambda: left_in_us() == 60)

        pod = eu.pods[0]
        port = int(eu.template()["metadata"]["annotations"]["prometheus.io/port"])
        self.assertEqual([pod.get(port, "/metrics", True, token) for token in (None, "scraper")], [401, 200])
        server = certificate(self.folder)
        eu.objects |= kubelet.secret("server", server) | tokens(read="second")
        pod.sync_volumes()
        pod.tls = ssl.create_default_context(cadata=server["ca.crt"].decode())
        cluster.until("both are renewed", lambda: pod.get(port, "/metrics", True, "second") == 200)
        self.assertEqual(pod.get(port, "/metrics", True, "scraper"), 401)

    def test_the_manual_s_commands_work_with_tokens_and_tls(self):
        page = (chart.ROOT / "docs/operate/kubernetes.md").read_text(encoding="utf-8")
        creation, commands = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
        eu = self.install("eu", yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1]))
        self.assertIn(("Secret", "eu-headroom"), eu.objects)  # the generated secret stays in use
        server = certificate(self.folder)
        (self.folder / "ca.pem").write_bytes(server["ca.crt"])
        dry_run = f'kubectl() {{ {KUBECTL} "$@" --dry-run=client -o yaml; echo ---; }}\n'
        created = programs.run(["sh", "-ec", dry_run + creation], cwd=self.folder,
                               env={"PATH": f"{self.image.build}:/usr/bin", "HOME": str(self.folder)})
        eu.objects |= {("Secret", one["metadata"]["name"]): one for one in yaml.safe_load_all(created) if one}
        eu.objects |= kubelet.secret("headroom-server", server) | kubelet.secret("headroom-nodes", server)
        eu.tls = ssl.create_default_context(cadata=server["ca.crt"].decode())
        eu.token = (self.folder / "token").read_text().strip()
        eu.create(0, 1, 2)
        self.image.publish([*eu.records(), ("eu-headroom.limits.svc", eu.pods[0].host)])
        until_ready(eu.running())
        containers.settle(eu.running())

        eu.pods[2].kill()
        members, forget = (line.removeprefix("kubectl -n limits exec eu-headroom-0 -- ").split()
                           for line in commands.splitlines())
        pod = eu.pods[0]
        self.assertEqual(pod.execute(members).stderr, "")
        cluster.until("it is dead", lambda: re.search(r"eu-headroom-2 .* dead", pod.execute(members).stdout))
        done = pod.execute(forget)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_secret_with_the_default_mode_is_refused_with_the_remedy(self):
        eu = self.install("eu", {})
        for volume in eu.template()["spec"]["volumes"]:
            volume.get("secret", {}).pop("defaultMode", None)
        eu.create(0)
        self.assertEqual(eu.pods[0].wait(), 2)
        self.assertIn("defaultMode: 0440", eu.pods[0].read_log())


class Docker(Case):
    def start(self, name, command, environment, mounts):
        container = containers.Container(self.image, name)
        self.addCleanup(container.kill)
        return container.start(command, environment, mounts, IMAGE_USER)

    def volume(self, name):
        """A new one belongs to the owner of the image's folder."""
        subprocess.run(["install", "-d", f"-o{IMAGE_USER[0]}", "-m0750", self.folder / name], check=True)
        return self.folder / name

    def start_service(self, name, service):
        mounts = [(one["source"] if one["type"] == "bind" else self.volume(one["source"]), one["target"],
                   one.get("read_only")) for one in service["volumes"]]
        command = ["env", "-C", service.get("working_dir", "/"), *(service.get("command") or IMAGE_COMMAND)]
        return self.start(name, command, service.get("environment", {}), mounts)

    def test_the_image_runs_on_its_defaults_and_reports_its_health(self):
        files = chart.ROOT / "deploy" / "docker"
        node = self.start("headroom", IMAGE_COMMAND, {},
                          [(files / "etc", "/etc/headroom", True), (self.volume("data"), "/var/lib/headroom", False)])
        probe = ["nsenter", f"--net=/run/netns/{node.namespace}", self.image.build / "headroom-ready"]
        cluster.until("it is healthy", lambda: subprocess.run(probe, capture_output=True, check=False).returncode == 0)
        self.assertTrue(node.ask("throttle", key="k", rate="1/h")["allowed"])
        self.assertEqual(subprocess.run([*probe, "7409"], capture_output=True, check=False).returncode, 1)
        containers.stop([node])

    def test_the_compose_file_gives_a_region(self):
        file = chart.ROOT / "deploy" / "compose" / "compose.yaml"
        services = json.loads(programs.run([COMPOSE, "-f", file, "config", "--format", "json"], env={}))["services"]
        self.assertEqual(self.start_service("secret", services.pop("secret")).wait(), 0)
        nodes = [self.start_service(name, service) for name, service in services.items()]
        self.image.publish([(node.name, node.host) for node in nodes])
        containers.settle(nodes)
        self.assertEqual(len(nodes), 3)
        self.assertEqual(nodes[0].ask("limits.list")[0]["name"], "per-key")


if __name__ == "__main__":
    containers.enter_namespaces()
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
