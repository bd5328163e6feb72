"""A private /etc/hosts for this process and its children, in place of DNS."""
import ctypes
import subprocess
from pathlib import Path

import cli

CLONE_NEWNS = 0x20000
CLONE_NEWNET = 0x40000000


def isolate(case: cli.Case, namespaces: int = CLONE_NEWNS) -> None:
    if ctypes.CDLL(None).unshare(namespaces) != 0:
        case.skipTest("creating namespaces needs root")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    for name, text in {"hosts": "", "nsswitch.conf": "hosts: files\n"}.items():
        subprocess.run(["mount", "-n", "--bind", Path(case.folder, case.write(name, text)), f"/etc/{name}"], check=True)
        case.addCleanup(subprocess.run, ["umount", "-n", "-l", f"/etc/{name}"], check=True)


def publish(case: cli.Case, addresses: dict[str, str]) -> None:
    with Path(case.folder, "hosts").open("r+") as hosts:  # in place: no reader may find it empty
        hosts.write("".join(f"{address} {name}\n" for name, address in addresses.items()))
        hosts.truncate()
