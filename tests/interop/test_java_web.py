"""The web examples of the Java client's README, each with only its own framework, on Spring Boot 3 and 4.

    python3 test_java_web.py BUILD [UNITTEST_ARGUMENT...]"""
import base64
import collections
import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import re
import select
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "conformance"))
import initialized
import programs
import sources
import suite
from suite import cluster

README = (suite.ROOT / "clients" / "java" / "README.md").read_text(encoding="utf-8")
QUICK_START = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
THREADS = 200
EXAMPLE_LINES_MAX = 20
LOGS = {}  # by the processes that have not been asked for their threads
MORE_LIMITS = """\
  - {name: per-key, key: api_key, rate: 1/d, burst: 100000, when: {route: shop}}
  - {name: files, key: api_key, rate: 20/d, when: {path: /file}}
"""
# What each example finds of the class path of the client's tests.
JARS = {
    "Shop": r"(?!.*(cloud|webflux|reactor|netty|junit|actuator|boot-health|boot-micrometer))",
    "Edge": r"(?!.*(tomcat-embed-(core|websocket)|jakarta.servlet|webmvc|security-(core|web|config)|junit|actuator"
            r"|boot-(tomcat|servlet|security|health|micrometer)))",
    "Limits": r"msgpack|tomcat-embed-core|jakarta.annotation",
}
# It stands for a container that finds the example by its annotation.
CONTAINER = """
public class Container {
    public static void main(String[] arguments) throws Exception {
        var tomcat = new org.apache.catalina.startup.Tomcat();
        tomcat.setPort(0);
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        var context = tomcat.addContext("", null);
        context.addApplicationListener("Limits");
        tomcat.addServlet("", "files", new org.apache.catalina.servlets.DefaultServlet()).addMapping("/");
        tomcat.start();
        System.out.println("Tomcat started on port " + tomcat.getConnector().getLocalPort());
        tomcat.getServer().await();
    }
}
"""


def example(name):
    """The text of the README's block whose first line names this file, without that line."""
    return re.search(rf"^```\w+\n(?://|#) (?:\S+/)?{re.escape(name)}\n(.*?)^```", README, re.MULTILINE | re.DOTALL)[1]


def boot4() -> pathlib.Path:
    """A folder whose file `dependencies` has the class path of the client's tests on Spring Boot 4."""
    def fetch(folder: pathlib.Path) -> None:
        programs.run(["mvn", "--batch-mode", "--quiet", "--file", pom, "-Pboot4", f"-Dheadroom.target={folder}",
                      f"-Dmdep.outputFile={folder}/dependencies", "dependency:build-classpath"],
                     env=os.environ | {"MAVEN_OPTS": " ".join([*QUICK_START, os.environ.get("MAVEN_OPTS", "")])})

    pom = suite.ROOT / "clients" / "java" / "pom.xml"
    return programs.fetched("spring-boot-4", sources.digest(pom), fetch)


def classpath(name, boot):
    """The client's classes are the same on both versions."""
    built = suite.adapter("java").parent
    jars = [jar for jar in ((boot4() if boot == 4 else built) / "dependencies").read_text().split(":")
            if re.match(JARS[name], os.path.basename(jar))]
    return ":".join([".", str(built / "classes"), *jars])


def serve(stack, name, files, *arguments, profile=None, boot=3):
    """Compiles and starts an example in a folder of its own. Returns its port."""
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    path = classpath(name, boot)
    if profile:
        (folder / "check").symlink_to(profile)
    for file, text in {f"{name}.java": example(f"{name}.java"), **files}.items():
        (folder / file).write_text(text)
    subprocess.run(["javac", *(f"-J{option}" for option in QUICK_START), "-proc:none", "-cp", path,
                    "-d", ".", *folder.glob("*.java")], cwd=folder, check=True)
    log = folder / "log"
    with log.open("w") as output:
        process = stack.enter_context(subprocess.Popen(
            ["java", *QUICK_START, f"-Djava.io.tmpdir={folder}", "-cp", path, *arguments], cwd=folder,
            stdin=subprocess.DEVNULL, stdout=output, stderr=output))
    stack.callback(process.kill)
    LOGS[process] = log
    stack.callback(LOGS.pop, process, None)

    def port():
        assert process.poll() is None, log.read_text()
        return re.search(r"started on port (\d+)", log.read_text())
    cluster.until(f"{name} has started", port)
    assert name == "Limits" or f"(v{boot}." in log.read_text(), log.read_text()
    return int(port()[1])


def print_threads():
    """Shows where a request hangs. A JVM prints its threads on SIGQUIT."""
    for process in list(LOGS):
        if log := LOGS.pop(process, None):
            process.send_signal(signal.SIGQUIT)
            time.sleep(2)
            print(log.read_text(), file=sys.stderr, flush=True)


