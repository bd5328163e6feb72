"""Quotas in a time zone, while tzdata differs between nodes, is updated, or is missing."""
import os
import shutil
import signal
import struct
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "upgrade"))
import case
import cluster
import fixtures
import regions
import releases

ZONE = "America/Sao_Paulo"
LIMITS = case.limits_file(f"name: q, key: [user], algorithm: quota, quota: 100/month, time_zone: {ZONE}, "
                          "scope: global, on_unavailable: deny")


def install_zone(node, edition):
    """Editions differ only in the abbreviation of their one offset."""
    block = b"TZif2" + bytes(15) + struct.pack(">6IiBB", 0, 0, 0, 0, 1, 4, -10800, 0, 0) + b"%03d\0" % edition
    path = Path(node.data + ".zones", ZONE)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(2 * block + b"\n<-03>3\n")


def start(node, build=None, edition=None):
    if edition is not None:
        install_zone(node, edition)
    node.cluster.program = os.path.join(build or case.OPTIONS.build, "headroomd")
    fixtures.start_with(node, TZDIR=node.data + ".zones")


def reload(node):
    before = node.read_log().count("event=reloaded")
    node.process.send_signal(signal.SIGHUP)
    cluster.until("the limits are reloaded", lambda: node.read_log().count("event=reloaded") > before)


def admits(node, user):
    return node.ask("check", attributes={"user": user})["allowed"]


def spend(node, user, units):
    for _ in range(units):
        cluster.until(f"{user} is admitted", lambda: admits(node, user))


class Zones(case.Case):
    def start_world(self, editions, build=None, **options):
        self.world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LIMITS, ("eu", "us"), size=1,
                                                     workers=case.OPTIONS.workers, **options))
        nodes = [region.nodes[0] for region in self.world.regions.values()]
        for node, edition in zip(nodes, editions, strict=True):
            start(node, build, edition)
        self.settle()
        for node in nodes:
            spend(node, "spent", 50)
        return nodes

    def settle(self):
        for region in self.world.regions.values():
            region.settle()
            for node in region.running():
                cluster.until("the regions agree", lambda node=node: regions.knows_its_past(node))

    def assert_one_quota(self, borrower, new_user):
        self.settle()
        spend(borrower, new_user, 60)  # more than one region's share
        for region in self.world.regions.values():
            self.assertEqual([node.name for node in region.running() if admits(node, "spent")], [])

    def test_regions_with_different_tzdata_share_a_quota_across_updates(self):
        eu, us = self.start_world(editions=(1, 2))
        self.assert_one_quota(eu, "before")
        for node in (eu, us):
            install_zone(node, 3)
            reload(node)
        self.assert_one_quota(eu, "after")

    def test_a_quota_of_the_released_version_survives_upgrades_and_updates(self):
        eu, us = self.start_world(editions=(1, 1), build=releases.released(), **releases.FIRST_RELEASE_OPTIONS)
        eu.stop()
        start(eu, edition=2)  # the program and tzdata at once
        us.stop()
        start(us)
        self.assert_one_quota(eu, "upgraded")
        newcomer = eu.cluster.add()
        self.world.write(newcomer)
        start(newcomer, edition=3)
        self.assert_one_quota(newcomer, "joined")
        for node in (newcomer, eu, us):
            node.stop()
        for node in (eu, us):
            start(node, edition=4)
        self.assert_one_quota(us, "restarted")

    def test_status_names_a_limit_whose_zone_is_missing_until_it_is_installed(self):
        region = self.region("limits: []\n", size=2)
        first, second = region.nodes
        start(first, edition=1)
        start(second)
        region.settle()
        first.ask("limits.put", name="q", algorithm="quota", quota="100/month", time_zone=ZONE)
        for _ in ("learned from the cluster", "read from the store"):
            refused = cluster.until("status tells", lambda: second.ask("status")["limits"].get("refused"))
            self.assertEqual(refused, [{"name": "q", "reason": f'this machine\'s zoneinfo has no time zone "{ZONE}"'}])
            install_zone(second, 1)
            reload(second)
            self.assertNotIn("refused", second.ask("status")["limits"])
            self.assertEqual(second.ask("limits.get", name="q")["time_zone"], ZONE)
            second.kill()
            shutil.rmtree(second.data + ".zones")
            start(second)


if __name__ == "__main__":
    case.main()
