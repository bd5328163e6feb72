"""A node that starts beside an earlier release, with limits or requests that only the new version knows."""
import pathlib
import subprocess

import case
import cluster
import rpc
from releases import install, released

PLAIN = case.limits_file("name: q, key: [user], algorithm: token_bucket, rate: 5/h")


class Start(case.Case):
    def start_release(self, folder, limits):
        region = self.region(limits, deadline=cluster.COUNTING_DEADLINE)
        install(region, released(folder))
        return region.start()

    def test_it_is_refused_until_the_file_suits_every_member(self):
        region = self.start_release("level-three", PLAIN)
        node = region.nodes[0]
        node.stop()
        install(region)
        own = pathlib.Path(self.folder, "own.yaml")
        own.write_text(PLAIN.replace("}", ", cost: {sum: {input: 1}}}"))
        node.write(limits=own)
        done = subprocess.run([region.program, "--config", node.file], capture_output=True, text=True, check=False,
                              timeout=cluster.SETTLE_S_MAX)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, r'headroomd: q has a cost with "sum", which node n[23] in eu does not support')
        own.write_text(PLAIN)
        node.start()
        region.settle()

    def test_each_new_feature_is_refused_by_name_beside_the_last_release(self):
        region = self.start_release("level-four", PLAIN)
        node = region.nodes[0]
        node.stop()
        install(region)
        own = pathlib.Path(self.folder, "own.yaml")
        own.write_text(PLAIN)
        node.write(limits=own)
        node.start()
        region.settle()
        features = {"a quota per lifetime": {"quota": "9/lifetime"},
                    "a weekday in anchor_day": {"quota": "9/week", "anchor_day": "friday"},
                    "several levels in warn_at": {"quota": "9/day", "warn_at": ["80%", "100%"]},
                    '"starts: first_use"': {"rate": "9/h", "algorithm": "fixed_window", "starts": "first_use"},
                    "refund_on": {"quota": "9/day", "refund_on": "5xx"}}
        for text, fields in features.items():
            with self.assertRaisesRegex(rpc.Refused, f"new has {text}, which node n[23] in eu does not support"):
                node.ask("limits.put", name="new", **fields)
        own.write_text('attributes: {order: {of: path, match: "/orders/{}"}}\n' + PLAIN)
        self.assertRegex(str(node.ask("reload")["errors"]), 'order has "match", which node n[23] in eu does not')

    def test_a_report_with_the_keys_of_a_refund_strikes_at_an_older_owner(self):
        limits = case.limits_file("name: q, key: [user], rate: 5/h, "
                                  "penalty: {on_status: [401], steps: [{after: 1, do: block, for: 1h}]}")
        region = self.start_release("level-four", limits)
        node = region.nodes[0]
        node.stop()
        install(region)
        node.start()
        region.settle()
        for user in range(20):
            node.ask("report", attributes={"user": user}, status=401, id=f"r{user}", cost=2, age_ms=5, limits=["q"])
            self.assertEqual(node.ask("check", attributes={"user": user})["reason"], "block")


if __name__ == "__main__":
    case.main()
