"""docs/examples/allowance/ledger.py on real nodes: repeated, crashed, late, and in two regions at once.

Months turn by a step of the nodes' clocks."""
import datetime
import os
import pathlib
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case
import cluster
import regions

EXAMPLE = pathlib.Path(__file__).resolve().parents[3] / "docs/examples/allowance"
TODAY = time.gmtime()

# Stands before the real command. It kills the script before or after the call with the number CRASH_AT.
CRASHING = """#!/bin/sh
echo >>"$CALLS"
[ "$(wc -l <"$CALLS") before" != "$CRASH_AT" ] || {{ kill -9 $PPID; exit; }}
{program} "$@"
status=$?
[ "$(wc -l <"$CALLS") after" != "$CRASH_AT" ] || kill -9 $PPID
exit $status
"""


def start_of(month):
    """Month 1 is the one in which the test began."""
    year, index = divmod(TODAY.tm_year * 12 + TODAY.tm_mon - 2 + month, 12)
    return datetime.datetime(year, index + 1, 1, tzinfo=datetime.UTC)


def name_of(month):
    return f"{start_of(month):%Y-%m}"


class Allowance(case.Case):
    def start(self, names=("eu",)):
        limits = (EXAMPLE / "limits.yaml").read_text()
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, limits, names, size=1))
        self.nodes = [region.nodes[0] for region in world.regions.values()]
        for node in self.nodes:
            world.write(node, more="chaos: true")
        cluster.start_all(self.nodes)
        for node in self.nodes:
            node.cluster.settle()

    def go_to(self, month, day=1, minute=5):
        at = start_of(month).replace(day=day, minute=minute).timestamp()
        end = start_of(month + 1).timestamp()
        offset_ms = int((at - time.time()) * 1000)
        for node in self.nodes:
            node.ask("chaos.clock", wall_offset_ms=offset_ms)
        cluster.until("the nodes have the new time", lambda: all(
            abs(self.usage(node, "idle")["reset_after_ms"] / 1000 - (end - at)) < 120 for node in self.nodes))

    @staticmethod
    def usage(node, org):
        return node.ask("usage", attributes={"org": org})["limits"][0]

    def spawn(self, *arguments, node=None, path="", **variables):
        node = node or self.nodes[0]
        env = {"PATH": f"{path}{os.path.abspath(case.OPTIONS.build)}:{os.defpath}",
               **node.variables(), **variables}
        return subprocess.Popen([sys.executable, "-B", EXAMPLE / "ledger.py", "credits.db", *map(str, arguments)],
                                cwd=self.folder, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def ledger(self, *arguments, status=0, **options):
        process = self.spawn(*arguments, **options)
        output = process.communicate(timeout=cluster.SETTLE_S_MAX)[0]
        self.assertEqual(process.returncode, status, output)
        return output

    def spend(self, org, cost, node=None):
        self.assertTrue((node or self.nodes[0]).ask("check", attributes={"org": org}, cost=cost)["allowed"])

    def expect(self, key="limit", **wanted):
        def figures():
            return [{org: self.usage(node, org).get(key) for org in wanted} for node in self.nodes]
        try:
            cluster.until("all regions agree", lambda: figures() == [wanted] * len(self.nodes), 20)
        except AssertionError:
            self.assertEqual(figures(), [wanted] * len(self.nodes))

    def test_two_regions_that_close_at_once_debit_once(self):
        self.start(("eu", "us"))
        eu, us = self.nodes
        odd = 'Müller, "007"'
        for org in "acme", "light", odd:
            for node in eu, us:
                self.ledger("buy", org, 500, f"paid by {org}", node=node)
        self.assertIn("already given 500 credits to acme", self.ledger("buy", "acme", 9, "paid by acme", status=1))
        self.expect(acme=1500, light=1500, **{odd: 1500})
        for org, cost in ("acme", 650), ("light", 300), (odd, 750):
            self.spend(org, cost, eu)
            self.spend(org, cost, us)
        self.ledger("close")  # too early to do anything
        self.expect("used", acme=1300, light=600, **{odd: 1500})

        self.go_to(2)
        self.ledger("buy", "acme", 40, "before the job")
        self.ledger("buy", "new", 70, "the first")
        cluster.until("both figures are exact", lambda: not any("estimate" in self.usage(node, "acme")
                                                                for node in self.nodes))
        for job in [self.spawn("close", node=node) for node in (eu, us, eu, us)]:
            output = job.communicate(timeout=cluster.SETTLE_S_MAX)[0]
            self.assertEqual(job.returncode, 0, output)
        self.expect(acme=1240, light=1500, new=1070, idle=1000, **{odd: 1000})

    def test_a_job_without_the_database_fails(self):
        self.start()
        for arguments in ["close"], ["settle", "acme", name_of(0), 1]:
            self.assertIn("there is no database at", self.ledger(*arguments, status=1))

    def test_each_key_is_closed_with_its_own_usage(self):
        self.start()
        orgs = ["acme", "Acme", " acme", "007", "'007", "''007", "'s-Hertogenbosch", "=1", "a;b", "org", "total"]
        for number, org in enumerate(orgs):
            self.ledger("buy", org, 500, number)
            self.spend(org, 1000 + number)
        for customer, payment in ("", "an unset variable"), ("acme", ""):
            self.assertIn("invalid name", self.ledger("buy", customer, 500, payment, status=2))
        self.go_to(2)
        self.ledger("close")
        self.expect(**{org: 1500 - number for number, org in enumerate(orgs)})

    def test_a_crash_at_any_call_is_mended_by_a_repeat(self):
        self.start()
        stand_in = pathlib.Path(self.folder, "bin/headroom")
        stand_in.parent.mkdir()
        stand_in.write_text(CRASHING.format(program=os.path.abspath(f"{case.OPTIONS.build}/headroom")))
        stand_in.chmod(0o755)

        def crash(at, *arguments):
            pathlib.Path(self.folder, "calls").write_text("")
            self.ledger(*arguments, path=f"{stand_in.parent}:", CALLS="calls", CRASH_AT=at, status=-signal.SIGKILL)
            self.ledger(*arguments)

        points = [f"{call} {side}" for call in (1, 2, 3, 4) for side in ("before", "after")]
        for at in points[:6]:
            crash(at, "buy", at, 5000, at)
        self.expect(**dict.fromkeys(points[:6], 6000))
        for month, at in enumerate(points, 1):
            for org in points[:2]:
                self.spend(org, 1300)
            self.go_to(month + 1)
            crash(at, "close")
            self.expect(**dict.fromkeys(points[:2], 6000 - 300 * month))

    def test_a_late_job_leaves_a_debt_that_the_next_allowance_pays_once(self):
        self.start()
        self.ledger("buy", "acme", 500, "first")
        self.spend("acme", 1300)
        self.go_to(2, minute=0)
        self.assertIn("only just ended", self.ledger("close", status=1))
        self.go_to(2, 20)
        self.spend("acme", 1500)  # the gap
        self.assertEqual(self.ledger("close"), f"acme: 1200 for {name_of(2)}, with credits 200 and debt 0\n")
        self.go_to(3)
        self.assertEqual(self.ledger("close"), f"acme: 700 for {name_of(3)}, with credits 0 and debt 300\n")
        self.spend("acme", 700)
        self.ledger("buy", "acme", 50, "second")
        self.expect(acme=750)
        self.go_to(4)
        self.ledger("close")
        self.expect(acme=1050)

    def test_a_month_that_is_gone_is_not_guessed(self):
        self.start()
        self.ledger("buy", "acme", 500, "first")
        self.spend("acme", 1300)
        self.go_to(2)
        self.spend("acme", 1100)
        self.go_to(3)
        self.assertIn(f"acme: cannot close {name_of(1)}: Headroom keeps only the last", self.ledger("close", status=1))
        self.assertIn(f"close {name_of(1)} first", self.ledger("settle", "acme", name_of(2), 1100, status=1))
        self.expect(acme=1500)
        for _ in range(2):
            self.ledger("settle", "acme", name_of(1), 1300)
        self.ledger("close")
        self.expect(acme=1100)
        self.assertIn("is not over", self.ledger("settle", "acme", name_of(3), 0, status=1))

    def test_after_a_crash_of_a_node_the_figure_must_be_accepted(self):
        self.start()
        (node,) = self.nodes
        self.ledger("buy", "acme", 500, "first")
        self.spend("acme", 1300)
        node.stop()
        node.cluster.start()
        node.kill()
        node.cluster.start()
        self.go_to(2)
        self.expect("previous_accuracy", acme="brief")
        self.assertIn("acme: cannot close", self.ledger("close", status=1))
        self.expect(acme=1500)
        self.ledger("close", "--accept", "brief")
        self.expect(acme=1200)


if __name__ == "__main__":
    case.main()
