"""An application of libheadroom, on default settings, while the nodes of its region restart, crash and stall."""
import json
import subprocess
import unittest

import application as app
import cluster
import credentials

LIMITS = (f"limits: [{app.bucket('checked', 'checked')}, {app.bucket('charged', 'charged')}, "
          f"{app.bucket('refunded', 'job')}, {{name: jobs, key: job, slots: 1000}}]")
ROUNDS = 200
LEASE_TTL_S = 60  # the default


class Load:
    def __init__(self, nodes):
        self.process = subprocess.Popen([f"{app.PROGRAMS}/client_load", ",".join(node.address for node in nodes),
                                         nodes[0].token("check"), credentials.ca()],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def rounds(self):
        print(file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())["rounds"]

    def run_on(self):
        goal = self.rounds() + ROUNDS
        cluster.until("the application goes on", lambda: self.rounds() >= goal)

    def stop(self):
        output = self.process.communicate()[0]
        assert self.process.returncode == 0
        return json.loads(output)


class Faults(app.Case):
    def start(self, deadline=None):
        self.region = self.enterContext(cluster.Cluster(app.BUILD, self.folder, LIMITS, deadline=deadline)).start()
        return self.region.nodes

    def spent(self, attribute, keys):
        """Once every owner has been charged what was admitted in its absence."""
        nodes = self.region.running()
        self.region.settle()
        # A slot that was held for a crashed coordinator stays in the journal until its lease ends.
        cluster.until("no charge is pending",
                      lambda: not any(node.ask("status")["cluster"]["fallback_pending"] for node in nodes),
                      LEASE_TTL_S + 10)

        def peek(key):
            decision = nodes[0].ask("check", attributes={attribute: key}, cost=0, peek=True)
            return not decision.get("degraded") and decision["limits"]

        return sum(app.BURST - cluster.until("the owner answers", lambda key=key: peek(key))[0]["remaining"]
                   for key in keys)

    def under_load(self, *faults):
        """Returns the application's counts, and for each limit what was spent beyond them."""
        load = Load(self.region.nodes)
        self.addCleanup(load.process.kill)
        load.run_on()
        for fault in faults:
            fault()
            load.run_on()
        counts = load.stop()
        spent = {name: self.spent(name, [f"k{i}" for i in range(counts["keys"])]) for name in ("checked", "charged")}
        self.assertGreater(min(spent.values()), 0)
        excess = {name: units - counts[name] for name, units in spent.items()}
        print(self.id(), counts, "excess", excess)
        self.assertEqual((counts["errors"], counts["fallbacks"]), (0, 0))
        self.assertEqual(counts["checked"], counts["rounds"])
        return counts, excess

    def test_a_rolling_restart(self):
        nodes = self.start(deadline=cluster.COUNTING_DEADLINE)
        steps = [step for node in nodes for step in (node.stop, node.start, self.region.settle)]
        _, excess = self.under_load(*steps)
        self.assertLessEqual(max(excess.values()), 0)

    def test_a_crash(self):
        node = self.start()[0]
        counts, excess = self.under_load(node.kill, self.region.settle)
        # Calls in flight may be charged twice: see docs/internals/bounds.md, "Retries".
        self.assertLessEqual(max(excess.values()), counts["threads"])

    def test_a_stall(self):
        node = self.start()[0]
        counts, excess = self.under_load(node.pause, self.region.settle, node.resume, self.region.settle)
        self.assertLessEqual(max(excess.values()), counts["threads"])


if __name__ == "__main__":
    unittest.main()
