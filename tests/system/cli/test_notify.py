"""docs/examples/notices/notify.py, with a real receiver that refuses some notices."""
import contextlib
import http.server
import json
import os
import sqlite3
import subprocess
import sys
import threading

import cli

SCRIPT = os.path.join(cli.SOURCE, "docs/examples/notices/notify.py")
WAIT_S = 30


class Receiver(http.server.BaseHTTPRequestHandler):
    """Answers with the customer's status in server.statuses, or 204. For 0 it hangs up."""

    def do_POST(self):
        notice = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = self.server.statuses.get(notice["customer"], 204)
        with self.server.changed:
            self.server.tried.append((self.path, self.headers["Idempotency-Key"]))
            if status == 204:
                self.server.accepted.append(notice)
            self.server.changed.notify_all()
        if status != 0:
            self.send_response(status)
            self.send_header("Location", "/moved")
            self.end_headers()

    def do_GET(self):
        self.server.tried.append((self.path, None))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


def entry(org, **more):
    fields = {"event": "threshold", "id": f"id-{org}", "percent": 80, "name": "paid", "limit": 1000}
    return json.dumps(fields | {"attributes": {"org": org}} | more) + "\n"


class Notify(cli.Case):
    def setUp(self):
        super().setUp()
        self.server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
        self.server.statuses, self.server.tried, self.server.accepted = {}, [], []
        self.server.changed = threading.Condition()
        threading.Thread(target=self.server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(self.server.shutdown)
        self.database = os.path.join(self.folder, "sent.db")

    def start(self, url=None):
        url = url or f"http://127.0.0.1:{self.server.server_port}/hook"
        command = [sys.executable, "-B", SCRIPT, url, self.database]
        process = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                                     env=os.environ | {"no_proxy": "*"}))
        self.addCleanup(process.kill)
        return process

    def notify(self, text, **options):
        process = self.start(**options)
        errors = process.communicate(text, WAIT_S)[1]
        return process.returncode, errors

    def customers(self):
        return [notice["customer"] for notice in self.server.accepted]

    def await_that(self, condition):
        with self.server.changed:
            self.assertTrue(self.server.changed.wait_for(condition, WAIT_S), self.server.tried)

    def test_a_refused_notice_is_kept_and_reported_and_the_others_go_on(self):
        statuses = [0, 301, 302, 303, 304, 307, 308, 400, 404, 429, 500]
        self.server.statuses = {f"gets {status}": status for status in statuses}
        text = "".join(entry(f"gets {status}") + entry(f"after {status}") for status in statuses)
        status, errors = self.notify(text)
        self.assertEqual((status, self.customers()), (1, [f"after {status}" for status in statuses]))
        for status in statuses[1:]:
            self.assertRegex(errors, f'"customer": "gets {status}".*: status {status}.*; it is kept\n')
        self.assertRegex(errors, '"gets 0".*RemoteDisconnected')
        self.assertIn("status 301, redirected to '/moved'", errors)
        self.assertEqual({path for path, _ in self.server.tried}, {"/hook"})

        self.server.statuses = {}
        self.assertEqual(self.notify(""), (0, ""), "the log need not have them any more")
        self.assertEqual(self.notify(text), (0, ""))
        self.assertEqual(self.customers()[len(statuses):], [f"gets {status}" for status in statuses])

    def test_it_tries_again_while_the_stream_is_idle(self):
        self.server.statuses = {"a": 404}
        process = self.start()
        print(entry("a") + entry("b") + entry("a"), end="", file=process.stdin, flush=True)
        self.await_that(lambda: self.customers() == ["b"])
        self.server.statuses = {}
        self.await_that(lambda: self.customers() == ["b", "a"])
        self.assertEqual({key for _, key in self.server.tried}, {"id-a", "id-b"})

    def test_a_kept_notice_outlives_a_kill(self):
        self.server.statuses = {"a": 503}
        process = self.start()
        print(entry("a"), end="", file=process.stdin, flush=True)
        self.await_that(lambda: self.server.tried)
        process.kill()
        process.wait()
        self.server.statuses = {}
        self.assertEqual((self.notify("")[0], set(self.customers())), (0, {"a"}))

    def test_it_posts_each_level_once_with_its_fields(self):
        with contextlib.closing(sqlite3.connect(self.database)) as earlier:  # as the script of 0.3.0 left it
            earlier.executescript("CREATE TABLE sent (id TEXT PRIMARY KEY); INSERT INTO sent VALUES ('id-old')")
        lost = json.dumps({"event": "lost", "node": "n1", "missing": 3}) + "\r\n\n"
        last = entry("b", left=0, percent=100).rstrip()
        status, errors = self.notify(entry("old") + entry("a") + lost + entry("a") + last)
        self.assertEqual((status, errors), (0, "node n1 has lost 3 entries of any kind\n"))
        self.assertEqual(self.server.accepted, [
            {"id": "id-a", "customer": "a", "limit": "paid", "percent": 80, "amount": 1000},
            {"id": "id-b", "customer": "b", "limit": "paid", "percent": 100, "amount": 1000, "left": 0}])

    def test_a_stream_that_is_cut_and_a_wrong_url(self):
        self.assertEqual(self.notify(entry("a") + entry("b")[:20]),
                         (0, "the input ends within an entry, which is left out\n"))
        self.assertEqual(self.customers(), ["a"])
        self.assertIn("begins with http://", self.notify("", url="127.0.0.1/hook")[1])


if __name__ == "__main__":
    cli.main()
