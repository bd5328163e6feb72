"""Runs real programs as a container engine would, without one: as PID 1 and an unprivileged user, on a read-only root,
with an address of their own. The root holds this machine's /usr and the programs of the build. DNS is a hosts file.

All of it lives in namespaces of the test's own, which have no route out."""
import contextlib
import ctypes
import http.client
import ipaddress
import itertools
import os
import pathlib
import shlex
import signal
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "system" / "region"))
import cluster  # noqa: E402  its folder is known only now

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
NETWORKS = {4: ipaddress.ip_network("10.244.0.0/16"), 6: ipaddress.ip_network("fd00:244::/64")}
numbers = itertools.count(2)


def ip(*commands, namespace=None):
    subprocess.run(["ip", *(["-n", namespace] if namespace else []), "-batch", "-"], input="\n".join(commands),
                   text=True, check=True)


def add_address(version, number, device):
    network = NETWORKS[version]
    return f"address add {network[number]}/{network.prefixlen} dev {device}{' nodad' if version == 6 else ''}"


def enter_namespaces():
    if ctypes.CDLL(None).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        print("skipped: creating namespaces needs root")
        sys.exit(77)
    os.umask(0o022)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "-n", "-t", "tmpfs", "run", "/run"], check=True)
    # Without an address of its own, a bridge changes it as ports come and go.
    ip("link set lo up", "link add pods address 02:00:00:00:00:01 type bridge", "link set pods up",
       *(add_address(version, 1, "pods") for version in NETWORKS))


class Image:
    def __init__(self, build, folder):
        self.build = pathlib.Path(build).resolve()
        self.root = pathlib.Path(folder, "root")
        for name in "etc", "proc":
            (self.root / name).mkdir(parents=True)
        for name in "bin", "lib", "lib64":
            (self.root / name).symlink_to(f"usr/{name}")
        (self.root / "etc" / "nsswitch.conf").write_text("hosts: files\n")
        (self.root / "etc" / "host.conf").write_text("multi on\n")
        self.publish([])

    def publish(self, records):
        """Replaces all of DNS with these (name, address)."""
        (self.root / "hosts").write_text("".join(f"{address} {name}\n" for name, address in records))
        (self.root / "hosts").replace(self.root / "etc" / "hosts")

    def script(self, mounts, user, command):
        """mounts: (source, path, is read-only). user: (uid, gid, supplementary group)."""
        lines = [["mount", "-n", "--bind", "-o", "ro", self.root, self.root]]
        shared = [(path, path, True) for path in ("/usr", "/dev/urandom", self.build)]
        for source, path, is_read_only in shared + mounts:
            target = self.root / str(path).lstrip("/")
            if os.path.isdir(source):
                target.mkdir(parents=True, exist_ok=True)
            else:
                target.parent.mkdir(parents=True, exist_ok=True)
                target.touch()
            lines.append(["mount", "-n", "--bind", "-o", "ro" if is_read_only else "rw", source, target])
        lines += [["mount", "-n", "-t", "proc", "proc", self.root / "proc"],
                  ["exec", "chroot", self.root, "setpriv", f"--reuid={user[0]}", f"--regid={user[1]}",
                   f"--groups={user[2]}", "--no-new-privs", "--bounding-set=-all", "--pdeathsig=keep", *command]]
        return " && ".join(shlex.join(map(str, line)) for line in lines)


class Container(cluster.Server):
    """Gets an address that none has had before. The image, the chart and the Compose file ship without TLS and
    tokens, so a test that adds them says how to ask it."""
    rpc_port = 7400
    tls = admin_token = None

    def __init__(self, image, name, version=4):
        self.image, self.name, self.process = image, name, None
        number = next(numbers)
        self.namespace, self.host = f"pod{number}", str(NETWORKS[version][number])
        self.log = image.root.parent / f"{self.namespace}.log"
        ip(f"netns add {self.namespace}", f"link add {self.namespace} type veth peer eth0 netns {self.namespace}",
           f"link set {self.namespace} master pods up")
        ip("link set lo up", "link set eth0 up", add_address(version, number, "eth0"), namespace=self.namespace)

    def start(self, command, environment, mounts, user):
        self.environment = {"PATH": f"{self.image.build}:/usr/sbin:/usr/bin", **environment}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.namespace}", "unshare", "--mount", "--pid", "--kill-child",
                 "sh", "-c", self.image.script(mounts, user, command)], stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env=self.environment)
        return self

    def signal(self, number):
        pid = self.process.pid
        for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii").split():
            os.kill(int(child), number)

    def execute(self, command):
        """As `docker exec` does: with the mounts, the network, the user and the environment of its process."""
        pid = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().strip()
        status = dict(line.split(":", 1) for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines())
        uid, gid, group = (status[name].split()[0] for name in ("Uid", "Gid", "Groups"))
        return subprocess.run(["nsenter", f"--target={pid}", "--mount", "--net", "--root", "setpriv", f"--reuid={uid}",
                               f"--regid={gid}", f"--groups={group}", *command], env=self.environment, text=True,
                              capture_output=True, check=False)

    def wait(self):
        """Its exit status. Its address is gone then."""
        status = self.process.wait(cluster.SETTLE_S_MAX)
        self.process = None
        ip(f"link delete {self.namespace}", f"netns delete {self.namespace}")
        return status

    def kill(self):
        if self.process is not None:
            if self.process.poll() is None:
                self.signal(signal.SIGKILL)
            self.wait()

    def client(self):
        client = cluster.Client(self.host, self.rpc_port)
        if self.tls:
            client.socket = self.tls.wrap_socket(client.socket, server_hostname="headroom")
        if self.admin_token:
            client.ask("auth", token=self.admin_token)
        return client

    def get(self, port, path, is_secure=False, token=None):
        """The status of the answer, or None."""
        assert self.process.poll() is None, f"{self.name} has ended:\n{self.read_log()[-3000:]}"
        with contextlib.closing(http.client.HTTPConnection(self.host, port, cluster.ANSWER_S_MAX)) as connection:
            try:
                connection.connect()
                if is_secure:
                    connection.sock = self.tls.wrap_socket(connection.sock, server_hostname="headroom")
                connection.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
                return connection.getresponse().status
            except OSError:
                return None


def settle(containers):
    """Waits until these nodes of a region answer for all its partitions, and agree on that."""
    def is_settled():
        return all(one.listens() for one in containers) and cluster.Cluster.is_settled(cluster.Cluster, containers)
    cluster.until(f"{', '.join(one.name for one in containers)} share the partitions", is_settled)


def stop(containers):
    """All at once."""
    for container in containers:
        container.signal(signal.SIGTERM)
    for container in containers:
        assert container.wait() == 0, container.read_log()[-3000:]
