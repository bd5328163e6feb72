"""Decides what one machine needs. This reads no file, and runs no command."""
import dataclasses
from typing import Literal

from ..module_utils.common import NODE_FILE, PROFILE_TOKEN, Failure, View
from . import node_file, risks
from .node_file import Settings


@dataclasses.dataclass
class Wanted:
    """What the cluster's folder says of one node. Files are named by their path in /etc/headroom."""

    name: str
    region: str
    peers: dict[str, str]  # the RPC address of each node of the region
    node_file: str  # its text
    sources: dict[str, str]  # where the workstation has each other file
    digests: dict[str, str]  # of all files after decryption, when they were checked
    package: str  # empty: the machine keeps the one that it has
    package_digest: str
    version: str
    is_of_added_region: bool = False  # `init --add` has created its region, with weight 0

    def settings(self) -> Settings:
        return node_file.parse(self.node_file, self.name)


@dataclasses.dataclass
class Machine:
    """What the step `inspect` has found."""

    version: str  # empty: Headroom is not installed
    package: str  # its digest, if the playbook has installed it
    digests: dict[str, str]
    own_files: list[str]  # those that came from the cluster's folder
    node_file: str  # the text that the node runs with, or if it is stopped would start with
    has_store: bool
    is_ready: bool
    is_enabled: bool
    is_reloaded: bool
    is_restarting: bool
    runs_replaced_program: bool
    view: View | None = None


@dataclasses.dataclass
class Plan:
    name: str
    region: str
    action: Literal["", "restart", "resume", "start"] = ""  # "resume": a restart by the playbook has left it down
    is_down: bool = False  # it has run before, and is to be started
    installs: bool = False
    reloads: bool = False
    switches_limits: bool = False  # it restarts with a limits file of another name and another text
    with_restart: list[str] = dataclasses.field(default_factory=list)  # files that are written before a restart,
    with_reload: list[str] = dataclasses.field(default_factory=list)  # and the others that change
    removed: list[str] = dataclasses.field(default_factory=list)

    # For the review.
    refusal: str = ""
    package_change: str = ""
    settings: list[str] = dataclasses.field(default_factory=list)  # lines of a diff, here and in the next two
    tokens: list[str] = dataclasses.field(default_factory=list)
    limits: list[str] = dataclasses.field(default_factory=list)
    risks: list[str] = dataclasses.field(default_factory=list)  # of lost counts or limits; they need consent
    reloads_with: list[str] = dataclasses.field(default_factory=list)  # the running nodes that need its new limits
    obstacles: list[str] = dataclasses.field(default_factory=list)  # to a restart in its region
    old_weights: dict[str, str] = dataclasses.field(default_factory=dict)  # by region; empty if it has never run
    view: View | None = None

    def is_running(self) -> bool:
        return self.action not in ("start", "resume")


def check_identity(wanted: Wanted, machine: Machine, old: Settings) -> None:
    name = node_file.flatten(old).get("node.name", wanted.name)
    if name != wanted.name and "${" not in str(name) and (machine.is_ready or machine.has_store):
        raise Failure(f"The machine has the node {name}. Correct the inventory, or stop that node and remove its data.")
    if not machine.version and not wanted.package:
        raise Failure("Headroom is not installed. Copy its package into the cluster's folder, as headroom.deb.")


def changes_secret(wanted: Wanted, machine: Machine, old: Settings, new: Settings) -> bool:
    before = machine.digests.get(node_file.path(old, "cluster.secret_file"))
    after = wanted.digests.get(node_file.path(new, "cluster.secret_file"))
    return bool(before and after and before != after)


def abandons_store(wanted: Wanted, machine: Machine, old: Settings, new: Settings) -> bool:
    """A running node hands its counters to the others of its region before it starts in an empty folder."""
    is_moved = bool(old) and node_file.path(old, "node.data") != node_file.path(new, "node.data")
    hands_over = machine.is_ready and len(wanted.peers) > 1
    return is_moved and not machine.has_store and not hands_over


