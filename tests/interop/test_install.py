"""The commands of docs/operate/install.md, as printed, on seven Debian machines with systemd and SSH (machines.py).
Only the name of the preset is replaced, by that of BUILD. test_playbook.py runs the two sections that are left.

    python3 test_install.py BUILD"""
import json
import pathlib
import shutil
import sys
import unittest

import install_guide
import machines
import notices
from containers import cluster
from install_guide import NODES, ROOT

QUOTA = "  - {name: spent, key: [user], algorithm: token_bucket, rate: 10/365d}"


class Install(install_guide.Case):
    build = pathlib.Path(sys.argv[1]).resolve()

    def test_the_package_has_no_dead_link(self):
        files = self.folder / "unpacked"
        machines.run(["dpkg-deb", "-x", self.package, files])
        machines.run([sys.executable, ROOT / "tests/lint/check_links.py", files, files / "usr/share/doc/headroom"])
        for name in "gateways/nginx.conf", "gateways/lua/headroom.lua", "monitoring/alerts.yaml":
            self.assertTrue((files / "usr/share/headroom" / name).is_file(), name)
        self.assertLess(sum(file.stat().st_size for file in (files / "usr/share/doc").rglob("*")), 5_000_000,
                        "a page links to a folder of sources")

    def test_the_package_carries_the_notices(self):
        machines.run(["dpkg-deb", "-x", self.package, self.folder / "notices"])
        notices.check(self, self.folder / "notices/usr")

    def test_the_package_needs_no_systemd(self):
        root = machines.copy_of(self.bare, self.folder / "bare")
        shutil.copytree(self.root / "mirror", root / "mirror")
        shutil.copy(self.root / "etc/apt/sources.list", root / "etc/apt")
        shutil.copy(self.package, root / "tmp/headroom.deb")
        printed = machines.run_in(root, """
            test ! -e /bin/systemd-sysusers
            apt-get update && apt-get install -y /tmp/headroom.deb
            test ! -e /bin/systemd-sysusers
            cp /usr/share/headroom/sample/* /etc/headroom
            runuser -u headroom -- headroom config check /etc/headroom/node.yaml
            ldconfig -p | grep libheadroom.so.0
            apt-get purge -y headroom
            id headroom && ls /etc/headroom""")
        self.assertRegex(printed, r"uid=\d{3}\(headroom\) gid=\d{3}\(headroom\) .*\nlimits.yaml\nnode.yaml\n$")

    def test_the_guide(self):
        workstation, nodes = self.boot_cluster(NODES)
        workstation.run(self.guide.take("Write the cluster's files"))
        workstation.run(self.guide.take("Run the playbook"))
        for name, node in nodes.items():
            cluster.until(f"{name} is healthy and knows all", lambda name=name, node=node: (
                node.run("headroom status").startswith(f"{name} is healthy") and
                node.run("headroom members").count(" alive") == len(NODES)))
        self.check_cluster(workstation, nodes)
        self.check_service(nodes["eu-2"])
        self.check_trial_and_removal(workstation)
        self.assertEqual(list(self.guide.left), ["Without Ansible"])

    def check_cluster(self, workstation, nodes):
        printed = workstation.run(self.guide.take("Check the cluster"))
        for name in NODES:
            self.assertRegex(printed, rf"(?m)^{name} .* alive")
        self.assertRegex(printed, r"(?ms)^us-\d is healthy.*^allowed.*^HTTP/1.1 200 .*\"allowed\":true")

        # A deficit of 90 takes most of a minute to refill.
        workstation.run("headroom check --profile prod/clients/eu/check api_key=both --cost 90")
        cluster.until("us knows what eu has spent", lambda: self.remaining(nodes["us-3"], "api_key=both") < 100)

        curl = "curl -s -o /dev/null -w '%{http_code}' --cacert prod/clients/eu/check/ca.pem"
        self.assertEqual(workstation.run(f"{curl} --json '{{}}' https://10.0.1.1:7403/v1/check"), "401")
        self.assertEqual(workstation.run(f"{curl} https://10.0.1.1:7402/metrics"), "401")
        self.assertEqual(workstation.run(f"{curl} http://10.0.1.1:7402/livez", status=None), "000")
        self.assertIn("requires TLS", workstation.run("headroom status --node 10.0.1.1:7400", status=2))

    def remaining(self, machine, attribute):
        return json.loads(machine.run(f"headroom peek --json {attribute}"))["limits"][0]["remaining"]

    def check_service(self, node):
        pid = node.run("systemctl show --property MainPID --value headroomd").strip()
        self.assertEqual(node.run(f"stat -c %U /proc/{pid}/status /var/lib/headroom"), "headroom\nheadroom\n")
        node.run("systemctl reload headroomd")
        node.run("cp /etc/headroom/limits.yaml good; echo ' - wrong' >>/etc/headroom/limits.yaml")
        node.run("systemctl reload headroomd", status=1)
        cluster.until("the journal has the reason", lambda: "limits.yaml:" in node.run("journalctl -u headroomd"))
        shutil.copy(self.package, node.root / "root/headroom.deb")
        node.run("cp good /etc/headroom/limits.yaml; dpkg -i headroom.deb")
        self.assertEqual(node.run("systemctl show --property MainPID --value headroomd").strip(), pid)
        node.run("systemctl restart headroomd; headroom check api_key=later")

    def check_trial_and_removal(self, machine):
        self.assertRegex(machine.run(self.guide.take("One node for a trial")), r"(?m)^allowed")
        machine.run(f"echo '{QUOTA}' >>/etc/headroom/limits.yaml; systemctl reload headroomd")
        machine.run("headroom check user=ann --cost 3")
        machine.run(self.guide.take("Upgrade or remove"))
        self.assertEqual(machine.run("systemctl is-active headroomd", status=None), "inactive\n")
        self.assertIn("/var/lib/headroom is kept", machine.run("apt-get purge -y headroom"))
        machine.run("test ! -L /etc/systemd/system/multi-user.target.wants/headroomd.service")
        machine.run("apt-get install -y ./build/release/headroom_*.deb; systemctl start headroomd")
        self.assertEqual(self.remaining(machine, "user=ann"), 7)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
