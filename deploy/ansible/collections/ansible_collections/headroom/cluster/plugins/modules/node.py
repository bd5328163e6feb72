"""One step of the playbook on one machine. The action plugin of the same name uploads the files, and calls this."""
import dataclasses
import fcntl
import json
import pathlib
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils import conditions, etc, region, service
from ..module_utils.common import (
    COUNTS_RESTART,
    NODE_FILE,
    PROFILE_TOKEN,
    Failure,
    digest,
    files_in,
    is_admin_token,
    read_tokens,
)
from ..module_utils.etc import ETC, Record

LOCK = "/run/headroom-playbook.lock"  # a step goes on after its run was interrupted
SETTLE_S = 10  # for a region that is found unhealthy before anything has changed
EXIT_COUNTS_RESTART, EXIT_UNREACHABLE = 1, 3
DIFF_BYTES_MAX = 1_000_000  # `headroom limits diff` takes no larger file, although a node does
SWITCH_REFUSAL = ("`limits` names another file, with other limits, which the nodes would get one at a time. Change the "
                  "file's name in one run, and its text in another. A first file starts as `limits: []`.")

Result = dict[str, Any]


@dataclasses.dataclass
class Job:
    """Paths of files are relative to /etc/headroom, and empty if the node has no such file."""

    name: str
    region: str
    peers: dict[str, str]  # the RPC address of each of the region's nodes in the cluster's folder
    data: str
    limits: str
    tokens: str
    files: list[str]  # all that the folder has for this node
    wait_seconds: int
    safe_attributes: list[str] = dataclasses.field(default_factory=list)
    action: str = ""  # see Plan
    installs: bool = False
    switches_limits: bool = False
    with_restart: list[str] = dataclasses.field(default_factory=list)
    with_reload: list[str] = dataclasses.field(default_factory=list)
    removed: list[str] = dataclasses.field(default_factory=list)
    archive: str = ""  # has the files that this step writes
    package: str = ""
    reloaded: list[str] = dataclasses.field(default_factory=list)  # the nodes that the step `reload` has reached


def node_file_on_disk() -> str:
    path = ETC / NODE_FILE
    return path.read_text(encoding="utf-8-sig", errors="replace") if path.exists() else ""


def has_store(job: Job) -> bool:
    return (ETC / job.data / "store/data.mdb").exists()


# Steps that change nothing


def inspect(job: Job) -> Result:
    record, state, on_disk = Record.load(), service.State(), node_file_on_disk()
    return {"machine": {
        "version": service.installed_version(),
        "package": record.package,
        "digests": {name: digest(path) for name, path in files_in(ETC).items()},
        "own_files": record.files,
        "node_file": record.node_file if state.pid and record.invocation == state.invocation else on_disk,
        "has_store": has_store(job),
        "is_ready": state.is_ready,
        "is_enabled": state.is_enabled,
        "is_reloaded": record.is_reloaded,
        "is_restarting": record.is_restarting,
        "runs_replaced_program": state.runs_replaced_program(),
        "view": region.ask_view() if state.is_ready else None,
    }}


def check_files(folder: pathlib.Path) -> None:
    done = region.headroom("config", "check", folder / NODE_FILE)
    if done.returncode != 0:
        raise Failure(done.stderr.strip().replace(f"{folder}/", ""))


def check_restart(job: Job) -> None:
    with etc.draft(job.archive, job.with_restart, []) as folder:
        try:
            check_files(folder)
        except Failure as failure:
            raise Failure(f"The node would not restart with the limits that it has now: {failure}") from None


def compare_tokens(job: Job, folder: pathlib.Path) -> list[str]:
    """Names the tokens that come and go, without their digests."""
    old, new = read_tokens(ETC / job.tokens), read_tokens(folder / job.tokens)
    token = ETC / PROFILE_TOKEN
    if job.action != "start" and token.exists() and not is_admin_token(token, folder / job.tokens):
        raise Failure("This removes the admin token that the playbook itself uses on the machines. Run it once with "
                      "both the old and the new token in the tokens file, and then remove the old one.")
    return [f"{sign} token {role} {name}" for sign, tokens in (("-", old - new), ("+", new - old))
            for role, name, _ in sorted(tokens)]