def check_keys(wanted: Wanted, machine: Machine, old: Settings, new: Settings) -> None:
    """A node reads these only when it starts, and would then be refused by the others."""
    if changes_secret(wanted, machine, old, new):
        raise Failure("The folder has another secret than the running node. See docs/operate/runbook/secrets.md.")
    before, after = (node_file.flatten(one).get("cluster.name") or "headroom" for one in (old, new))
    if old and before != after:
        raise Failure(f"cluster.name changes from {before} to {after}, so the other nodes would refuse this one. To "
                      "rename the cluster, stop all its nodes first.")
    for name in node_file.paths(old, r"cluster\.auth_key_files"):
        if name in wanted.digests and name in machine.digests and wanted.digests[name] != machine.digests[name]:
            raise Failure(f"The key {name} is in use, and cannot change. See docs/operate/runbook/secrets.md.")


def switches_limits(wanted: Wanted, machine: Machine, old: Settings, new: Settings) -> bool:
    before, after = node_file.path(old, "limits"), node_file.path(new, "limits")
    is_same_text = after in wanted.digests and wanted.digests[after] == machine.digests.get(before)
    return machine.is_ready and bool(old) and before != after and not is_same_text


def find_risks(wanted: Wanted, machine: Machine, old: Settings, new: Settings) -> list[str]:
    """Those that the files show. The step `validate` adds those that only a running node knows."""
    found = []
    if machine.has_store and changes_secret(wanted, machine, old, new):
        found.append("The secret changes, so all counts restart.")
    if abandons_store(wanted, machine, old, new):
        found.append("node.data changes to a folder without the node's store, so its counts restart.")
    if old and (machine.has_store or machine.is_ready):
        kept = {name: digest for name, digest in machine.digests.items() if name not in machine.own_files}
        found += risks.of_pools(old, new) + risks.of_attributes(old, new) + risks.of_limits(old, new)
        found += risks.of_envoy(old, new, machine.digests, kept | wanted.digests)
    return found


def needs_package(wanted: Wanted, machine: Machine) -> bool:
    """Two packages that were built outside a clone may have the same version."""
    return bool(wanted.package) and (wanted.version != machine.version or
                                     machine.package not in ("", wanted.package_digest))


def make_plan(wanted: Wanted, machine: Machine) -> Plan:
    new = wanted.settings()
    try:
        old = node_file.parse(machine.node_file, NODE_FILE)
    except Failure:  # it was damaged by hand, and is replaced
        old = {}
    check_identity(wanted, machine, old)
    if machine.is_ready:
        check_keys(wanted, machine, old, new)

    plan = Plan(wanted.name, wanted.region, installs=needs_package(wanted, machine), view=machine.view)
    if plan.installs:
        plan.package_change = f"{machine.version} -> {wanted.version}" if machine.version else wanted.version
    if old:
        plan.settings = node_file.differences(old, new)
    if old and (machine.has_store or machine.is_ready):
        plan.old_weights = node_file.weights(old)
    plan.risks = find_risks(wanted, machine, old, new)
    plan.switches_limits = switches_limits(wanted, machine, old, new)

    if not machine.is_ready:
        plan.action = "resume" if machine.is_restarting else "start"
        plan.is_down = machine.has_store and not machine.is_restarting
    elif plan.installs or machine.runs_replaced_program or old != new:
        plan.action = "restart"

    # A restart takes the node file with the credentials and any new file, which it may name. The rest waits for the
    # reload. So does the profile's token, which the other nodes may not know before.
    early = {NODE_FILE, "client/nodes", "client/ca.pem", *node_file.credentials(new)}
    for name, digest in wanted.digests.items():
        if machine.digests.get(name) != digest:
            is_early = name in early or (name not in machine.digests and name != PROFILE_TOKEN)
            (plan.with_restart if plan.action and is_early else plan.with_reload).append(name)
    plan.removed = [name for name in machine.own_files if name in machine.digests and name not in wanted.digests]

    is_unfinished = not machine.is_reloaded or machine.is_restarting or not machine.is_enabled
    plan.reloads = plan.action != "start" and bool(plan.with_reload or plan.removed or
                                                   (is_unfinished and not plan.action))
    return plan