class Caller:
    """It keeps its connection."""

    def __init__(self, port, user=None, password="secret", key=None):
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=suite.ANSWER_S_MAX)
        self.headers = {"X-Api-Key": key} if key else {}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()

    def get(self, path="/export"):
        self.connection.request("GET", path, headers=self.headers)
        try:
            response = self.connection.getresponse()
        except TimeoutError:
            print_threads()
            raise
        return response.status, response.read().decode()

    def sign_in(self, user: str, password: str) -> int:
        """Fills in Spring Security's form, and keeps the session."""
        def send(method: str, body: str | None = None) -> tuple[int, str]:
            self.connection.request(method, "/login", body,
                                    self.headers | {"Content-Type": "application/x-www-form-urlencoded"})
            response = self.connection.getresponse()
            if cookie := response.getheader("Set-Cookie"):
                self.headers["Cookie"] = cookie.partition(";")[0]
            return response.status, response.read().decode()

        token = re.search(r'name="_csrf".* value="(.*?)"', send("GET")[1])[1]
        return send("POST", f"username={user}&password={password}&_csrf={token}")[0]

    def statuses(self, times, path="/export"):
        with contextlib.closing(self.connection):
            return [self.get(path)[0] for _ in range(times)]


class FromInit(unittest.TestCase):
    """With the README's own limits and arguments, on Spring Boot 4."""

    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.profile = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()), "check")
        limits = example("shop-limits.yaml") + MORE_LIMITS
        stack.enter_context(initialized.running(suite.BUILD, limits, cls.profile.parent))
        options = ["--server.address=127.0.0.1", "--server.port=0", "--headroom.timeout=12s"]
        arguments = re.search(r"Start it with `(.*?)`", README)[1].split()
        cls.shop = serve(stack, "Shop", {}, "shop.Shop", *arguments, *options, profile=cls.profile, boot=4)
        routes = example("application.yaml").replace("8080", str(cls.shop))
        cls.edge = serve(stack, "Edge", {"application.yaml": routes}, "edge.Edge", *options, profile=cls.profile,
                         boot=4)

    def spend(self, cost: int, *attributes: str) -> None:
        programs.run([suite.BUILD / "headroom", "check", "--profile", self.profile, "--cost", str(cost), *attributes])

    def browser(self, address: str) -> Caller:
        caller = Caller(self.shop)
        caller.headers["X-Forwarded-For"] = address
        self.addCleanup(caller.connection.close)
        return caller

    def test_both_examples_limit(self) -> None:
        key = suite.new_key()
        self.assertEqual(Caller(self.shop, key).statuses(3), [200, 200, 429])
        self.spend(100000 - 6, f"api_key={key}", "route=shop")
        self.assertEqual(Caller(self.edge, f"pro-{key}", key=key).statuses(4), [200, 200, 200, 429])

    def test_a_user_who_has_spent_the_quota_signs_in_to_pay(self) -> None:
        self.assertEqual(Caller(self.shop, "ann").statuses(3), [200, 200, 429])
        browser = self.browser("198.51.100.1")
        self.assertEqual(browser.sign_in("ann", "secret"), 302)
        self.assertEqual((browser.get("/billing"), browser.get()[0]), ((200, "pay here"), 429))

    def test_wrong_passwords_are_limited(self) -> None:
        browser = self.browser("198.51.100.2")
        self.assertEqual([browser.sign_in("bob", password) for password in ["wrong"] * 11 + ["secret"]],
                         [302] * 10 + [429] * 2)
        guesser = Caller(self.shop, "bob", "wrong")
        guesser.headers["X-Forwarded-For"] = "198.51.100.3"
        self.spend(1000 - 3, "ip=198.51.100.3")
        self.assertEqual(set(guesser.statuses(20, "/billing")), {401, 429})

    def test_the_filter_without_spring(self) -> None:
        stack = self.enterContext(contextlib.ExitStack())
        port = serve(stack, "Limits", {"Container.java": CONTAINER}, "Container", profile=self.profile)
        self.assertEqual(Caller(port, key=suite.new_key()).statuses(3, "/file"), [404, 404, 429])


