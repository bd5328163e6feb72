"""What the playbook makes of a folder of `headroom init`, before it changes a machine. test_playbook.py has the rest.

    python3 test_playbook_folder.py BUILD"""
import contextlib
import dataclasses
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "deploy/ansible/collections"))
from ansible_collections.headroom.cluster.plugins.module_utils.common import Failure
from ansible_collections.headroom.cluster.plugins.plugin_utils import folder, node_file, plan

os.environ["PATH"] = f"{pathlib.Path(sys.argv[1]).resolve()}:{os.environ['PATH']}"
MACHINES = {"eu-1": "a", "eu-2": "b", "us-1": "c"}


class Case(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        subprocess.run(["headroom", "init", "prod", "eu=a,b", "us=c"], check=True, stdout=subprocess.DEVNULL)

    def put(self, name, text):
        pathlib.Path("prod", name).write_bytes(text if isinstance(text, bytes) else text.encode())

    def check(self, machines=MACHINES, **variables):
        """Returns what eu-1 is to get."""
        return folder.check(pathlib.Path("prod"), machines, variables)[0][0]

    def refuses(self, reason, machines=MACHINES):
        with self.assertRaisesRegex(Failure, reason):
            self.check(machines)


class Folder(Case):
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
        before = self.check()
        self.machine = plan.Machine(version="1", package="", digests=before.digests, own_files=list(before.digests),
                                    node_file=before.node_file, has_store=True, is_ready=True, is_enabled=True,
                                    is_reloaded=True, is_restarting=False, runs_replaced_program=False)

    def plan(self, **machine):
        return plan.make_plan(self.check(), dataclasses.replace(self.machine, **machine))

    def test_a_package_that_was_installed_by_hand_needs_a_restart(self):
        self.assertEqual(self.plan(), plan.Plan("eu-1", "eu"))
        self.assertEqual(self.plan(runs_replaced_program=True), plan.Plan("eu-1", "eu", action="restart"))

    def test_another_secret_is_refused_while_the_node_runs(self):
        self.put("nodes/eu-1/secret", "another secret of enough bytes")
        with self.assertRaisesRegex(Failure, "another secret"):
            self.plan()
        self.assertTrue(self.plan(is_ready=False).restarts_counts)

    def test_an_empty_data_folder_restarts_counts_that_no_other_node_takes_over(self):
        self.put("shared/node.yaml", "node: {data: /var/lib/headroom/new}")
        self.assertFalse(self.plan(has_store=False).restarts_counts)
        self.assertTrue(self.plan(has_store=False, is_ready=False).restarts_counts)
        self.assertFalse(self.plan(is_ready=False).restarts_counts, "the store was moved")
        only_node = dataclasses.replace(self.check(), peers={"eu-1": "a:7400"})
        self.assertTrue(plan.make_plan(only_node, dataclasses.replace(self.machine, has_store=False)).restarts_counts)

    def test_another_nodes_machine_is_refused(self):
        with self.assertRaisesRegex(Failure, "The machine has the node eu-2"):
            self.plan(node_file=node_file.dump({"node": {"name": "eu-2"}}))

    def test_a_new_machine_needs_a_package(self):
        with self.assertRaisesRegex(Failure, "Copy its package"):
            self.plan(version="", node_file="", is_ready=False, has_store=False)


class Limits(unittest.TestCase):
    """The machine's module compares a limits file with a running node's, in the Python that has Ansible."""

    COMPARE = """
import json, pathlib, sys
from ansible_collections.headroom.cluster.plugins.modules import node
node.ETC = pathlib.Path("prod/nodes/eu-1")
job = node.Job("eu-1", "eu", {"eu-1": ""}, "data", "limits.yaml", "tokens", [], 1, **json.loads(sys.argv[1]))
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

    def test_the_values_of_conditions_are_not_shown(self):
        new = self.OLD.replace("key-1", """'a"}key-2'""").replace("9/day", "8/day").replace("200%", "300%")
        new += "- {name: one, rate: 1/s, when: {api_key: {not: key-3}, b: key-5}}\n- {name: all, quota: 5/day}\n"
        self.assertEqual(self.compare(new, with_reload=["limits.yaml"])["limits"], [
            "~ plan: counts carry over (counters on this node: 0)",
            "    quota: 9/day -> 8/day",
            '    overrides: [{when: {...}, scale: "200%"}] -> [{when: {...}, scale: "300%"}]',
            "+ one: added as {name: one, when: {...}, algorithm: token_bucket, rate: 1/s, burst: 1}",
            "+ all: added as {name: all, algorithm: quota, quota: 5/day}"])
        new = self.OLD.replace("quota:", "when: {api_key: key-4}, quota:")
        self.assertIn("    when: (not set) -> {...}", self.compare(new, with_reload=["limits.yaml"])["limits"])

    def test_a_node_does_not_restart_into_limits_that_it_has_not_loaded(self):
        """An interrupted run leaves such a file behind."""
        new = self.OLD + "- {name: all, quota: 5/day}\n"
        self.assertFalse(self.compare(new, action="restart", with_reload=["limits.yaml"])["restarts_counts"])
        pathlib.Path("prod/nodes/eu-1/limits.yaml").write_text(new)
        self.assertIn("has not loaded", self.compare(new, action="restart")["refusal"])
        self.assertEqual(self.compare(new)["reloads_with"], ["eu-1"])

    def test_a_file_that_is_too_large_to_compare_needs_consent_only_if_it_changes(self):
        large = self.OLD + "# a comment\n" * 100_000
        self.assertEqual(self.compare(large, action="restart"), {})
        self.assertTrue(self.compare(large, with_reload=["limits.yaml"])["restarts_counts"])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
