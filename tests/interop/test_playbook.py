"""The playbook of the package, on Debian machines with systemd and SSH, while customers spend (playbook_load.py).

    python3 test_playbook.py BUILD"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import unittest

import install_guide
import machines
import programs
from containers import cluster
from install_guide import NODES, ROOT

sys.path.insert(0, str(ROOT / "tests/system/operations"))
import runbook

RELEASE = "8bbea850"  # 0.3.0
PLAYBOOK = install_guide.Guide().take("Run the playbook").strip()
SMALL = {"eu-1": "10.0.1.1", "eu-2": "10.0.1.2", "eu-3": "10.0.1.3", "us-1": "10.0.2.1"}
LIMITS = """lists: {banned: {file: lists/banned.txt}, partners: [key-of-a-partner]}
rules: [{name: ban, when: {api_key: {in: banned}}, action: deny}]
limits:
  - {name: regional, key: [regional], quota: 100000/year}
  - {name: loose, key: [loose], quota: 100000/year, scope: global, cap: loose}
  - {name: strict, key: [strict], quota: 100000/year, scope: global}
  - {name: trial, key: [trial], quota: 10/year}
"""


def released_package():
    """The package of the last release, built from this repository's history."""
    def fetch(folder):
        folder.mkdir()
        machines.run(["sh", "-ec", f"""
            git -c safe.directory='{ROOT}' -C '{ROOT}' archive --prefix=source/ {RELEASE} | tar -x
            cd source
            cmake --preset quick -DBUILD_TESTING=OFF
            cmake --build --preset quick --target deb
            mv build/quick/headroom_*.deb ..
            cd .. && rm -r source"""], timeout=3000, cwd=folder,
                     env=os.environ | {"GIT_CEILING_DIRECTORIES": str(folder), "HEADROOM_WERROR": "OFF",
                                       "HEADROOM_OTHER_NOTICES": os.devnull})  # it knows only Debian's compilers
    [package] = programs.fetched("released-package", RELEASE, fetch).glob("*.deb")
    return package