def require_loaded_limits(job: Job) -> None:
    """A node that restarts with other limits than its region's is not ready, and the reload would never come."""
    printed = region.headroom("limits", "diff", ETC / job.limits, "--json", etc=ETC).stdout
    if printed and json.loads(printed)["changes"]:
        raise Failure(f"The node must restart, but has not loaded its {job.limits}. First run the playbook without "
                      "the change that needs the restart, or run: headroom reload --all")


def compare_limits(job: Job, folder: pathlib.Path) -> Result:
    """Asks this node what it would do with the new file, or if it is stopped, another of its region."""
    is_stopped, is_edited = job.action in ("start", "resume"), job.limits in job.with_reload
    if job.action == "restart":
        require_loaded_limits(job)
    if (folder / job.limits).stat().st_size > DIFF_BYTES_MAX:
        if job.switches_limits:
            raise Failure(SWITCH_REFUSAL)
        if is_edited and has_store(job):
            return {"risks": ["The limits file is too large to be compared. Move long lists into files of their own."]}
        return {}
    peers = ("--node", ",".join(job.peers.values())) if is_stopped else ()
    profile_in = ETC if (ETC / "client").exists() else folder
    done = region.headroom("limits", "diff", folder / job.limits, *peers, "--json", etc=profile_in)
    if done.returncode == EXIT_UNREACHABLE and is_stopped:
        if is_edited and has_store(job):
            return {"risks": ["No node of the region runs that could compare the limits."]}
        return {}
    if not done.stdout:
        raise Failure(done.stderr.strip().replace(f"{folder}/", ""))
    answer = json.loads(done.stdout)
    if answer["refused"]:
        raise Failure(f"The node would refuse the limits: {answer['refused']}")

    findings: Result = {"risks": [COUNTS_RESTART] if done.returncode == EXIT_COUNTS_RESTART else []}
    has_changes = answer["changes"] or answer["sections"]
    if has_changes and job.switches_limits:
        raise Failure(SWITCH_REFUSAL)
    if job.action == "resume" and is_edited and not has_changes:  # the others have it, so the node would wait for it
        findings["with_restart"] = [*job.with_restart, job.limits]
        findings["with_reload"] = [name for name in job.with_reload if name != job.limits]
    if has_changes or is_edited:
        text = region.headroom("limits", "diff", folder / job.limits, *peers, etc=profile_in).stdout
        findings["limits"] = conditions.redact(text.splitlines()[:-1], job.safe_attributes)  # the last one sums up
    if has_changes:
        members = region.ask("members", *peers, etc=profile_in)["members"]
        findings["reloads_with"] = [member["name"] for member in members
                                    if member["region"] == job.region and member["state"] == "alive"]
    return findings


def find_lack_of_room(job: Job) -> list[str]:
    return [f"A restart loses counts, because memory.{pool} of the other nodes has no room for them. First add a node, "
            "in a run without this change. See docs/operate/runbook/memory.md."
            for pool in region.find_short_pools(job.region, job.name)]


def validate(job: Job) -> Result:
    findings: Result = {"risks": []}
    with etc.draft(job.archive, job.with_restart + job.with_reload, job.removed) as folder:
        if not job.installs:  # else only the new release can judge the files, and it does so before the restart
            check_files(folder)
            if job.action in ("restart", "resume") and job.with_reload:
                check_restart(job)
        if job.tokens:
            findings["tokens"] = compare_tokens(job, folder)
        if job.limits and (job.action or job.limits in job.with_reload or not Record.load().is_reloaded):
            findings |= compare_limits(job, folder)
    if job.action == "restart":
        findings["obstacles"] = region.wait_for_health(job.region, list(job.peers), SETTLE_S)
        if not findings["obstacles"]:
            findings["risks"] += find_lack_of_room(job)
    return {"findings": findings}


