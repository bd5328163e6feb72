"""Node files for containers, on real nodes: ${ENV} values, node.watch and cluster.bootstrap_expect."""
import os
import pathlib
import signal
import subprocess
import sys
from unittest import mock

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402

ANN = {"user": "ann"}


def quota(amount):
    return case.limits_file(f"name: q, key: [user], algorithm: token_bucket, rate: {amount}/365d")


def edit(node, old, new):
    path = pathlib.Path(node.file)
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def until_logged(node, event):
    cluster.until(f"{node.name} logs {event}", lambda: f"event={event}" in node.read_log())


class NodeFiles(case.Case):
    def watching(self, limits):
        node = self.region(limits, size=1, workers=2, deadline=cluster.COUNTING_DEADLINE).nodes[0]
        edit(node, "workers:", "watch: True, workers:")
        node.cluster.start()
        return node, pathlib.Path(node.cluster.limits_file)

    def test_values_come_from_the_environment(self):
        node = self.region(quota(5), size=1).nodes[0]
        edit(node, "name: n1, region: eu", "name: ${TEST_NAME}, region: ${TEST_REGION:-ap}")
        check = [os.path.join(case.OPTIONS.build, "headroom"), "config", "check", node.file]
        for command in check, [node.cluster.program, "--config", node.file]:
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 2)
            self.assertRegex(done.stderr, r"variable TEST_NAME is not set.*n1\.yaml:1:14")
        with mock.patch.dict(os.environ, TEST_NAME="pod-0"):
            self.assertIn("ok, node pod-0 in region ap", subprocess.check_output(check, text=True))
            member = node.start().ask("members")["members"][0]
        self.assertEqual((member["name"], member["region"]), ("pod-0", "ap"))

    def test_a_watched_file_is_reloaded_and_a_bad_one_keeps_the_limits(self):
        node, path = self.watching(quota(5))
        node.ask("check", attributes=ANN, cost=2)
        path.write_text(quota(9))
        cluster.until("the limit is raised, and keeps its count", lambda: case.remaining(node, ANN) == 7)
        path.write_text("lists: {banned: {file: banned.txt}}\n" + quota(20))
        until_logged(node, "reload_refused")
        self.assertIn("banned.txt", str(node.ask("status")["limits"]))
        self.assertEqual(case.remaining(node, ANN), 7)
        path.with_name("banned.txt").write_text("bob\n")
        cluster.until("the missing list has appeared", lambda: case.remaining(node, ANN) == 18)
        path.write_text(quota(30))
        node.process.send_signal(signal.SIGHUP)
        cluster.until("SIGHUP still reloads", lambda: case.remaining(node, ANN) == 28)
        node.stop()

    def test_a_region_takes_a_new_limit_together(self):
        region = self.region(quota(5), deadline=cluster.COUNTING_DEADLINE, workers=2)
        first, last, unwatched = region.nodes
        files = {node: pathlib.Path(node.data + "-limits.yaml") for node in (first, last)}
        for node, path in files.items():
            path.write_text(quota(5))
            node.write(limits=path)
            edit(node, "workers:", "watch: true, workers:")
        region.start()

        def names(node):
            return [limit["name"] for limit in node.ask("limits.list")]

        files[first].write_text(quota(6))
        until_logged(first, "reloaded")  # other numbers need no agreement
        more = quota(6) + "  - {name: new, key: [user], rate: 9/h}\n"
        files[first].write_text(more)
        until_logged(first, "reload_waiting")
        self.assertEqual(names(first), ["q"])
        self.assertEqual(case.admitted([first.ask("check", attributes={"user": f"u{i}"}) for i in range(50)]), 50)
        files[last].write_text(more)
        cluster.until("both have it", lambda: names(first) == names(last) == ["q", "new"])
        self.assertEqual(names(unwatched), ["q"])

        for path, node in (files[last], last), (files[first], first):
            path.write_text(more + f"  - {{name: only-{node.name}, key: [org], rate: 9/h}}\n")
        cluster.until("they differ, and wait", lambda: first.read_log().count("reload_waiting") == 2)
        first.process.send_signal(signal.SIGHUP)
        cluster.until("SIGHUP does not wait", lambda: len(names(first)) == 3)
        self.assertEqual(names(last), ["q", "new"])
        last.stop()

    def test_what_a_watched_file_waits_for_follows_the_parsed_limits(self):
        plain = case.limits_file("name: q, key: [user], rate: 5/h")
        region = self.region(plain, size=2)
        files = {node: pathlib.Path(node.data + "-limits.yaml") for node in region.nodes}
        for node, path in files.items():
            path.write_text(plain)
            node.write(limits=path)
            edit(node, "workers:", "watch: true, workers:")
        first, last = region.start().nodes
        files[first].write_text(plain.replace("rate:", "algorithm: token_bucket, rate:") + "# the same limit\n")
        until_logged(first, "reloaded")
        self.assertNotIn("reload_waiting", first.read_log())
        for waits, (field, text) in enumerate([("quota", "quota: 5/day"), ("scope", "quota: 5/day, scope: global")], 1):
            files[first].write_text(plain.replace("rate: 5/h", text))
            cluster.until("it waits", lambda waits=waits: first.read_log().count("reload_waiting") == waits)
            self.assertNotIn(field, first.ask("limits.get", name="q"))
            files[last].write_text(plain.replace("rate: 5/h", text))
            cluster.until("both have it",
                          lambda field=field: all(field in node.ask("limits.get", name="q") for node in files))

    def test_a_new_region_waits_for_the_expected_nodes_and_a_known_one_does_not(self):
        region = self.region(quota(5), deadline=cluster.COUNTING_DEADLINE)
        first, second, third = region.nodes
        for node in region.nodes:
            node.write(join=[first.gossip])
            edit(node, "secret_file:", "bootstrap_expect: 3, secret_file:")
        cluster.start_all([first, second])
        cluster.until("they would have formed a region", lambda: second.ask("status")["uptime_ms"] > 4000)
        self.assertEqual([node.ask("status")["ready"] for node in (first, second)], [False, False])
        third.start()
        region.settle()
        first.ask("check", attributes=ANN, cost=2)
        for node in third, second, first:
            node.stop()
        first.start()
        region.settle()
        self.assertEqual(case.remaining(first, ANN), 3)


if __name__ == "__main__":
    case.main()