class Examples(unittest.TestCase):
    """Against three nodes, on Spring Boot 3. All load comes from one address, so the limits by address are left out."""

    @classmethod
    def setUpClass(cls):
        suite.adapter("java")
        stack = cls.enterClassContext(contextlib.ExitStack())
        limits = re.sub(r".*key: ip.*\n", "", example("shop-limits.yaml")) + MORE_LIMITS
        cls.region = suite.new_region(stack, limits, size=3, deadline=cluster.COUNTING_DEADLINE).start()
        nodes = ",".join(node.address for node in cls.region.nodes)
        access = suite.access(cls.region.nodes[0])
        # Failing open would hide a broken failover. The timeout is longer than the default, for a busy machine.
        options = ["--server.address=127.0.0.1", "--server.port=0", f"--headroom.nodes={nodes}",
                   f"--headroom.token={access['token']}", f"--headroom.tls-ca={access['tls_ca']}",
                   "--headroom.fail-mode=closed", "--headroom.timeout=12s"]
        cls.shop = serve(stack, "Shop", {}, "shop.Shop", *options)
        routes = example("application.yaml").replace("8080", str(cls.shop)).replace("headroom.profile: check\n", "")
        cls.edge = serve(stack, "Edge", {"application.yaml": routes}, "-Dreactor.netty.ioWorkerCount=1", "edge.Edge",
                         *options)

    def runs(self):
        """How often the handler has run, with this call."""
        caller = Caller(self.shop, "pro-counter")
        with contextlib.closing(caller.connection):
            return int(caller.get()[1].removeprefix("export "))

    def used(self, limit, **attributes):
        return suite.used(self.region.nodes[0], limit, attributes)

    def test_the_examples_are_short(self):
        for files in ["Shop.java"], ["Edge.java", "application.yaml"], ["Limits.java"]:
            self.assertLessEqual(sum(example(file).count("\n") for file in files), EXAMPLE_LINES_MAX, files)

    def test_no_handler_runs_after_a_401_or_a_429(self):
        for port in self.shop, self.edge:
            with self.subTest(port=port):
                before, name = self.runs(), suite.new_key()
                self.assertEqual(Caller(port).statuses(3), [401] * 3)
                self.assertEqual(Caller(port, f"pro-{name}", "wrong").statuses(3), [401] * 3)
                self.assertEqual(Caller(port, name).statuses(5), [200] * 2 + [429] * 3)
                self.assertEqual(Caller(port, f"pro-{name}").statuses(5), [200] * 5)
                self.assertEqual(self.runs() - before, 2 + 5 + 1)

    def test_no_handler_runs_after_the_gateway_s_429(self):
        """The refusals are many, because one that is sent from outside the event loop can stall its connection."""
        before, key = self.runs(), suite.new_key()
        self.region.nodes[0].ask("check", attributes={"api_key": key, "route": "shop"}, cost=100000 - 4)
        self.assertEqual(Caller(self.edge, f"pro-{key}", key=key).statuses(1002), [200] * 2 + [429] * 1000)
        self.assertEqual(self.runs() - before, 2 + 1)

    def test_the_gateway_s_only_event_loop_serves_while_a_check_waits(self):
        """The gateway refuses this path without a node. A blocked loop would do so only after the check's timeout."""
        waiting = Caller(self.edge, "pro-waiting")
        with contextlib.closing(waiting.connection), contextlib.ExitStack() as paused:
            waiting.get()
            for node in self.region.nodes:
                node.pause()
                paused.callback(node.resume)
            waiting.connection.request("GET", "/export", headers=waiting.headers)
            self.assertEqual(Caller(self.edge).statuses(3, "/export%0A"), [400] * 3)
            self.assertEqual(select.select([waiting.connection.sock], [], [], 0)[0], [])
            paused.close()
            self.assertEqual(waiting.connection.getresponse().status, 200)
        self.region.settle()

    def test_a_rolling_restart_under_load(self):
        """Each request goes through the gateway and the application, which charge a limit each."""
        before, ended = self.runs(), threading.Event()
        outcomes = {suite.new_key(): [] for _ in range(THREADS)}

        def work(key):
            caller = Caller(self.edge, f"pro-{key}", key=key)
            with contextlib.closing(caller.connection):
                while not ended.is_set():
                    outcomes[key].append(caller.get()[0])

        def progress():
            goals = {key: len(statuses) + 2 for key, statuses in outcomes.items()}
            cluster.until("every thread gets answers", lambda: any(worker.done() for worker in workers) or all(
                len(outcomes[key]) >= goal for key, goal in goals.items()))

        with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
            workers = [pool.submit(work, key) for key in outcomes]
            try:
                progress()
                for node in self.region.nodes:
                    node.stop()
                    progress()
                    node.start()
                    self.region.settle()
                progress()
            finally:
                ended.set()
        for worker in workers:
            worker.result()
        total = sum(map(len, outcomes.values()))
        self.assertEqual(collections.Counter(one for statuses in outcomes.values() for one in statuses), {200: total})
        self.assertEqual(self.runs() - before, total + 1)
        cluster.until("all late charges are booked", lambda: all(
            node.ask("status")["cluster"]["fallback_pending"] == 0 for node in self.region.nodes))
        self.assertEqual([(self.used("per-key", api_key=key), self.used("per-user", user=f"pro-{key}", plan="pro"))
                          for key in outcomes],
                         [(2 * len(statuses), 10 * len(statuses)) for statuses in outcomes.values()])


if __name__ == "__main__":
    suite.main()