# Steps that change the machine


def install(job: Job) -> None:
    if job.installs:
        service.install(job.package)
        record = Record.load()
        record.package = digest(job.package)
        record.save()


def write(job: Job, names: list[str], removed: list[str]) -> None:
    record, state = Record.load(), service.State()
    if record.invocation != state.invocation:
        record.invocation, record.node_file = state.invocation, node_file_on_disk()
    record.files = sorted({*record.files, *job.files})
    record.is_reloaded = False
    record.save()
    etc.unpack(job.archive, names, ETC)
    for name in removed:
        (ETC / name).unlink(missing_ok=True)


def finish(job: Job) -> None:
    """The node has read its files, or is starting and will."""
    if not service.State().is_enabled:
        service.systemctl("enable")
    record = Record.load()
    record.files = [name for name in record.files if name in job.files or (ETC / name).exists()]
    record.is_reloaded, record.is_restarting = True, False
    record.save()


def require_health(job: Job, when: str) -> None:
    if obstacles := region.wait_for_health(job.region, list(job.peers), job.wait_seconds):
        raise Failure("\n".join([f"The region {job.region} is not healthy {when} this restart:", *obstacles]))


def require_nothing_left_out(job: Job, before: dict[str, int]) -> None:
    before = before | {job.name: 0}  # it counts from its start
    after = region.count_left_out(job.region)
    if full := [name for name in sorted(after) if after[name] > before.get(name, 0)]:
        raise Failure(f"The node has restarted, but counters found no room on {', '.join(full)}, so counts may be "
                      "lost. See docs/operate/runbook/memory.md. Another run goes on with the next node.")


def replace_process(job: Job) -> None:
    install(job)
    check_restart(job)
    write(job, job.with_restart, [])
    record = Record.load()
    record.is_restarting = True
    record.save()
    service.systemctl("restart", "--no-block")
    service.wait_until_ready(job.wait_seconds)


def restart(job: Job) -> Result:
    if job.action == "resume":  # the next restart waits for health; other stopped nodes may start later in this run
        replace_process(job)
        finish(job)
    else:
        require_health(job, "before")
        left_out = region.count_left_out(job.region)
        replace_process(job)
        require_health(job, "after")
        finish(job)
        require_nothing_left_out(job, left_out)
    return {"changed": True}


def copy(job: Job) -> Result:
    """The profile's token follows the reload, because until then the node may not know it."""
    write(job, [name for name in job.with_reload if name != PROFILE_TOKEN], job.removed)
    return {"changed": bool(job.with_reload or job.removed)}


def reload(job: Job) -> Result:
    return {"changed": True, "reloaded": region.reload_together(job.region)}


def confirm(job: Job) -> Result:
    if job.name not in job.reloaded:
        service.reload()
    etc.unpack(job.archive, [name for name in job.with_reload if name == PROFILE_TOKEN], ETC)
    finish(job)
    return {"changed": True}


def start(job: Job) -> Result:
    """Does not wait, because a node is not ready until it has met others. One that waits for them already is left
    running if it has the right files."""
    is_current = Record.load().is_reloaded and not (job.installs or job.with_restart or job.with_reload or job.removed)
    install(job)
    write(job, job.with_restart + job.with_reload, job.removed)
    service.systemctl("start" if is_current else "restart", "--no-block")
    finish(job)
    return {"changed": True}


def wait(job: Job) -> Result:
    service.wait_until_ready(job.wait_seconds)
    return {}


STEPS = {step.__name__: step for step in (inspect, validate, restart, copy, reload, confirm, start, wait)}


def main() -> None:
    arguments = {"step": {"required": True, "choices": list(STEPS)}, "job": {"required": True, "type": "dict"}}
    module = AnsibleModule(arguments, supports_check_mode=True)
    try:
        with open(LOCK, "wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            result = STEPS[module.params["step"]](Job(**module.params["job"]))
    except (Failure, OSError) as failure:
        module.fail_json(msg=str(failure))
    module.exit_json(**result)


if __name__ == "__main__":
    main()
