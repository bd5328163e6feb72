"""Asks a region's nodes, with the profile of this machine's node."""
import json
import pathlib
import subprocess
import time
from typing import Any

from .common import Failure, View, run
from .etc import ETC

POLL_S = 0.5

# The problems with which a restart could lose counts, or the region its majority. The others are no reason to wait:
# a rollout causes some itself, such as `nodes_disagree`, and is the cure for some, such as `memory_short`.
OBSTACLES = {"not_ready", "not_admitted", "stopping", "no_majority", "store_failing", "member_silent", "merge_waiting"}

HANDED_OVER = ("counters", "leases", "log_blocks")  # the pools whose contents move with a partition
USABLE = 0.85  # of a pool: refusals begin at 90 %, and counters are not spread quite evenly


def headroom(*arguments: str | pathlib.Path, etc: pathlib.Path = ETC) -> subprocess.CompletedProcess[str]:
    has_profile = (etc / "client/nodes").exists()
    return run("headroom", *arguments, variables={"HEADROOM_PROFILE": str(etc / "client")} if has_profile else {})


def ask(*arguments: str, etc: pathlib.Path = ETC) -> Any:
    done = headroom(*arguments, "--json", etc=etc)
    if done.returncode != 0:
        raise Failure(done.stderr.strip())
    return json.loads(done.stdout)


def ask_view() -> View | None:
    """None if the node does not answer. The run may be the cure for that, as for an expired certificate."""
    try:
        members, caps = ask("members")["members"], ask("status").get("caps")
    except Failure:
        return None
    return View(running=[member["name"] for member in members if member["state"] in ("alive", "suspect")],
                regions=sorted({member["region"] for member in members}),
                lost_regions=[one["name"] for one in caps["regions"] if one.get("removed")] if caps else [],
                is_adopted=not caps or caps["adopted"])


def members_of(view: Any, region: str, expected: list[str]) -> list[Any]:
    """`expected` are the region's nodes in the cluster's folder."""
    return [member for member in view["members"]
            if member["region"] == region and (member["state"] != "left" or member["name"] in expected)]


def statuses_of(members: list[Any]) -> list[Any]:
    return [ask("status", "--node", member["rpc"]) for member in members] if len(members) > 1 else [ask("status")]


def find_obstacles(region: str, expected: list[str]) -> list[str]:
    """Why no node of the region may restart now."""
    view = ask("members", "--partitions")
    members = members_of(view, region, expected)
    if absent := [f"{member['name']} is down: the cluster knows it as {member['state']}."
                  for member in members if member["state"] != "alive"]:
        return absent

    statuses = statuses_of(members)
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


def owned_part(status: Any, standby_partitions: int) -> float:
    """How much of what a node holds is its own, and no copy. `status` has only the sum, so this goes by partitions."""
    held: int = status["cluster"]["partitions_held"]
    copies: int = max(0, standby_partitions - status["memory"]["copies_missing"])
    return held / (held + copies) if held else 0


def find_short_pools(region: str, stopping: str) -> list[str]:
    """The pools in which the other nodes of a healthy region lack room for its counters, even without any copies."""
    view = ask("members", "--partitions")
    members = members_of(view, region, [])
    statuses = statuses_of(members)
    others = [status for status in statuses if status["node"] != stopping]
    # A node that keeps all its copies has as much already as it would own.
    if not (crowded := [status for status in others if status["memory"]["copies_missing"]]):
        return []
    parts = [owned_part(status, view["partitions"]["standbys"].count(view["members"].index(member)))
             for member, status in zip(members, statuses, strict=True)]
    heirs = 1 if any(status["cluster"]["layout"] == "single-owner" for status in statuses) else len(others)
    owned = {pool: sum(status[pool] * part for status, part in zip(statuses, parts, strict=True))
             for pool in HANDED_OVER}
    return [pool for pool in HANDED_OVER
            if any(owned[pool] / heirs > status[f"{pool}_max"] * USABLE for status in crowded)]


def count_left_out(region: str) -> dict[str, int]:
    """How many arriving counters each node has had no room for since its start. Copies are dropped before a pool is
    full, and then do not count; but one that does meet a full pool cannot be told from a lost counter."""
    statuses = statuses_of(members_of(ask("members"), region, []))
    return {status["node"]: status["cluster"]["left_out"] for status in statuses if status["cluster"]}


def reload_together(region: str) -> list[str]:
    """Returns the nodes that have reloaded. There are none if the command is of a release without --all."""
    printed = headroom("reload", "--all", "--region", region, "--timeout", "30s", "--json").stdout
    return [row["node"] for row in json.loads(printed)["nodes"] if row["outcome"] == "reloaded"] if printed else []
