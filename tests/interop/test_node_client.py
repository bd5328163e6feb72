"""The Node client, as users get it: installed from a package that is built here, and from a clone by the README's
commands. The README's code runs from both, as ESM and as CommonJS, against a real node. Its own tests run too.

    python3 test_node_client.py BUILD [UNITTEST_ARGUMENT...]"""
import contextlib
import http.client
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import initialized
import programs
import sources

ROOT = pathlib.Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "clients" / "node"
HEADROOMD = pathlib.Path(sys.argv.pop(1)).resolve() / "headroomd"
ENVIRONMENT = {**os.environ, "HEADROOMD": str(HEADROOMD), "npm_config_prefer_offline": "true",
               "npm_config_audit": "false", "npm_config_fund": "false", "npm_config_update_notifier": "false"}
LIMITS = """limits:
  - {name: per-address, key: ip, when: {path: [/login, /health]}, rate: 2/d}
  - {name: per-customer, key: [ip, path], when: {path: [/export, /search]}, rate: 20/d}
  - {name: per-key, key: api_key, rate: 1/d}
  - {name: mail, key: provider, rate: 1/d}
  - {name: tokens, key: model, rate: 1000 per 366d}
"""
# The README's servers listen on any free port of loopback, and print it.
LISTEN = {
    "const server = app.listen(3000);": "app.listen(3000);",
    "app.listen(3000);": 'const server = app.listen(0, "127.0.0.1", () => console.log(server.address()));',
    "app.listen({ port: 3000 });":
        'app.listen({ host: "127.0.0.1", port: 0 }).then(() => console.log(app.server.address()));',
}
HANDSHAKE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
             "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", (PACKAGE / "README.md").read_text(), re.MULTILINE | re.DOTALL)


def run(folder, *command):
    done = subprocess.run(command, cwd=folder, env=ENVIRONMENT, text=True, check=False, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, f"{command} fails:\n{done.stdout}"
    return done.stdout


def dependencies():
    """The packages of the client's lock file."""
    def fetch(folder):
        folder.mkdir()
        for file in files:
            shutil.copy(file, folder)
        run(folder, "npm", "ci", "--ignore-scripts")

    files = PACKAGE / "package.json", PACKAGE / "package-lock.json"
    return programs.fetched("node-client", sources.digest(*files), fetch) / "node_modules"


@contextlib.contextmanager
def started(folder, pattern, *command):
    """Runs a server, and gives what the pattern finds in its output."""
    with subprocess.Popen(command, cwd=folder, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        try:
            output = ""
            while not (found := re.search(pattern, output)):
                line = process.stdout.readline()
                assert line, f"{command} has ended:\n{output}"
                output += line
            yield found[1]
        finally:
            process.kill()


def log_in(port, headers, path="/login"):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", int(port), timeout=60)) as connection:
        connection.request("GET" if headers else "POST", path, headers=headers)
        return connection.getresponse().status


class NodeClient(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        """The repository is a copy, so that uncommitted changes count."""
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.repository = cls.folder / "repository"
        cls.source = cls.repository / "clients" / "node"
        shutil.copytree(PACKAGE, cls.source, ignore=shutil.ignore_patterns("node_modules", "dist", "*.tgz"))
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
        run(cls.repository, *git, "init", "--quiet")
        run(cls.repository, *git, "add", ".")
        run(cls.repository, *git, "commit", "--quiet", "--no-gpg-sign", "--message", "test")
        (cls.source / "node_modules").symlink_to(dependencies())
        run(cls.source, "npm", "pack", "--pack-destination", cls.folder)

    def application(self, name, *install):
        """A project with the client, and with the frameworks in the versions of the client's lock file."""
        folder = self.folder / name
        folder.mkdir()
        (folder / "package.json").write_text("{}")
        (folder / "limits.yaml").write_text(LIMITS)
        run(folder, *install)
        for package in ("express", "express-rate-limit", "fastify", "ws", "@types"):
            (folder / "node_modules" / package).symlink_to(self.source / "node_modules" / package)
        return folder

    def run_the_readme(self, folder):
        *servers, client, tests = blocks("js")
        self.assertEqual(len(servers), 4)
        self.assertIn("check/", servers[0])
        for script in (folder / "example.mjs", folder / "example.cjs"):
            for code in servers:
                with self.example(script, code), started(folder, r"port: (\d+)", "node", script) as port:
                    headers, admitted = (HANDSHAKE, 101) if "limitUpgrades" in code else ({}, 200)
                    # The store's window can end between two requests, but not twice.
                    statuses = [log_in(port, headers) for _ in range(5 if "HeadroomStore" in code else 3)]
                    self.assertEqual((statuses[:2], 429 in statuses), ([admitted] * 2, True), code)
                    if "/export" in code:
                        self.assertEqual(log_in(port, {"Accept": "*/*"}, "/health"), 200, code)
                        self.assertEqual([log_in(port, {}, "/export") for _ in range(3)], [200, 200, 429], code)
                        self.assertEqual([log_in(port, {}, "/search") for _ in range(21)], [200] * 20 + [429], code)
            with self.example(script, tests):
                self.assertRegex(run(folder, "node", script), r"(?m)^. pass 2$")
            with self.example(script, client) as address:
                self.assertEqual(run(folder, "node", script), "go ahead\n")
                ask = f"""new (require("headroom-client").Client)({{ nodes: "{address}", timeoutMs: 30000 }})
                    .usage({{ provider: "mail", model: "large" }}).then((all) => console.log(all.map((u) => u.used)))"""
                self.assertEqual(run(folder, "node", "-e", ask), "[ 1, 520 ]\n")

    @contextlib.contextmanager
    def example(self, script, code):
        """Writes the code for a new node. Gives that node's address, unless the code reads a profile."""
        if "check/" in code:
            node = initialized.running(HEADROOMD.parent, LIMITS, script.parent)
        else:
            node = started(script.parent, r"headroomd: rpc ([\d.:]+)", HEADROOMD, "--dev", "--rpc", "127.0.0.1:0",
                           "--limits", "limits.yaml", "--data", tempfile.mkdtemp(dir=self.folder))
        with node as address:
            if address:
                code = re.sub(r"10\.0\.0\.\d:7400", address, code)
            for written, local in LISTEN.items():
                code = code.replace(written, local)
            if script.suffix == ".cjs":
                code = re.sub(r'import (.*) from (".*");', r"const \1 = require(\2);", code)
            script.write_text(code)
            yield address

    def test_from_a_package(self):
        folder = self.application("packed", "npm", "install", *self.folder.glob("*.tgz"))
        self.run_the_readme(folder)
        typed = {f"typed{number}.{suffix}": code
                 for number, code in enumerate(blocks("js")) for suffix in ("mts", "cts")}
        for name, code in typed.items():
            (folder / name).write_text(code)
        run(folder, self.source / "node_modules" / ".bin" / "tsc", "--strict", "--noEmit", "--skipLibCheck",
            "--module", "node16", "--types", "node", *typed)

    def test_from_a_clone(self):
        (commands,) = blocks("sh")
        self.run_the_readme(self.application("cloned", "sh", "-ec",
                                             commands.replace("REPOSITORY_URL", self.repository.as_uri())))

    def test_its_own_tests(self):
        self.assertRegex(run(self.source, "npm", "test"), r"(?m)^. pass [1-9]")


if __name__ == "__main__":
    if not shutil.which("npm"):
        programs.skip("the Node client needs npm")
    unittest.main()
