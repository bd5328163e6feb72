"""One step for one node: uploads the files that it needs, and runs the module of the same name.

The step `check` changes nothing, and returns the plan that the other steps take."""
import dataclasses
import io
import pathlib
import tarfile
import tempfile
from typing import Any

from ..module_utils.common import NODE_FILE, PROFILE_TOKEN, Failure, digest
from ..plugin_utils import node_file
from ..plugin_utils.action import Action, Result
from ..plugin_utils.folder import Decrypted
from ..plugin_utils.plan import Machine, Plan, Wanted, make_plan


def files_for(step: str, plan: Plan) -> list[str]:
    return {"validate": plan.with_restart + plan.with_reload,
            "restart": plan.with_restart,
            "copy": plan.with_reload,
            "confirm": [name for name in plan.with_reload if name == PROFILE_TOKEN],
            "start": plan.with_restart + plan.with_reload}.get(step, [])


def require_unchanged(path: str, found: str, checked: str) -> None:
    if found != checked:
        raise Failure(f"{path} has changed since it was checked. Run the playbook again.")


def pack(wanted: Wanted, names: list[str], path: str, decrypted: Decrypted) -> None:
    with tarfile.open(path, "w", dereference=True) as tar:
        for name in names:
            if name == NODE_FILE:
                entry, text = tarfile.TarInfo(name), wanted.node_file.encode()
                entry.size = len(text)
                tar.addfile(entry, io.BytesIO(text))
            else:
                source = decrypted(pathlib.Path(wanted.sources[name]))
                tar.add(source, name)
                require_unchanged(wanted.sources[name], digest(source), wanted.digests[name])


class ActionModule(Action):
    def act(self, arguments: dict[str, Any], task_vars: dict[str, Any]) -> Result:
        self.task_vars, self.wanted = task_vars, Wanted(**arguments["wanted"])
        settings = self.wanted.settings()
        safe = settings.get("safe_attributes") or []
        self.job = {"name": self.wanted.name, "region": self.wanted.region, "peers": self.wanted.peers,
                    "data": node_file.path(settings, "node.data"), "limits": node_file.path(settings, "limits"),
                    "tokens": node_file.path(settings, "auth.tokens_file"), "files": list(self.wanted.digests),
                    "safe_attributes": [safe] if isinstance(safe, str) else safe,
                    "wait_seconds": int(arguments["wait_seconds"]), "reloaded": arguments.get("reloaded", [])}
        if arguments["step"] == "check":
            return self.check()
        if self._task.check_mode:
            return {"skipped": True}
        return self.follow(arguments["step"], Plan(**arguments["plan"]))

    def check(self) -> Result:
        """A refusal is left to the review, which tells it once for all the nodes that share it."""
        machine = Machine(**self.call("inspect", {})["machine"])
        try:
            plan = make_plan(self.wanted, machine)
            if machine.version and (plan.action or plan.reloads):
                findings = self.follow("validate", plan)["findings"]
                findings["risks"] = plan.risks + findings["risks"]
                plan = dataclasses.replace(plan, **findings)
        except Failure as failure:
            plan = Plan(self.wanted.name, self.wanted.region, refusal=str(failure))
        return {"plan": dataclasses.asdict(plan)}

    def follow(self, step: str, plan: Plan) -> Result:
        job = {key: getattr(plan, key)
               for key in ("action", "installs", "switches_limits", "with_restart", "with_reload", "removed")}
        try:
            if names := files_for(step, plan):
                with tempfile.NamedTemporaryFile(prefix="headroom-") as archive:
                    pack(self.wanted, names, archive.name, self.decrypted)
                    job["archive"] = self.upload(archive.name, "files.tar")
            if plan.installs and step in ("restart", "start"):
                job["package"] = self.upload(self.wanted.package, "headroom.deb")
                require_unchanged(self.wanted.package, digest(self.wanted.package), self.wanted.package_digest)
            return self.call(step, job)
        finally:
            self._remove_tmp_path(self._connection._shell.tmpdir)

    def upload(self, path: str, name: str) -> str:
        shell = self._connection._shell
        return str(self._transfer_file(path, shell.join_path(shell.tmpdir or self._make_tmp_path(), name)))

    def call(self, step: str, job: dict[str, Any]) -> Result:
        result: Result = self._execute_module("headroom.cluster.node", {"step": step, "job": self.job | job},
                                              task_vars=self.task_vars)
        if result.get("failed"):
            raise Failure("\n".join(result.get(key, "") for key in ("msg", "module_stdout", "module_stderr")).strip())
        return result
