"""The Helm chart before a real kube-apiserver, with etcd, on loopback. Nothing runs its pods: test_containers.py does.

    python3 test_chart.py BUILD [UNITTEST-ARGUMENT...]"""
import contextlib
import json
import pathlib
import secrets
import subprocess
import sys
import tempfile
import unittest

import chart
import programs

sys.path.insert(0, str(chart.ROOT / "tests" / "system" / "region"))
import cluster  # noqa: E402  its folder is known only now

ETCD = programs.conda("etcd", "3.4.16")
APISERVER = programs.conda("kubernetes-server", "1.34.3", "kube-apiserver")
KUBECTL = programs.conda("kubernetes-client", "1.34.3", "kubectl")
START_S_MAX = 180
EVERYTHING = {
    "replicas": 5, "region": "eu", "regions": {"eu": {"weight": 2}, "us": {}}, "join": ["tcp://us.example:7401"],
    "image": {"tag": 1234567}, "imagePullSecrets": [{"name": "registry"}], "secret": {"existingSecret": "shared"},
    "gossip": {"advertiseHost": "${POD_NAME}.eu.example", "direct": True,
               "services": {"count": 5, "annotations": {"example.com/hostname": "${POD_NAME}.eu.example"}}},
    "limitsFiles": {"banned.txt": " a\r\n\tb"}, "listeners": {"grpc": True, "redis": True},
    "auth": {"existingSecret": "tokens"}, "clusterTls": {"existingSecret": "nodes", "mode": "accept"},
    "authKeys": {"existingSecret": "keys", "keys": ["secret", "key-1"]}, "clientProfile": {"existingSecret": "client"},
    "tls": {"existingSecret": "server", "listeners": ["rpc", "http"], "clientAuth": True},
    "workers": "auto", "resources": {"limits": {"cpu": 2}}, "persistence": {"storageClass": "fast"}, "ipv6": True,
    "affinity": {"nodeAffinity": {}}, "nodeSelector": {"pool": "a"}, "tolerations": [{"operator": "Exists"}],
    "podAnnotations": {"a": "1"}, "podLabels": {"b": "true"}, "extraEnv": [{"name": "LEVEL", "value": "warn"}],
    "extraVolumes": [{"name": "geoip", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "geoip", "mountPath": "/geoip"}],
}
BARE = {"replicas": 1, "persistence": {"enabled": False}, "existingLimitsConfigMap": "own", "listeners": {"api": False},
        "secret": {"value": "0123456789abcdef"}, "checkBeforeUpgrade": False, "metrics": {"annotations": False},
        "podSecurityContext": {"runAsUser": None, "runAsGroup": None, "fsGroup": None}}


