"""docs/operate/runbook/limits.md: changes are seen beforehand, guarded at a start too, and undone."""
import os
import shutil
import subprocess

import customers
import deployment
import runbook
from deployment import CommandFailed, cluster

MONTHLY = "  - {name: monthly, key: [org], quota: 100/month}\n"
LIMITS = customers.LIMITS + MONTHLY
SHARDED = LIMITS.replace("key: [regional],", "key: [regional], shard_by: org,")


def quota_of(node, name):
    return {limit["name"]: limit.get("quota") for limit in node.ask("limits.list")}.get(name)


def has_adopted(node):
    caps = node.ask("status")["caps"]
    return caps["agreed"] and caps["adopted"]


def command(node, *arguments):
    """The exit status and all output of `headroom` on that machine."""
    program = os.path.join(os.path.dirname(node.cluster.program), "headroom")
    done = subprocess.run([program, *arguments], cwd=node.etc, env={**os.environ, **node.environment}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return done.returncode, done.stdout


def run_until_exit(node):
    """The exit status of a node that refuses to start."""
    with open(node.log, "ab") as log:
        return subprocess.run([node.cluster.program, "--config", node.file], env={**os.environ, **node.environment},
                              stderr=log, timeout=cluster.SETTLE_S_MAX, check=False).returncode


class Cluster(deployment.Case):
    def start(self):
        where = self.deploy(LIMITS, eu=3, us=1).start()
        people = customers.Customers(where, count=10)
        people.spend_half()
        return where, people

    def all_have(self, where, name, quota):
        for node in where.nodes:
            cluster.until(f"{node.name} has {name} at {quota}", lambda node=node: quota_of(node, name) == quota)

    def test_a_new_shard_by_is_refused_by_a_restart_too(self):
        diff, install, reload = runbook.blocks("limits", "Change it by hand")
        _, undo = runbook.blocks("rollback", "Roll back")
        check, go_back = runbook.blocks("limits", "When a node refuses the file")
        where, people = self.start()
        with people.load():
            for node in where.nodes:
                node.put("new-limits.yaml", LIMITS.replace("100/month", "200/month"))
                self.assertIn("quota: 100/month -> 200/month", node.follow(diff))
                node.follow(install)
                node.follow(reload)
                self.assertEqual(quota_of(node, "monthly"), "200/month")
                node.follow(undo)
                self.assertEqual(quota_of(node, "monthly"), "100/month")
            for node in where.of("eu"):
                node.put("new-limits.yaml", SHARDED)
                node.follow(install)
                for step in (diff, reload, check):
                    with self.assertRaisesRegex(CommandFailed, "(?s)status 2 .*shard_by would restart the counters"):
                        node.follow(step)
                node.systemctl("restart")
                self.assertIn("shard_by would restart", node.ask("status")["limits"]["error"])
                self.assertNotIn("shard_by", node.ask("limits.get", name="regional"))
            for node in where.of("eu"):
                node.follow(go_back)
                self.assertIsNone(node.ask("status")["limits"]["error"])
        people.assert_none_denied()
        people.count()

    def test_a_revert_hands_a_name_back_to_the_file(self):
        put, delete, revert = runbook.blocks("limits", "Change a limit at run time")
        where, people = self.start()
        first, second, third = where.of("eu")
        with people.load():
            first.put("monthly.yaml", LIMITS.replace("1000/month", "2000/month").replace("100/", "500/"))
            first.follow(put)
            self.all_have(where, "monthly", "500/month")
            second.follow(delete)
            self.all_have(where, "monthly", None)
            self.assertIn("! monthly: overruled by a delete", second.shell("headroom limits diff limits.yaml"))
            third.systemctl("stop")  # it misses the reverts
            self.assertIn("the file's limit is in force", second.follow(revert))
            for name in customers.KINDS:
                first.follow(revert.replace("monthly", name))
            third.systemctl("start")
            self.all_have(where, "strict", "1000/month")
            first.systemctl("restart")
            self.all_have(where, "monthly", "100/month")
            for node in where.nodes:
                self.assertEqual(node.shell("headroom limits diff limits.yaml"), f"{node.name}: nothing would change\n")
            with self.assertRaisesRegex(CommandFailed, "no put or delete overrules"):
                first.follow(revert)
        for node in where.nodes:
            cluster.until(f"{node.name} has adopted the lower cap", lambda node=node: has_adopted(node))
        people.assert_none_denied()
        people.count()

    def test_thousands_of_puts_reach_every_node_and_last(self):
        where = self.deploy(LIMITS, eu=2).start()
        first, second = where.nodes
        many = [f"  - {{name: p{i}, when: {{plan: p{i}}}, quota: 5/day}}\n" for i in range(3000)]
        first.put("bad.yaml", SHARDED.replace("limits:\n", "limits:\n" + "".join(many[:50])))
        status, text = command(first, "limits", "put", "bad.yaml")
        self.assertEqual((status, text.count("put p"), first.ask("status")["limits"]["count"]), (2, 50, 4 + 50))
        self.assertIn("INVALID_ARGUMENT: changing shard_by", text)
        first.put("many.yaml", "limits:\n" + "".join(many))
        self.assertEqual(command(first, "limits", "put", "many.yaml"),
                         (0, "".join(f"put p{i}\n" for i in range(3000))))
        cluster.until("all have arrived", lambda: second.ask("status")["limits"]["count"] == 4 + 3000)
        for node in where.nodes:
            node.systemctl("restart")
        self.assertEqual(first.ask("limits.list"), second.ask("limits.list"))
        self.assertEqual(first.ask("status")["limits"]["count"], 4 + 3000)

    def test_a_node_without_a_copy_takes_no_new_shard_by_from_its_region(self):
        where = self.deploy(LIMITS, eu=3, deadline=cluster.COUNTING_DEADLINE).start()
        people = customers.Customers(where, count=10)
        people.spend_half()
        first, _, new = where.nodes
        for remove, path in ((os.remove, os.path.join(new.data, "accepted-limits.yaml")), (shutil.rmtree, new.data)):
            new.stop()
            remove(path)
            new.put("limits.yaml", SHARDED)
            self.assertEqual(run_until_exit(new), 2)
            self.assertRegex(new.read_log().splitlines()[-1], "node eu-[12] has regional with another shard_by")
            new.put("limits.yaml", LIMITS)
            new.systemctl("start")
            where.settle()
        # A limit that was put says nothing about the file.
        first.ask("limits.delete", name="monthly")
        first.ask("limits.put", name="monthly", key=["org"], shard_by="org", quota="7/month")
        self.all_have(where, "monthly", "7/month")
        new.stop()
        shutil.rmtree(new.data)
        new.systemctl("start")
        where.settle()
        self.all_have(where, "monthly", "7/month")
        people.count()

    def test_a_new_shard_by_that_no_node_could_refuse_is_undone(self):
        where = self.deploy(LIMITS, eu=1).start()
        people = customers.Customers(where, count=10)
        people.spend_half()
        node = where.nodes[0]
        node.stop()
        os.remove(os.path.join(node.data, "accepted-limits.yaml"))
        node.put("limits.yaml", SHARDED)
        node.systemctl("start")
        node.put("limits.yaml", LIMITS)
        with self.assertRaisesRegex(CommandFailed, "shard_by would restart the counters"):
            node.systemctl("reload")
        for text in (SHARDED.replace("shard_by: org,", "shard_by: org, mode: shadow,"), LIMITS):
            node.put("limits.yaml", text)
            node.systemctl("reload")
        people.count()


if __name__ == "__main__":
    deployment.main()
