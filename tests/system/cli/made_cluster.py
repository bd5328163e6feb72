"""Real nodes that run from the folders of `headroom init`."""
import json
import os
import random
import shutil
import signal
import ssl
import subprocess
import time
import urllib.error
import urllib.request

import cli

HEADROOMD = os.path.join(os.path.dirname(cli.HEADROOM), "headroomd")
PORT = 17400  # below the ports that the kernel hands out


class Case(cli.Case):
    """Each test has loopback addresses of its own. A node runs from a copy of its folder, as on its machine."""

    def setUp(self):
        super().setUp()
        self.network = "127.{}.{}".format(*random.SystemRandom().sample(range(1, 255), 2))
        self.processes = {}

    def hosts(self, *numbers):
        return ",".join(f"{self.network}.{number}:{PORT}" for number in numbers)

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def read(self, *parts):
        with open(self.path(*parts)) as file:
            return file.read()

    def replace(self, name, old, new):
        text = self.read(name)
        self.assertIn(old, text)
        self.write(name, text.replace(old, new))

    def start(self, *names, **environment):
        for name in names:
            if not os.path.exists(self.path(name)):
                shutil.copytree(self.path("prod", "nodes", name), self.path(name))
            with open(self.path(name, "log"), "ab") as log:
                process = subprocess.Popen([HEADROOMD, "--config", self.path(name, "node.yaml")], stderr=log,
                                           env=os.environ | environment)
            self.processes[name] = process
            self.addCleanup(process.wait)
            self.addCleanup(process.kill)

    def kill(self, *names):
        for name in names:
            self.processes[name].kill()
            self.assertEqual(self.processes[name].wait(), -signal.SIGKILL, f"{name} had ended by itself")

    def at(self, name, *arguments):
        """Runs a command as on that node. Returns what it printed."""
        return self.run_headroom(*arguments, "--profile", f"{name}/client").stdout.decode()

    def status(self, name):
        return json.loads(self.at(name, "status", "--json") or "{}")

    def post(self, number, method, token, body):
        return self.request(number, method, {"Authorization": f"Bearer {token}"}, json.dumps(body).encode())

    def request(self, number, method, headers, body=None):
        """Returns the HTTP status."""
        context = ssl.create_default_context(cafile=self.path("prod/clients/eu/check/ca.pem"))
        context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default from Python 3.13 on
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        request = urllib.request.Request(f"https://{self.network}.{number}:{PORT + 3}/v1/{method}", body, headers)
        try:
            with opener.open(request, timeout=30) as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code

    def until(self, ask, is_done):
        deadline = time.monotonic() + 60
        while not is_done(answer := ask()):
            self.assertLess(time.monotonic(), deadline, answer)
            time.sleep(0.1)
        return answer

    def until_ready(self, *names):
        for name in names:
            self.until(lambda name=name: self.status(name), lambda status: status.get("ready"))
