"""What the playbook makes of a folder of `headroom init`, before it changes a machine. test_playbook.py has the rest.

    python3 test_playbook_folder.py BUILD"""
import contextlib
import dataclasses
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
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

    def test_another_nodes_machine_is_refused(self):
        with self.assertRaisesRegex(Failure, "The machine has the node eu-2"):
            self.plan(node_file=node_file.dump({"node": {"name": "eu-2"}}))

    def test_a_new_machine_needs_a_package(self):
        with self.assertRaisesRegex(Failure, "Copy its package"):
            self.plan(version="", node_file="", is_ready=False, has_store=False)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
