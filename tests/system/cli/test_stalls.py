"""An owner stalls briefly, and then the node that was asked. No request is denied by its own charge."""
import contextlib
import itertools
import os
import pathlib
import signal
import ssl
import sys
import time

import cli
import made_cluster

sys.path.append(str(pathlib.Path(cli.SOURCE, "tests/lib/py")))
import rpc

NODES = "eu-1", "eu-2", "eu-3"
LIMITS = """limits:
  - {name: user, key: [user], quota: 200/year}
  - {name: team, key: [team], quota: 200/year}
"""
COST, KEYS = 150, 30
OWNER_STALL_S, OWN_STALL_S = 0.01, 0.2  # the deadline is 0.1 s


class Stalls(made_cluster.Case):
    WORKERS = 1

    def setUp(self):
        super().setUp()
        self.prints("init", "prod", f"eu={self.hosts(1, 2, 3)}", "--data", "data")
        for name in NODES:
            self.write(f"prod/nodes/{name}/limits.yaml", LIMITS)
            self.replace(f"prod/nodes/{name}/node.yaml", "node:\n", f"node:\n  workers: {self.WORKERS}\n")
        self.start(*NODES)
        self.until_ready(*NODES)
        self.client = self.enterContext(contextlib.closing(rpc.Client(
            made_cluster.PORT, host=f"{self.network}.1", token=self.read("prod/clients/eu/admin/token").strip(),
            context=ssl.create_default_context(cafile=self.path("prod/ca/ca.pem")))))
        self.until(lambda: set(self.client.ask("members", partitions=True)["partitions"]["owners"]),
                   lambda owners: owners == {0, 1, 2})
        self.numbers = itertools.count()

    def pause(self, name):
        self.processes[name].send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.processes[name].pid, os.WSTOPPED)

    def ask_through_stalls(self, owner, checks):
        """Returns the answers that came before the asked node's stall, and those after it."""
        self.pause(owner)
        for check in checks:
            self.client.send("check", check)
        time.sleep(OWNER_STALL_S)
        self.pause("eu-1")
        self.processes[owner].send_signal(signal.SIGCONT)
        time.sleep(OWN_STALL_S)
        while not self.client.is_idle():
            self.client.receive()
        early = self.client.answers()
        self.processes["eu-1"].send_signal(signal.SIGCONT)
        return early, [self.client.next() for _ in checks[len(early):]]

    def test_a_first_request_for_most_of_a_quota_is_admitted_and_charged_once(self):
        for has_id, names, owner in itertools.product((False, True), (["user"], ["user", "team"]), NODES[1:]):
            with self.subTest(has_id=has_id, names=names, owner=owner):
                time.sleep(0.5)  # until all heartbeats are on time again
                checks = [{"attributes": dict.fromkeys(names, number), "cost": COST} | (
                    {"id": str(number)} if has_id else {}) for number in itertools.islice(self.numbers, KEYS)]
                early, late = self.ask_through_stalls(owner, checks)
                self.assertTrue(late, "no request met the stall")
                self.assertEqual(sum(error is None and result["allowed"] for _, error, result in early + late), KEYS)
                self.until(lambda checks=checks: {row["used"] for check in checks for row in self.client.ask(
                    "usage", attributes=check["attributes"])["limits"]}, lambda used: used == {COST})


class SeveralWorkers(Stalls):
    WORKERS = 3


if __name__ == "__main__":
    cli.main()
