"""The base of the action plugins, which run on the workstation."""
import json
from typing import Any

from ansible.plugins.action import ActionBase

from ..module_utils.common import Failure

Result = dict[str, Any]


class Action(ActionBase):
    """A subclass defines `act`, which may raise Failure."""

    def act(self, arguments: dict[str, Any], task_vars: dict[str, Any]) -> Result:
        raise NotImplementedError

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> Result:
        super().run(tmp, task_vars)
        arguments = json.loads(json.dumps(self._task.args))  # pathlib refuses Ansible's subclasses of str
        try:
            return self.act(arguments, task_vars or {})
        except (Failure, OSError) as failure:
            return {"failed": True, "msg": str(failure).splitlines(), "_ansible_verbose_always": True}