@contextlib.contextmanager
def running(command, log):
    with open(log, "wb") as file, subprocess.Popen(command, stdout=file, stderr=file, env={}) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def api_server(folder):
    """Yields its kubeconfig."""
    host, token = cluster.own_host(), secrets.token_hex(16)
    store = f"http://{host}:2379"
    programs.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-addext",
                  f"subjectAltName=IP:{host}", "-keyout", "key", "-out", "crt"], cwd=folder)
    (folder / "tokens").write_text(f"{token},admin,1,system:masters\n")
    (folder / "config").touch(0o600)
    (folder / "config").write_text(json.dumps({
        "clusters": [{"name": "c", "cluster": {"server": f"https://{host}:6443", "certificate-authority": "crt"}}],
        "users": [{"name": "u", "user": {"token": token}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u", "namespace": "limits"}}],
        "current-context": "x"}))
    etcd = [ETCD, f"--data-dir={folder}/etcd", f"--listen-client-urls={store}", f"--advertise-client-urls={store}",
            f"--listen-peer-urls=http://{host}:2380", f"--initial-advertise-peer-urls=http://{host}:2380",
            f"--initial-cluster=default=http://{host}:2380", "--unsafe-no-fsync"]
    server = [APISERVER, f"--etcd-servers={store}", f"--bind-address={host}", f"--advertise-address={host}",
              "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
              f"--tls-cert-file={folder}/crt", f"--tls-private-key-file={folder}/key",
              f"--token-auth-file={folder}/tokens", "--authorization-mode=RBAC", "--service-account-issuer=test",
              f"--service-account-key-file={folder}/key", f"--service-account-signing-key-file={folder}/key"]
    with running(etcd, folder / "etcd.log"), running(server, folder / "apiserver.log"):
        yield folder / "config"


class Api(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.helm = chart.Helm(cls.enterClassContext(api_server(cls.folder)))
        cluster.until("the API server is ready", lambda: cls.kubectl("get", "--raw", "/readyz").returncode == 0,
                      START_S_MAX)
        strict = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        needed = {"Namespace": {"name": "limits", "labels": strict}, "ServiceAccount": {"name": "default"}}
        for kind, metadata in needed.items():
            done = cls.kubectl("create", "-f", "-", items=[{"apiVersion": "v1", "kind": kind, "metadata": metadata}])
            assert done.returncode == 0, done.stderr

    @classmethod
    def kubectl(cls, *arguments, items=()):
        return subprocess.run([KUBECTL, "--kubeconfig", cls.folder / "config", *arguments], env={"HOME": cls.folder},
                              input="\n".join(map(json.dumps, items)), capture_output=True, text=True, check=False)

    def succeeds(self, done):
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_every_object_and_pod_is_valid_and_meets_the_restricted_standard(self):
        for release, values in ("eu", {}), ("a.b-" + "c" * 49, EVERYTHING), ("1", BARE | {"fullnameOverride": "bare"}):
            items = list(self.helm.render(release, values).values())
            spec = next(item["spec"] for item in items if item["kind"] == "StatefulSet")
            pod = json.loads(json.dumps(spec["template"])) | {"apiVersion": "v1", "kind": "Pod"}
            pod["metadata"]["name"] = "pod-0"
            for claim in spec.get("volumeClaimTemplates", []):  # as the StatefulSet controller does
                name = claim["metadata"]["name"]
                pod["spec"]["volumes"].append({"name": name, "persistentVolumeClaim": {"claimName": name}})
                items.append(claim)
            self.succeeds(self.kubectl("create", "--dry-run=server", "--validate=strict", "--warnings-as-errors",
                                       "-f", "-", items=[*items, pod]))

    def test_the_generated_secret_outlives_upgrades(self):
        def secret():
            return self.succeeds(self.kubectl("get", "secret", "eu-headroom", "-o", "jsonpath={.data.secret}"))

        self.addCleanup(self.kubectl, "delete", "all,configmap,secret,pdb", "-l", "app.kubernetes.io/instance=eu")
        self.assertIn("eu-headroom.limits.svc:7400", self.succeeds(self.helm.run("install", "eu")))
        first = secret()
        self.assertEqual(len(first), 64)
        self.succeeds(self.helm.run("upgrade", "eu", "--no-hooks", values={"replicas": 5, "listeners": {"grpc": True}}))
        self.assertEqual(secret(), first)
        other = self.helm.run("upgrade", "eu", "--no-hooks", values={"secret": {"value": "0123456789abcdef"}})
        self.assertIn("immutable", other.stderr)
        image = ("upgrade", "eu", "--no-hooks", "--set", "image.tag=2")
        self.assertIn("limits is not set", self.helm.run(*image, limits=None).stderr)
        self.succeeds(self.helm.run("upgrade", "eu", "--no-hooks"))
        self.succeeds(self.helm.run(*image, "--reset-then-reuse-values", limits=None))
        self.assertEqual(secret(), first)


class Values(unittest.TestCase):
    helm = chart.Helm()

    def test_the_chart_passes_the_lint(self):
        done = self.helm.run("lint", "--strict", values=EVERYTHING)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_files_and_names_arrive_unchanged(self):
        objects = self.helm.render("eu", EVERYTHING | {"limits": "# {{ x }} <é>\nlimits: []"})
        self.assertEqual(objects["ConfigMap", "eu-headroom-limits"]["data"],
                         {"limits.yaml": "# {{ x }} <é>\nlimits: []", "banned.txt": " a\r\n\tb"})
        self.assertEqual(objects["Service", "eu-headroom-4-gossip"]["metadata"]["annotations"],
                         {"example.com/hostname": "eu-headroom-4.eu.example"})
        container = objects["StatefulSet", "eu-headroom"]["spec"]["template"]["spec"]["containers"][0]
        self.assertEqual(container["image"], "headroom:1234567")

    def test_only_scaling_to_or_from_one_pod_restarts_pods(self):
        one, two, five = (self.helm.render("eu", {"replicas": count})["StatefulSet", "eu-headroom"]["spec"]["template"]
                          for count in (1, 2, 5))
        self.assertNotEqual(one, two)
        self.assertEqual(two, five)

    def test_the_pod_monitor_selects_the_pods_and_sends_the_token(self):
        metrics = {"podMonitor": {"enabled": True, "tokenSecret": "t"}}
        objects = self.helm.render("eu", EVERYTHING | {"metrics": metrics})
        monitor = objects["PodMonitor", "eu-headroom"]["spec"]
        self.assertEqual(monitor["selector"], objects["StatefulSet", "eu-headroom"]["spec"]["selector"])
        self.assertEqual(monitor["podMetricsEndpoints"], [
            {"port": "http", "scheme": "https", "interval": "15s",
             "authorization": {"credentials": {"name": "t", "key": "token"}}}])

    def test_values_that_are_reused_from_an_earlier_chart_give_the_same_objects(self):
        values = {"secret": {"value": "0123456789abcdef"}, "clusterTls": {"existingSecret": "nodes"}}
        earlier = values | {"authKeys": None, "clientProfile": None, "gossip": {"direct": None},
                            "clusterTls": {"existingSecret": "nodes", "mode": None}}
        self.assertEqual(self.helm.render("eu", earlier), self.helm.render("eu", values))

    def test_direct_gossip_is_in_the_node_file_only_if_asked_for(self):
        for values, is_direct in (EVERYTHING, True), (BARE, False):
            files = [item["data"] for (kind, _), item in self.helm.render("eu", values).items() if kind == "ConfigMap"]
            self.assertEqual("direct_gossip: true" in str(files), is_direct)

    def test_limits_have_no_default(self):
        done = self.helm.run("template", "eu", "--is-upgrade", "--set", "image.tag=2", limits=None)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("limits is not set", done.stderr)
        done = self.helm.run("template", "eu", values={"existingLimitsConfigMap": "own"}, limits=None)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_mistakes_are_named(self):
        for values, text in [
                ({"replicaCount": 3}, "replicaCount"), ({"region": "EU"}, "region"), ({"limits": {"a": 1}}, "limits"),
                ({"secret": {"value": "short"}}, "secret"), ({"regions": {"us": {}}}, "must include this release's"),
                ({"join": ["tcp://us:7401"]}, "join needs regions"), ({"workers": "auto"}, "resources.limits.cpu"),
                ({"regions": {"local": {}, "us": {}}}, "all regions share one secret"),
                ({"gossip": {"advertiseHost": "eu.example"}}, "must differ between pods"),
                (EVERYTHING | {"replicas": 6}, "every pod needs a Service"),
                (EVERYTHING | {"metrics": {"podMonitor": {"enabled": True}}}, "needs a token")]:
            done = self.helm.run("template", "eu", values=values)
            self.assertNotEqual(done.returncode, 0, values)
            self.assertIn(text, done.stderr)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
