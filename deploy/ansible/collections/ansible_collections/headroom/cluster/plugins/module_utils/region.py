"""Asks a region's nodes, with the profile of this machine's node."""
import json
import pathlib
import subprocess
import time
from typing import Any

from .common import Failure, run
from .etc import ETC

POLL_S = 0.5

# The problems with which a restart could lose counts, or the region its majority. The others are no reason to wait:
# a rollout causes some itself, such as `nodes_disagree`, and is the cure for some, such as `memory_short`.
OBSTACLES = {"not_ready", "not_admitted", "stopping", "no_majority", "store_failing", "member_silent", "merge_waiting"}


def headroom(*arguments: str | pathlib.Path, etc: pathlib.Path = ETC) -> subprocess.CompletedProcess[str]:
    has_profile = (etc / "client/nodes").exists()
    return run("headroom", *arguments, variables={"HEADROOM_PROFILE": str(etc / "client")} if has_profile else {})


def ask(*arguments: str, etc: pathlib.Path = ETC) -> Any:
    done = headroom(*arguments, "--json", etc=etc)
    if done.returncode != 0:
        raise Failure(done.stderr.strip())
    return json.loads(done.stdout)


def find_obstacles(region: str, expected: list[str]) -> list[str]:
    """Why no node of the region may restart now. `expected` are its nodes in the cluster's folder."""
    view = ask("members", "--partitions")
    members = [member for member in view["members"]
               if member["region"] == region and (member["state"] != "left" or member["name"] in expected)]
    if absent := [f"{member['name']} is down: the cluster knows it as {member['state']}."
                  for member in members if member["state"] != "alive"]:
        return absent

    statuses = [ask("status", "--node", member["rpc"]) for member in members] if len(members) > 1 else [ask("status")]
    if problems := [f"{status['node']}: {problem['what']}"
                    for status in statuses for problem in status["problems"] if problem["kind"] in OBSTACLES]:
        return problems

    if len(members) > 1:
        standbys = view["partitions"]["standbys"]
        if sum(status["cluster"]["partitions_held"] for status in statuses) != len(standbys) or min(standbys) < 0:
            return ["Not all of its counters have an owner and a standby yet."]
    return []


def wait_for_health(region: str, expected: list[str], seconds: int) -> list[str]:
    """Returns the obstacles that are left after this time."""
    end = time.monotonic() + seconds
    while True:
        try:
            obstacles = find_obstacles(region, expected)
        except Failure as failure:
            obstacles = [str(failure)]
        if not obstacles or time.monotonic() > end:
            return obstacles
        time.sleep(POLL_S)


def reload_together(region: str) -> list[str]:
    """Returns the nodes that have reloaded. There are none if the command is of a release without --all."""
    printed = headroom("reload", "--all", "--region", region, "--timeout", "30s", "--json").stdout
    return [row["node"] for row in json.loads(printed)["nodes"] if row["outcome"] == "reloaded"] if printed else []
