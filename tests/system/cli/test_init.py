"""headroom init: its files, its errors, and real clusters that start from them."""
import glob
import hashlib
import json
import os
import resource
import shutil
import signal
import subprocess
import unittest.mock

import cli
import made_cluster
import yaml

SEE = " (see headroom init --help)"


class Files(made_cluster.Case):
    def tree(self):
        paths = glob.glob("**", root_dir=self.folder, recursive=True, include_hidden=True)
        return {path: self.read(path) if os.path.isfile(self.path(path)) else None for path in paths}

    def test_each_node_file_passes_the_check_without_a_note(self):
        text = self.prints("init", "prod/", "eu=10.0.1.1,eu2.example.,fd00:0::3",
                           "us=[fd00::4],[fd00::5]:8000,us3:9000")
        for name, listen, host in [("eu-1", "0.0.0.0:7400", "10.0.1.1:7400"), ("eu-3", "[::]:7400", "[fd00::3]:7400"),
                                   ("eu-2", "0.0.0.0:7400", "eu2.example:7400"),
                                   ("us-2", "[::]:8000", "[fd00::5]:8000"), ("us-3", "0.0.0.0:9000", "us3:9000")]:
            with self.subTest(name=name):
                check = json.loads(self.prints("config", "check", "--json", f"prod/nodes/{name}/node.yaml"))
                self.assertEqual((check["node"], check["limits"], check.get("notes")), (name, 1, None))
                self.assertIn(f'listen:\n  rpc: "{listen}"', self.read(f"prod/nodes/{name}/node.yaml"))
                self.assertIn(f'advertise:\n  rpc: "{host}"', self.read(f"prod/nodes/{name}/node.yaml"))
        self.assertEqual(self.read("prod/clients/eu/check/nodes"), "10.0.1.1:7400,eu2.example:7400,[fd00::3]:7400\n")
        self.assertIn("  prod/nodes/us-3  to  us3\n", text)
        self.assertIn("  PORT+1  to  the nodes of all regions", text)

    def test_it_says_what_to_copy_open_and_run(self):
        text = self.prints("init", "prod", "eu=10.0.1.1,10.0.1.2", "--name", "shop")
        for part in ["Wrote 2 nodes of the cluster shop to prod.\nnote: eu has fewer than three nodes",
                     "  prod/nodes/eu-2  to  10.0.1.2\n", "  7400  to  app", "  7403  to  app", "  systemctl enable",
                     "  ansible-playbook -i prod/inventory.ini /usr/share/headroom/ansible/playbook.yaml\n",
                     "  headroom check --profile prod/clients/eu/check api_key=demo\n"]:
            self.assertIn(part, text)

    def test_hosts_may_be_listed_as_shells_and_people_list_them(self):
        for i, hosts in enumerate([["eu=a,b,c"], ["eu=a,", "b,", "c"], ["eu=a", "eu=b", "eu=c"], ["eu=a, b\nc,"]]):
            self.prints("init", f"p{i}", *hosts)
            self.assertEqual(self.read(f"p{i}/clients/eu/read/nodes"), "a:7400,b:7400,c:7400\n")

    def test_secrets_are_private_and_the_key_of_the_ca_stays_behind(self):
        self.addCleanup(os.umask, os.umask(0))
        self.prints("init", "prod", "eu=a,b")
        files = {path: text for path, text in self.tree().items() if text is not None}
        for path in files:
            is_secret = os.path.basename(path) in ("secret", "token", "tokens", "ca.key", "node.key")
            self.assertEqual(os.stat(self.path(path)).st_mode & 0o777, 0o600 if is_secret else 0o644, path)
        self.assertEqual([path for path, text in files.items() if files["prod/ca/ca.key"] in text], ["prod/ca/ca.key"])
        self.assertNotEqual(files["prod/nodes/eu-1/node.key"], files["prod/nodes/eu-2/node.key"])
        for role in ("admin", "read", "check"):
            digest = hashlib.sha256(files[f"prod/clients/eu/{role}/token"].strip().encode()).hexdigest()
            self.assertRegex(files["prod/nodes/eu-2/tokens"], rf"(?m)^{role} \w+ {digest}$")
        self.prints("init", "other", "eu=a,b")
        for name in ("secret", "tokens", "ca.pem"):
            self.assertNotEqual(self.read("other/nodes/eu-1", name), files[f"prod/nodes/eu-1/{name}"])

    def test_certificates_pass_a_strict_verifier(self):
        self.prints("init", "prod", "eu=eu1.example,fd00::2", "--tls-name", "lb.example", "--tls-name", "10.9.9.9")
        for node, how, host, status in [("eu-1", "hostname", "eu1.example", 0), ("eu-2", "ip", "fd00::2", 0),
                                        ("eu-1", "hostname", "lb.example", 0), ("eu-1", "ip", "10.9.9.9", 0),
                                        ("eu-1", "hostname", "localhost", 0), ("eu-2", "hostname", "eu1.example", 2)]:
            for purpose in ("sslserver", "sslclient"):
                result = subprocess.run(["openssl", "verify", "-x509_strict", "-purpose", purpose, f"-verify_{how}",
                                         host, "-CAfile", "prod/ca/ca.pem", f"prod/nodes/{node}/node.pem"],
                                        cwd=self.folder, capture_output=True, check=False)
                self.assertEqual(result.returncode, status, (host, result))

    def test_wrong_usage_writes_nothing(self):
        host = "a host must be the name or IP address that others reach it by, with or without :PORT, not "
        for message, *arguments in [
            ("expected a folder and hosts, such as: init prod eu=10.0.1.1,10.0.1.2,10.0.1.3", "eu=a", "us=b"),
            ("expected REGION=HOST,..., such as eu=10.0.1.1,10.0.1.2", "prod", "a,b"),
            ("expected REGION=HOST,..., such as eu=10.0.1.1,10.0.1.2", "prod", "eu=a", "us="),
            ('a region\'s name must be 1 to 60 of a-z, 0-9 and -, not "EU"', "prod", "EU=a"),
            (host + '"10.0.1.256"', "prod", "eu=10.0.1.256"),
            (host + '"0.0.0.0"', "prod", "eu=0.0.0.0"),
            (host + '"a:65535"', "prod", "eu=a:65535"),
            (host + '"a"b"', "prod", 'eu=a"b'),
            (host + '"10.0.1.1-3"', "prod", "eu=10.0.1.1-3"),
            ("a has the node eu-1 already; a second one there needs HOST:PORT, with four ports of its own",
             "prod", "eu=a", "us=A:7403"),
            ("127.0.0.1 has the node eu-1 already; a second one there needs HOST:PORT, with four ports of its own",
             "prod", "eu=LocalHost,127.0.0.1"),
            ("a and b cannot both listen on 10.0.1.1", "prod", "eu=a,b", "--listen", "10.0.1.1"),
            ("a and localhost cannot reach each other: only one is a loopback address", "prod", "eu=a,localhost"),
            ("a cluster has at most 8 regions", "prod", *[f"r{i}=h{i}" for i in range(9)]),
            ("init writes clusters of at most 64 nodes", "prod", *[f"eu=h{i}" for i in range(65)]),
            ("--listen must be an IP address without a port", "prod", "eu=a", "--listen", "a"),
            ("--as needs --add", "prod", "eu=a", "--as", "b"),
        ]:
            with self.subTest(arguments=arguments):
                self.fails(2, message + SEE, "init", *arguments)
                self.assertEqual(self.tree(), {})

    def test_the_largest_cluster_is_written(self):
        self.prints("init", "prod", *[f"r{i % 8}=h{i}" for i in range(64)])
        self.assertIn("ok, node r7-8", self.prints("config", "check", "prod/nodes/r7-8/node.yaml"))

    def test_nothing_is_overwritten(self):
        os.mkdir(self.path("prod"))
        self.prints("init", "prod", "eu=a,b")
        os.makedirs(self.path("prod/clients/us"))
        before = self.tree()
        self.fails(2, "this exists and is not an empty folder; name a new one, or use --add to add nodes to its "
                   "cluster (prod)", "init", "prod", "eu=c")
        self.fails(2, "there is a node eu-2 already; to replace it, move its folder out of prod/nodes first" + SEE,
                   "init", "prod", "--add", "eu=c", "--as", "eu-2")
        self.fails(2, "cannot create it: File exists (prod/clients/us)", "init", "prod", "--add", "eu=c", "us=d")
        self.assertEqual(self.tree(), before)

    def test_a_failed_write_leaves_nothing(self):
        def limit_file_size():
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
            resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))

        result = subprocess.run([cli.HEADROOM, "init", "prod", "eu=a"], cwd=self.folder, capture_output=True,
                                preexec_fn=limit_file_size, check=False)
        self.assertEqual((result.returncode, result.stdout, result.stderr), (
            2, b"", b"headroom: cannot write the file: File too large (prod/nodes/eu-1/node.yaml)\n"))
        self.assertEqual(self.tree(), {})

    def test_added_nodes_cannot_found_their_region_again(self):
        self.prints("init", "prod", "eu=a")
        before = self.tree()
        self.prints("init", "prod", "--add", "eu=b,c")
        self.assertIn("bootstrap_expect: 3 ", self.read("prod/nodes/eu-3/node.yaml"))
        before["prod/inventory.ini"] += "\n[eu]\neu-2 ansible_host=b\neu-3 ansible_host=c\n"
        self.assertLessEqual(before.items(), self.tree().items())

    def test_the_playbook_gets_an_inventory_and_one_copy_of_what_nodes_share(self):
        self.prints("init", "prod", "eu=a,fd00::2", "us=c:8000")
        made = self.tree()
        self.assertEqual(made["prod/inventory.ini"].partition("\n\n")[2],
                         "[eu]\neu-1 ansible_host=a\neu-2 ansible_host=fd00::2\n\n[us]\nus-1 ansible_host=c\n")
        for name in "limits.yaml", "tokens":
            self.assertEqual(made[f"prod/shared/{name}"], made[f"prod/nodes/us-1/{name}"])
        self.assertIsNone(yaml.safe_load(made["prod/shared/node.yaml"]))

        os.remove(self.path("prod/inventory.ini"))  # as an earlier release has written it
        for name in "shared", ".originals":
            shutil.rmtree(self.path("prod", name))
        for _ in range(2):
            self.assertIn("Added no node", self.prints("init", "prod", "--add"))
            self.assertEqual(self.tree(), made)

    def test_an_added_node_gets_the_settings_and_files_of_its_region(self):
        self.prints("init", "prod", "eu=a", "us=b,c")
        settings = yaml.safe_load(self.read("prod/nodes/us-1/node.yaml"))
        settings["node"] |= {"workers": "${WORKERS:-2}", "host": "rack-1", "data": "/var/lib/headroom/us"}
        settings["listen"] |= {"http": "127.0.0.1:9100", "redis": "0.0.0.0:7405"}
        settings["cluster"] |= {"auth_key_files": ["keys/one"], "call_deadline": "50ms"}
        del settings["tls"]["http"]
        settings |= {"api": {"attributes": {"user": "X-User-Id", "ip": None}, "trusted_proxies": ["10.0.0.0/8", "::1"]},
                     "memory": {"counters": "2M"}, "audit": False, "safe_attributes": []}
        self.write("prod/nodes/us-1/node.yaml", yaml.safe_dump(settings))
        os.makedirs(self.path("prod/nodes/us-1/keys"))
        os.makedirs(self.path("prod/nodes/us-1/data/store"))
        shutil.copy(self.path("prod/nodes/us-1/secret"), self.path("prod/nodes/us-1/keys/one"))
        for name in "banned.txt", "node.key.old", "data/store/data.mdb":
            self.write(f"prod/nodes/us-1/{name}", "mallory")
        self.write("prod/nodes/us-1/limits.yaml", "lists: {banned: {file: banned.txt}}\nlimits: []")

        text = self.prints("init", "prod", "--add", "us=d:8400")
        self.assertIn("A new folder lacks the edits in prod/shared", text)
        added = yaml.safe_load(self.read("prod/nodes/us-3/node.yaml"))
        del settings["node"]["host"]
        settings["node"]["name"] = "us-3"
        settings["listen"] = {"rpc": "0.0.0.0:8400", "gossip": "tcp://0.0.0.0:8401", "http": "127.0.0.1:10100",
                              "api": "0.0.0.0:8403", "redis": "0.0.0.0:8405"}
        settings["advertise"] = {"rpc": "d:8400", "gossip": "tcp://d:8401"}
        settings["cluster"]["join"].append("tcp://d:8401")
        self.assertEqual(added, settings)
        self.assertEqual(sorted(os.listdir(self.path("prod/nodes/us-3"))),
                         "banned.txt ca.pem client keys limits.yaml node.key node.pem node.yaml secret tokens".split())
        self.assertEqual(os.stat(self.path("prod/nodes/us-3/keys/one")).st_mode & 0o777, 0o600)
        self.assertIn("list banned: 0 addresses, 1 text", self.prints("config", "check", "prod/nodes/us-3"))
        self.assertIn("us-3 has the settings and files of prod/nodes/us-1.\n"
                      "note: us-1 has node.host; set that for us-3 too\n"
                      'note: us-1 and us-2 differ in "api"; check which is right for us-3\n', text)

        text = self.prints("init", "prod", "--add", "us=e")
        self.assertNotIn("us-1 and us-3 differ", text)

    def test_adding_takes_the_regions_of_the_shared_node_file(self):
        self.prints("init", "prod", "eu=a")
        self.write("prod/shared/node.yaml", "# for all\rregions: {eu: {weight: 3}}")
        line = "regions: {eu: {weight: 3}, us: {weight: 0}}\n"
        self.assertIn(line, self.prints("init", "prod", "--add", "us=b"))
        self.fails(2, 'regions must have this node\'s own region, "us" (prod/shared/node.yaml:2:10)',
                   "init", "prod", "--add", "us=c")
        self.write("prod/shared/node.yaml", line.replace("}}", "}, ap: {weight: 0}}"))
        self.prints("init", "prod", "--add", "us=c", "ap=d")
        self.assertEqual(self.read("prod/clients/ap/check/nodes"), "d:7400\n")

    def test_added_nodes_get_the_options_of_the_first(self):
        self.prints("init", "prod", "eu=a,b", "--tls-name", "lb.example", "--data", "/srv/hr", "--listen", "::")
        self.write("prod/nodes/eu-1.tar.gz", "packed for copying")
        self.prints("init", "prod", "--add", "eu=c", "--tls-name", "10.9.9.9")
        self.assertRegex(self.read("prod/nodes/eu-3/node.yaml"), r'(?s)data: "/srv/hr"\n.*rpc: "\[::\]:7400"')
        names = subprocess.check_output(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in",
                                         self.path("prod/nodes/eu-3/node.pem")], text=True)
        self.assertEqual(names.splitlines()[1].strip(), "DNS:c, DNS:localhost, IP Address:127.0.0.1, "
                         "IP Address:0:0:0:0:0:0:0:1, DNS:headroom.internal, IP Address:10.9.9.9, DNS:lb.example")
        self.prints("init", "prod", "--add", "eu=d", "--data", "/srv/d", "--listen", "10.0.1.4")
        self.assertRegex(self.read("prod/nodes/eu-4/node.yaml"), r'(?s)data: "/srv/d"\n.*rpc: "10.0.1.4:7400"')

    def test_a_region_has_one_layout(self):
        self.prints("init", "prod", "eu=a", "--layout", "single-owner")
        self.prints("init", "prod", "--add", "eu=b")
        self.fails(2, "eu has the layout single-owner, and so must its new nodes (see headroom init --help)",
                   "init", "prod", "--add", "eu=c", "--layout", "spread")
        self.prints("init", "prod", "--add", "us=d", "--layout", "spread")
        self.assertEqual(["layout: single-owner" in self.read(f"prod/nodes/{name}/node.yaml")
                          for name in ("eu-1", "eu-2", "us-1")], [True, True, False])

    def test_a_data_folder_that_the_service_cannot_write_is_noted(self):
        for i, (data, is_noted) in enumerate([("/srv/hr", True), ("/var/lib/headroom2", True),
                                              ("/var/lib/headroom", False), ("/var/lib/headroom/a", False)]):
            self.assertEqual("ReadWritePaths=" in self.prints("init", f"p{i}", "eu=a", "--data", data), is_noted, data)

    def test_config_check_takes_a_nodes_folder(self):
        self.prints("init", "prod", "eu=a")
        for folder in ("prod/nodes/eu-1", "prod/nodes/eu-1/"):
            self.assertIn("prod/nodes/eu-1/node.yaml: ok, node eu-1", self.prints("config", "check", folder))

    def test_a_node_is_replaced_under_its_name_and_gaps_stay(self):
        self.prints("init", "prod", "eu=a,b,c")
        shutil.rmtree(self.path("prod/nodes/eu-2"))
        self.assertIn("prod/nodes/eu-4  to  d", self.prints("init", "prod", "--add", "eu=d"))
        self.assertIn("prod/nodes/eu-2  to  b", self.prints("init", "prod", "--add", "eu=b", "--as", "eu-2"))

    def test_adding_needs_the_ca_and_node_files_that_agree(self):
        self.prints("init", "prod", "eu=a,b")
        self.write("prod/ca/ca.key", self.read("prod/nodes/eu-1/node.key"))
        self.fails(2, "ca.pem and ca.key are not a certificate and its key: key values mismatch (prod/ca)",
                   "init", "prod", "--add", "eu=c")
        self.replace("prod/nodes/eu-2/node.yaml", "weight: 1", "weight: 2")
        self.fails(2, 'eu-1 and eu-2 differ in "regions"; give all node files the line that the cluster runs '
                   "(prod/nodes/eu-2/node.yaml)", "init", "prod", "--add", "eu=c")
        self.assertEqual(sorted(os.listdir(self.path("prod/nodes"))), ["eu-1", "eu-2"])


