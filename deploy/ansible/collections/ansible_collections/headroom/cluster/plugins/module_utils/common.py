"""What the workstation's plugins and the machines' module share."""
import hashlib
import os
import pathlib
import re
import subprocess
from typing import TypedDict

NODE_FILE = "node.yaml"
PROFILE_TOKEN = "client/token"
COUNTS_RESTART = "Counts of a limit restart or end."  # the risk that `headroom limits diff` finds


class Failure(Exception):
    """Stops the run. Its text is for the operator."""


class View(TypedDict):
    """What a running node knows of its cluster."""

    running: list[str]  # the nodes of all regions
    regions: list[str]  # those that have or had a node
    lost_regions: list[str]
    is_adopted: bool  # the newest weights are in force


def run(*command: str | pathlib.Path, variables: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    try:
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, encoding="utf-8",
                              errors="replace", env=os.environ | (variables or {}), check=False)
    except FileNotFoundError:
        raise Failure(f"{command[0]} is not installed on this machine") from None


def must_run(*command: str | pathlib.Path, variables: dict[str, str] | None = None) -> str:
    done = run(*command, variables=variables)
    if done.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} has failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def digest(path: str | pathlib.Path) -> str:
    sha256 = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(1 << 20):
            sha256.update(piece)
    return sha256.hexdigest()


def files_in(folder: pathlib.Path) -> dict[str, pathlib.Path]:
    """By relative path. Hidden files, editors' backups and a node's data folder are left out."""
    found: dict[str, pathlib.Path] = {}
    for entry in sorted(folder.iterdir()) if folder.is_dir() else []:
        if entry.name.startswith(".") or entry.name.endswith("~") or (entry / "store/data.mdb").exists():
            continue
        if entry.is_dir():
            found |= {f"{entry.name}/{name}": path for name, path in files_in(entry).items()}
        elif entry.is_file():
            found[entry.name] = entry
    return found


def read_tokens(path: pathlib.Path) -> set[tuple[str, str, str]]:
    """The role, name and digest of each well-formed line of a tokens file."""
    text = path.read_text(encoding="utf-8-sig", errors="replace") if path.exists() else ""
    lines = re.findall(r"^[ \t]*(\w+)[ \t]+(\S+)[ \t]+([0-9a-fA-F]{64})\b", text, re.MULTILINE)
    return {(role, name, sha256.lower()) for role, name, sha256 in lines}


def is_admin_token(token_file: pathlib.Path, tokens_file: pathlib.Path) -> bool:
    token = token_file.read_text(encoding="utf-8-sig", errors="replace").strip()
    sha256 = hashlib.sha256(token.encode()).hexdigest()
    return any(role == "admin" and known == sha256 for role, _, known in read_tokens(tokens_file))
