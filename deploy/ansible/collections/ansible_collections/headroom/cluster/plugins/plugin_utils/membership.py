"""Finds skipped steps in the runbook's procedures for regions and removed nodes. This reads no file."""
from . import node_file
from .plan import Plan, Wanted

REGIONS = "docs/operate/runbook/regions.md"


def step(number: int, heading: str) -> str:
    return f"See step {number} of {REGIONS}#{heading}"


def find_in_folder(nodes: list[Wanted]) -> list[str]:
    weights = node_file.weights(nodes[0].settings())
    for node in nodes:
        if node_file.weights(node.settings()) != weights:
            return [f"{nodes[0].name} and {node.name} differ in `regions`, so global limits could be spent twice.",
                    f"Name all regions in shared/node.yaml, a new one with weight 0. {step(1, 'add-a-region')}"]
    for region, weight in weights.items():
        if weight != "0" and all(node.region != region for node in nodes):
            return [f"The region {region} has a weight, but no node in the folder.", *retire_first(region)]
    return []


def retire_first(region: str) -> list[str]:
    return [f"Keep its nodes, and first run the playbook with its weight set to 0. {step(2, 'retire-a-region')}",
            f"If {region} is lost for good, see {REGIONS}#remove-a-lost-region"]


def find_early_weight(weights: dict[str, str], witnesses: list[Plan]) -> list[str]:
    for region, weight in weights.items():
        if weight != "0" and (unaware := [plan.name for plan in witnesses if region not in plan.old_weights]):
            return [f"The region {region} has a weight, but is new to {', '.join(unaware)}.",
                    f"First run the playbook with its weight set to 0. {step(1, 'add-a-region')}"]
    return []


def find_early_start(weights: dict[str, str], nodes: list[Wanted], plans: list[Plan]) -> list[str]:
    """Nodes that the run leaves out may not know the new region."""
    names = {plan.name for plan in plans}
    for region in sorted({plan.region for plan in plans} - {plan.region for plan in plans if plan.old_weights}):
        left_out = [node.name for node in nodes if node.region != region and node.name not in names]
        is_added = weights.get(region) == "0" or any(node.is_of_added_region for node in nodes if node.region == region)
        if is_added and left_out:
            return [f"All nodes must know the region {region} before it starts, but this run leaves out: "
                    f"{', '.join(left_out)}.", f"Run the playbook without --limit. {step(1, 'add-a-region')}"]
    return []


def find_early_removal(weights: dict[str, str], witnesses: list[Plan]) -> list[str]:
    views = [plan.view for plan in witnesses if plan.view]
    lost = {region for view in views for region in view["lost_regions"]}
    for region in sorted({region for plan in witnesses for region in plan.old_weights} - weights.keys()):
        if region not in lost and any(plan.old_weights.get(region, "0") != "0" for plan in witnesses):
            return [f"The region {region} is gone from `regions`, but still has a weight on the machines, so its "
                    "share could be spent twice.", *retire_first(region)]
        # After an interrupted removal the nodes disagree, and adopt nothing until it is finished.
        has_begun = any(region not in plan.old_weights for plan in witnesses)
        if not has_begun and any(region in view["regions"] and not view["is_adopted"] for view in views):
            return [f"The region {region} is gone from `regions`, but the others do not have its share yet.",
                    f"Wait until the new weights are in force. {step(2, 'change-weights')}"]
    return []


def find_strays(nodes: list[Wanted], plans: list[Plan]) -> list[str]:
    running = {name for plan in plans if plan.view for name in plan.view["running"]}
    if not (strays := sorted(running - {node.name for node in nodes})):
        return []
    return [f"These nodes run in the cluster, but are not in the folder: {', '.join(strays)}. They would keep their "
            "old limits and tokens.",
            "Run `systemctl disable --now headroomd` on their machines, or put them back into the folder. See "
            "docs/operate/runbook/nodes.md#replace-or-remove-a-node"]


def find_skipped_step(nodes: list[Wanted], plans: list[Plan]) -> list[str]:
    """`nodes` are all of the folder, and `plans` those of this run. Returns the lines that name the first such step."""
    if reasons := find_in_folder(nodes):
        return reasons
    weights = node_file.weights(nodes[0].settings())
    # A stopped node may have missed steps, so its file counts only if no node runs.
    installed = [plan for plan in plans if plan.old_weights]
    witnesses = [plan for plan in installed if plan.is_running()] or installed
    return (find_early_removal(weights, witnesses) or find_early_weight(weights, witnesses) or
            find_early_start(weights, nodes, plans) or find_strays(nodes, plans))
