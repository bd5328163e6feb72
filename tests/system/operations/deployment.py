"""Regions of real nodes on loopback, laid out as the Debian package does, with TLS, tokens and default settings.

Each machine has folders of its own for /etc/headroom and /var/lib/headroom. No systemd runs here, so `systemctl` starts
and signals the process directly, and takes the reload commands from the shipped unit file."""
import itertools
import os
import pathlib
import re
import secrets
import signal
import subprocess
import sys

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
import case
import cluster
import credentials
import rpc
import runbook

UNIT = runbook.SOURCE / "deploy" / "systemd" / "headroomd.service"
COMMAND_S_MAX = 120
IDENTITY = {"certificate": "node.pem", "key": "node.key"}


class Machine(cluster.Node):
    """One node. `settings` is its node file, which `write` stores. `program` may name a released headroomd."""

    def __init__(self, deployment, name, region):
        super().__init__(deployment, name, region)
        self.program = deployment.program
        self.etc = pathlib.Path(deployment.folder, name + "-etc")
        self.etc.mkdir()
        self.file = str(self.etc / "node.yaml")
        self.environment = self.variables()  # of its commands
        self.settings = {
            "node": {"name": name, "region": region, "data": self.data, "workers": case.OPTIONS.workers},
            "listen": {"gossip": self.gossip} | {door: f"{self.host}:{self.port(door)}" for door in deployment.doors},
            "cluster": {"name": "prod", "secret_file": "secret", "tls": {"ca": "ca.pem", **IDENTITY}},
            "auth": {"tokens_file": "tokens"},
            "tls": {door: dict(IDENTITY) for door in deployment.doors},
            "limits": "limits.yaml",
            "memory": {"counters": "20k"},
        }
        if deployment.deadline:
            self.settings["cluster"]["call_deadline"] = deployment.deadline
        if case.OPTIONS.single_owner:
            self.settings["cluster"]["layout"] = "single-owner"
        self.put("secret", deployment.secret)
        self.put("limits.yaml", deployment.limits)
        identity = {IDENTITY[key]: path for key, path in credentials.identity(self.host).items()}
        for file, path in {"ca.pem": credentials.ca(), "tokens": credentials.TOKENS_FILE, **identity}.items():
            self.put(file, pathlib.Path(path).read_text(encoding="ascii"))

    def put(self, name, text):
        """Writes a file of /etc/headroom."""
        (self.etc / name).touch(0o600)
        (self.etc / name).write_text(text, encoding="utf-8")

    def write(self, **sections):
        """Writes the node file. A section's keys are added to those that it has, and None removes a key. `regions` is
        replaced whole."""
        for name, value in sections.items():
            if name != "regions" and isinstance(value, dict):
                value = {key: one for key, one in {**self.settings.get(name, {}), **value}.items() if one is not None}
            self.settings[name] = value
        self.workers = self.settings["node"]["workers"]
        self.put("node.yaml", yaml.safe_dump({name: one for name, one in self.settings.items() if one is not None}))

    def make_standalone(self):
        """Removes gossip from the node file. Returns the sections that `write` needs to undo that."""
        joined = {name: self.settings[name] for name in ("listen", "cluster")}
        self.write(listen={"gossip": None}, cluster={"join": None, "tls": None})
        return joined

    def launch(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([self.program, "--config", self.file], stdin=subprocess.DEVNULL,
                                            stdout=subprocess.DEVNULL, stderr=log)

    def start(self):
        """Returns when the node listens, ready or not."""
        self.launch()
        cluster.until(f"{self.name} listens", self.listens, cluster.START_S_MAX)
        return self

    def is_ready(self):
        assert self.process.poll() is None, f"{self.name} has ended:\n{self.read_log()[-3000:]}"
        try:
            return self.ask("status")["ready"]
        except (OSError, rpc.Refused):
            return False

    def follow(self, block):
        """Does on this machine what a block of the runbook says. Returns what it printed; raises CommandFailed."""
        if block.language == "yaml":
            self.write(**yaml.safe_load(self.localize(block.text)))
            return ""
        printed = ""
        for verb, lines in itertools.groupby(block.text.splitlines(), systemctl_verb):
            printed += self.systemctl(verb) if verb else self.shell("\n".join(lines))
        return printed

    def localize(self, text):
        return text.replace("/etc/headroom", str(self.etc)).replace("/var/lib/headroom", self.data)

    def shell(self, script):
        """Runs commands in the machine's /etc/headroom, against its node."""
        path = os.path.dirname(self.cluster.program) + os.pathsep + os.environ["PATH"]
        result = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", self.localize(script)], cwd=self.etc, text=True,
                                env={**os.environ, **self.environment, "PATH": path}, stdin=subprocess.DEVNULL,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=COMMAND_S_MAX, check=False)
        if result.returncode != 0:
            raise CommandFailed(f"{self.name}: status {result.returncode} from\n{script}\n{result.stdout}")
        return result.stdout

    def systemctl(self, verb):
        if verb == "reload":
            commands = re.findall(r"^ExecReload=(.*)$", UNIT.read_text(encoding="utf-8"), re.MULTILINE)
            return self.shell("\n".join(commands).replace("$MAINPID", str(self.process.pid)))
        if verb in ("stop", "restart") and self.process is not None:
            self.stop()
        if verb != "stop" and (self.process is None or self.process.poll() is not None):
            self.start()
        if verb in ("start", "restart"):
            cluster.until(f"{self.name} is ready", self.is_ready)
        return ""

    def hang_up(self):
        self.process.send_signal(signal.SIGHUP)


