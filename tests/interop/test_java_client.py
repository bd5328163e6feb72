"""The Java client: its own tests, a project that follows its README, and a JVM that is paused and overloaded.

    python3 test_java_client.py BUILD [UNITTEST_ARGUMENT...]"""
import contextlib
import functools
import json
import os
import pathlib
import re
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

import gateway
import initialized
import programs
import sources
from gateway import cluster, credentials

ROOT = pathlib.Path(__file__).resolve().parents[2]
MODULE = ROOT / "clients" / "java"
BUILD = pathlib.Path(sys.argv.pop(1)).resolve()
QUICK_START = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
ENVIRONMENT = {**os.environ, "HEADROOMD": str(BUILD / "headroomd"),
               "MAVEN_OPTS": " ".join([*QUICK_START, os.environ.get("MAVEN_OPTS", "")])}
LIMITS = "limits: [{name: per-key, key: api_key, rate: 1/d, burst: 100000}]\n"
ANSWER_S_MAX = 120


def run(folder, *command, env=ENVIRONMENT):
    done = subprocess.run(command, cwd=folder, env=env, text=True, check=False, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, f"{command} fails:\n{done.stdout}"
    return done.stdout


@functools.cache
def target():
    """A copy of the folder in which Maven has compiled the client and its tests."""
    def build(folder):
        run(MODULE, "mvn", "--batch-mode", "--quiet", f"-Dheadroom.target={folder}",
            f"-Dmdep.outputFile={folder}/dependencies", "-DincludeScope=runtime", "test-compile",
            "dependency:build-classpath")

    built = programs.fetched("java-tests", sources.digest(MODULE, pathlib.Path(__file__)), build)
    return shutil.copytree(built, pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()), "target"))


def write_profile(folder, nodes):
    (folder / "nodes").write_text(",".join(nodes) + "\n")
    (folder / "token").write_text(credentials.TOKENS["check"] + "\n")
    shutil.copy(credentials.ca(), folder / "ca.pem")


def dependencies():
    return (target() / "dependencies").read_text()


