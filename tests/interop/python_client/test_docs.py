"""The code in the guide for an API's users, as it is printed there."""
import http.server
import threading
import time
import types
import urllib.error
import urllib.request

import headroom
from support import PATIENT, NodeCase, code_of, new_key


class Api(http.server.ThreadingHTTPServer):
    """An API behind a node. `faults` says what happens to its next admitted requests: "lose" or "stall"."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            decision = self.server.client.check({"api_key": self.headers["X-Api-Key"], "path": self.path})
            self.server.seen.append((decision.allowed, self.headers["Idempotency-Key"]))
            fault = self.server.faults.pop(0) if decision and self.server.faults else None
            if fault == "stall":
                self.server.ended.wait()
            if fault is None:
                self.send_response(200 if decision else 429)
                for name, value in headroom.response_headers(decision).items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(b"answer")

        do_POST = do_GET

        def log_message(self, *_):
            pass

    def __init__(self, client):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.client, self.seen, self.faults, self.ended = client, [], [], threading.Event()
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.ended.set()
        self.shutdown()
        self.server_close()


class Docs(NodeCase):
    LIMITS = """limits:
  - {name: hourly, key: api_key, when: {path: /hourly}, rate: 1/h}
  - {name: never, key: api_key, when: {path: /never}, rate: 0/s}
"""

    def setUp(self):
        self.client = self.enterContext(headroom.Client(self.address, **PATIENT))
        self.api, self.key, self.guide, self.waits = self.enterContext(Api(self.client)), new_key(), {}, []
        exec(code_of("docs/guides/api-users.md"), self.guide)
        self.guide["time"] = types.SimpleNamespace(sleep=self.waits.append)

    def send(self, path, body=None, **options):
        request = urllib.request.Request(self.api.url + path, body, {"X-Api-Key": self.key})
        self.guide["send"](request, **options).close()

    def test_retry_after_is_obeyed(self):
        began_at = time.monotonic()
        self.send("/hourly")
        self.assertRaisesRegex(urllib.error.HTTPError, "429", self.send, "/hourly")
        self.assertRaisesRegex(urllib.error.HTTPError, "429", self.send, "/never")
        self.assertEqual(self.waits, [])
        self.assertRaisesRegex(urllib.error.HTTPError, "429", self.send, "/hourly", longest_wait=4000)
        self.assertEqual(len(self.waits), 4)
        self.assertGreater(min(self.waits), 3600 - (time.monotonic() - began_at))

    def test_a_post_is_repeated_only_with_a_key(self):
        self.api.faults += ["lose"] * 2
        self.assertRaises(OSError, self.send, "/", b"order")
        self.guide["post"](self.api.url, b"order", self.key).close()
        without, first, second = (key for _, key in self.api.seen)
        self.assertEqual((without, len(first), second), (None, 36, first))

    def test_a_hedge_overtakes_a_stalled_request(self):
        self.api.faults.append("stall")
        self.assertEqual(self.guide["hedged_get"](self.api.url, self.key, after=0.05), b"answer")
        self.assertEqual(len(self.api.seen), 2)
