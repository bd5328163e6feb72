"""The guide's "An allowance, then credits", with its own files and commands: two regions, each behind a real nginx.

    python3 test_paid_api.py BUILD [--long]

A region has one node, or three with --long."""
import collections
import datetime
import http.server
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

import gateway
import test_gateways
from gateway import DOCS, cluster

# isort: split
import case
import regions

GUIDE = (DOCS / "guides/plans-and-usage.md").read_text()
SECTION = GUIDE.partition("## An allowance, then credits")[2].partition("\n## ")[0]
LIMITS, NODE_FILE, NGINX_DIFF = re.findall(r"(?s)```\w+\n(.*?)```", SECTION)
COMMANDS = re.findall(r"(?m)^    \$ (.*)\n    (.*)\n", SECTION)
NOTIFY = re.search(r"(?m)^    (headroom audit .*notify\.py.*)$", GUIDE)[1]
ACME = [("X-Api-Key", "key-of-acme"), ("X-Org", "forged")]


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        notice = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.notices.append((notice["customer"], notice["left"], notice["amount"]))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def changes_of(diff):
    """For each hunk that only adds lines: its context, and what replaces it."""
    hunks = [hunk.splitlines(keepends=True) for hunk in diff.split("@@\n")]
    return {"".join(line[1:] for line in hunk if line[0] == " "): "".join(line[1:] for line in hunk) for hunk in hunks}


class PaidApi(case.Case):
    def setUp(self):
        super().setUp()
        world = self.enterContext(regions.World(case.OPTIONS.build, self.folder, LIMITS, ("eu", "us"),
                                                size=self.times(1, 3), deadline=cluster.COUNTING_DEADLINE,
                                                omit=gateway.RECIPES_LACK))
        self.nodes = [node for region in world.regions.values() for node in region.nodes]
        for node in self.nodes:
            node.api = f"{node.host}:{node.api_port}"
            world.write(node, more=NODE_FILE + "chaos: true")
        world.start()
        cluster.until("the nodes are ready", lambda: all(map(gateway.is_ready, self.nodes)))
        self.upstream = self.enterContext(gateway.Upstream())
        self.proxies = [self.start_nginx(region) for region in world.regions.values()]

        for script in "allowance/ledger.py", "notices/notify.py":
            shutil.copy(DOCS / "examples" / script, self.folder)
        self.receiver = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
        self.receiver.notices = []
        threading.Thread(target=self.receiver.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(self.receiver.shutdown)
        url = f"http://127.0.0.1:{self.receiver.server_port}/"
        pipeline = self.enterContext(self.shell(NOTIFY.replace("URL", url), self.nodes[0], start_new_session=True))
        self.addCleanup(os.killpg, pipeline.pid, signal.SIGKILL)

    def start_nginx(self, region):
        region.free_address = iter(f"{region.host}:{port}" for port in (11001, 11002)).__next__
        nginx = test_gateways.Nginx()
        nginx.upstream = self.upstream
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        site = test_gateways.Site(folder, region, self.upstream, changes_of(NGINX_DIFF))
        proxy = self.enterContext(nginx.start(site))
        proxy.wait_for(403)
        return proxy

    def shell(self, command, node, **options):
        path = [os.path.abspath(case.OPTIONS.build), os.path.dirname(sys.executable), os.defpath]
        env = {"PATH": ":".join(path), **node.variables()}
        return subprocess.Popen(command, shell=True, cwd=self.folder, env=env, text=True, **options)

    def follow(self, step, node):
        """Runs a command of the guide, which must print what the guide shows, except for dates."""
        command, shown = step
        with self.shell(command, node, stdout=subprocess.PIPE) as process:
            printed = process.communicate(timeout=cluster.SETTLE_S_MAX)[0]
        shown = re.sub(r"2026-0([12])", lambda found: f"{self.months[int(found[1]) - 1]:%Y-%m}", shown)
        self.assertEqual((process.returncode, re.sub(r"in \d+d", "in 28d", printed)), (0, shown + "\n"))

    def await_usage(self, **wanted):
        """Until every node of both regions has these figures, and they are exact."""
        def has_them(node):
            row = node.ask("usage", attributes={"org": "acme"})["limits"][0]
            return "estimate" not in row and wanted.items() <= row.items()
        cluster.until(f"all nodes have {wanted}", lambda: all(map(has_them, self.nodes)))

    def send(self, proxy, count):
        self.assertEqual(collections.Counter(proxy.ask("/v1/things", ACME).status for _ in range(count)), {200: count})

    def expect_notices(self, *wanted):
        cluster.until("the notices arrive", lambda: len(self.receiver.notices) >= len(wanted))
        self.assertEqual(self.receiver.notices, [("acme", *notice) for notice in wanted])

    def expect_refusals(self):
        served = len(self.upstream.request_lines)
        for proxy in self.proxies:
            response = proxy.ask("/v1/things", ACME)
            self.assertEqual((response.status, response.headers.get_all("Content-Type"), json.loads(response.body)),
                             (402, ["application/json"], {"error": "out_of_credits"}))
            for keys in ["\tkey-of-acme"], ["x", "key-of-acme"], []:  # an application may take the first two for Acme's
                headers = [*(("X-Api-Key", key) for key in keys), ("X-Org", "acme")]
                self.assertEqual(proxy.ask("/v1/things", headers).status, 403, keys)
        self.assertEqual(len(self.upstream.request_lines), served)

    def test_the_guide(self):
        eu, us = self.proxies
        first_payment, second_payment, close, usage = COMMANDS
        this_month = datetime.datetime.now(datetime.UTC).replace(day=1, hour=0, minute=0, second=0)
        self.months = this_month, (this_month + datetime.timedelta(days=32)).replace(day=1)

        self.follow(first_payment, self.nodes[0])
        self.await_usage(limit=1500)
        self.send(eu, 700)
        self.send(us, 699)
        self.await_usage(used=1399)
        self.assertEqual([node.ask("audit.search", kind="thresholds")["lines"] for node in self.nodes],
                         [[]] * len(self.nodes))
        self.send(eu, 1)
        self.expect_notices((100, 1500))
        self.await_usage(used=1400)
        self.send(us, 100)
        self.await_usage(used=1500)
        self.expect_refusals()
        self.expect_notices((100, 1500), (0, 1500))

        for node in self.nodes[-1], self.nodes[0]:  # the webhook comes twice
            self.follow(second_payment, node)
        self.await_usage(limit=1800)
        self.send(eu, 50)
        self.send(us, 50)
        self.await_usage(used=1600)

        offset_ms = int((self.months[1].timestamp() + 300 - time.time()) * 1000)
        for node in self.nodes:
            node.ask("chaos.clock", wall_offset_ms=offset_ms)
        self.await_usage(used=0, previous=1600)
        for node in self.nodes[0], self.nodes[-1]:
            self.follow(close, node)
        self.await_usage(limit=1200)
        for node in self.nodes:
            self.follow(usage, node)

        self.send(us, 1200)
        self.await_usage(used=1200)
        self.expect_refusals()
        self.expect_notices((100, 1500), (0, 1500), (100, 1200), (0, 1200))


if __name__ == "__main__":
    sys.argv.insert(1, test_gateways.BUILD)  # which that module has taken
    case.main()
