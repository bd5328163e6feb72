"""One node: what `limits diff` and `reload` report, and which limits a start or a put leaves in force."""
import json

import customers
import deployment
from deployment import CommandFailed, cluster
from test_change import LIMITS, command, quota_of

RELOADED = "node: eu-1\nlimits: reloaded, 4 in force, 0 overruled\nauth: reloaded\ntls: reloaded\n"


class OneNode(deployment.Case):
    def start(self, limits=LIMITS, **settings):
        [node] = self.deploy(limits, eu=1).nodes
        node.put("banned.txt", "mallory\n")
        node.write(**settings)
        node.systemctl("start")
        return node

    def test_the_diff_names_each_kind_of_change(self):
        lists = "lists: {banned: {file: banned.txt}}\n"
        node = self.start(lists + LIMITS)
        node.ask("check", attributes={"org": "acme"})
        node.put("new.yaml", "# a comment\n" + lists + LIMITS.replace("key: [org]", "key: org"))
        self.assertEqual(command(node, "limits", "diff", "new.yaml"), (0, "eu-1: nothing would change\n"))
        node.put("banned.txt", "mallory\ntrudy\n")
        changed = LIMITS.replace("[org]", "[org, user], mode: shadow").replace("name: loose", "name: lose")
        node.put("new.yaml", lists + changed)
        self.assertEqual(command(node, "limits", "diff", "new.yaml"), (1, """\
- loose: removed (counters on this node: 0)
~ monthly: counts restart because of its key (counters on this node: 1)
    key: [org] -> [org, user]
    mode: (not set) -> shadow
+ lose: added as {name: lose, key: [loose], algorithm: quota, quota: 1000/month, scope: global, cap: loose}
~ the section lists changes
eu-1: a reload would be accepted, but some counts would restart or end; long-lived ones are kept for a rollback
"""))
        diff = json.loads(command(node, "limits", "diff", "new.yaml", "--json")[1])
        self.assertEqual([(one["name"], one["restart"]) for one in diff["changes"]],
                         [("loose", "removed"), ("monthly", "key"), ("lose", None)])
        self.assertEqual((diff["refused"], diff["sections"]), (None, ["lists"]))
        self.assertEqual(node.ask("check", attributes={"org": "acme"})["limits"][0]["remaining"], 98)
        node.ask("limits.put", name="slow", when={"user": {"in": "banned"}}, rate="1/s")
        node.put("new.yaml", LIMITS)
        self.assertRegex(str(command(node, "limits", "diff", "new.yaml")), r"^\(2, .*slow, which was put at run time")

    def test_a_reload_reports_each_section_whatever_guards_the_port(self):
        node = self.start(node={"workers": 2})
        for _ in range(6):  # each connection may reach another worker
            self.assertEqual(command(node, "reload"), (0, RELOADED))
        node.stop()
        self.assertEqual(command(node, "reload", "--config", "node.yaml")[0], 3)
        node.shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=n "
                   "-keyout key -out cert")
        node.environment = {}  # neither a token nor a certificate
        node.write(tls={"rpc": {"certificate": "cert", "key": "key", "client_ca": "cert"}})
        node.launch()
        cluster.until("it answers", lambda: command(node, "reload", "--config", "node.yaml")[0] == 0)
        self.assertEqual(node.systemctl("reload"), RELOADED)
        node.put("cert", "no certificate")
        node.put("limits.yaml", customers.LIMITS)
        status, text = command(node, "reload", "--config", "node.yaml", "--json")
        result = json.loads(text)
        self.assertEqual((status, result["reloaded"], result["limits"]), (2, False, 3))
        self.assertEqual([name for name, error in result["errors"].items() if error], ["tls"])
        with self.assertRaisesRegex(CommandFailed, "tls: refused: .*cert"):
            node.systemctl("reload")

    def test_a_reload_reports_envoys_folder_and_applies_the_rest(self):
        [node] = self.deploy(LIMITS, eu=1).nodes
        (node.etc / "envoy").mkdir()
        domain = "domain: d\ndescriptors: [{key: user, rate_limit: {unit: day, requests_per_unit: 5}}]\n"
        node.put("envoy/d.yaml", domain)
        node.write(envoy={"config": "envoy"}, listen={"grpc": f"{node.host}:{node.grpc_port}"},
                   tls={"grpc": deployment.IDENTITY})
        node.systemctl("start")
        self.assertEqual(node.systemctl("reload"), RELOADED + "envoy: reloaded\n")
        node.put("envoy/d.yaml", domain.replace("day", "fortnight"))
        node.put("limits.yaml", customers.LIMITS)
        for _ in range(2):  # also when the folder has not changed since it was refused
            with self.assertRaisesRegex(CommandFailed, "envoy: refused: .*d.yaml"):
                node.systemctl("reload")
        self.assertIsNone(quota_of(node, "monthly"))
        node.put("envoy/d.yaml", domain)
        self.assertIn("envoy: reloaded", node.systemctl("reload"))

    def test_systemd_reloads_a_node_that_the_node_file_does_not_lead_to(self):
        """As it must for an earlier release, which has no reload socket and runs on after a package upgrade."""
        node = self.start()
        node.environment["MAINPID"] = str(node.process.pid)
        node.write(node={"data": str(node.etc)})
        node.put("limits.yaml", LIMITS.replace("100/month", "200/month"))
        self.assertIn("sent SIGHUP instead", node.systemctl("reload"))
        cluster.until("it has reloaded", lambda: quota_of(node, "monthly") == "200/month")
        node.put("node.yaml", "a typo")
        node.put("limits.yaml", LIMITS)
        with self.assertRaisesRegex(CommandFailed, "(?s)status 2 .*node.yaml.*sent SIGHUP instead"):
            node.systemctl("reload")
        cluster.until("it has reloaded", lambda: quota_of(node, "monthly") == "100/month")

    def test_a_start_takes_a_file_that_was_changed_to_suit_the_node_file(self):
        caps = "".join(f"  - {{name: c{i}, when: {{plan: p{i}}}, quota: 5/day, scope: global}}\n" for i in range(512))
        node = self.start(LIMITS + caps)
        node.put("limits.yaml", LIMITS)
        node.write(regions={"eu": {"weight": 1}, "us": {"weight": 0}})
        node.systemctl("restart")
        self.assertEqual(node.ask("status")["limits"]["count"], 4)

    def test_a_put_or_delete_leaves_the_other_limits_as_they_are(self):
        node = self.start(node={"workers": 2}, cluster={"call_deadline": cluster.COUNTING_DEADLINE})
        quotas, spent = {}, {}
        for step in range(80):
            name = f"p{self.dice.randrange(10)}"
            if name in quotas and self.dice.random() < 0.3:
                node.ask("limits.delete", name=name)
                del quotas[name], spent[name]
            else:
                quotas[name] = 1000 + step
                node.ask("limits.put", name=name, key=["user"], quota=f"{quotas[name]}/month")
            if quotas:
                rows = node.ask("check", attributes={"user": "ann"})["limits"]
                spent = {name: spent.get(name, 0) + 1 for name in quotas}
                self.assertEqual({row["name"]: row["remaining"] for row in rows},
                                 {name: quotas[name] - spent[name] for name in quotas})
        node.ask("limits.put", name="last", key=["user"], rate="1/s")
        node.systemctl("reload")  # it hashes all limits anew
        lines = command(node, "audit", "--changes", "--last", "5", "--json")[1].splitlines()
        before, put, reload, _auth, _tls = (json.loads(line)["policy_version"] for line in lines)
        self.assertEqual((put == before, put == reload), (False, True))

    def test_a_crash_with_a_bad_file_keeps_the_limits_and_a_rename_starts_afresh(self):
        node = self.start()
        node.ask("check", attributes={"org": "acme"}, cost=100)
        node.systemctl("restart")
        for text in ("limits: [{name: monthly, quota: many}]", None):
            (node.etc / "limits.yaml").unlink()
            if text:
                node.put("limits.yaml", text)
            node.kill()
            node.systemctl("start")
            self.assertIn("limits.yaml", node.ask("status")["limits"]["error"])
            self.assertFalse(node.ask("check", attributes={"org": "acme"})["allowed"])
        node.put("limits.yaml", LIMITS.replace("name: monthly,", "name: monthly-2, shard_by: org,"))
        node.systemctl("restart")
        self.assertIsNone(node.ask("status")["limits"]["error"])
        self.assertTrue(node.ask("check", attributes={"org": "acme"})["allowed"])


if __name__ == "__main__":
    deployment.main()
