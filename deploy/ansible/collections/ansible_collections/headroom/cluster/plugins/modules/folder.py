"""The options of the action plugin of the same name."""
DOCUMENTATION = """
module: folder
short_description: Check the folder of a Headroom cluster
description: Runs on the workstation, and returns what each node is to get.
options:
  path: {type: path, required: true, description: The folder that C(headroom init) has written.}
  machines: {type: dict, required: true, description: The host of each node in the inventory.}
  variables: {type: dict, required: true, description: Environment variables that the node files refer to.}
"""
