"""A node and its host: files that `config check` must refuse, processors, and the service manager."""
import os
import pathlib
import pwd
import re
import shutil
import socket
import subprocess
import tempfile
import unittest

import case
import cluster
import credentials
import fixtures
import scrape


def global_limits(count):
    return case.limits_file(*(f"name: g{i}, key: [k{i}], algorithm: gcra, rate: 9/s, scope: global"
                              for i in range(count)))


def run(program, *arguments):
    return subprocess.run([os.path.join(case.OPTIONS.build, program), *arguments], capture_output=True, text=True,
                          timeout=cluster.START_S_MAX, check=False)


class Host(case.Case):
    def setUp(self):
        super().setUp()
        self.node = self.region(fixtures.QUOTA, size=1).nodes[0]

    def assert_refused(self, reason):
        for command in (["headroom", "config", "check"], ["headroomd", "--config"]):
            result = run(*command, self.node.file)
            self.assertIn(reason, result.stderr)
            self.assertEqual(result.returncode, 2)

    def assert_noted(self, note):
        result = run("headroom", "config", "check", self.node.file)
        self.assertIn(f"note: {note}", result.stdout)
        self.assertEqual(result.returncode, 0)

    def test_a_secret_that_others_can_read_is_refused(self):
        os.chmod(self.node.cluster.secret_file, 0o644)
        self.assert_refused(self.node.cluster.secret_file)

    def test_a_secret_that_is_elsewhere_is_noted(self):
        os.remove(self.node.cluster.secret_file)
        self.assert_noted("cluster.secret_file cannot be read here")

    def spend_and_stop(self):
        self.node.cluster.start()
        cluster.until("it is ready", lambda: self.node.ask("status")["ready"])
        self.node.ask("check", attributes={"user": "ann"}, cost=40)
        self.node.stop()

    def test_another_region_is_refused_once_the_node_has_been_ready(self):
        self.node.write(region="typo", join=[f"tcp://{self.node.host}:1"])
        self.assertFalse(self.node.start().ask("status")["ready"])
        self.node.stop()
        self.node.write()
        self.spend_and_stop()
        self.node.write(region="us")
        self.assert_refused("node.region is us, but the store belongs to region eu")
        self.node.write()
        self.node.cluster.start()
        self.assertEqual(case.remaining(self.node, {"user": "ann"}), 60)

    def test_a_secret_that_the_store_refuses_fails_the_check_of_a_running_node_too(self):
        self.spend_and_stop()
        self.node.start()
        self.assertNotIn("note:", run("headroom", "config", "check", self.node.file).stdout)
        cluster.write_secret(self.node.cluster.secret_file)
        result = run("headroom", "config", "check", self.node.file)
        self.assertEqual(result.returncode, 2)
        abandon = re.search(r"written with another secret.*cluster\.(abandon_secret: \w+)", result.stderr)[1]
        self.node.stop()
        self.assert_refused("written with another secret")
        fixtures.edit(self.node, "secret_file:", f"{abandon}, secret_file:")
        os.remove(f"{self.node.data}/store/lock.mdb")
        self.assert_noted("cluster.abandon_secret gives up the store's secret")
        self.assertNotIn("lock.mdb", os.listdir(f"{self.node.data}/store"))

        os.remove(self.node.cluster.secret_file)
        self.assert_refused("cannot open the secret")
        fixtures.edit(self.node, "name: n1", "name: n2")
        self.assert_noted("the store in node.data was not compared with this file: the store belongs to node n1")
        os.truncate(f"{self.node.data}/store/data.mdb", 3 * 4096)
        self.assert_noted("the store in node.data was not compared with this file: the store is damaged")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_reads_the_files_as_the_owner_of_the_store(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory(dir="/tmp"))  # which any user may enter
        self.node = self.region(fixtures.QUOTA, size=1).nodes[0]
        fixtures.use_tls(self.node)
        private = os.path.dirname(credentials.TOKENS_FILE)
        fixtures.edit(self.node, private, shutil.copytree(private, f"{self.folder}/credentials"))
        self.spend_and_stop()
        subprocess.run(["chown", "-R", "nobody", self.folder], check=True)
        self.assertEqual(run("headroom", "config", "check", self.node.file).returncode, 0)
        for name in ("n1.key", "secret", "limits.yaml"):
            path = os.path.join(self.node.cluster.folder, name)
            shutil.chown(path, "root")
            os.chmod(path, 0o600)
            result = run("headroom", "config", "check", self.node.file)
            self.assertIn(f"Permission denied for the user nobody, who owns the node's store ({path})", result.stderr)
            self.assertEqual(result.returncode, 2)
            shutil.chown(path, group=pwd.getpwnam("nobody").pw_gid)
            os.chmod(path, 0o640)
        shutil.chown(self.node.file, "root")
        os.chmod(self.node.file, 0o600)  # as a draft is
        result = run("headroom", "config", "check", self.node.file)
        self.assertIn("the user who owns the node's store cannot read this file", result.stdout + result.stderr)
        self.assertEqual(result.returncode, 0)

    def test_a_name_for_http_is_refused(self):
        fixtures.edit(self.node, f"{self.node.host}:{self.node.http_port}", "localhost:7402")
        self.assert_refused("expected a numeric address for http")

    def test_any_port_is_refused_in_a_cluster(self):
        fixtures.edit(self.node, f":{self.node.rpc_port}", ":0")
        self.assert_refused("needs ports of its own")

    def test_an_ed25519_key_is_refused(self):
        fixtures.use_tls(self.node, key="ed25519")
        self.assert_refused("Ed25519 is not supported")

    def test_the_key_of_another_certificate_is_refused(self):
        fixtures.use_tls(self.node)
        fixtures.edit(self.node, "n1.key", "ca.key")
        self.assert_refused("the key does not match the certificate")

    def test_a_certificate_for_servers_only_is_refused(self):
        fixtures.use_tls(self.node, usage="serverAuth")
        self.assert_refused("both serverAuth and clientAuth")

    def test_a_ca_with_name_constraints_is_refused_also_among_others(self):
        fixtures.use_tls(self.node)
        folder = pathlib.Path(self.node.cluster.folder)
        fixtures.openssl(folder, "req -x509 -key ca.key -subj /CN=narrow -out narrow.pem "
                                 "-addext nameConstraints=critical,permitted;DNS:example.com")
        narrow, plain = ((folder / name).read_text() for name in ("narrow.pem", "ca.pem"))
        for text in (narrow, plain + narrow + plain):
            (folder / "ca.pem").write_text(text)
            self.assert_refused("a critical extension that is not supported, such as name constraints")

    def test_a_certificate_of_another_ca_is_noted(self):
        fixtures.use_tls(self.node)
        fixtures.certify(self.node.cluster.folder, "n1", ca="other")
        self.assert_noted("cluster.tls.certificate is not signed by cluster.tls.ca")

    def test_too_many_global_limits_are_refused(self):
        self.node.write(more="regions: {eu: {}, us: {}}")
        self.node.cluster.set_limits(global_limits(600))
        self.assert_refused("600 strict global limits")
        self.node.cluster.set_limits(global_limits(512))
        with self.assertRaisesRegex(cluster.rpc.Refused, "513 strict global limits"):
            self.node.start().ask("limits.put", name="more", algorithm="gcra", rate="9/s", scope="global")

    def test_automatic_workers_follow_the_affinity(self):
        allowed = os.sched_getaffinity(0)
        self.addCleanup(os.sched_setaffinity, 0, allowed)
        os.sched_setaffinity(0, {min(allowed)})
        fixtures.edit(self.node, "workers: 1", "workers: auto")
        self.assertEqual(self.node.start().ask("status")["shards"], 1)

    def test_the_service_manager_is_told_when_the_node_is_ready(self):
        for address in (f"{self.folder}/notify", f"@{self.folder}"):
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
                manager.bind(address.replace("@", "\0"))
                manager.settimeout(cluster.START_S_MAX)
                fixtures.start_with(self.node, NOTIFY_SOCKET=address)
                self.assertEqual(manager.recv(64), b"READY=1")
            self.assertEqual(self.node.fetch("/readyz").status, 200)
            self.node.stop()

    def test_a_sync_that_hangs_shows_in_status_log_and_metrics_until_it_ends(self):
        flag = pathlib.Path(self.folder, "hang")
        self.node.cluster.set_limits(fixtures.QUOTA.replace("reserved", "periodic"))
        preload = os.path.abspath(f"{case.OPTIONS.build}/tests/system/environment/libhang_syncs.so")
        fixtures.start_with(self.node, LD_PRELOAD=preload, HANG_SYNCS=str(flag),
                            ASAN_OPTIONS="verify_asan_link_order=0")

        def stall_seconds():
            return scrape.Samples([self.node]).sum("store_stall_seconds")

        self.node.cluster.settle()
        cluster.until("it is healthy", lambda: self.node.ask("status")["problems"] == [])
        flag.touch()
        self.assertTrue(self.node.ask("check", attributes={"user": "ann"})["allowed"])
        cluster.until("it logs", lambda: re.search("event=store_failing .*has not finished", self.node.read_log()), 30)
        cluster.until("the metric shows it", lambda: stall_seconds() >= 5)
        status = self.node.ask("status")
        self.assertIn("store_failing", [problem["kind"] for problem in status["problems"]])
        self.assertEqual(status["store"]["state"], "failing: serving from memory")
        self.assertIn("has not finished", status["store"]["error"])
        flag.unlink()
        cluster.until("it is healthy again", lambda: self.node.ask("status")["problems"] == [] and stall_seconds() == 0)

    def test_a_limit_that_is_put_keeps_every_character(self):
        self.node.start()
        for character in "\u2028\u2029\x7f\x80\x85\x9f\xa0\u07ff\ufeff\ufffe\uffff\U0001f600\U00012028":
            when = {"path": f"a {character} b"}
            self.assertEqual(self.node.ask("limits.put", name="t", algorithm="gcra", rate="1/s", when=when)["when"],
                             when)


if __name__ == "__main__":
    case.main()
