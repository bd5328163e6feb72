"""deploy/release.sh, and its static programs: in roots that hold nothing else, and on other releases of Debian.

    python3 test_release.py BUILD [UNITTEST-ARGUMENT...]"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import unittest
import zipfile

import chart
import containers
import machines
import notices
import programs
from containers import cluster

ROOT = chart.ROOT
BUILD = sys.argv[1]
SUITES = "bullseye", "bookworm", "trixie"
INSTALL, SERVICE = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/operate/platforms.md").read_text(), re.DOTALL)


class Release(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.files = cls.folder / "dist"
        path = f"{os.environ['PATH']}:{chart.Helm().program.parent}"
        subprocess.run(["sh", ROOT / "deploy/release.sh", cls.files], env=os.environ | {"PATH": path}, check=True)
        [cls.tarball] = cls.files.glob("*.tar.gz")
        cls.dns = programs.debian("dnsmasq", ["dnsmasq-base"])
        cls.debians = {suite: machines.bare_root(suite) for suite in SUITES}
        machines.enter_mount_namespace()
        cls.copies = cls.folder / "machines"
        cls.copies.mkdir()
        machines.run(["mount", "-n", "-t", "tmpfs", "machines", cls.copies])
        cls.addClassCleanup(machines.run, ["umount", "-n", "--lazy", cls.copies])
        cls.with_systemd = machines.copy_of(cls.debians["bookworm"], cls.copies / "systemd")
        machines.run_in(cls.with_systemd, "apt-get update; apt-get install -y --no-install-recommends systemd")
        containers.enter_namespaces()

    def mount(self, *arguments):
        machines.run(["mount", "-n", *arguments])
        self.addCleanup(machines.run, ["umount", "-n", "--lazy", arguments[-1]])

    def empty_root(self, name):
        """Has the tarball, /proc and /dev/null."""
        root = self.folder / name
        for folder in "usr/local", "proc", "dev":
            (root / folder).mkdir(parents=True)
        machines.run(["tar", "-xzf", self.tarball, "-C", root / "usr/local", "--strip-components=1"])
        (root / "dev/null").touch()
        self.mount("--bind", "/dev/null", root / "dev/null")
        self.mount("-t", "proc", "proc", root / "proc")
        return root

    def test_it_has_all_files_and_their_checksums(self):
        checked = machines.run(["sha256sum", "--check", "SHA256SUMS"], cwd=self.files)
        version = self.tarball.name.split("-")[1]
        self.assertEqual(sorted(re.sub(r"-linux-\w+|(-\d{8}.*)?_[a-z0-9]+(?=\.deb)|: OK", "", line)
                                for line in checked.replace(version, "V").splitlines()),
                         ["headroom-V.tar.gz", "headroom-V.tar.gz.sha256", "headroom-V.tgz", "headroom-client-V.jar",
                          "headroom-client-V.tgz", "headroom_V.deb", "headroom_client-V-py3-none-any.whl"])
        for name, member in ("headroom-client", "package/dist/index.js"), ("headroom", "headroom/values.yaml"):
            with tarfile.open(self.files / f"{name}-{version}.tgz") as archive:
                self.assertIn(member, archive.getnames())
        with zipfile.ZipFile(next(self.files.glob("*.whl"))) as wheel:
            self.assertIn("headroom_client/__init__.py", wheel.namelist())
        with zipfile.ZipFile(self.files / f"headroom-client-{version}.jar") as jar:
            self.assertIn("headroom/HeadroomClient.class", jar.namelist())
            self.assertIn(f"Implementation-Version: {version}", jar.read("META-INF/MANIFEST.MF").decode().splitlines())
        installed = self.empty_root("files") / "usr/local"
        self.assertIn("./lib/systemd/system/headroomd.service: OK",
                      machines.run(["sha256sum", "--check", "share/headroom/SHA256SUMS"], cwd=installed))

    def test_the_tarball_and_the_package_carry_the_notices(self):
        notices.check(self, self.empty_root("notices") / "usr/local", "tzdata")
        machines.run(["dpkg-deb", "-x", next(self.files.glob("*.deb")), self.folder / "package"])
        notices.check(self, self.folder / "package/usr")

    def test_the_quickstart_runs_in_an_empty_root(self):
        """The shell and curl stay outside, and share only the working folder."""
        root, outside, work = self.empty_root("quickstart"), self.folder / "bin", self.folder / "work"
        for folder in outside, work, root / work.relative_to("/"):
            folder.mkdir(parents=True)
        self.mount("--bind", work, root / work.relative_to("/"))
        for name in "headroom", "headroomd":
            (outside / name).write_text(f'#!/bin/sh\nexec unshare --root={root} --wd="$PWD" /usr/local/bin/{name} "$@"')
            (outside / name).chmod(0o755)
        subprocess.run([sys.executable, "-B", ROOT / "tests/system/cli/test_readme.py", outside / "headroom", ROOT,
                        "Pages.test_the_quickstart"], env=os.environ | {"TMPDIR": str(work)}, check=True)

    def test_empty_roots_form_a_tls_cluster_by_host_names_and_know_time_zones(self):
        image = containers.Image(BUILD, self.folder / "unused")  # of a container, only the network is used
        hosts = [containers.Container(image, f"n{i}.test") for i in range(3)]
        dns = self.enterContext(subprocess.Popen(
            [self.dns / "usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
             "--local=/test/", *(f"--host-record={host.name},{host.host}" for host in hosts[1:])],
            env=programs.environment(self.dns)))
        self.addCleanup(dns.terminate)
        roots = [self.empty_root(host.name) for host in hosts]

        def command(i, program, *arguments):
            return ["nsenter", f"--net=/run/netns/{hosts[i].namespace}", "unshare", f"--root={roots[i]}",
                    f"/usr/local/bin/{program}", *arguments]

        def ask(*arguments, status=0):
            return machines.run(command(0, "headroom", *arguments, "--profile", "/c/clients/eu/admin"), status)

        machines.run(command(0, "headroom", "init", "/c", "eu=" + ",".join(host.name for host in hosts)))
        for i, root in enumerate(roots):
            shutil.copytree(roots[0] / f"c/nodes/eu-{i + 1}", root / "etc/headroom")
            (root / "var/lib/headroom").mkdir(parents=True)
            (root / "etc/hosts").write_text(f"{hosts[0].host} {hosts[0].name}\n")  # DNS has only the others
            (root / "etc/resolv.conf").write_text(f"nameserver {containers.NETWORKS[4][1]}\n")
            (root / "etc/nsswitch.conf").write_text("hosts: myhostname resolve\n")  # modules that it cannot load
            (root / "etc/headroom/limits.yaml").write_text(
                "limits: [{name: q, key: api_key, quota: 9/day, time_zone: Asia/Kathmandu}]")
            node = self.enterContext(subprocess.Popen(command(i, "headroomd", "--config", "/etc/headroom/node.yaml")))
            self.addCleanup(node.kill)
        cluster.until("all have met", lambda: ask("members", status=None).count(" alive") == 3)
        cluster.until("the counter has an owner", lambda: re.match(r'{"allowed":true(?!.*degraded)',
                                                                   ask("peek", "api_key=k", "--json", status=None)))
        ask("check", "api_key=k", "--cost", "4")
        (roots[0] / "keys.csv").write_text("api_key\nk\n", encoding="utf-16")
        [usage] = json.loads(ask("usage", "--keys", "/keys.csv", "--json"))["limits"]
        self.assertEqual(usage["used"], 4)
        midnight = (time.time() + usage["reset_after_ms"] / 1000) % 86400
        self.assertAlmostEqual(midnight, (18 * 60 + 15) * 60, delta=120)  # at UTC+05:45

        by_system = command(0, "headroom", "members", "--tls", "--node", f"{hosts[1].name}:7400",
                            "--token", (roots[0] / "c/clients/eu/admin/token").read_text().strip())
        self.assertIn("certificate", machines.run(by_system, None, env=machines.ENVIRONMENT))
        (roots[0] / "etc/pki/tls/certs").mkdir(parents=True)
        shutil.copy(roots[0] / "c/clients/eu/admin/ca.pem", roots[0] / "etc/pki/tls/certs/ca-bundle.crt")
        machines.run(by_system, env=machines.ENVIRONMENT)

    def test_the_tarball_runs_as_a_service(self):
        shutil.copytree(self.files, self.with_systemd / "root", dirs_exist_ok=True)
        machine = machines.Machine(self.with_systemd, "service", "10.0.0.1")
        self.addCleanup(machine.stop)
        machine.wait_until_booted()
        printed = machine.run(f"PATH=/usr/local/bin:$PATH\n{INSTALL}{SERVICE}systemctl reload headroomd")
        self.assertRegex(printed, r"(?m)^allowed\n")

    def test_the_tarball_and_the_package_install_and_serve_on_each_debian(self):
        serve = """headroomd --dev --limits /tmp/limits.yaml & trap "kill $!; wait" EXIT
            for i in $(seq 300); do headroom peek api_key=k && break || sleep 0.1; done
            headroom check api_key=k"""
        for suite, bare in self.debians.items():
            for kind, install in ("tarball", INSTALL), ("package", "dpkg -i headroom_*.deb"):
                with self.subTest(f"{suite}, {kind}"):
                    root = machines.copy_of(bare, self.copies / suite / kind)
                    shutil.copytree(self.files, root / "tmp", dirs_exist_ok=True)
                    shutil.copy(ROOT / "docs/examples/first/limits.yaml", root / "tmp")
                    printed = machines.run_in(root, f"cd /tmp; PATH=/usr/local/bin:$PATH\n{install}\n{serve}")
                    self.assertRegex(printed, r"(?m)^allowed\n.*\n +per-key +allows +4 ")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
