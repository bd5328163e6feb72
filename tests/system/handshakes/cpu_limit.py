"""Limits a process's processor time, with a cgroup beneath the test's own."""
import contextlib
import tempfile
import unittest
from pathlib import Path

PERIOD_US = 100_000


def own_cgroup():
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    for controllers, path in paths.items():
        if "cpu" in controllers.split(","):
            return f"/sys/fs/cgroup/cpu{path}"
    raise FileNotFoundError("no cpu controller of version 1")


class Group(contextlib.AbstractContextManager):
    """Its processes must end before it does. Version 2 of cgroups is of no use here: a cgroup with processes, such as
    the test's own, passes no controller on to ordinary children."""

    def __init__(self):
        try:
            self.folder = Path(tempfile.mkdtemp(prefix="headroom-", dir=own_cgroup()))
        except OSError as error:
            raise unittest.SkipTest(f"cannot make a cgroup: {error}") from error

    def __exit__(self, *exception):
        self.folder.rmdir()

    def limit(self, process, cores):
        (self.folder / "cpu.cfs_period_us").write_text(str(PERIOD_US))
        (self.folder / "cpu.cfs_quota_us").write_text(str(round(cores * PERIOD_US)))
        (self.folder / "cgroup.procs").write_text(str(process.pid))

    def throttled_periods(self):
        return int(dict(line.split() for line in (self.folder / "cpu.stat").read_text().splitlines())["nr_throttled"])
