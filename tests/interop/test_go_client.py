"""The Go client: its own tests under the race detector, and its README's examples outside the checkout, installed from
a module zip and from a clone by git URL.

    python3 test_go_client.py BUILD [UNITTEST_ARGUMENT...]"""
import contextlib
import http.client
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import zipfile

import initialized
import programs

BUILD = pathlib.Path(sys.argv[1]).resolve()
PACKAGE = pathlib.Path(__file__).resolve().parents[2] / "clients" / "go"
MODULE, VERSION = "headroom.example/headroom", "v0.0.1"
MODULES = sorted(file.parent for file in PACKAGE.rglob("go.mod"))
START_S_MAX = 60


def readme_block(language, index=0):
    return re.findall(rf"```{language}\n(.*?)```", (PACKAGE / "README.md").read_text(), re.DOTALL)[index]


def run(*command, cwd, **environment):
    return subprocess.run(command, cwd=cwd, env={**os.environ, **environment}, check=True, text=True,
                          stdout=subprocess.PIPE).stdout


@contextlib.contextmanager
def running(*command, **options):
    with subprocess.Popen(command, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


class OwnTests(unittest.TestCase):
    def test_all_pass_and_none_is_skipped(self):
        for module in MODULES:
            with self.subTest(module.name):
                # With -trimpath, checkouts in different folders share Go's build cache.
                done = subprocess.run("go test -race -trimpath -count=1 -v ./...".split(), cwd=module, check=False,
                                      env={**os.environ, "HEADROOMD": str(BUILD / "headroomd")}, text=True,
                                      stdout=subprocess.PIPE)
                self.assertEqual(done.returncode, 0, done.stdout)
                self.assertIn("--- PASS", done.stdout)
                self.assertNotIn("--- SKIP", done.stdout)

    def test_the_readme_s_routes_are_among_them(self):
        for language, index, name in ("yaml", 1, "http_test.go"), ("go", 1, "http_test.go"), ("go", 2, "echo_test.go"):
            self.assertIn(readme_block(language, index), (PACKAGE / "examples" / "routes" / name).read_text())


class Versions(unittest.TestCase):
    def setUp(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "headroom" / "clients").mkdir(parents=True)
        (folder / "headroom" / "clients" / "go").symlink_to(PACKAGE)
        self.app = folder / "app"
        self.app.mkdir()
        (self.app / "main.go").write_text(readme_block("go"))
        (self.app / "go.mod").write_text(f"module app.example/app\ngo 1.27\nrequire google.golang.org/grpc v1.64.1\n"
                                         f"replace {MODULE} => ../headroom/clients/go\n")

    def versions_with(self, *packages):
        """Those of Go and all modules, once the application imports these packages."""
        (self.app / "more.go").write_text("package main\n" + "".join(f'import _ "{name}"\n' for name in packages))
        run("go", "mod", "tidy", cwd=self.app)
        run("go", "vet", cwd=self.app)
        lines = run("go", "list", "-m", "-f", "{{.Path}} {{.Version}}", "go", "all", cwd=self.app).splitlines()
        return dict(line.split(" ") for line in lines)

    def test_the_client_raises_neither_grpc_nor_go(self):
        versions = self.versions_with("google.golang.org/grpc/codes", f"{MODULE}/headroomtest")
        self.assertEqual((versions["go"], versions["google.golang.org/grpc"]), ("1.27", "v1.64.1"))
        self.assertEqual([name for name in versions if re.search("go-chi|labstack|opentelemetry", name)], [])

    def test_the_client_uses_nothing_of_a_later_go(self):
        run("go", "vet", "-stdversion", "./...", cwd=PACKAGE)

    def test_the_adapters_install_as_the_readme_says(self):
        run("sh", "-ec", readme_block("sh", 1), cwd=self.app)
        adapters = {f"{MODULE}/headroomgrpc", f"{MODULE}/headroomecho"}
        self.assertLess(adapters, set(self.versions_with(*adapters)))


class Readme(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

        # The socket keeps the port from other tests. The example can bind it too, since this one does not listen.
        reserved = self.enterContext(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        self.port = reserved.getsockname()[1]

        self.app = self.folder / "app"
        self.app.mkdir()
        source = readme_block("go").replace(":8080", f":{self.port}")
        (self.app / "main.go").write_text(source)

        # Dependencies come from this machine's module cache, and the test's module stays out of that cache.
        run("go", "mod", "download", cwd=PACKAGE)
        cache = pathlib.Path(run("go", "env", "GOMODCACHE", cwd=PACKAGE).strip(), "cache", "download")
        self.environment = {"GOPROXY": f"{(self.folder / 'proxy').as_uri()},{cache.as_uri()}", "GOSUMDB": "off",
                            "GOMODCACHE": str(self.folder / "modules"), "GOFLAGS": "-modcacherw -buildvcs=false"}
        self.in_app("go", "mod", "init", "app.example/app")

    def in_app(self, *command):
        return run(*command, cwd=self.app, **self.environment)

    def test_from_a_module_zip(self):
        versions = self.folder / "proxy" / MODULE / "@v"
        versions.mkdir(parents=True)
        (versions / "list").write_text(f"{VERSION}\n")
        (versions / f"{VERSION}.info").write_text(f'{{"Version": "{VERSION}"}}')
        shutil.copy(PACKAGE / "go.mod", versions / f"{VERSION}.mod")
        with zipfile.ZipFile(versions / f"{VERSION}.zip", "w") as archive:
            for file in filter(pathlib.Path.is_file, PACKAGE.rglob("*")):
                if set(file.parents) & set(MODULES) == {PACKAGE}:  # A zip leaves out the modules within.
                    archive.write(file, f"{MODULE}@{VERSION}/{file.relative_to(PACKAGE)}")
        self.in_app("go", "mod", "tidy")
        self.assertIn(f"{MODULE} {VERSION}", (self.app / "go.mod").read_text())
        self.assert_example_limits()
        (self.app / "main_test.go").write_text(readme_block("go", -1))
        self.environment["HEADROOMD"] = str(BUILD / "headroomd")
        self.assertIn("--- PASS", self.in_app("go", "test", "-v"))

    def test_from_a_clone(self):
        repository = self.folder / "repository"  # A copy, so that uncommitted changes count.
        shutil.copytree(PACKAGE, repository / "clients" / "go")
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        run(*git, "init", "--quiet", cwd=repository)
        run(*git, "add", ".", cwd=repository)
        run(*git, "commit", "--quiet", "--no-gpg-sign", "--message", "test", cwd=repository)
        self.in_app("sh", "-ec", readme_block("sh").replace("REPOSITORY_URL", repository.as_uri()))
        self.assert_example_limits()

    def assert_example_limits(self):
        self.assertNotIn("grpc", self.in_app("go", "list", "-deps"))
        self.in_app("go", "build")
        self.enterContext(initialized.running(BUILD, readme_block("yaml"), self.app))
        self.enterContext(running(self.app / "app", cwd=self.app))
        answers = [self.get(key) for key in ("a", "a", "a", "b")]
        self.assertEqual([status for status, _, _ in answers], [200, 200, 429, 200], answers)
        self.assertEqual(answers[0][1:], ('"per-key";q=2;w=3600', b"hello\n"))

    def get(self, key):
        deadline = time.monotonic() + START_S_MAX
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, START_S_MAX)) as connection:
            while connection.sock is None:
                try:
                    connection.connect()
                except ConnectionRefusedError:
                    self.assertLess(time.monotonic(), deadline, "the example does not listen")
                    time.sleep(0.02)
            connection.request("GET", "/", headers={"X-Api-Key": key})
            response = connection.getresponse()
            return response.status, response.getheader("RateLimit-Policy"), response.read()


if __name__ == "__main__":
    if not shutil.which("go"):
        programs.skip("the Go client needs go")
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