class Cluster(made_cluster.Case):
    def alive(self, name):
        members = json.loads(self.at(name, "members", "--json") or '{"members": []}')["members"]
        return sorted(member["name"] for member in members if member["state"] == "alive")

    def test_two_regions_of_three_start_in_any_order(self):
        self.prints("init", "prod", f"eu={self.hosts(1, 2, 3)}", f"us={self.hosts(4, 5, 6)}", "--data", "data")
        self.start("us-3")
        self.until(lambda: self.status("us-3"), lambda status: "bootstrap_expect" in status.get("waiting", ""))
        names = ["eu-1", "eu-2", "eu-3", "us-1", "us-2", "us-3"]
        self.start(*reversed(names[:-1]))
        self.until_ready(*names)
        self.until(lambda: self.alive("eu-1"), lambda alive: alive == names)
        for region in ("eu", "us"):
            self.prints("check", "--profile", f"prod/clients/{region}/check", f"api_key={region}")
        for token, status in [(self.read("prod/clients/eu/check/token").strip(), 200), ("wrong", 401)]:
            self.assertEqual(self.post(1, "check", token, {"attributes": {"api_key": "http"}}), status)
        for role, command, status in [("read", "status", 0), ("check", "status", 2), ("read", "reload", 2),
                                      ("admin", "reload", 0)]:
            result = self.run_headroom(command, "--profile", f"prod/clients/eu/{role}")
            self.assertEqual(result.returncode, status, result)

    def test_a_region_is_added_by_the_printed_steps(self):
        self.prints("init", "prod", f"eu={self.hosts(1)}", "--data", "data")
        self.start("eu-1")
        self.until_ready("eu-1")
        line = "regions: {eu: {weight: 1}, us: {weight: 0}}\n"
        self.assertIn(line, self.prints("init", "prod", "--add", f"us={self.hosts(2)}"))
        self.replace("eu-1/node.yaml", "regions: {eu: {weight: 1}}\n", line)
        self.kill("eu-1")
        self.start("eu-1", "us-1")
        self.until_ready("eu-1", "us-1")
        self.until(lambda: self.alive("us-1"), lambda alive: alive == ["eu-1", "us-1"])
        self.prints("check", "--profile", "prod/clients/us/check", "api_key=k")

    def test_an_added_node_admits_no_spent_request(self):
        self.prints("init", "prod", f"eu={self.hosts(1)}", "--data", "data")
        self.replace("prod/nodes/eu-1/node.yaml", "\ncluster:", "\napi: {attributes: {user: X-User-Id}}\ncluster:")
        self.write("prod/nodes/eu-1/limits.yaml", "limits: [{name: per-user, key: [user], rate: 1/365d}]")
        self.prints("init", "prod", "--add", f"eu={self.hosts(2)}")
        self.start("eu-1")
        self.until_ready("eu-1")
        self.prints("check", "--profile", "eu-1/client", "user=ann")
        self.start("eu-2")
        self.until_ready("eu-2")
        headers = {"X-Headroom-Token": self.read("prod/clients/eu/check/token").strip(), "X-User-Id": "ann"}
        self.assertEqual(self.request(2, "auth", headers), 429)

    def test_a_profile_and_the_environment(self):
        self.prints("init", "prod", f"eu={self.hosts(1)}", "--data", "data")
        self.start("eu-1")
        self.until_ready("eu-1")
        shutil.copytree(self.path("prod/clients/eu/read"), self.path("p"))
        self.write("p/nodes", f"\ufeff{self.hosts(2)} \r\n\r\n{self.hosts(1)}\r\n".encode())
        with unittest.mock.patch.dict(os.environ, HEADROOM_PROFILE="p"):
            self.prints("status")
            os.environ["HEADROOM_TOKEN"] = "wrong"
            self.assertEqual(self.run_headroom("status").returncode, 2)
            self.prints("status", "--profile", "p")
            self.assertEqual(self.run_headroom("status", "--profile", "p", "--token", "wrong").returncode, 2)
        self.write("p/token", "\n")
        self.fails(2, "the file is empty (p/token)", "status", "--profile", "p")
        for wrong in ("q", "prod", "prod/clients/eu", "p/token"):
            self.fails(2, f"a profile is a folder with the file nodes, such as prod/clients/eu/admin ({wrong})",
                       "status", "--profile", wrong)


if __name__ == "__main__":
    cli.main()
