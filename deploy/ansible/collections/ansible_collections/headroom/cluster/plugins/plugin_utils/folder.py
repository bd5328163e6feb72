"""Reads and checks the folder of `headroom init`, on the workstation."""
import dataclasses
import functools
import hashlib
import json
import pathlib
import re
import tempfile
from collections.abc import Callable

from ..module_utils.common import NODE_FILE, PROFILE_TOKEN, Failure, digest, files_in, is_admin_token, must_run, run
from . import node_file
from .node_file import Settings
from .plan import Wanted

Decrypted = Callable[[pathlib.Path], pathlib.Path]  # gives the path at which a file can be read in clear


def read_text(path: pathlib.Path, decrypted: Decrypted) -> str:
    try:
        return decrypted(path).read_text(encoding="utf-8-sig")
    except UnicodeDecodeError:
        raise Failure(f"the file is not UTF-8 text ({path})") from None


@dataclasses.dataclass
class Node:
    name: str
    text: str  # of the node file that its machine gets
    settings: Settings
    sources: dict[str, pathlib.Path]  # its other files
    own_weights: dict[str, str]  # without the shared settings


class Folder:
    def __init__(self, path: pathlib.Path, decrypted: Decrypted) -> None:
        self.path = path
        self.decrypted = functools.cache(decrypted)  # nodes share files, and some are large
        self.digest = functools.cache(lambda file: digest(self.decrypted(file)))
        if not (path / "nodes").is_dir():
            raise Failure(f"{path} has no folder `nodes`; use the inventory in the folder that `headroom init` wrote")
        self.shared = files_in(path / "shared")
        self.check_shared()
        shared_file = self.shared.pop(NODE_FILE, None)
        shared_text = read_text(shared_file, decrypted) if shared_file else ""
        self.shared_settings = node_file.parse(shared_text, str(shared_file))
        for key in node_file.flatten(self.shared_settings):
            if key in ("node.name", "node.region") or key.startswith("advertise."):
                raise Failure(f"{key} belongs to one node, and cannot be shared ({shared_file})")
        names = sorted(entry.name for entry in (path / "nodes").iterdir()
                       if entry.is_dir() and not entry.name.startswith("."))
        self.nodes = [self.read_node(name) for name in names]

    def check_shared(self) -> None:
        """The nodes' copies are as old as the folder, and may have tokens that were revoked since."""
        for name, original in files_in(self.path / ".originals").items():
            if name not in self.shared:
                raise Failure(f"{self.path}/shared/{name} is missing, so the nodes would get their old copies. Put it "
                              f"back. To give each node its own file, bring those up to date, and delete {original}.")

    def read_node(self, name: str) -> Node:
        folder = self.path / "nodes" / name
        text = read_text(folder / NODE_FILE, self.decrypted)
        own_settings = node_file.parse(text, str(folder / NODE_FILE))
        settings = node_file.merge(own_settings, self.shared_settings)
        if self.shared_settings:
            text = (f"# Written by the playbook, from nodes/{name}/node.yaml and shared/node.yaml of the cluster's "
                    f"folder.\n{node_file.dump(settings)}")
        own = files_in(folder)
        del own[NODE_FILE]
        for file in own.keys() & self.shared.keys():
            self.check_copy(own[file], file)
        return Node(name, text, settings, own | self.shared, node_file.weights(own_settings))

    def check_copy(self, copy: pathlib.Path, name: str) -> None:
        """An edit of a copy, such as a revoked token, must not be ignored in silence."""
        known = [path for path in (self.shared[name], self.path / ".originals" / name) if path.exists()]
        if self.digest(copy) not in map(self.digest, known):
            raise Failure(f"{copy} differs from {self.shared[name]}, which all nodes get in its place. Make any change "
                          "there, and delete this copy.")

    def check_inventory(self, machines: dict[str, str]) -> None:
        names = {node.name for node in self.nodes}
        if missing := sorted(names - machines.keys()):
            raise Failure(f"{missing[0]} has a folder in {self.path}/nodes, but is not in the inventory.")
        if extra := sorted(machines.keys() - names):
            raise Failure(f"{extra[0]} is in the inventory, but has no folder in {self.path}/nodes.")
        seen: dict[str, str] = {}
        for name, machine in machines.items():
            if seen.setdefault(machine, name) != name:
                raise Failure(f"{seen[machine]} and {name} are both on {machine}. The playbook runs one node on each.")

    def check_node(self, node: Node, variables: dict[str, str]) -> list[str]:
        """Returns the notes of `headroom config check`."""
        where = f"{self.path}/nodes/{node.name}/{NODE_FILE}"
        if self.shared_settings:
            where = f"{self.path}/shared/{NODE_FILE} or {where}"
        for file in node_file.paths(node.settings, ".*"):
            if file.startswith("/etc/headroom/"):
                raise Failure(f"write {file} without /etc/headroom/, so that the new file is checked ({where})")
        answer = run_config_check(node, where, variables, self.decrypted)
        if answer["node"] != node.name:
            raise Failure(f"node.name is {answer['node']}, but the node's folder is {node.name} ({where})")
        for file in node_file.credentials(node.settings):
            if file not in node.sources and not file.startswith(("/", "../")) and "${" not in file:
                raise Failure(f"{file} is neither in {self.path}/shared nor in the node's folder ({where})")
        tokens, token = (node.sources.get(file)
                         for file in (node_file.path(node.settings, "auth.tokens_file"), PROFILE_TOKEN))
        if tokens and token and not is_admin_token(self.decrypted(token), self.decrypted(tokens)):
            raise Failure(f"{token} is no admin token of {tokens}. The playbook needs it to ask the nodes.")
        notes: list[str] = answer.get("notes", [])
        for note in notes:
            if note.startswith("cluster.tls.certificate "):  # a node would start with it, but no other would trust it
                raise Failure(f"{note} ({where})")
        return notes

    def package(self) -> tuple[str, str]:
        """Its path and version, which are empty if the folder has none."""
        found = sorted(self.path.glob("headroom*.deb"))
        if len(found) > 1:
            raise Failure(f"{self.path} has several packages; keep one of: {', '.join(path.name for path in found)}")
        if not found:
            return "", ""
        name, _, version = must_run("dpkg-deb", "--show", found[0]).strip().partition("\t")
        if name != "headroom":
            raise Failure(f"{found[0]} is not Headroom's package, but {name}")
        return str(found[0]), version

    def wanted(self) -> list[Wanted]:
        package, version = self.package()
        package_digest = digest(package) if package else ""
        region_of = {node.name: node_file.flatten(node.settings)["node.region"] for node in self.nodes}
        addresses = {}
        for node in self.nodes:
            flat = node_file.flatten(node.settings)
            addresses[node.name] = flat.get("advertise.rpc") or flat.get("listen.rpc") or "127.0.0.1:7400"
        return [Wanted(name=node.name, region=region_of[node.name], node_file=node.text,
                       peers={name: rpc for name, rpc in addresses.items() if region_of[name] == region_of[node.name]},
                       sources={name: str(path) for name, path in node.sources.items()},
                       digests={name: self.digest(path) for name, path in node.sources.items()} |
                       {NODE_FILE: hashlib.sha256(node.text.encode()).hexdigest()},
                       package=package, package_digest=package_digest, version=version,
                       is_of_added_region=node.own_weights.get(region_of[node.name]) == "0")
                for node in self.nodes]