class Playbook(install_guide.Case):
    build = pathlib.Path(sys.argv[1]).resolve()

    # --- the workstation ---

    def put(self, name, text):
        path = self.workstation.root / "root/prod" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)

    def read(self, name):
        return (self.workstation.root / "root/prod" / name).read_text()

    def edit(self, name, old, new):
        self.assertIn(old, self.read(name))
        self.put(name, self.read(name).replace(old, new))

    def play(self, what, options="", status=0):
        """Runs the playbook once, and returns what it printed."""
        start = time.monotonic()
        printed = self.workstation.run(f"{PLAYBOOK} {options}", status)
        print(f"{what}: {time.monotonic() - start:.0f} s", flush=True)
        self.assertNotIn("WARNING", printed)
        return printed

    def refuses(self, what, reason, options=""):
        with self.expect():
            self.assertRegex(self.play(what, options, status=2), reason)

    def changes_nothing(self, what):
        with self.expect():
            self.assertNotRegex(self.play(what), r"changed=[1-9]")

    def interrupt_before(self, task):
        """With --step, Ansible asks before each task, repeats the question as a heading, and ends with its input."""
        with self.workstation.start(f"{PLAYBOOK} --step") as process:
            printed = ""
            while character := process.stdout.read(1):
                printed += character
                if printed.endswith("(c)ontinue: ") and printed.count("(c)ontinue: ") % 2 == 1:
                    if task in printed.rpartition("Perform task")[2]:
                        process.communicate()
                        return
                    print("y", file=process.stdin, flush=True)
        self.fail(printed)

    def install(self, addresses):
        self.workstation, self.nodes = self.boot_cluster(addresses)
        files = install_guide.Guide().take("Write the cluster's files")
        for name in sorted(NODES.keys() - addresses.keys(), reverse=True):
            files = re.sub(rf"(,| us=){re.escape(NODES[name])}", "", files)
        self.workstation.run(files)
        self.put("shared/limits.yaml", LIMITS)
        self.put("shared/lists/banned.txt", "key-of-mallory\n")
        self.play("install")
        self.until_healthy()

    @contextlib.contextmanager
    def load(self):
        """On the workstation's network and with its files, but with this Python: Debian's is too old for the client."""
        command = ["nsenter", f"--net=/run/netns/{self.workstation.name}", sys.executable, "-B",
                   ROOT / "tests/interop/playbook_load.py", "eu", "us"]
        with subprocess.Popen(command, cwd=self.workstation.root / "root", stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              env={"PATH": os.defpath, "PYTHONPATH": ROOT / "clients/python/src"}) as process:
            first = process.stdout.readline()
            if first != "spending\n":
                self.fail(first + process.stdout.read())
            yield
            printed = process.communicate()[0]
        self.assertEqual(process.returncode, 0, printed)
        result = json.loads(printed.splitlines()[-1])
        print(f"{result['requests']} requests, {result['degraded']} degraded", flush=True)
        self.assertEqual((result["failures"], result["wrong"]), ([], []))
        self.assertGreater(result["requests"], 100)

    # --- the machines ---

    def status(self, node):
        return json.loads(node.run("headroom status --json"))

    def until_healthy(self):
        for name, node in self.nodes.items():
            cluster.until(f"{name} is healthy and knows all", lambda node=node: (
                node.run("headroom members").count(" alive") == len(self.nodes) and not self.status(node)["problems"]))

    @staticmethod
    def times(node, event):
        """When its journal has had this text, by the clock that all the machines share."""
        entries = map(json.loads, node.run("journalctl --sync; journalctl -q -u headroomd -o json").splitlines())
        return [int(entry["__MONOTONIC_TIMESTAMP"]) for entry in entries if event in entry["MESSAGE"]]

    def state(self, node):
        journal = node.run("journalctl --sync; journalctl -q -u headroomd -o cat")
        files = node.run("dpkg-query -W headroom || :; find /etc/headroom -printf '%p %i %C@\\n' || :")
        starts, reloads = journal.count("Starting headroomd"), journal.count("event=reloaded")
        return {"starts": starts, "reloads": reloads, "files": files}

    @contextlib.contextmanager
    def expect(self, starts=(), reloads=(), writes=()):
        """Meanwhile these nodes start once, reload once, or only get files. Nothing happens on the other machines."""
        before = {name: self.state(node) for name, node in self.nodes.items()}
        yield
        for name, node in self.nodes.items():
            after = self.state(node)
            self.assertEqual({key: after[key] - before[name][key] for key in ("starts", "reloads")},
                             {"starts": int(name in starts), "reloads": int(name in reloads)}, name)
            if name not in (*starts, *reloads, *writes):
                self.assertEqual(after["files"], before[name]["files"], name)

    def assert_restarted_in_turn_before_the_reload(self):
        away = sorted((self.times(node, "Stopping headroomd")[-1], self.times(node, "Started headroomd")[-1])
                      for node in self.nodes.values())
        for (_, back), (next_gone, _) in itertools.pairwise(away):
            self.assertLess(back, next_gone)
        self.assertLess(away[-1][1], min(self.times(node, "event=reloaded")[-1] for node in self.nodes.values()))

    def quotas(self):
        return [json.loads(node.run("headroom limits get trial --json"))["quota"] for node in self.nodes.values()]

    def forward_auth(self, header, token=None):
        """The HTTP status at each node."""
        token = token or self.read("clients/eu/check/token").strip()
        return [int(self.workstation.run(
            f"curl -s -o /dev/null -w '%{{http_code}}' --cacert prod/ca/ca.pem -H 'X-Headroom-Token: {token}' "
            f"-H '{header}' https://{node.address}:7403/v1/auth")) for node in self.nodes.values()]

    # --- six machines ---

    def test_each_change_takes_one_run(self):
        self.install(NODES)
        for node in self.nodes.values():
            self.assertEqual(node.run("systemctl is-enabled headroomd; find /etc/headroom -perm /o=rwx"), "enabled\n")
            node.run(f"! grep -rF '{self.read('ca/ca.key').splitlines()[1]}' /etc /root /tmp /var/lib/headroom")
        with self.load():
            self.changes_nothing("a second run")
            token = self.change_a_quota_and_add_a_token()
            self.revoke_a_token(token)
            self.make_typos()
            self.add_an_attribute_with_a_node_down()
            self.add_a_node()
            self.changes_nothing("a last run")
            self.until_healthy()

    def change_a_quota_and_add_a_token(self):
        [look_and_apply] = runbook.blocks("limits", "Change the limits file")
        look, apply = look_and_apply.text.splitlines()
        self.assertEqual(apply, PLAYBOOK)
        token = self.workstation.run(runbook.blocks("secrets", "Add or revoke a token")[0].text).strip()
        self.edit("shared/limits.yaml", "10/year", "20/year")
        self.edit("shared/limits.yaml", "key-of-a-partner", "key-of-another-partner")
        self.put("shared/lists/banned.txt", "key-of-mallory\nkey-of-trudy\n")
        with self.expect():
            printed = self.workstation.run(f"{look} -vvv")
        self.assertIn("quota: 10/year -> 20/year", printed)
        self.assertIn(f"{', '.join(NODES)}:\n  + token check edge-proxy\n", printed)
        for secret in (token, "key-of-", self.read("shared/tokens").split()[-1], self.read("nodes/eu-1/secret").strip(),
                       self.read("clients/eu/admin/token").strip(), self.read("nodes/eu-1/node.key").splitlines()[1]):
            self.assertNotIn(secret, printed)

        with self.expect(reloads=NODES):
            self.play("change a quota")
        self.assertEqual(self.quotas(), ["20/year"] * 6)
        self.assertEqual(self.forward_auth("X-Api-Key: key-of-trudy"), [403] * 6)
        for node in self.nodes.values():
            self.assertEqual(self.times(node, "Reloading headroomd"), [], "it was not reloaded with its region")
        return token

    def revoke_a_token(self, token):
        self.assertEqual(self.forward_auth("X-Api-Key: k", token), [200] * 6)
        self.workstation.run(runbook.blocks("secrets", "Add or revoke a token")[1].text)
        with self.expect(reloads=NODES):
            self.play("revoke a token")
        self.assertEqual(self.forward_auth("X-Api-Key: k", token), [401] * 6)

    def make_typos(self):
        good = self.read("shared/limits.yaml")
        self.put("shared/limits.yaml", good.replace("20/year", "20/yaer"))
        self.refuses("a typo in a value", r"yaer.*prod/shared/limits.yaml:7:")
        self.put("shared/limits.yaml", good.replace("name: regional", "name: reginal"))
        self.refuses("a typo in a name", r"(?s)- regional: removed.*headroom_restart_counts=true")
        self.put("shared/limits.yaml", good)
        settings = self.read("shared/node.yaml")
        self.put("shared/node.yaml", "memory: {counters: 2k}\n")
        self.refuses("a typo in a size", r"(?s)memory.counters goes from 1M to 2k.*headroom_restart_counts=true")
        self.put("shared/node.yaml", settings)

    def add_an_attribute_with_a_node_down(self):
        self.put("shared/node.yaml", "api:\n  attributes: {user: X-User-Id}\n")
        self.edit("shared/limits.yaml", "limits:\n", "limits:\n  - {name: per-user, key: [user], quota: 1/year}\n")
        self.nodes["us-2"].run("systemctl stop headroomd")
        self.refuses("a node is down", "(?s)not while one is down: us-2.*systemctl start headroomd")
        self.nodes["us-2"].run("systemctl start headroomd")
        with self.expect(starts=NODES, reloads=NODES):
            self.play("add an attribute")
        self.assert_restarted_in_turn_before_the_reload()
        self.assertEqual(self.forward_auth("X-User-Id: ann"), [200, 429, 429, 200, 429, 429])

    def add_a_node(self):
        self.nodes["eu-4"] = self.boot("eu-4", "10.0.1.4")
        self.nodes["eu-4"].wait_until_booted()
        self.workstation.run(runbook.blocks("nodes", "Add a node")[0].text)
        with self.expect(starts=["eu-4"]):
            self.play("add a node")
        self.assertEqual(self.forward_auth("X-User-Id: ann"), [429] * 7)
        cluster.until("eu-4 owns counters", lambda: self.status(self.nodes["eu-4"])["cluster"]["partitions_held"] > 800)

    def test_a_cluster_of_the_last_release_is_upgraded(self):
        """That release's own command writes the folder, and the nodes are installed by hand."""
        guide, upgrading = install_guide.Guide(), install_guide.Guide("docs/operate/upgrading.md")
        self.workstation, self.nodes = self.boot_cluster(NODES)
        self.workstation.run("mv build/release/headroom_*.deb new.deb")
        shutil.copy(released_package(), self.workstation.root / "root/build/release")
        self.workstation.run(guide.take("Write the cluster's files"))
        for name in NODES:
            self.put(f"nodes/{name}/limits.yaml", LIMITS)
            self.put(f"nodes/{name}/lists/banned.txt", "key-of-mallory\n")
        self.workstation.run(guide.take("Without Ansible"))
        self.until_healthy()
        self.assertEqual({self.status(node)["version"][:5] for node in self.nodes.values()}, {"0.3.0"})
        with self.load():
            self.workstation.run("apt-get install -y ./new.deb; cp new.deb prod/headroom.deb")
            with self.expect():
                printed = self.workstation.run(upgrading.take("Use the folder of an earlier release"))
            self.assertIn("install 0.3.0 -> ", printed)
            self.edit("shared/limits.yaml", "limits:\n", "attributes: {id: {type: integer}}\nlimits:\n")
            self.refuses("a new feature before the upgrade", "limits.yaml")
            self.put("shared/limits.yaml", LIMITS.replace("10/year", "20/year"))
            with self.expect(starts=NODES, reloads=NODES):
                self.play("upgrade")
            self.assert_restarted_in_turn_before_the_reload()
            version = self.workstation.run("headroomd --version").split()[1].partition("+")[0]
            for node in self.nodes.values():
                self.assertEqual(self.status(node)["version"].partition("+")[0], version)
            self.assertEqual(self.quotas(), ["20/year"] * 6)
            self.changes_nothing("a second run")
            self.until_healthy()

    # --- four machines ---

    def test_runs_that_are_limited_interrupted_or_fail(self):
        self.install(SMALL)
        self.limit_a_run()
        self.interrupt_before_the_reload()
        old_token = self.replace_the_admin_token()
        self.fail_before_a_restart()
        self.assertEqual(self.forward_auth("X-Api-Key: k", old_token), [401] * 4)
        self.fail_to_start()
        self.add_a_region()
        self.lose_a_machine()

    def limit_a_run(self):
        self.edit("shared/limits.yaml", "10/year", "20/year")
        self.refuses("part of a region", "leaves out: eu-2, eu-3", "--limit eu-1")
        with self.expect(reloads=["eu-1", "eu-2", "eu-3"]):
            self.play("one region", "--limit eu")
        self.assertEqual(self.quotas(), ["20/year"] * 3 + ["10/year"])

    def interrupt_before_the_reload(self):
        """The change also ends a limit's counts, and removes a file."""
        self.edit("shared/limits.yaml", "key: [trial], quota: 20/year", "key: [trial, user], quota: 30/year")
        self.edit("shared/limits.yaml", "lists/banned.txt", "banned.txt")
        self.workstation.run("mv prod/shared/lists/banned.txt prod/shared")
        self.put("group_vars/all.yaml", "headroom_restart_counts: true")
        with self.expect(writes=SMALL):
            self.interrupt_before("Reload each region")
        for node in self.nodes.values():
            node.run("grep 30/year /etc/headroom/limits.yaml; test ! -e /etc/headroom/lists/banned.txt")
        self.workstation.run("rm -r prod/group_vars")
        self.refuses("the rest, not accepted", "trial: counts restart because of its key")
        with self.expect(reloads=SMALL):
            self.play("the rest of a reload", "-e headroom_restart_counts=true")
        self.assertEqual(self.quotas(), ["30/year"] * 4)

    def replace_the_admin_token(self):
        old = self.read("clients/eu/admin/token").strip()
        self.workstation.run(runbook.blocks("secrets", "Add or revoke a token")[2].text)
        both = self.read("shared/tokens")
        self.put("shared/tokens", re.sub(r"(?m)^admin operator .*\n", "", both))
        self.refuses("both steps at once", "removes the admin token")
        self.put("shared/tokens", both)
        self.play("a new admin token")
        self.put("shared/tokens", re.sub(r"(?m)^admin operator .*\n", "", both))  # the next run applies this
        return old

    def fail_before_a_restart(self):
        """eu-2 gets its node file, but systemd refuses to restart it. Nodes disagree on the weights meanwhile."""
        drop_in = "/run/systemd/system/headroomd.service.d"
        self.nodes["eu-2"].run(f"""mkdir {drop_in}; printf '[Unit]\\nRefuseManualStop=yes\\n' >{drop_in}/keep.conf
                                   systemctl daemon-reload""")
        self.put("shared/node.yaml", "regions: {eu: {weight: 2}, us: {weight: 1}}\n")
        with self.expect(starts=["eu-1"], writes=["eu-2"]):
            self.play("a restart is refused", status=2)
        self.nodes["eu-2"].run(f"grep 'weight: 2' /etc/headroom/node.yaml; rm -r {drop_in}; systemctl daemon-reload")
        with self.expect(starts=["eu-2", "eu-3", "us-1"]):
            self.play("the rest of a rolling restart")
        self.until_healthy()

    def fail_to_start(self):
        """The file is valid, but the service may not open this port."""
        good = self.read("shared/node.yaml")
        self.put("shared/node.yaml", good + "listen: {redis: '0.0.0.0:22'}\n")
        first = self.nodes.pop("eu-1")
        with self.expect():
            printed = self.play("a node does not start", status=2)
        self.assertRegex(printed, r"(?s)The node does not start.*0\.0\.0\.0:22")
        self.put("shared/node.yaml", good + "# a comment restarts nothing\n")
        with self.expect():
            self.play("the edit is undone")
        self.nodes = {"eu-1": first} | self.nodes
        self.until_healthy()

    def add_a_region(self):
        self.nodes["ap-1"] = self.boot("ap-1", "10.0.3.1")
        self.nodes["ap-1"].wait_until_booted()
        [line] = re.findall(r"regions: \{.*", self.workstation.run("headroom init prod --add ap=10.0.3.1"))
        self.put("shared/node.yaml", line)
        with self.expect(starts=self.nodes):
            self.play("add a region")
        self.until_healthy()

    def lose_a_machine(self):
        self.nodes.pop("eu-3").stop()
        self.edit("shared/limits.yaml", "30/year", "40/year")
        with self.expect():
            self.assertIn("UNREACHABLE", self.play("a machine is out of reach", status=2))
        cluster.until("eu-3 is dead", lambda: " dead " in self.nodes["eu-1"].run("headroom members"))
        with self.expect(reloads=self.nodes):
            self.play("without that machine", "--limit '!eu-3'")
        self.assertEqual(self.quotas(), ["40/year"] * 4)
        self.edit("shared/node.yaml", "weight: 2", "weight: 3")
        self.refuses("a restart without that machine", "eu-3 is down", "--limit '!eu-3'")

    # --- two machines ---

    def admits(self, name: str, limit: str, cost: int) -> bool:
        return json.loads(self.nodes[name].run(f"headroom check {limit}=c --cost {cost} --json", None))["allowed"]

    def until_adopted(self) -> None:
        for name, node in self.nodes.items():
            cluster.until(f"{name} has adopted the weights", lambda node=node: self.status(node)["caps"]["adopted"])

    def delete_from_folder(self, name: str) -> None:
        self.workstation.run(f"rm -r prod/nodes/{name}; sed -i '/^{name} /d' prod/inventory.ini")

    def test_a_region_is_added_only_step_by_step(self) -> None:
        self.install({"eu-1": NODES["eu-1"]})
        self.assertTrue(self.admits("eu-1", "loose", 100_000))
        self.nodes["us-1"] = self.boot("us-1", NODES["us-1"])
        self.nodes["us-1"].wait_until_booted()
        self.workstation.run("headroom init prod --add us=10.0.2.1")
        self.refuses("only the new node knows its region", "(?s)differ in `regions`.*step 1 of .*#add-a-region")
        self.put("shared/node.yaml", runbook.blocks("regions", "Change weights")[0].text)
        self.refuses("a weight at once", "(?s)is new to eu-1.*step 1 of .*#add-a-region")
        self.put("shared/node.yaml", runbook.blocks("regions", "Add a region")[0].text)
        self.refuses("only the new region", "leaves out: eu-1", "--limit us")
        self.play("add a region")
        self.put("shared/node.yaml", runbook.blocks("regions", "Change weights")[0].text)
        self.play("give it a weight")
        self.until_adopted()
        self.assertFalse(self.admits("us-1", "loose", 1))

        self.nodes.pop("us-1").stop()
        cluster.until("us-1 is dead", lambda: " dead " in self.nodes["eu-1"].run("headroom members"))
        epoch = self.status(self.nodes["eu-1"])["caps"]["epoch"]
        self.nodes["eu-1"].run(runbook.blocks("regions", "Remove a lost region")[0].text)
        cluster.until("the change begins", lambda: self.status(self.nodes["eu-1"])["caps"]["epoch"] > epoch)
        self.until_adopted()
        self.delete_from_folder("us-1")
        self.put("shared/node.yaml", runbook.blocks("regions", "Retire a region")[2].text)
        with self.expect(starts=["eu-1"]):
            self.play("remove a lost region")

    def test_a_region_is_retired_only_step_by_step(self) -> None:
        no_weight, stop, no_name = (block.text for block in runbook.blocks("regions", "Retire a region"))
        self.install({name: NODES[name] for name in ("eu-1", "us-1")})
        cluster.until("us spends", lambda: self.admits("us-1", "strict", 40_000))
        self.workstation.run("cp -a prod whole")
        self.delete_from_folder("us-1")
        self.put("shared/node.yaml", no_name)
        self.refuses("a region with a weight", "(?s)still has a weight.*step 2 of .*#retire-a-region",
                     "-e headroom_restart_counts=true")
        self.workstation.run("rm -r prod; mv whole prod")
        self.put("shared/node.yaml", no_weight)
        self.play("take its weight")
        self.until_adopted()
        self.delete_from_folder("us-1")
        self.put("shared/node.yaml", no_name)
        self.refuses("a region that runs", "not in the folder: us-1")
        self.nodes.pop("us-1").run(stop)
        with self.expect(starts=["eu-1"]):
            self.play("remove its name")
        self.assertEqual([self.admits("eu-1", "strict", cost) for cost in (60_000, 1)], [True, False])

    def test_a_removed_node_that_rejoins_stops_the_run(self) -> None:
        self.install({name: NODES[name] for name in ("eu-1", "eu-2")})
        first, removed = self.nodes.values()
        removed.run("systemctl stop headroomd")
        self.delete_from_folder("eu-2")
        removed.run("systemctl start multi-user.target")  # as a boot does
        self.until_healthy()
        self.workstation.run("sed -i '/^check applications /d' prod/shared/tokens")
        self.refuses("a removed node runs", "(?s)not in the folder: eu-2.*`systemctl disable --now headroomd`")
        self.nodes.pop("eu-2").run("systemctl disable --now headroomd; systemctl start multi-user.target")
        self.play("revoke a token")
        self.assertEqual(self.forward_auth("X-Api-Key: k"), [401])
        self.assertEqual(first.run("headroom members").count(" alive"), 1)

    def test_secrets_may_be_encrypted(self) -> None:
        encrypt_and_play, decrypt = (block.text for block in runbook.blocks("secrets", "Encrypt the folder's secrets"))
        self.workstation, self.nodes = self.boot_cluster({"eu-1": NODES["eu-1"]})
        self.workstation.run(re.sub(r",10\.0\.1\.2.*", "", install_guide.Guide().take("Write the cluster's files")))
        secret = self.read("nodes/eu-1/secret")
        self.put("shared/limits.yaml", "limits: [{name: a, when: {plan: free, api_key: key-of-ann}, rate: 1/s}]")
        self.workstation.run(f"echo sesame >vault-password; echo other >wrong-password\n{encrypt_and_play}")
        self.assertEqual(self.nodes["eu-1"].run("cat /etc/headroom/secret"), secret)
        for options in "", "--vault-password-file wrong-password":
            self.refuses("without the password", "(?s)Cannot read .*prod/nodes/eu-1/.*--ask-vault-pass", options)

        limits, password = self.read("shared/limits.yaml"), "--vault-password-file vault-password"
        self.put("shared/limits.yaml", limits.replace("free", "pro").replace("ann", "bob"))
        self.workstation.run(f"ansible-vault encrypt {password} prod/shared/limits.yaml")
        with self.expect():
            printed = self.play("a preview", f"--check --diff -vvv {password} -e headroom_restart_counts=true")
        self.assertIn("when: {plan: free, api_key: <hidden 1>} -> {plan: pro, api_key: <hidden 2>}", printed)
        self.assertNotRegex(printed, f"key-of-|{re.escape(secret.strip())}")
        self.workstation.run(f"grep -rlF -e '{secret.strip()}' /root /tmp", status=1)

        self.put("shared/limits.yaml", limits)
        self.workstation.run(decrypt)
        self.changes_nothing("the same files in clear")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
