"""Builds the Dockerfile with buildah and runs the image. A debootstrap root takes the place of the base image, and this
machine's micromamba that of its image, so no registry is needed. It compiles a release, which takes minutes.

    python3 test_image.py"""
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

import containers
import machines
import notices
from containers import cluster

ROOT = pathlib.Path(__file__).resolve().parents[2]
SLIM = "path-exclude /usr/share/doc/*\npath-include /usr/share/doc/*/copyright\n"  # as in the base image


class Image(unittest.TestCase):
    def test_it_builds_and_serves_as_its_user(self):
        machines.enter_mount_namespace()
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        machines.run(["mount", "-n", "-t", "tmpfs", "images", folder])
        self.addCleanup(machines.run, ["umount", "-n", "--lazy", folder])
        buildah = ["buildah", f"--root={folder}/root", f"--runroot={folder}/run", "--storage-driver=vfs"]

        [base] = set(re.findall(r"^FROM (\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)) - {"scratch"}
        machines.run([*buildah, "from", "--name=base", "scratch"])
        bare = machines.copy_of(machines.bare_root(), folder / "bare")
        machines.trust_as_here(bare)
        machines.run([*buildah, "add", "base", bare, "/"])
        (folder / "slim").write_text(SLIM)
        machines.run([*buildah, "add", "base", folder / "slim", "/etc/dpkg/dpkg.cfg.d/slim"])
        machines.run([*buildah, "commit", "--rm", "--disable-compression", "base", base])
        [mamba] = re.findall(r"--from=(\S+) /bin/micromamba", (ROOT / "Dockerfile").read_text())
        machines.run([*buildah, "from", "--name=mamba", "scratch"])
        machines.run([*buildah, "add", "mamba", machines.micromamba(), "/bin/micromamba"])
        machines.run([*buildah, "commit", "--rm", "--disable-compression", "mamba", mamba])
        subprocess.run([*buildah, "build", "--isolation=chroot", "--pull-never", "--format=docker", "--tag=headroom",
                        ROOT], check=True)
        config = json.loads(machines.run([*buildah, "inspect", "headroom"]))["Docker"]["config"]

        containers.enter_namespaces()
        machines.run([*buildah, "from", "--pull-never", "--name=node", "headroom"])
        inside = [*buildah, "run", "--isolation=chroot",
                  f"--volume={ROOT}/deploy/compose/limits:/etc/headroom/limits:ro", "node", "--"]
        node = self.enterContext(subprocess.Popen(["unshare", "--pid", "--kill-child", "--mount-proc", *inside,
                                                   *config["Cmd"]], stdin=subprocess.DEVNULL))
        self.addCleanup(node.kill)

        def is_healthy():
            self.assertIsNone(node.poll())
            return subprocess.run([*inside, *config["Healthcheck"]["Test"][1:]], check=False).returncode == 0

        cluster.until("the health check passes", is_healthy)
        root = pathlib.Path(machines.run([*buildah, "mount", "node"]).strip())
        self.assertEqual(sorted(str(path.relative_to(root)) for path in root.rglob("*")
                                if path.is_file() and path.read_bytes().startswith((b"\x7fELF", b"#!"))),
                         [f"usr/local/bin/{name}" for name in ("headroom", "headroom-ready", "headroomd")])
        self.assertEqual((config["User"], (root / "var/lib/headroom").stat().st_uid), ("10001:10001", 10001))
        notices.check(self, root / "usr", "tzdata", "ncurses-base")
        (root / "tmp/zone.yaml").write_text("limits: [{name: a, quota: 1/day, time_zone: Asia/Tokyo}]")
        machines.run([*inside, "headroom", "config", "check", "/tmp/zone.yaml"])
        answer = json.loads(machines.run([*inside, "headroom", "check", "--json", "api_key=k"]))
        self.assertEqual((answer["allowed"], answer["limits"][0]["name"]), (True, "per-key"))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
