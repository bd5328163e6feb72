"""A machine's package and its systemd service."""
import os
import time

from .common import Failure, must_run, run

UNIT = "headroomd.service"
POLL_S = 0.25
APT_VARIABLES = {"DEBIAN_FRONTEND": "noninteractive", "NEEDRESTART_SUSPEND": "1"}  # needrestart would restart the node


def installed_version() -> str:
    """Empty unless the package is completely installed."""
    printed = run("dpkg-query", "-W", "-f", "${db:Status-Status} ${Version}", "headroom").stdout
    status, _, version = printed.partition(" ")
    return version if status == "installed" else ""


def install(package: str) -> None:
    apt = ("apt-get", "-q", "-y", "-o", "DPkg::Lock::Timeout=300")
    command = (*apt, "install", "--no-install-recommends", "--allow-downgrades", "--reinstall", package)
    if run(*command, variables=APT_VARIABLES).returncode != 0:  # it may need libraries that apt does not know yet
        must_run(*apt, "update", variables=APT_VARIABLES)
        must_run(*command, variables=APT_VARIABLES)


def systemctl(*arguments: str) -> str:
    return must_run("systemctl", *arguments, UNIT)


class State:
    def __init__(self) -> None:
        text = systemctl("show", "--property=ActiveState,SubState,UnitFileState,InvocationID,MainPID,Job")
        values = dict(line.split("=", 1) for line in text.splitlines())
        self.pid, self.invocation = int(values["MainPID"]), values["InvocationID"]
        self.is_enabled = values["UnitFileState"] == "enabled"
        self.is_ready = values["ActiveState"] in ("active", "reloading")
        self.is_changing = values["Job"] not in ("", "0")
        self.has_exited = values["SubState"] in ("auto-restart", "failed", "dead")

    def runs_replaced_program(self) -> bool:
        """True if a package was installed after the node started, by the playbook or by hand."""
        try:
            return os.readlink(f"/proc/{self.pid}/exe").endswith(" (deleted)")
        except FileNotFoundError:
            return False


def journal() -> str:
    return run("journalctl", "--unit", UNIT, "--lines=12", "--output=cat", "--no-pager").stdout


def wait_until_ready(seconds: int) -> None:
    end = time.monotonic() + seconds
    while (state := State()).is_changing or not state.is_ready:
        if state.has_exited and not state.is_changing:
            raise Failure(f"The node does not start:\n{journal()}")
        if time.monotonic() > end:
            raise Failure(f"The node is not ready after {seconds} s; `headroom status` there says why.\n{journal()}")
        time.sleep(POLL_S)


def reload() -> None:
    if run("systemctl", "reload", UNIT).returncode != 0:
        raise Failure(f"The node has refused its files, and keeps the earlier ones:\n{journal()}")
