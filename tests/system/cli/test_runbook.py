"""The procedures of docs/operate/runbook that use the folder of `headroom init`, with quotas partly spent."""
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import time

import cli
import made_cluster

sys.path.insert(0, os.path.join(cli.SOURCE, "tests", "system", "operations"))
import runbook  # noqa: E402

LIMITS = "limits: [{name: spent, key: [k], rate: 100/365d}]"
KEYS = range(12)


class Runbook(made_cluster.Case):
    def follow(self, block, machine=None):
        """Runs the block on the workstation, or on a node's machine, whose folder stands for /etc/headroom."""
        environment = os.environ | {"PATH": os.path.dirname(cli.HEADROOM) + os.pathsep + os.environ["PATH"]}
        text = block.text
        if machine is not None:
            environment["HEADROOM_PROFILE"] = f"{machine}/client"
            text = text.replace("/etc/headroom", machine).replace("new/", f"next/nodes/{machine}/")
        subprocess.run(["sh", "-ec", text], cwd=self.folder, env=environment, stdout=subprocess.DEVNULL, check=True)

    def until_settled(self, *names):
        """Waits until these nodes are healthy and hold all partitions, each a fair part."""
        def is_settled(statuses):
            held = [status.get("cluster", {}).get("partitions_held", 0) for status in statuses]
            return all(status.get("problems") == [] for status in statuses) and sum(held) == 4096 and \
                min(held) > 4096 * 0.8 / len(names)

        self.until(lambda: [self.status(name) for name in names], is_settled)

    def until_copied(self, *names):
        """Waits until each partition has a standby and each counter its copy, so that a crash loses nothing.

        While standbys move, a counter's third copy can make up for one that another counter lacks. So the partition map
        must be at rest, and every change must be flushed."""
        def ask():
            before = self.status(names[0])["cluster"]["charter"]
            time.sleep(0.5)  # longer than the leader waits between two maps
            places = json.loads(self.at(names[0], "members", "--partitions", "--json"))["partitions"]
            statuses = [self.status(name) for name in names]
            return {"all have standbys": min(places["standbys"]) >= 0,
                    "at rest": all(status["cluster"]["charter"] == before for status in statuses),
                    "flushed": all(status["store"]["lag_ms"] == 0 for status in statuses),
                    "two of each": sum(status["counters"] for status in statuses) == 2 * len(KEYS)}

        self.until(ask, lambda conditions: all(conditions.values()))

    def begin(self, limits=LIMITS):
        self.prints("init", "prod", f"eu={self.hosts(1, 2, 3)}", "--data", "data")
        for name in ("eu-1", "eu-2", "eu-3"):
            self.write(f"prod/nodes/{name}/limits.yaml", limits)
        self.start("eu-1", "eu-2", "eu-3")
        self.until_settled("eu-1", "eu-2", "eu-3")
        for key in KEYS:
            self.decide("eu-1", "check", f"k={key}", "--cost", "40", "--id", f"first-{key}")

    def decide(self, name, *arguments):
        """Returns the first answer that the counter's owner gave."""
        return self.until(lambda: json.loads(self.at(name, *arguments, "--json") or "{}"),
                          lambda answer: "limits" in answer and "degraded" not in answer)

    def assert_counts(self, name):
        left = [self.decide(name, "peek", f"k={key}", "--cost", "61")["limits"][0]["remaining"] for key in KEYS]
        self.assertEqual(left, [60] * len(KEYS))

    def stop(self, name):
        self.processes[name].terminate()
        self.assertEqual(self.processes[name].wait(60), 0)

    def test_nodes_are_added_replaced_and_removed(self):
        [add] = runbook.blocks("nodes", "Add a node")
        replace, forget = runbook.blocks("nodes", "Replace or remove a node")
        self.begin()
        self.follow(add.replace("10.0.1.4", self.hosts(4)))
        self.start("eu-4")
        self.until_settled("eu-1", "eu-2", "eu-3", "eu-4")
        self.assert_counts("eu-4")

        self.until_copied("eu-1", "eu-2", "eu-3", "eu-4")
        self.kill("eu-2")
        os.rename(self.path("eu-2"), self.path("lost"))
        self.follow(replace.replace("10.0.1.9", self.hosts(9)))
        self.start("eu-2")
        self.until_settled("eu-1", "eu-2", "eu-3", "eu-4")
        self.assert_counts("eu-2")

        self.until_copied("eu-1", "eu-2", "eu-3", "eu-4")
        self.kill("eu-4")
        self.until(lambda: self.at("eu-1", "status"), lambda text: "down or cut off: eu-4" in text)
        self.follow(forget, "eu-1")
        self.until_settled("eu-1", "eu-2", "eu-3")
        self.assert_counts("eu-1")

    def test_a_node_that_is_added_with_an_old_limits_file_takes_no_partitions(self):
        [add] = runbook.blocks("nodes", "Add a node")
        names = ("eu-1", "eu-2", "eu-3")
        current = "limits: [{name: spent, key: [k], quota: 100/year}]"
        self.begin(current)
        self.write("prod/nodes/eu-1/limits.yaml", current.replace("spent", "earlier"))  # not on the machine
        self.follow(add.replace("10.0.1.4", self.hosts(4)))
        self.start("eu-4")
        self.until(lambda: self.at("eu-4", "status"), lambda text: "lacks a quota of its region" in text)
        self.until(lambda: self.read("eu-4/log"), lambda log: "event=limits_outdated limit=spent" in log)
        self.until(lambda: self.status("eu-1").get("problems", []),
                   lambda problems: any(one["kind"] == "limits_differ" and "eu-4" in one["what"] for one in problems))
        for name in names:
            self.assert_counts(name)
        status = self.status("eu-4")
        self.assertFalse(status["ready"])
        self.assertEqual([status["cluster"][f"partitions_{how}"] for how in ("held", "taken", "inherited")], [0, 0, 0])

        self.write("eu-4/limits.yaml", current)
        self.processes["eu-4"].send_signal(signal.SIGHUP)
        self.until_settled(*names, "eu-4")
        self.assert_counts("eu-4")

    def test_a_damaged_store_is_moved_away_and_then_most_of_a_region_is_lost(self):
        self.begin()
        self.until_copied("eu-1", "eu-2", "eu-3")
        self.kill("eu-3")
        os.rename(self.path("eu-3/data/store"), self.path("damaged"))
        self.start("eu-3")
        self.until_settled("eu-1", "eu-2", "eu-3")
        self.assert_counts("eu-3")

        self.kill("eu-2", "eu-3")
        for name in ("eu-2", "eu-3"):
            os.rename(self.path(name), self.path(f"lost-{name}"))
        self.start("eu-2", "eu-3")
        self.until_settled("eu-1", "eu-2", "eu-3")
        self.assertTrue(self.decide("eu-2", "check", "k=new")["allowed"])

    def test_the_ca_is_replaced(self):
        trust, *steps, keep = runbook.blocks("secrets", "Replace the CA")
        names = ("eu-1", "eu-2", "eu-3")
        self.begin()
        self.prints("init", "next", f"eu={self.hosts(1, 2, 3)}")
        shutil.copytree(self.path("prod/clients/eu/read"), self.path("old-profile"))
        self.follow(trust)
        for step in steps:
            for name in names:
                self.follow(step, name)
                self.stop(name)
                self.start(name)
                self.until_settled(*names)
            self.prints("status", "--profile", "prod/clients/eu/read")
        self.follow(keep)
        self.prints("status", "--profile", "prod/clients/eu/read")
        self.assertEqual({self.read(path) for path in glob.glob(self.path("prod/**/ca.pem"), recursive=True)},
                         {self.read("next/ca/ca.pem")})
        self.assertNotIn("note:", self.prints("config", "check", "prod/nodes/eu-2"))
        self.prints("init", "prod", "--add", f"eu={self.hosts(4)}")
        self.start("eu-4")
        self.until_settled(*names, "eu-4")
        self.assert_counts("eu-4")
        self.assertIn("TLS connection failed", self.run_headroom("status", "--profile", "old-profile").stderr.decode())

    def test_a_certificate_is_renewed(self):
        sign, install = runbook.blocks("secrets", "Renew a certificate")
        self.prints("init", "prod", f"eu={self.hosts(1, 2)}", "--data", "data")
        self.follow(sign.replace("-days 365", "-days 3"))
        self.start("eu-1", "eu-2")
        self.until(lambda: self.at("eu-1", "status"), lambda text: "or its CA, expires within" in text)
        self.follow(sign)
        self.follow(install, "eu-1")
        self.at("eu-1", "reload")
        self.until(lambda: self.at("eu-1", "status"), lambda text: "expires within" not in text)
        self.stop("eu-2")
        self.start("eu-2")
        self.until_settled("eu-1", "eu-2")
        token = self.read("prod/clients/eu/check/token").strip()
        self.assertEqual(self.post(1, "check", token, {"attributes": {"api_key": "k"}}), 200)  # a strict client


if __name__ == "__main__":
    cli.main()
