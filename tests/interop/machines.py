"""Debian machines for tests of the package: a debootstrap root, copies of it that cost nothing, and systemd-nspawn to
run a command in one or to boot it. Copies are mounted in /run, which the test must have made its own."""
import ctypes
import os
import pathlib
import shutil
import signal
import subprocess

import containers
import programs

SUITE = "bookworm"
COMMAND_S_MAX = 600
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C.UTF-8"}
NSPAWN = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--link-journal=no", "--timezone=off"]


def run(command, status=0, timeout=COMMAND_S_MAX, **options):
    """Returns what the command prints, which must exit with that status. None: any."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=timeout, check=False, **options)
    assert status in (None, done.returncode), f"{command}: exit status {done.returncode}\n{done.stdout[-6000:]}"
    return done.stdout


def enter_mount_namespace():
    """The network stays this machine's, for its package mirror."""
    if ctypes.CDLL(None).unshare(containers.CLONE_NEWNS) != 0:
        programs.skip("creating namespaces needs root")
    os.umask(0o022)
    run(["mount", "--make-rprivate", "/"])


def mirror():
    """The Debian mirror that this machine's apt uses."""
    command = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages", "Label: Debian"]
    if not programs.run(command):
        programs.run(["apt-get", "update"])
    return programs.run(command).split()[0]


def bare_root(suite=SUITE):
    """The smallest Debian. A debootstrap that is killed must not leave /proc mounted in the cache."""
    def fetch(folder):
        programs.run(["unshare", "--mount", "debootstrap", "--variant=minbase", suite, folder / "root", mirror()])
    return programs.fetched(f"debian-{suite}", suite, fetch) / "root"


def copy_of(root, folder):
    """A writable copy of a root, which stays as it is."""
    for name in "upper", "work", "root":
        (folder / name).mkdir(parents=True)
    run(["mount", "-n", "-t", "overlay", "-o", f"lowerdir={root},upperdir={folder}/upper,workdir={folder}/work",
         "overlay", folder / "root"])
    return folder / "root"


def trust_as_here(root):
    """Lets micromamba and pip in a root trust what this machine trusts, such as the CA of a proxy."""
    shutil.copy("/etc/ssl/certs/ca-certificates.crt", root / "etc/trusted.crt")
    (root / "etc/pip.conf").write_text("[global]\ncert = /etc/trusted.crt\n")
    (root / "etc/conda").mkdir()
    (root / "etc/conda/.condarc").write_text("ssl_verify: /etc/trusted.crt\n")


def micromamba():
    return shutil.which("micromamba") or programs.skip("micromamba is not installed")


def run_in(root, script, timeout=COMMAND_S_MAX):
    """Runs a shell script in a root that is not booted, on this machine's network."""
    return run(["unshare", "--mount", "--pid", "--fork", "--kill-child", f"--root={root}", "--mount-proc",
                "sh", "-ec", script], timeout=timeout,
               env=ENVIRONMENT | {"DEBIAN_FRONTEND": "noninteractive"} | proxy_variables())


def proxy_variables():
    return {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}


def own_cgroups():
    """This process's cgroups in the hierarchies that systemd tracks services in."""
    paths = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    mounts = [("", ""), ("unified", ""), ("systemd", "name=systemd")]
    folders = [pathlib.Path(f"/sys/fs/cgroup/{mount}{paths[name]}") for mount, name in mounts if name in paths]
    return [folder for folder in folders if (folder / "cgroup.procs").exists()]


class Machine:
    """A root that has systemd, booted in a network namespace on the bridge of containers.py."""

    def __init__(self, root, name, address):
        self.root, self.name, self.address = root, name, address
        containers.ip(f"netns add {name}", f"link add name {name} type veth peer eth0 netns {name}",
                      f"link set dev {name} master pods up")
        containers.ip("link set lo up", "link set eth0 up", f"address add {address}/16 dev eth0", namespace=name)
        self.cgroups = [folder / f"headroom-test-{os.getpid()}-{name}" for folder in own_cgroups()]
        for cgroup in self.cgroups:
            cgroup.mkdir()
        self.log = root.parent / "console"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig=TERM", *NSPAWN, "--boot", "--resolv-conf=off", f"--machine={name}",
                 f"--directory={root}", f"--network-namespace-path=/run/netns/{name}"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=self.join_cgroups)

    def join_cgroups(self):
        for cgroup in self.cgroups:
            (cgroup / "cgroup.procs").write_text("0")

    def init(self):
        """The process id of its systemd, or None while it starts."""
        assert self.process.poll() is None, self.log.read_text()
        pid = self.process.pid
        for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            if os.path.exists(f"/proc/{child}/root/run/systemd/private"):
                return child
        return None

    def wait_until_booted(self):
        containers.cluster.until(f"{self.name} has started systemd", self.init)
        self.run("systemctl is-system-running --wait", status=None)

    def command(self, script):
        return ["nsenter", f"--target={self.init()}", "--mount", "--uts", "--ipc", "--net", "--pid", "--root",
                "sh", "-ec", f"cd\n{script}"]

    def run(self, script, status=0):
        """Runs a shell script as root, in /root."""
        return run(self.command(script), status, env=ENVIRONMENT)

    def start(self, script):
        """The same in the background, with pipes for its input and output."""
        return subprocess.Popen(self.command(script), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, env=ENVIRONMENT)

    def stop(self):
        """Ends all its processes at once."""
        if self.process.poll() is None:
            if init := self.init():
                os.kill(int(init), signal.SIGKILL)
            else:
                self.process.terminate()
            self.process.wait()
        for cgroup in self.cgroups:
            for folder, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(folder)
