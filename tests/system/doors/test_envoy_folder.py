"""The config folder in a running node, and in `headroom config check`."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

from envoy_nodes import Doors, brief, build_folder, post_json, request, running, until
import scrape

BUILD = build_folder()


def config(limit, key="user", more=""):
    rate_limit = f"{{unit: day, requests_per_unit: {limit}{more}}}"
    return f"domain: app\ndescriptors:\n  - {{key: {key}, rate_limit: {rate_limit}}}\n"


def ask(node, entry="user=ann"):
    return brief(post_json(node, request("app", entry))[1])


def until_limit(node, limit):
    until(f"the limit is {limit}", lambda: ask(node, "user=probe").endswith(f"/{limit}"))


def replace(path, text):
    path.with_name(".new").write_text(text, encoding="utf-8")
    path.with_name(".new").replace(path)


class Reload(unittest.TestCase):
    def test_a_change_keeps_the_counts_and_a_bad_one_keeps_the_config(self):
        with running(BUILD, {"app.yaml": config(5)}, workers=2) as doors:
            node = doors.nodes[0]
            self.assertEqual(ask(node), "OK: 4/5")
            replace(doors.config / "app.yaml", config(9))
            until_limit(node, 9)
            self.assertEqual(ask(node), "OK: 7/9")
            replace(doors.config / "app.yaml", config(2, more=", burst: 3"))
            until("the log has the place", lambda: "app.yaml:3:63" in node.read_log())
            self.assertEqual(ask(node), "OK: 6/9")
            (doors.config / "app.yaml").unlink()
            until("the domain is gone", lambda: ask(node) == "OK: -")

    def test_a_config_map_is_swapped_by_a_link(self):
        def publish(folder, version, limit):
            (folder / version).mkdir()
            (folder / version / "app.yaml").write_text(config(limit), encoding="utf-8")
            (folder / "..data_tmp").symlink_to(version)
            (folder / "..data_tmp").replace(folder / "..data")

        def mount(doors):
            publish(doors.config, "..v1", 5)
            (doors.config / "app.yaml").symlink_to("..data/app.yaml")

        with running(BUILD, {}, prepare=mount) as doors:
            self.assertEqual(ask(doors.nodes[0]), "OK: 4/5")
            publish(doors.config, "..v2", 6)
            until_limit(doors.nodes[0], 6)

    def test_strict_caps_follow_the_folder_and_survive_a_restart(self):
        def caps():
            return [limit["name"][:-17] for limit in node.ask("limits.list")]

        with running(BUILD, {"app.yaml": config(5)}) as doors:
            node = doors.nodes[0]
            replace(doors.config / "app.yaml", config(3, more=", scope: global"))
            until_limit(node, 3)
            self.assertEqual((ask(node), caps()), ("OK: 2/3", ["envoy-app-user"]))
            node.stop()
            doors.start()
            self.assertEqual(ask(node), "OK: 1/3")
            replace(doors.config / "app.yaml", config(7))
            until_limit(node, 7)
            self.assertEqual(caps(), [])

    def test_metrics_show_what_a_shadow_limit_would_deny(self):
        text = config(2).replace("{key: user", "{shadow_mode: true, value: 'a\"*', key: user")
        with running(BUILD, {"app.yaml": text}) as doors:
            node = doors.nodes[0]
            self.assertEqual([ask(node, 'user=a"b') for _ in range(3)], ["OK: 1/2", "OK: 0/2", "OK: 0/2"])
            page = scrape.text(node)
            for result, hits in (("ok", 2), ("shadow_over_limit", 1)):
                self.assertIn(f'headroom_envoy_hits_total{{domain="app",descriptor="user=a%22*",result="{result}"}} '
                              f"{hits}\n", page)


class Check(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_program(self, *command, **environment):
        done = subprocess.run([os.path.join(BUILD, command[0]), *map(str, command[1:])], capture_output=True, text=True,
                              env={**os.environ, **environment}, timeout=60, check=False)
        return done.returncode, done.stdout + done.stderr

    def check(self, *arguments, **environment):
        return self.run_program("headroom", "config", "check", *arguments, **environment)

    def test_a_folder_a_file_and_a_node_file(self):
        doors = Doors(BUILD, self.folder, {"app.yaml": config(5), "app.yaml~": "[", ".hidden": "["})
        for path in (doors.config, doors.config / "app.yaml", doors.nodes[0].file):
            status, text = self.check(path)
            self.assertEqual(status, 0, text)
            self.assertIn("ok, 1 limit in 1 domain\n", text)
        self.assertEqual(json.loads(self.check("--json", doors.config)[1]),
                         {"ok": True, "kind": "envoy", "domains": 1, "limits": 1})

    def test_a_fault_has_its_place_and_the_node_does_not_start(self):
        doors = Doors(BUILD, self.folder, {"app.yaml": config("1.5")})
        for status, text in (self.check(doors.config), self.check(doors.nodes[0].file),
                             self.run_program("headroomd", "--config", doors.nodes[0].file)):
            self.assertNotEqual(status, 0)
            self.assertIn("app.yaml:3:60", text)

    def test_a_misplaced_key_is_noted(self):
        doors = Doors(BUILD, self.folder, {'a"b.yaml': config(5, more=", shadow_mode: true")})
        notes = json.loads(self.check("--json", doors.config)[1])["notes"]
        self.assertEqual(len(notes), 1)
        self.assertIn("shadow_mode has no effect in a rate_limit", notes[0])

    def test_one_domain_in_two_files_needs_merging(self):
        doors = Doors(BUILD, self.folder, {"a.yaml": config(5), "b.yaml": config(5, key="team")})
        self.assertIn("b.yaml:1:9", self.check(doors.config)[1])
        self.assertIn("ok, 2 limits in 1 domain", self.check(doors.config, MERGE_DOMAIN_CONFIG="true")[1])
        doors = Doors(BUILD, self.folder, {}, envoy="merge_domains: true")
        self.assertIn("ok, 2 limits in 1 domain", self.check(doors.nodes[0].file)[1])


if __name__ == "__main__":
    unittest.main()
