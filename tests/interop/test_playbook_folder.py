"""What the playbook makes of a folder of `headroom init`, before it changes a machine. test_playbook.py has the rest.

    python3 test_playbook_folder.py BUILD"""
import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import random
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "deploy/ansible/collections"))
sys.modules["ansible.module_utils.basic"] = mock.Mock()  # this Python may lack Ansible, which only main() needs
from ansible_collections.headroom.cluster.plugins.module_utils import region
from ansible_collections.headroom.cluster.plugins.module_utils.common import Failure, run
from ansible_collections.headroom.cluster.plugins.modules import node as steps
from ansible_collections.headroom.cluster.plugins.plugin_utils import folder, membership, node_file, plan, risks

os.environ["PATH"] = f"{pathlib.Path(sys.argv[1]).resolve()}:{os.environ['PATH']}"
os.environ["RES_OPTIONS"] = "attempts:0"  # init and config check look names up; glibc then asks no DNS server
MACHINES = {"eu-1": "a", "eu-2": "b", "us-1": "c"}


class Case(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        subprocess.run(["headroom", "init", "prod", "eu=a,b", "us=c"], check=True, stdout=subprocess.DEVNULL)

    def put(self, name, text):
        pathlib.Path("prod", name).write_bytes(text if isinstance(text, bytes) else text.encode())

    def check(self, machines=MACHINES, **variables):
        """Returns what eu-1 is to get."""
        return folder.check(pathlib.Path("prod"), machines, variables, lambda path: path)[0][0]

    def refuses(self, reason, machines=MACHINES):
        with self.assertRaisesRegex(Failure, reason):
            self.check(machines)


class Folder(Case):
    def test_an_added_region_with_a_weight_does_not_start_alone(self):
        subprocess.run(["headroom", "init", "prod", "--add", "ap=d"], check=True, stdout=subprocess.DEVNULL)
        self.put("shared/node.yaml", "regions: {eu: {weight: 1}, us: {weight: 1}, ap: {weight: 1}}")
        nodes = folder.check(pathlib.Path("prod"), MACHINES | {"ap-1": "d"}, {}, lambda path: path)[0]
        self.assertIn("leaves out", membership.find_skipped_step(nodes, [plan.Plan("ap-1", "ap", "start")])[0])
        self.assertEqual(membership.find_skipped_step(nodes, [plan.Plan("us-1", "us", "start")]), [])

    def test_without_shared_settings_a_node_gets_its_own_file(self):
        for text in "", "# nothing\n", "---\n", "{}":
            self.put("shared/node.yaml", text)
            self.assertEqual(self.check().node_file, pathlib.Path("prod/nodes/eu-1/node.yaml").read_text())

    def test_a_folder_without_shared_gives_each_node_its_own_files(self):
        shutil.rmtree("prod/shared")
        shutil.rmtree("prod/.originals")
        self.put("nodes/eu-1/limits.yaml", "limits: []")
        self.assertEqual(self.check().sources["limits.yaml"], "prod/nodes/eu-1/limits.yaml")

    def test_shared_keys_are_merged_however_they_are_written(self):
        own = self.check().settings()
        merged = own | {"node": own["node"] | {"host": "010", "workers": "${WORKERS}"},
                        "api": {"attributes": {"no": "X-On", "ip": None}},
                        "regions": {"eu": {"weight": "2"}, "us": {}}}
        block = ("node:\n  host: 010\n  workers: ${WORKERS}\napi:\n  attributes:\n    no: X-On  # a comment\n    ip:\n"
                 "regions:\n  eu: {weight: 2}\n  us: {}\n")
        for text in (block, "\ufeff---\r\n" + block.replace("\n", "\r\n"),
                     "node: {<<: {host: '010'}, workers: ${WORKERS}}\napi: {attributes: {\"no\": X-On, ip: ~}}\n"
                     "regions: {eu: {weight: 2}, us: {}}"):
            with self.subTest(text=text):
                self.put("shared/node.yaml", text)
                self.assertEqual(self.check(WORKERS="2").settings(), merged)
        self.refuses("WORKERS is not set")

    def test_a_region_can_be_removed(self):
        shutil.rmtree("prod/nodes/us-1")
        self.put("shared/node.yaml", "regions: {eu: {weight: 1}}")
        self.assertEqual(self.check({"eu-1": "a", "eu-2": "b"}).settings()["regions"], {"eu": {"weight": "1"}})

    def test_a_mistake_in_the_settings_is_named_with_its_file(self):
        for text, reason in [
            ("memory: {conters: 2M}", r"conters.*prod/shared/node.yaml or prod/nodes/eu-1/node.yaml, at `conters: 2M`"),
            ("api: {}\napi: {}", r'"api" is given twice \(prod/shared/node.yaml:2:1\)'),
            ("api:\n\tmax_delay: 1s", r"invalid YAML.*\(prod/shared/node.yaml:2:1\)"),
            ("- api", "expected keys of a node file"),
            ("api: &a {b: *a}", "nested too deeply"),
            ("api: {}".encode("utf-16"), "not UTF-8"),
            ("node: {name: eu-1}", "node.name belongs to one node"),
            ("limits: /etc/headroom/limits.yaml", "without /etc/headroom/"),
            ("cluster: {auth_key_files: [secret, key-1]}", "key-1 is neither in prod/shared nor in the node's folder"),
        ]:
            with self.subTest(text=text):
                self.put("shared/node.yaml", text)
                self.refuses(reason)

    def test_a_token_that_is_pasted_into_the_tokens_file_is_not_printed(self):
        token = pathlib.Path("prod/clients/eu/check/token").read_text().strip()
        for line in token, f"check {token}", f"check edge {token}":
            self.put("shared/tokens", f"{pathlib.Path('prod/.originals/tokens').read_text()}{line}\n")
            with self.assertRaisesRegex(Failure, "prod/shared/tokens") as refusal:
                self.check()
            self.assertNotIn(token, str(refusal.exception))

    def test_an_edit_of_a_nodes_copy_is_not_ignored(self):
        self.put("shared/limits.yaml", "limits: []")
        self.assertEqual(self.check().sources["limits.yaml"], "prod/shared/limits.yaml")
        self.put("nodes/us-1/tokens", "")
        self.refuses("prod/nodes/us-1/tokens differs from prod/shared/tokens")
        os.remove("prod/nodes/us-1/tokens")
        self.assertEqual(self.check().sources["tokens"], "prod/shared/tokens")

    def test_a_missing_shared_file_does_not_bring_back_the_first_one(self):
        for name in "tokens", "limits.yaml":
            os.rename(f"prod/shared/{name}", f"prod/shared/{name}.old")
            self.refuses(f"prod/shared/{name} is missing")
            os.remove(f"prod/.originals/{name}")
            self.assertEqual(self.check().sources[name], f"prod/nodes/eu-1/{name}")

    def test_the_admin_token_must_stay(self):
        self.put("shared/tokens", pathlib.Path("prod/shared/tokens").read_text().replace("admin ", "read "))
        self.refuses("prod/nodes/eu-1/client/token is no admin token")

    def test_a_certificate_needs_its_ca_which_may_be_one_of_two(self):
        subprocess.run(["headroom", "init", "next", "eu=a"], check=True, stdout=subprocess.DEVNULL)
        old, new = (pathlib.Path(name, "ca/ca.pem").read_text() for name in ("prod", "next"))
        for name in "node.pem", "node.key":
            shutil.copy(f"next/nodes/eu-1/{name}", "prod/nodes/eu-1")
        self.refuses("not signed by cluster.tls.ca.*prod/nodes/eu-1")
        for trusted in old + new, new:
            self.put("nodes/eu-1/ca.pem", trusted)
            self.check()

    def test_the_inventory_must_fit(self):
        self.refuses("us-1 has a folder in prod/nodes, but is not in the inventory", {"eu-1": "a", "eu-2": "b"})
        self.refuses("eu-3 is in the inventory, but has no folder", MACHINES | {"eu-3": "d"})
        self.refuses("eu-1 and us-1 are both on a", MACHINES | {"us-1": "a"})

    def test_only_a_nodes_files_go_to_its_machine(self):
        for name in "shared/.limits.yaml.swp", "shared/tokens~":
            self.put(name, "")
        self.assertEqual(sorted(self.check().digests), ["ca.pem", "client/ca.pem", "client/nodes", "client/token",
                                                        "limits.yaml", "node.key", "node.pem", "node.yaml", "secret",
                                                        "tokens"])


class Plan(Case):
    def setUp(self):
        super().setUp()
        self.run_with("")

    def run_with(self, settings):
        self.put("shared/node.yaml", settings)
        before = self.check()
        self.machine = plan.Machine(version="1", package="", digests=before.digests, own_files=list(before.digests),
                                    node_file=before.node_file, has_store=True, is_ready=True, is_enabled=True,
                                    is_reloaded=True, is_restarting=False, runs_replaced_program=False)

    def plan(self, **machine):
        return plan.make_plan(self.check(), dataclasses.replace(self.machine, **machine))

    def test_a_package_that_was_installed_by_hand_needs_a_restart(self):
        idle = plan.Plan("eu-1", "eu", old_weights={"eu": "1", "us": "1"})
        self.assertEqual(self.plan(), idle)
        self.assertEqual(self.plan(runs_replaced_program=True), dataclasses.replace(idle, action="restart"))

    def test_another_secret_is_refused_while_the_node_runs(self):
        self.put("nodes/eu-1/secret", "another secret of enough bytes")
        with self.assertRaisesRegex(Failure, "another secret"):
            self.plan()
        self.assertTrue(self.plan(is_ready=False).risks)

    def test_an_empty_data_folder_restarts_counts_that_no_other_node_takes_over(self):
        self.put("shared/node.yaml", "node: {data: /var/lib/headroom/new}")
        self.assertFalse(self.plan(has_store=False).risks)
        self.assertTrue(self.plan(has_store=False, is_ready=False).risks)
        self.assertFalse(self.plan(is_ready=False).risks, "the store was moved")
        only_node = dataclasses.replace(self.check(), peers={"eu-1": "a:7400"})
        self.assertTrue(plan.make_plan(only_node, dataclasses.replace(self.machine, has_store=False)).risks)

    def test_settings_that_need_consent(self):
        for old, new, risk in [
            ("memory: {counters: 2M}", "memory: {counters: 2k}", "memory.counters goes from 2M to 2k"),
            ("memory: {counters: 2M}", "", "memory.counters goes from 2M to 1M"),
            ("", "memory: {leases: 63_999}", "memory.leases"),
            ("", "memory: {reserved: 100k}", "memory.reserved goes from 1M"),
            ("", "memory: {counters: '${UNSET_SIZE:-2k}'}", "memory.counters"),
            ("memory: {counters: 2k}", "", "^$"),
            ("memory: {counters: 1500k}", "memory: {counters: 1.5M}", "^$"),
            ("api: {attributes: {user: X-U}}", "api: {attributes: {usr: X-U}}", "loses user"),
            ("api: {attributes: {user: X-U}}", "", "loses user"),
            ("api: {attributes: {user: X-U}}", "api: {attributes: {user: X-V}}", "reads user in another way"),
            ("", "api: {attributes: {ip: null}}", "loses ip"),
            ("api: {attributes: {ip: null}}", "api: {attributes: {user: X-U}}", "^$"),
        ]:
            with self.subTest(old=old, new=new):
                self.run_with(old)
                self.assertEqual(self.plan().risks, [])
                self.put("shared/node.yaml", new)
                self.assertRegex("".join(self.plan().risks), risk)
                self.assertEqual(self.plan(is_ready=False, has_store=False).risks, [], "it has never run")

    def test_the_playbook_knows_the_default_size_of_each_pool(self):
        reference = pathlib.Path(sys.path[0], "../../../docs/reference/node-file.md").read_text()
        self.assertEqual(reference.count("\n| `memory.", 0, reference.index("| `storage.")), len(risks.POOL_DEFAULTS))
        for pool, size in risks.POOL_DEFAULTS.items():
            self.assertRegex(reference, rf"\| `memory.{pool}` \|[^|]* `{size}` \|")

    def test_envoy_files_need_consent_unless_they_are_only_added(self):
        text = "domain: a\ndescriptors: [{key: org, rate_limit: {unit: day, requests_per_unit: 1}}]\n"
        os.mkdir("prod/shared/envoy")
        self.put("shared/envoy/a.yaml", text)
        self.run_with("envoy: {config: envoy/}")
        self.put("shared/node.yaml", "")
        self.assertIn("envoy/a.yaml", self.plan().risks[0])
        self.put("shared/node.yaml", "envoy: {config: envoy/}")
        self.put("shared/envoy/b.yaml", text.replace("domain: a", "domain: b"))
        self.assertEqual(self.plan().risks, [])
        self.put("shared/envoy/a.yaml", text.replace("org", "ogr"))
        self.assertIn("envoy/a.yaml", self.plan().risks[0])
        os.remove("prod/shared/envoy/a.yaml")
        self.assertIn("envoy/a.yaml", self.plan().risks[0])

    def test_another_limits_file_or_none_is_noticed(self):
        shutil.copy("prod/shared/limits.yaml", "prod/shared/v2.yaml")
        self.put("shared/node.yaml", "limits: v2.yaml")
        self.assertFalse(self.plan().switches_limits)
        self.put("shared/v2.yaml", "limits: []")
        self.assertTrue(self.plan().switches_limits)
        self.put("shared/node.yaml", "")
        self.put("nodes/eu-1/node.yaml", self.machine.node_file.replace("limits: limits.yaml", ""))
        self.assertIn("no limits file", self.plan().risks[0])

    def test_another_cluster_name_is_refused_while_the_node_runs(self):
        self.put("nodes/eu-1/node.yaml", self.machine.node_file.replace("name: headroom", ""))
        self.assertEqual(self.plan().action, "restart")
        self.put("shared/node.yaml", "cluster: {name: other}")
        with self.assertRaisesRegex(Failure, "cluster.name changes from headroom to other"):
            self.plan()
        self.assertEqual(self.plan(is_ready=False).action, "start")

    def test_another_nodes_machine_is_refused(self):
        with self.assertRaisesRegex(Failure, "The machine has the node eu-2"):
            self.plan(node_file=node_file.dump({"node": {"name": "eu-2"}}))

    def test_a_new_machine_needs_a_package(self):
        with self.assertRaisesRegex(Failure, "Copy its package"):
            self.plan(version="", node_file="", is_ready=False, has_store=False)


class Membership(unittest.TestCase):
    """The rules alone. A region has one node, which is named after it."""

    @staticmethod
    def machine(region: str, weights: str, action: str = "", **view: object) -> plan.Plan:
        old = node_file.weights(node_file.parse(f"regions: {weights}", region)) if weights else {}
        view = {"running": ["eu"], "regions": ["eu", "us"], "lost_regions": [], "is_adopted": True} | view
        return plan.Plan(region, region, action, old_weights=old, view=None if action else view)

    def test_only_a_skipped_step_is_refused(self) -> None:
        one, zero, two = "{eu: {}}", "{eu: {}, us: {weight: 0}}", "{eu: {weight: 1}, us: {weight: 1}}"
        machine, new = self.machine, self.machine("us", "", "start")
        for files, plans, reason in [
            ({"eu": two, "us": "{us: {}, eu: {}}"}, [new], "^$"),
            ({"eu": one, "us": zero}, [machine("eu", one), new], "differ in `regions`"),
            ({"eu": two, "us": two}, [machine("eu", one), new], "is new to eu"),
            ({"eu": zero, "us": zero}, [new], "leaves out: eu"),
            ({"eu": zero, "us": zero}, [machine("eu", one), new], "^$"),
            ({"eu": two, "us": two}, [machine("eu", zero), machine("eu", one, "start")], "^$"),
            ({"eu": two}, [machine("eu", two)], "no node in the folder"),
            ({"eu": one}, [machine("eu", two)], "still has a weight"),
            ({"eu": one}, [machine("eu", two, "start")], "still has a weight"),
            ({"eu": one}, [machine("eu", two, lost_regions=["us"])], "^$"),
            ({"eu": one}, [machine("eu", zero, is_adopted=False)], "do not have its share yet"),
            ({"eu": one}, [machine("eu", zero, is_adopted=False, regions=["eu"])], "^$"),
            ({"eu": one}, [machine("eu", zero, is_adopted=False), machine("eu", one)], "^$"),
            ({"eu": one}, [machine("eu", zero, running=["eu", "us"])], "not in the folder: us"),
            ({"eu": one}, [machine("eu", zero)], "^$"),
        ]:
            with self.subTest(files=files, plans=plans):
                nodes = [plan.Wanted(name, name, {}, f"regions: {text}", {}, {}, "", "", "")
                         for name, text in files.items()]
                self.assertRegex(" ".join(membership.find_skipped_step(nodes, plans)), reason)


class Limits(unittest.TestCase):
    """The machine's module compares a limits file with a running node's, in the Python that has Ansible."""

    COMPARE = """
import json, pathlib, sys
from ansible_collections.headroom.cluster.plugins.modules import node
node.ETC = pathlib.Path("prod/nodes/eu-1")
peers = {"eu-1": (node.ETC / "client/nodes").read_text().strip()}
job = node.Job("eu-1", "eu", peers, "data", "limits.yaml", "tokens", [], 1, **json.loads(sys.argv[1]))
try:
    print(json.dumps(node.compare_limits(job, pathlib.Path("new"))))
except node.Failure as failure:
    print(json.dumps({"refusal": str(failure)}))
"""
    OLD = "limits:\n- {name: plan, key: [api_key], quota: 9/day, overrides: [{when: {api_key: key-1}, scale: 200%}]}\n"

    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        host = "127.{}.{}.1:17400".format(*random.SystemRandom().sample(range(1, 255), 2))
        subprocess.run(["headroom", "init", "prod", f"eu={host}", "--data", "data"], check=True,
                       stdout=subprocess.DEVNULL)
        pathlib.Path("prod/nodes/eu-1/limits.yaml").write_text(self.OLD)
        os.mkdir("new")
        node = subprocess.Popen(["headroomd", "--config", "prod/nodes/eu-1/node.yaml"])
        self.addCleanup(node.wait)
        self.addCleanup(node.kill)
        end = time.monotonic() + 60
        while subprocess.run(["headroom", "check", "--profile", "prod/clients/eu/check", "a=b"], capture_output=True,
                             check=False).returncode != 0:
            self.assertTrue(node.poll() is None and time.monotonic() < end, "the node does not start")
            time.sleep(0.2)

    def compare(self, limits, **job):
        pathlib.Path("new/limits.yaml").write_text(limits)
        return json.loads(subprocess.check_output(["/usr/bin/python3", "-B", "-c", self.COMPARE, json.dumps(job)],
                                                  env=os.environ | {"PYTHONPATH": sys.path[0]}))

    def test_a_node_resumes_with_the_limits_that_the_others_have(self):
        job = {"action": "resume", "with_reload": ["limits.yaml"]}
        self.assertEqual(self.compare(self.OLD, **job)["with_restart"], ["limits.yaml"])
        self.assertNotIn("with_restart", self.compare(self.OLD.replace("9/day", "8/day"), **job))

    def test_conditions_are_shown_without_the_values_that_may_be_secret(self):
        new = self.OLD.replace("key-1", """'a"}key-2'""").replace("9/day", "8/day").replace("200%", "300%")
        new += "- {name: one, rate: 1/s, when: {api_key: {not: key-3}, b: key-5}}\n- {name: all, quota: 5/day}\n"
        self.assertEqual(self.compare(new, with_reload=["limits.yaml"])["limits"], [
            "~ plan: counts carry over (counters on this node: 0)",
            "    quota: 9/day -> 8/day",
            '    overrides: [{when: {api_key: <hidden 1>}, scale: "200%"}] -> '
            '[{when: {api_key: <hidden 2>}, scale: "300%"}]',
            "+ one: added as {name: one, when: {api_key: {not: <hidden 3>}, b: <hidden 4>}, "
            "algorithm: token_bucket, rate: 1/s, burst: 1}",
            "+ all: added as {name: all, algorithm: quota, quota: 5/day}"])
        condition = '{api_key: [%s, %s], in: %s, org: acme, path: "/v1/*", plan: {not: free}, size: {above: 5}}'
        new = self.OLD.replace("quota:", "when: " + condition % ("key-4", "'plan: x'", "key-4") + ", quota:")
        self.assertIn("    when: (not set) -> " + condition % ("<hidden 1>", "<hidden 2>", "<hidden 1>"),
                      self.compare(new, with_reload=["limits.yaml"], safe_attributes=["org"])["limits"])

    def test_a_node_does_not_restart_into_limits_that_it_has_not_loaded(self):
        """An interrupted run leaves such a file behind."""
        new = self.OLD + "- {name: all, quota: 5/day}\n"
        self.assertFalse(self.compare(new, action="restart", with_reload=["limits.yaml"])["risks"])
        pathlib.Path("prod/nodes/eu-1/limits.yaml").write_text(new)
        self.assertIn("has not loaded", self.compare(new, action="restart")["refusal"])
        self.assertEqual(self.compare(new)["reloads_with"], ["eu-1"])

    def test_a_file_that_is_too_large_to_compare_needs_consent_only_if_it_changes(self):
        large = self.OLD + "# a comment\n" * 100_000
        self.assertEqual(self.compare(large, action="restart"), {})
        self.assertTrue(self.compare(large, with_reload=["limits.yaml"])["risks"])

    def test_a_file_of_another_name_must_have_the_same_limits(self):
        job = {"action": "restart", "switches_limits": True}
        self.assertEqual(self.compare(self.OLD + "# a comment\n", **job), {"risks": []})
        for new in self.OLD.replace("9/day", "8/day"), self.OLD + "# a comment\n" * 100_000:
            self.assertIn("names another file", self.compare(new, **job)["refusal"])


class Restart(unittest.TestCase):
    """The machine's module asks three nodes on loopback. All that would touch this machine is replaced."""

    NAMES = ("eu-1", "eu-2", "eu-3")

    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.net = "127.{}.{}".format(*random.SystemRandom().sample(range(1, 255), 2))
        hosts = ",".join(f"{self.net}.{i}:17400" for i in (1, 2, 3))
        subprocess.run(["headroom", "init", "prod", f"eu={hosts}", "--data", "data"], check=True,
                       stdout=subprocess.DEVNULL)
        # With this deadline each key makes its counter at its owner, so that the pools fill as the test expects.
        small = {"node": {"workers": "1"}, "cluster": {"call_deadline": "1s"}, "memory": {"counters": "1k"}}
        self.nodes = {}
        for name in self.NAMES:
            path = pathlib.Path("prod/nodes", name, "node.yaml")
            path.write_text(node_file.dump(node_file.merge(node_file.parse(path.read_text(), name), small)))
            path.with_name("limits.yaml").write_text("limits: [{name: q, key: [k], quota: 1/year}]")
            self.start(name)
        self.enterContext(mock.patch.object(region, "headroom", lambda *arguments, **_: run(
            "headroom", *arguments, "--profile", "prod/nodes/eu-1/client")))
        self.machine = self.enterContext(mock.patch.multiple(
            steps, **dict.fromkeys(["replace_process", "finish", "check_files", "etc", "service"], mock.DEFAULT)))
        self.job = steps.Job("eu-1", "eu", dict.fromkeys(self.NAMES, ""), "data", "", "", [], 60, action="restart")
        steps.require_health(self.job, "before")

    def start(self, name):
        self.nodes[name] = subprocess.Popen(["headroomd", "--config", f"prod/nodes/{name}/node.yaml"])
        self.addCleanup(self.nodes[name].wait)
        self.addCleanup(self.nodes[name].kill)

    def replace_process(self, job):
        self.nodes[job.name].terminate()
        self.nodes[job.name].wait()
        self.start(job.name)

    def spend(self, keys):
        context = ssl.create_default_context(cafile="prod/ca/ca.pem")
        token = pathlib.Path("prod/clients/eu/check/token").read_text().strip()
        with contextlib.closing(http.client.HTTPSConnection(f"{self.net}.1", 17403, context=context)) as api:
            for key in range(keys):
                api.request("POST", "/v1/check", json.dumps({"attributes": {"k": str(key)}}),
                            {"Authorization": f"Bearer {token}", "Content-Type": "application/json"})
                response = api.getresponse()
                answer = response.read()
                self.assertEqual(response.status, 200, answer)
                if key % 50 == 0:
                    self.await_room()

    def await_room(self):
        """A burst fills so small a pool faster than its node drops copies, and then new keys are refused."""
        members, end = region.ask("members")["members"], time.monotonic() + 60
        while (fullest := max(status["counters"] for status in region.statuses_of(members))) > 900:
            self.assertLess(time.monotonic(), end, f"a node still has {fullest} counters")
            time.sleep(0.1)

    def await_even_shares(self):
        """Standbys even out later than owners, and stop moving once a pool is short."""
        def smallest_share():
            places = region.ask("members", "--partitions")["partitions"]
            return min(places[role].count(node) for role in ("owners", "standbys") for node in range(3))

        end = time.monotonic() + 60
        while smallest_share() < 1200:
            self.assertLess(time.monotonic(), end, "the partitions are not spread")
            time.sleep(0.2)

    def await_copies(self):
        """Copies reach their standbys after a flush interval, and those without room are dropped later still."""
        def holdings():
            statuses = region.statuses_of(region.ask("members")["members"])
            return [(status["counters"], status["memory"]["copies_missing"]) for status in statuses]

        end, before = time.monotonic() + 60, None
        while (now := holdings()) != before or not all(missing for _, missing in now):
            self.assertLess(time.monotonic(), end, f"counters and missing copies: {now}")
            before = now
            time.sleep(1)

    def test_lack_of_room_needs_consent_and_stops_the_run_but_missing_copies_do_not(self):
        self.await_even_shares()
        self.spend(1500)
        self.await_copies()
        self.assertGreater(region.ask("status")["memory"]["copies_missing"], 0)
        self.assertEqual(steps.validate(self.job)["findings"], {"risks": [], "obstacles": []})
        self.spend(2300)
        self.await_copies()
        [risk] = steps.validate(self.job)["findings"]["risks"]
        self.assertRegex(risk, "memory.counters.*add a node")
        self.machine["replace_process"].side_effect = self.replace_process
        with self.assertRaisesRegex(Failure, "found no room on .*eu-2, eu-3"):
            steps.restart(self.job)
        self.machine["finish"].assert_called_once()

    def test_each_obstacle_stops_a_restart(self):
        """The nodes' answers are edited to show one fault at a time."""
        view, status = region.ask("members", "--partitions"), region.ask("status")
        job = dataclasses.replace(self.job, wait_seconds=0)

        def restart(kind="memory_short", standbys=(1, 2, 0), held=1, state="alive"):
            answers = {"members": {"members": [member | {"state": state} for member in view["members"]],
                                   "partitions": {"standbys": standbys}},
                       "status": status | {"node": "eu-2", "problems": [{"kind": kind, "what": kind}],
                                           "cluster": {"partitions_held": held, "left_out": 7}}}
            with mock.patch.object(region, "ask", lambda command, *_: answers[command]):
                steps.restart(job)

        kinds = ("not_ready", "not_admitted", "stopping", "no_majority", "store_failing", "member_silent",
                 "merge_waiting")
        for fault, reason in [*(({"kind": kind}, kind) for kind in kinds), ({"standbys": (1, -1, 0)}, "a standby"),
                              ({"held": 0}, "an owner"), ({"state": "left"}, "is down")]:
            with self.subTest(fault), self.assertRaisesRegex(Failure, f"(?s)not healthy before.*{reason}"):
                restart(**fault)
        self.machine["replace_process"].assert_not_called()
        restart()
        self.machine["replace_process"].assert_called_once()


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
