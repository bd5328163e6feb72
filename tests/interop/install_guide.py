"""What the tests of docs/operate/install.md share: its commands, the package, and the machines that it presumes."""
import pathlib
import re
import shutil
import tempfile
import unittest

import containers
import machines

ROOT = pathlib.Path(__file__).resolve().parents[2]
NODES = {f"{region}-{i}": f"10.0.{number}.{i}" for number, region in ((1, "eu"), (2, "us")) for i in (1, 2, 3)}


class Guide:
    """Hands out the guide's blocks of commands, and notes which are left."""

    def __init__(self, page="docs/operate/install.md"):
        sections = re.split(r"^## ", (ROOT / page).read_text(), flags=re.MULTILINE)
        self.left = {section.split("\n")[0]: "".join(blocks) for section in sections
                     if (blocks := re.findall(r"^```sh\n(.*?)^```", section, re.DOTALL | re.MULTILINE))}

    def take(self, heading):
        return self.left.pop(heading)


def prepare_root(bare, package, folder):
    """Adds what the guide presumes, and a local mirror of what the package needs: the machines have no route out."""
    root = machines.copy_of(bare, folder)
    shutil.copy(package, root / "tmp/headroom.deb")
    machines.run_in(root, """
        apt-get update
        apt-get install -y --no-install-recommends --download-only /tmp/headroom.deb
        apt-get install -y --no-install-recommends --download-only ansible-core
        mkdir /mirror
        cp /var/cache/apt/archives/*.deb /mirror
        apt-get install -y --no-install-recommends systemd openssh-server curl python3
        apt-get clean
        rm -r /tmp/headroom.deb /var/lib/apt/lists/*
        echo 'deb [trusted=yes] file:/mirror ./' >/etc/apt/sources.list
        : >/etc/machine-id
        cd && mkdir -p .ssh && cd .ssh
        ssh-keygen -q -t ed25519 -N '' -f id_ed25519
        cp id_ed25519.pub authorized_keys
        echo "10.0.* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
        echo 'KexAlgorithms curve25519-sha256' >config""")
    machines.run(["sh", "-c", "dpkg-scanpackages . >Packages"], cwd=root / "mirror")
    return root


class Case(unittest.TestCase):
    """A subclass sets `build`. One process can run only one subclass, because it is left without a route out."""

    @classmethod
    def setUpClass(cls):
        cls.guide = Guide()
        machines.enter_mount_namespace()
        build = cls.guide.take("Build the package").replace("--preset release", f"--preset {cls.build.name}")
        machines.run(["flock", f"{cls.build}.lock", "sh", "-ec", build], cwd=ROOT)  # CI's other steps build here too
        [cls.package] = cls.build.glob("headroom_*.deb")
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        machines.run(["mount", "-n", "-t", "tmpfs", "machines", cls.folder])
        cls.addClassCleanup(machines.run, ["umount", "-n", "--lazy", cls.folder])
        cls.bare = machines.bare_root()
        cls.root = prepare_root(cls.bare, cls.package, cls.folder / "prepared")
        containers.enter_namespaces()

    def boot(self, name, address):
        """Each test gets new machines, under the same names."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        machine = machines.Machine(machines.copy_of(self.root, folder), name, address)
        self.addCleanup(machines.run, ["sh", "-c", f"umount -n --lazy {machine.root}; rm -r {folder}"], status=None)
        self.addCleanup(containers.ip, f"link del {name}", f"netns del {name}")
        self.addCleanup(machine.stop)
        return machine

    def boot_cluster(self, addresses):
        """Returns the workstation, which has the package where the guide has built it, and the machines by name."""
        workstation = self.boot("workstation", "10.0.0.1")
        nodes = {name: self.boot(name, address) for name, address in addresses.items()}
        for machine in workstation, *nodes.values():
            machine.wait_until_booted()
        (workstation.root / "root/build/release").mkdir(parents=True)
        shutil.copy(self.package, workstation.root / "root/build/release")
        workstation.run("apt-get update")
        return workstation, nodes
