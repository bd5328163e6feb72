"""The base of the action plugins, which run on the workstation."""
import json
import pathlib
from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase

from ..module_utils.common import Failure

Result = dict[str, Any]


class Action(ActionBase):
    """A subclass defines `act`, which may raise Failure."""

    def act(self, arguments: dict[str, Any], task_vars: dict[str, Any]) -> Result:
        raise NotImplementedError

    def decrypted(self, path: pathlib.Path) -> pathlib.Path:
        """The file itself, or if ansible-vault has encrypted it, a private copy in clear until the task ends."""
        path.stat()  # a missing file is no matter of passwords
        try:
            return pathlib.Path(self._loader.get_real_file(str(path.absolute())))
        except AnsibleError as error:
            raise Failure(f"Cannot read {path}: {error}\nAn encrypted file needs its password, from --ask-vault-pass "
                          "or --vault-password-file.") from None

    def run(self, tmp: None = None, task_vars: dict[str, Any] | None = None) -> Result:
        super().run(tmp, task_vars)
        # pathlib refuses Ansible's subclasses of str, and str() decrypts a variable.
        arguments = json.loads(json.dumps(self._task.args, default=str))
        try:
            return self.act(arguments, task_vars or {})
        except (Failure, OSError) as failure:
            return {"failed": True, "msg": str(failure).splitlines(), "_ansible_verbose_always": True}
        finally:
            self._loader.cleanup_all_tmp_files()