def run_config_check(node: Node, where: str, variables: dict[str, str], decrypted: Decrypted) -> Settings:
    """Checks the node's files together, in a temporary folder. An error names the file in the cluster's folder."""
    with tempfile.TemporaryDirectory(prefix="headroom-") as temporary:
        folder = pathlib.Path(temporary)
        for name, source in node.sources.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).symlink_to(decrypted(source).absolute())
        settings = node.settings
        if node_file.path(settings, "node.data"):  # the workstation may have another node's store there
            settings = node_file.merge(settings, {"node": {"data": str(folder / ".data")}})
        text = node_file.dump(settings)
        (folder / NODE_FILE).write_text(text, encoding="utf-8")
        done = run("headroom", "config", "check", "--json", folder, variables=variables)
    if done.returncode == 0:
        return dict(json.loads(done.stdout))

    def find_source(match: re.Match[str]) -> str:
        name, line = match[1], match[2]
        if name == NODE_FILE:
            return f"{where}, at `{text.splitlines()[int(line) - 1].strip()}`" if line else where
        return match[0].replace(f"{folder}/{name}", str(node.sources.get(name, name)))

    raise Failure(re.sub(rf"{re.escape(temporary)}/([^:)]+)(?::(\d+):\d+)?", find_source, done.stderr.strip()))


def check(path: pathlib.Path, machines: dict[str, str], variables: dict[str, str],
          decrypted: Decrypted) -> tuple[list[Wanted], list[str]]:
    """`machines` has the inventory's host for each node. Returns what each node is to get, and the notes on it."""
    folder = Folder(path, decrypted)
    folder.check_inventory(machines)
    notes = [note for node in folder.nodes for note in folder.check_node(node, variables)]
    return folder.wanted(), list(dict.fromkeys(notes))
