"""What README.md shows in its `console` blocks is run, and must print what stands there, but for numbers and names of
temporary files."""
import os
import re
import subprocess
import unittest

import cli

API, ANY_PORT = "127.0.0.1:7403", "127.0.0.1:0"


def shown():
    """Each command of README.md with the lines that it prints."""
    with open(os.path.join(cli.SOURCE, "README.md"), encoding="utf-8") as file:
        blocks = re.findall(r"```console\n(.*?)```", file.read(), re.DOTALL)
    commands = []
    for line in "".join(blocks).splitlines():
        if line.startswith("$ "):
            commands.append((line[2:].replace("build/release/", os.path.dirname(cli.HEADROOM) + "/"), []))
        else:
            commands[-1][1].append(line)
    return commands


def masked(lines):
    """Without what differs from run to run, and the widths that follow from it."""
    return [re.sub(r"headroom-dev-\w+|\d+(\.\d+)?(ms|s)?", "#", " ".join(line.split())) for line in lines]


class Readme(unittest.TestCase):
    def setUp(self):
        self.environment = dict(os.environ)

    def starts(self, command, lines):
        """A node: it prints so much, and then serves all commands after it."""
        command = command.replace(API, ANY_PORT)
        node = subprocess.Popen(["sh", "-c", f"exec {command} --rpc {ANY_PORT}"], cwd=cli.SOURCE, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.addCleanup(node.stdout.close)
        self.addCleanup(node.wait)
        self.addCleanup(node.terminate)
        printed = [node.stdout.readline() for _ in lines]
        self.assertEqual(masked(printed), masked(lines))
        self.environment["HEADROOM_NODE"] = re.search(r"rpc (\S+),", printed[0])[1]
        self.api = re.search(r"api http://(\S+),", printed[0])[1]

    def prints(self, commands):
        """Do they print what is shown?"""
        for command, lines in commands:
            result = subprocess.run(["sh", "-c", command.replace(API, self.api)], cwd=cli.SOURCE, text=True,
                                    env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120,
                                    check=False)
            if masked(result.stdout.splitlines()) != masked(lines):
                return f"{command}\n{result.stdout}"
        return None

    def test_each_command_prints_what_is_shown(self):
        commands = shown()
        node = next(i for i, (command, _) in enumerate(commands) if "headroomd" in command)
        self.starts(*commands.pop(node))
        self.assertIsNone(self.prints(commands))


if __name__ == "__main__":
    cli.main()
