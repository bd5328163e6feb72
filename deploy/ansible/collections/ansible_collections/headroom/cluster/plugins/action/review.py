"""Judges the plans of all nodes together. It stops the run before any change, or says what the run will do."""
from collections.abc import Callable
from typing import Any

from ansible.module_utils.parsing.convert_bool import boolean

from ..module_utils.common import COUNTS_RESTART, Failure
from ..plugin_utils import membership
from ..plugin_utils.action import Action, Result
from ..plugin_utils.plan import Plan, Wanted


def grouped(plans: list[Plan], lines_of: Callable[[Plan], list[str]]) -> list[str]:
    """Each different text once, below the names of its nodes."""
    names: dict[tuple[str, ...], list[str]] = {}
    for plan in plans:
        if lines := lines_of(plan):
            names.setdefault(tuple(lines), []).append(plan.name)
    return [line for lines, nodes in names.items() for line in (f"{', '.join(nodes)}:", *(f"  {one}" for one in lines))]


def first_of_each_region(plans: list[Plan]) -> list[Plan]:
    firsts: dict[str, Plan] = {}
    for plan in plans:
        firsts.setdefault(plan.region, plan)
    return list(firsts.values())


def limits_changes(plans: list[Plan]) -> list[str]:
    """Each node reports other numbers of counters, so one speaks for its region."""
    changing = sorted((plan for plan in plans if plan.limits), key=lambda plan: COUNTS_RESTART not in plan.risks)
    return [line for plan in first_of_each_region(changing)
            for line in (f"limits in {plan.region}:", *(f"  {one}" for one in plan.limits))]


def find_unsafe_restart(plans: list[Plan]) -> list[str]:
    if not any(plan.action == "restart" for plan in plans):
        return []
    if down := [plan.name for plan in plans if plan.is_down]:
        return [f"Nodes must restart, but not while one is down: {', '.join(down)}.",
                "Start it first, with `systemctl start headroomd` on its machine, or remove it from the cluster."]
    resuming = {plan.region for plan in plans if plan.action == "resume"}
    blocked = first_of_each_region([plan for plan in plans if plan.obstacles and plan.region not in resuming])
    return [line for plan in blocked
            for line in (f"Nodes of {plan.region} must restart, but the region is not healthy:", *plan.obstacles)]


def find_divided_region(plans: list[Plan]) -> list[str]:
    left_out = {name for plan in plans for name in plan.reloads_with} - {plan.name for plan in plans}
    if not left_out:
        return []
    return [f"The nodes of a region get new limits together, but this run leaves out: {', '.join(sorted(left_out))}."]


def ask_for_consent(plans: list[Plan]) -> list[str]:
    if not (risks := grouped(plans, lambda plan: plan.risks)):
        return []
    return [*limits_changes(plans), *risks,
            "Look for a typing mistake. To accept all of this, add -e headroom_restart_counts=true"]


def note_unknown_members(plans: list[Plan]) -> list[str]:
    if any(plan.view for plan in plans) or not any(plan.old_weights for plan in plans):
        return []
    return ["no node has answered, so nodes outside the folder may run unnoticed; run the playbook again afterwards"]


def describe(plan: Plan) -> list[str]:
    written = sorted(plan.with_restart + plan.with_reload)
    parts = [(plan.installs, f"install {plan.package_change}"),
             (written, f"write {', '.join(written)}"),
             (plan.removed, f"remove {', '.join(plan.removed)}"),
             (plan.action, "start" if plan.action == "start" else "restart"),
             (plan.reloads, "reload")]
    return [text for is_needed, text in parts if is_needed] + plan.risks


class ActionModule(Action):
    def act(self, arguments: dict[str, Any], task_vars: dict[str, Any]) -> Result:
        plans = [Plan(**plan) for plan in arguments["plans"]]
        reasons = grouped(plans, lambda plan: plan.refusal.splitlines())
        if not reasons:
            reasons = membership.find_skipped_step([Wanted(**node) for node in arguments["nodes"].values()], plans)
        if not reasons:
            reasons = find_unsafe_restart(plans) + find_divided_region(plans)
            if not boolean(arguments["restart_counts"]):
                reasons += ask_for_consent(plans)
        if reasons:
            raise Failure("\n".join([*reasons, "No machine was changed."]))

        reloaders = {plan.region: plan.name for plan in first_of_each_region([one for one in plans if one.reloads])}
        if not (work := grouped(plans, describe)):
            return {"reloaders": reloaders}
        # No file is shown as text: lists, and limits files too, may hold customers' API keys.
        diff = grouped(plans, lambda plan: plan.settings + plan.tokens)
        notes = arguments["notes"] + note_unknown_members(plans)
        return {"changed": True, "reloaders": reloaders, "diff": {"prepared": "".join(f"{line}\n" for line in diff)},
                "msg": work + limits_changes(plans) + [f"note: {note}" for note in notes],
                "_ansible_verbose_always": True}