class CommandFailed(AssertionError):
    pass


def systemctl_verb(line):
    match = re.match(r"systemctl (start --no-block|start|stop|restart|reload) headroomd\b", line)
    return match and match[1]


class Deployment(cluster.Cluster):
    """sizes: the number of nodes of each region, such as {"eu": 3, "us": 3}. They are named eu-1, eu-2 and so on, all
    are seeds, and all regions have weight 1. A context: the nodes are killed at the end."""

    def __init__(self, folder, limits, sizes, deadline=None):
        super().__init__(case.OPTIONS.build, folder, limits, size=0, deadline=deadline)
        self.limits = limits
        self.secret = secrets.token_hex(32)
        for region, size in sizes.items():
            self.add_region(region, size)
        for node in self.nodes:
            node.write(cluster={"join": [seed.gossip for seed in self.nodes]},
                       regions={region: {"weight": 1} for region in sizes})

    def add_region(self, region, size):
        """New machines, not started and without a node file."""
        for _ in range(size):
            number = 1 + sum(node.region == region for node in self.nodes)
            self.nodes.append(Machine(self, f"{region}-{number}", region))
        return self.nodes[-size:]

    def of(self, region):
        """The region's running nodes."""
        return [node for node in self.running() if node.region == region]

    def lined_up(self, region):
        """The same. With --single-owner, one that has that role is first."""
        nodes = self.of(region)
        if not case.OPTIONS.single_owner:
            return nodes

        def roles():
            answer = nodes[0].ask("members", partitions=True)
            places = {role: set(answer["partitions"][role + "s"]) for role in ("owner", "standby")}
            return all(len(one) == 1 and -1 not in one for one in places.values()) and {
                answer["members"][one.pop()]["name"]: role for role, one in places.items()}

        by_name = cluster.until(f"{region} has one owner and one standby", roles)
        return sorted(nodes, key=lambda node: by_name.get(node.name, "voter") != case.OPTIONS.single_owner)

    def regions(self):
        return sorted({node.region for node in self.running()})

    def start(self):
        super().start()
        if len(self.nodes) > len(self.regions()):
            self.await_rest()  # a check that meets a move may wait beyond the default deadline
        return self

    def settle(self, nodes=None):
        """Waits until the running nodes are ready, and share their region's partitions."""
        for node in self.running():
            cluster.until(f"{node.name} is ready", node.is_ready)
        for region in self.regions():
            super().settle(self.of(region))


class Case(case.Case):
    def deploy(self, limits, deadline=None, **sizes):
        """A deployment that has not been started."""
        return self.enterContext(Deployment(self.folder, limits, sizes, deadline))


main = case.main