class Project(unittest.TestCase):
    def test_its_own_tests(self):
        printed = run(MODULE, "mvn", "--batch-mode", f"-Dheadroom.target={target()}", "surefire:test")
        self.assertRegex(printed, r"(?m)Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0$")

    def test_the_same_classes_on_spring_boot_4(self) -> None:
        printed = run(MODULE, "mvn", "--batch-mode", f"-Dheadroom.target={target()}", "-Pboot4", "surefire:test",
                      "-Dtest=headroom/spring/*Test,headroom/gateway/*Test,headroom/servlet/*Test")
        self.assertRegex(printed, r"(?m)Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0$")

    def test_it_needs_only_msgpack(self):
        self.assertRegex(dependencies(), r"^[^:]*/msgpack-core-[\d.]+jar$")

    def test_a_project_outside_builds_from_the_readme(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        app, readme = folder / "app", (MODULE / "README.md").read_text()
        blocks = re.findall(r"^```(\w+)\n(.*?)^```", readme, re.MULTILINE | re.DOTALL)
        files = {"pom.xml": next(text for _, text in blocks if text.startswith("<project>"))}
        for name in "src/main/java/App.java", "src/test/java/LimitsTest.java", "limits.yaml":
            files[name] = next(text for _, text in blocks if text.partition("\n")[0].endswith(f" {name}"))
        for name, text in files.items():
            (app / name).parent.mkdir(parents=True, exist_ok=True)
            (app / name).write_text(text)

        local = self.local_repository(folder / "maven")
        env = {**ENVIRONMENT, "MAVEN_OPTS": f"{ENVIRONMENT['MAVEN_OPTS']} -Dmaven.repo.local={local}"}
        install = next(text for language, text in blocks if language == "sh")
        run(app, "sh", "-ec", install.replace("REPOSITORY_URL", self.git_repository(folder / "git").as_uri()), env=env)
        self.assertIn("Tests run: 1, Failures: 0, Errors: 0", run(app, "mvn", "--batch-mode", "test", env=env))

        [jar] = local.glob("headroom/headroom-client/*/*.jar")
        self.enterContext(initialized.running(BUILD, files["limits.yaml"], app))
        printed = run(app, "java", *QUICK_START, "-cp", f"target/classes:{jar}:{dependencies()}", "App")
        self.assertRegex(printed, r"^go ahead\ngo ahead\nwait PT\S+\nholding a slot\n$")

    @staticmethod
    def local_repository(folder):
        """Shares the user's downloads, but not an installed client."""
        folder.mkdir()
        msgpack = pathlib.Path(dependencies())  # org/msgpack/msgpack-core/VERSION/JAR
        for group in msgpack.parents[4].iterdir():
            if group.name != "headroom":
                (folder / group.name).symlink_to(group)
        return folder

    @staticmethod
    def git_repository(folder):
        """It is a copy, so that uncommitted changes count."""
        shutil.copytree(MODULE, folder / "clients" / "java", ignore=shutil.ignore_patterns("target"))
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        run(folder, *git, "init", "--quiet")
        run(folder, *git, "add", ".")
        run(folder, *git, "commit", "--quiet", "--no-gpg-sign", "--message", "test")
        return folder


class Driver:
    """A JVM with headroom.Driver, on one CPU. Any check that fails ends it. A context."""

    def __init__(self, profile, timeout_ms, *options):
        classpath = f"{target()}/classes:{target()}/test-classes:{dependencies()}"
        self.log = tempfile.TemporaryFile()
        self.process = subprocess.Popen(
            ["taskset", "-c", str(max(os.sched_getaffinity(0))), "java", *QUICK_START, *options, "-cp", classpath,
             "headroom.Driver", profile, str(timeout_ms)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, bufsize=0)

    def ask(self, command, count=0):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(f"{command} {count}\n".encode())
        line = select.select([self.process.stdout], [], [], ANSWER_S_MAX)[0] and self.process.stdout.readline()
        assert line, f"no answer to {command}:\n{os.pread(self.log.fileno(), 8000, 0).decode(errors='replace')}"
        return json.loads(line)

    def check(self, count):
        self.ask("start", count)
        return self.ask("join")

    def pause(self, seconds):
        self.process.send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        self.process.send_signal(signal.SIGCONT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.log, self.process:
            self.process.kill()


class ThreeNodes(unittest.TestCase):
    """200 threads check without a break. At the end, each key has been charged as often as it was admitted."""
    TIMEOUT_S = 6  # longer than the default, for nodes on a busy machine

    def setUp(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.region = self.enterContext(gateway.Region(BUILD, folder, LIMITS, deadline=cluster.COUNTING_DEADLINE))
        write_profile(folder, [node.address for node in self.region.start().nodes])
        self.driver = self.enterContext(Driver(folder, self.TIMEOUT_S * 1000))
        self.driver.ask("open")
        self.driver.ask("load")
        self.driver.ask("progress", 3)

    def assert_charged_once(self):
        self.driver.ask("progress", 3)
        admitted = self.driver.ask("stop")
        cluster.until("all late charges are booked", lambda: all(
            node.ask("status")["cluster"]["fallback_pending"] == 0 for node in self.region.nodes))
        self.assertEqual([self.region.nodes[0].ask("usage", attributes={"api_key": f"k{thread}"})["limits"][0]["used"]
                          for thread in range(200)], admitted)

    def test_a_rolling_restart(self):
        for node in self.region.nodes:
            node.stop()
            self.driver.ask("progress", 3)
            node.start()
            self.region.settle()
        self.assert_charged_once()

    def test_a_pause_and_a_saturated_cpu(self):
        self.driver.pause(self.TIMEOUT_S + 1)
        self.driver.ask("work_ms", 500)
        self.driver.ask("progress", 3)
        self.driver.ask("work_ms", 0)
        self.assert_charged_once()


class Secured(unittest.TestCase):
    """One node with TLS and a token, by its name. The JVM's only DNS is the file hosts."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        region = self.enterContext(gateway.Region(BUILD, self.folder, LIMITS, size=1))
        [self.node] = region.nodes
        write_profile(self.folder, [f"headroom.internal:{self.node.rpc_port}"])
        addresses = [region.host, *(cluster.own_host() for _ in range(3))]  # the others refuse connections
        self.hosts, self.record = self.folder / "hosts", "".join(f"{one} headroom.internal\n" for one in addresses)
        self.hosts.write_text(self.record)
        self.start_node()

    def start_node(self):
        self.node.start()
        cluster.until("the node is ready", lambda: gateway.is_ready(self.node))

    def driver(self, timeout_ms):
        return self.enterContext(Driver(self.folder, timeout_ms, f"-Djdk.net.hosts.file={self.hosts}",
                                        "-Dsun.net.inetaddr.ttl=0"))

    def test_the_first_call_of_a_saturated_jvm(self):
        driver = self.driver(2000)
        driver.ask("spin", 12)
        driver.ask("open")
        self.assertEqual(driver.check(1), 1)

    def test_a_pause_is_not_the_silence_of_a_node(self):
        """The node is stopped too, so that no answer is waiting when the JVM goes on."""
        driver = self.driver(4000)
        driver.ask("open")
        self.assertEqual(driver.check(3000), 3000)
        self.node.pause()
        driver.ask("start", 10)
        time.sleep(0.1)
        driver.pause(4.5)
        time.sleep(0.1)
        self.node.resume()
        self.assertEqual(driver.ask("join"), 10)

    def test_dns_that_hangs_blocks_no_caller_and_is_no_outage_later(self):
        """A pipe in place of the file makes each lookup wait for a writer."""
        self.hosts.unlink()
        os.mkfifo(self.hosts)
        driver = self.driver(20000)
        driver.ask("open")
        driver.ask("start", 1)
        self.hosts.write_text(self.record)
        self.assertEqual(driver.ask("join"), 1)
        self.node.kill()
        self.start_node()
        self.assertEqual(driver.check(1), 1)


if __name__ == "__main__":
    if not shutil.which("mvn"):
        programs.skip("the Java client needs Maven")
    unittest.main()
