"""Checks the cluster's folder with `headroom config check`, and returns what it says of each node."""
import dataclasses
import pathlib
from typing import Any

from ..plugin_utils import folder
from ..plugin_utils.action import Action, Result


class ActionModule(Action):
    def act(self, arguments: dict[str, Any], task_vars: dict[str, Any]) -> Result:
        variables = {name: str(value) for name, value in arguments["variables"].items()}
        wanted, notes = folder.check(pathlib.Path(arguments["path"]), arguments["machines"], variables, self.decrypted)
        return {"nodes": {node.name: dataclasses.asdict(node) for node in wanted}, "notes": notes}
