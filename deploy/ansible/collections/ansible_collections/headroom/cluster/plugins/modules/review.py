"""The options of the action plugin of the same name."""
DOCUMENTATION = """
module: review
short_description: Judge the plans of all Headroom nodes together
description: Runs on the workstation. It fails if the change is unsafe, and otherwise describes it.
options:
  plans: {type: list, elements: dict, required: true, description: The plan of each node in the run.}
  notes: {type: list, elements: str, required: true, description: Notes to print with a change.}
  restart_counts: {type: bool, required: true, description: Whether the risks to counts and limits are accepted.}
"""
