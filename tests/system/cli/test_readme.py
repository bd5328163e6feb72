"""The commands in the `console` blocks of the README, the quickstart and the guides run as printed, and print what is
shown, but for times, ports and temporary names. A line `...` stands for any lines."""
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import time

import cli

SOURCE = pathlib.Path(cli.SOURCE)
BUILD = os.path.dirname(cli.HEADROOM)
ADDRESS = r"127\.0\.\d\.1:\d+"
# Ports, process ids, folders, waits, and the node that happens to own a counter.
VARYING = (ADDRESS + r"(?: \d+$)?|\S*headroom-dev-\w+|\b[\d.]+(?:ms|[smhd])(?: \d+[smh])?\b|(?<=;t=)\d+"
           r"|(?<=Retry-After: )\d+|(?<=answered by us-)\d")
WAIT_S = 60
REHEARSE = "headroom-chaos rehearse"


def steps(page):
    """Each command of a page, with the lines that it prints. A block that begins with `# NAME` is a file to write."""
    found = []
    for kind, block in re.findall(r"```(\w+)\n(.*?)```", (SOURCE / page).read_text(encoding="utf-8"), re.DOTALL):
        if kind == "console":
            found += [(command, lines.splitlines())
                      for command, lines in re.findall(r"(?m)^\$ (.*)\n((?:(?!\$ ).*\n)*)", block)]
        elif name := re.match(r"# (\S+)\n", block):
            found.append((f"printf %s {shlex.quote(block)} >{name[1]}", []))
    return found


def masked(line):
    return re.sub(VARYING, "#", " ".join(line.split()))


def matches(printed, shown):
    pattern = "".join("(?:.*\n)*" if line == "..." else re.escape(masked(line)) + "\n" for line in shown)
    return re.fullmatch(pattern, "".join(masked(line) + "\n" for line in printed))


class Case(cli.Case):
    """Runs in a copy of what the pages use of the source tree, after a build."""

    def setUp(self):
        super().setUp()
        shutil.copytree(SOURCE / "docs/examples", f"{self.folder}/docs/examples")
        os.mkdir(f"{self.folder}/build")
        os.symlink(BUILD, f"{self.folder}/build/demo")
        self.environment = {**os.environ, "TMPDIR": self.folder}
        self.setup = ""  # the commands so far that change the shell itself
        self.addresses = {}  # the real address for each one on the page
        self.server = None
        self.addCleanup(self.stop)

    def stop(self):
        if self.server:
            self.server.terminate()
            self.server.communicate(timeout=WAIT_S)
            self.server = None

    def start(self, command, shown):
        """Starts a node or a cluster in place of the last one. Tests run side by side, so a node takes free ports."""
        self.stop()
        if "headroomd" in command:
            command = re.sub(ADDRESS, "127.0.0.1:0", command) + " --rpc 127.0.0.1:0"
        self.server = subprocess.Popen(["sh", "-c", f"{self.setup}exec {command}"], cwd=self.folder, text=True,
                                       env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        printed = []
        for line in self.server.stdout:
            printed.append(line)
            if "Ctrl-C" in line:
                break
        self.assertTrue(matches(printed, shown), "".join(printed))
        for line in shown:
            real = next((other for other in printed if masked(other) == masked(line)), "")
            self.addresses.update(zip(re.findall(ADDRESS, line), re.findall(ADDRESS, real), strict=True))
        self.environment["HEADROOM_NODE"] = re.search(ADDRESS, "".join(printed))[0]

    def expect(self, command, shown):
        """A command that only reads is repeated until the other region's report has arrived."""
        end = time.monotonic() + (WAIT_S if re.match(r"headroom (peek|usage) ", command) else 0)
        command = re.sub(ADDRESS, lambda address: self.addresses[address[0]], command)
        command = re.sub(r'(?<="127\.0\.0\.1", )\d+',  # an address in a script
                         lambda port: self.addresses[f"127.0.0.1:{port[0]}"].partition(":")[2], command)
        command = re.sub(r"^python3 ", f"{shlex.quote(sys.executable)} ", command)  # the one that has msgpack
        while True:
            printed = subprocess.run(["sh", "-c", self.setup + command], cwd=self.folder, text=True,
                                     env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                     timeout=120, check=False).stdout
            if matches(printed.splitlines(), shown):
                return
            self.assertLess(time.monotonic(), end, f"{command}\n{printed}")
            time.sleep(0.05)

    def follow(self, page):
        """Runs a page from top to bottom, but for a rehearsal, and returns the number of its steps."""
        for command, shown in steps(page):
            if REHEARSE in command:
                continue
            if re.search(r"headroomd |headroom local --", command):
                self.start(command, shown)
            else:
                self.expect(command, shown)
            if re.search(r"\b(export|cd) ", command):
                self.setup += command + "\n"
        return len(steps(page))


class Pages(Case):
    def test_the_readme(self):
        self.assertGreaterEqual(self.follow("README.md"), 8)
        self.assertIn((SOURCE / "docs/examples/first/limits.yaml").read_text(), (SOURCE / "README.md").read_text())

    def test_the_quickstart(self):
        self.assertGreaterEqual(self.follow("docs/quickstart.md"), 17)

    def test_the_pages_that_need_no_node(self):
        self.setup = 'export PATH="$PWD/build/demo:$PATH"; cd docs/examples\n'
        self.assertGreaterEqual(self.follow("docs/guides/test-and-roll-out.md"), 5)
        self.assertGreaterEqual(self.follow("docs/examples/README.md"), 2)


class Rehearsal(Case):
    def test_the_readme_shows_the_rows_and_columns_of_its_table(self):
        """The figures differ in each run, and on a slow machine the verdict goes on to name untested cells."""
        def without_figures(lines):
            return [re.sub(r"\d[\d.]*( %)?|untested", "0", re.sub(r"(?<=guarantees held).*", "", line))
                    for line in lines]

        *before, (command, shown) = [step for step in steps("README.md") if "prod" in step[0]]
        self.assertIn(REHEARSE, command)
        for step in before:
            self.expect(*step)
        result = subprocess.run(["sh", "-c", command], cwd=self.folder, text=True, env=self.environment,
                                capture_output=True, timeout=600, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertTrue(matches(without_figures(result.stdout.splitlines()), without_figures(shown)), result.stdout)


if __name__ == "__main__":
    cli.main()
