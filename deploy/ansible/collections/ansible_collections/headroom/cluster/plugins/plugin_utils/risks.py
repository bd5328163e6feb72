"""Changes of settings that a node accepts, but that may lose counts or turn limits off. Each gets one sentence."""
import math
import re

from . import node_file
from .node_file import Settings

# As in node/config/node/config_yaml.c. That of `reserved` is only the least: it grows with `counters`.
POOL_DEFAULTS = {"counters": "1M", "leases": "64k", "log_blocks": "64k", "reserved": "64k", "replies": "256k",
                 "global": "4096"}
FACTORS = {"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9}


def amount(text: str) -> float:
    """NaN if it is no plain amount, such as a variable. Every comparison with that is false."""
    match = re.fullmatch(r"(\d+(?:\.\d+)?) ?([kKMG]?)", str(text).replace("_", ""))
    return round(float(match[1]) * FACTORS[match[2]]) if match else math.nan


def pool_sizes(settings: Settings) -> dict[str, str]:
    flat = node_file.flatten(settings)
    sizes = {pool: flat.get(f"memory.{pool}") or default for pool, default in POOL_DEFAULTS.items()}
    if not (flat.get("memory.reserved") or amount(sizes["counters"]) < amount(sizes["reserved"])):
        sizes["reserved"] = sizes["counters"]
    return sizes


def of_pools(old: Settings, new: Settings) -> list[str]:
    before, after = pool_sizes(old), pool_sizes(new)
    return [f"memory.{pool} goes from {before[pool]} to {after[pool]}. What does not fit is lost."
            for pool in before if not (after[pool] == before[pool] or amount(after[pool]) >= amount(before[pool]))]


def attributes(settings: Settings) -> Settings:
    api = settings.get("api")
    found = api.get("attributes") if isinstance(api, dict) else None
    return found if isinstance(found, dict) else {}


def of_attributes(old: Settings, new: Settings) -> list[str]:
    """A null removes an attribute, also a default one."""
    before, after = attributes(old), attributes(new)
    lost = [f"api.attributes loses {name}, so limits that use it may no longer apply at gateways."
            for name in before | after if before.get(name, "default") is not None and after.get(name) is None]
    moved = [f"api.attributes reads {name} in another way, so limits that use it may restart or no longer apply."
             for name, source in before.items() if source is not None and after.get(name) not in (None, source)]
    return lost + moved


def of_limits(old: Settings, new: Settings) -> list[str]:
    is_dropped = node_file.path(old, "limits") and not node_file.path(new, "limits")
    return ["The node file names no limits file any more, so its limits end."] if is_dropped else []


def files_under(folder: str, digests: dict[str, str]) -> dict[str, str]:
    return {name: digest for name, digest in digests.items() if f"{name}/".startswith(f"{folder}/")}


def of_envoy(old: Settings, new: Settings, old_digests: dict[str, str], new_digests: dict[str, str]) -> list[str]:
    """No command compares these limits, so each file must keep its text, under any name."""
    old_folder, new_folder = node_file.path(old, "envoy.config"), node_file.path(new, "envoy.config")
    before, after = files_under(old_folder, old_digests), files_under(new_folder, new_digests)
    gone = [name for name, digest in before.items() if digest not in after.values()]
    if not before and old_folder not in ("", new_folder):  # it may lie outside /etc/headroom
        gone = [old_folder]
    return [f"{name} of envoy.config is changed or removed. It cannot be compared, so counts may restart or end."
            for name in gone]
