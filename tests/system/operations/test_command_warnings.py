"""Commands that would leave out or lose something say so."""
import re

import deployment
import drift
import runbook

LIMITS = """
limits:
  - {name: billed, key: [org], quota: 1000/month, keep_previous: true}
  - {name: burst, key: [org], rate: 5000/h}
"""


class Warnings(drift.Case):
    def setUp(self):
        super().setUp()
        self.where = self.deploy(LIMITS, eu=1)
        [self.node] = self.where.nodes

    def start(self):
        drift.equip(self.node)
        self.node.put("tokens", drift.OLD_TOKENS)
        self.where.start()

    def warning(self, command):
        return self.node.shell(f"{command} 2>&1 >printed")

    def spend(self, cost):
        return self.node.ask("check", attributes={"org": "acme"}, cost=cost)["allowed"]

    def test_put_names_the_sections_that_it_ignores(self):
        self.start()
        self.node.put("new.yaml", drift.LIMITS)
        self.assertRegex(self.warning("headroom limits put new.yaml"),
                         r"\Awarning: put applies only limits, .* the file's attributes, lists, rules\. .*\n\Z")
        self.assertEqual((self.node.etc / "printed").read_text(), "put per-key\n")
        self.node.put("new.yaml", "rules:\n" + LIMITS)
        self.assertEqual(self.warning("headroom limits put new.yaml"), "")

    def test_a_reset_of_a_billed_quota_names_the_override(self):
        self.start()
        self.spend(10)
        self.assertEqual(self.warning("headroom reset org=acme --limits burst"), "")
        self.assertRegex(self.warning("headroom reset org=acme --limits burst,billed"),
                         r"\Awarning: billed has keep_previous, .* missing from the bill\. .*override set --ttl\n\Z")
        self.assertEqual((self.node.etc / "printed").read_text(), "cleared\n")
        self.spend(10)
        self.assertRegex(self.warning(f"headroom reset org=acme --limits billed --token {drift.REVOKED}"),
                         r"\Anote: this token cannot read billed\. .*override set --ttl\n\Z")

    def test_the_advice_for_a_denied_customer_bills_all(self):
        self.start()
        page = (runbook.SOURCE / "docs/operate/troubleshooting.md").read_text(encoding="utf-8")
        advice = re.search(r"To let them in at once.*`(headroom override set [^`]*)`", page)[1]
        self.assertEqual([self.spend(1000), self.spend(200)], [True, False])
        self.node.shell(advice.replace("NAME", "billed").replace("api_key=k1", "org=acme"))
        self.assertTrue(self.spend(200))
        [row] = self.node.ask("usage", attributes={"org": "acme"}, limits=["billed"])["limits"]
        self.assertEqual(row["used"], 1200)

    def test_restore_reads_only_the_start_of_a_huge_file_that_is_no_backup(self):
        """No machine has the memory to read this one. It is sparse."""
        for start, cause in (b"", "is not a Headroom backup"), (b"HRBACKUP\2\0\0\0", "was written by a newer version"):
            with open(self.node.etc / "huge", "wb") as file:
                file.write(start)
                file.truncate(1 << 42)
            with self.assertRaisesRegex(deployment.CommandFailed, f"(?s)status 2 .*the file {cause}.*huge"):
                self.node.shell("headroom restore huge")

    def test_the_bound_on_anchors_is_the_one_in_the_manual(self):
        page = (runbook.SOURCE / "docs/reference/limits-file.md").read_text(encoding="utf-8")
        bound = int(re.search(r"([\d,]+) YAML anchors", page)[1].replace(",", ""))
        limits = [f"  - &a{i} {{name: l{i}, when: {{route: r{i}}}, rate: 1/s}}\n" for i in range(bound + 1)]
        self.node.put("most.yaml", "limits:\n" + "".join(limits[:-1]))
        self.node.put("more.yaml", "limits:\n" + "".join(limits))
        self.node.shell("headroom config check most.yaml")
        with self.assertRaisesRegex(deployment.CommandFailed, f"more than {bound} anchors"):
            self.node.shell("headroom config check more.yaml")


if __name__ == "__main__":
    drift.main()
