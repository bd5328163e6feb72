"""docs/operate/runbook/secrets.md: the secret, and the keys that authenticate nodes."""
import re
import subprocess

import customers
import deployment
import runbook
from deployment import cluster


class Keys(deployment.Case):
    def test_a_rotation_keeps_every_count_and_shuts_out_the_old_key(self):
        make, *steps = runbook.blocks("secrets", "Rotate the key that authenticates nodes")
        [restart] = runbook.blocks("nodes", "Restart the nodes")
        where = self.deploy(customers.LIMITS, eu=2, us=2).start()
        people = customers.Customers(where)
        people.spend_half()
        where.nodes[0].follow(make)
        for node in where.nodes[1:]:
            node.put("key-1", (where.nodes[0].etc / "key-1").read_text())
        with people.load():
            for step in steps:
                for node in where.nodes:
                    node.follow(step)
                    node.follow(restart)
        people.assert_none_denied()
        self.assertEqual([node.name for node in where.nodes if "packet_refused" in node.read_log()], [])
        people.count()

        [old] = where.add_region("eu", 1)
        old.write(cluster={"join": [where.nodes[0].gossip]})
        old.start()
        cluster.until("the secret alone is refused", lambda: "failed authentication" in where.nodes[0].read_log())
        self.assertFalse(old.is_ready())

    def test_a_replaced_secret_is_refused_until_the_old_one_is_abandoned(self):
        [abandon] = runbook.blocks("secrets", "Start afresh with a new secret")
        where = self.deploy(customers.LIMITS, eu=1, us=1).start()
        people = customers.Customers(where, count=5)
        people.spend_half()

        def replace(secret):
            for node in where.running():
                node.stop()
            for node in where.nodes:
                node.put("secret", secret)

        replace("a new secret of some length")
        for node in where.nodes:
            result = subprocess.run([node.program, "--config", node.file], capture_output=True, text=True, check=False,
                                    timeout=cluster.START_S_MAX)
            self.assertEqual(result.returncode, 2)
            fingerprint = re.search(r"cluster.auth_key_files.*cluster.abandon_secret: (\w+)", result.stderr)[1]
        replace(where.secret)
        where.start()
        people.count()

        replace("a new secret of some length")
        for node in where.nodes:
            node.follow(abandon.replace("s3f2a9c01", fingerprint))
        where.start()
        self.assertTrue(all("event=secret_changed" in node.read_log() for node in where.nodes))
        afresh = customers.Customers(where, count=5)
        afresh.spend_half()
        afresh.count()


if __name__ == "__main__":
    deployment.main()
