"""The RPC reference is enough to write a client: its example reaches a cluster from `headroom init` as printed, and
its bytes are a request that a node answers."""
import json
import pathlib
import re
import socket
import ssl
import subprocess
import sys

import cli
import made_cluster
import msgpack

PAGE = pathlib.Path(cli.SOURCE, "docs/reference/rpc.md").read_text(encoding="utf-8")
PROFILE = "prod/clients/eu/check"


class Example(made_cluster.Case):
    def setUp(self):
        """One node: in a larger region, a busy machine can make an answer degraded, and so change what is printed."""
        super().setUp()
        self.prints("init", "prod", f"eu={self.hosts(1)}", "--data", "data")
        self.start("eu-1")
        self.until_ready("eu-1")

    def test_the_client_prints_what_is_shown(self):
        [(code, name)] = re.findall(r"(?s)```python\n(# (\S+)\n.*?)```", PAGE)
        [(arguments, shown)] = re.findall(r"(?s)```console\n\$ python3 ([^\n]*)\n(.*?)```", PAGE)
        self.write(name, code)

        def run():
            return subprocess.run([sys.executable, *arguments.split()], cwd=self.folder, text=True,
                                  capture_output=True, timeout=120, check=False)

        result = run()
        self.assertEqual((result.stderr, result.stdout), ("", shown))
        self.write(f"{PROFILE}/token", "wrong\n")
        self.assertIn("RuntimeError: UNAUTHENTICATED: ", run().stderr)

    def test_the_bytes_are_the_request_and_need_a_token(self):
        text, length, digits = re.search(r"request `(\[.*\])` is these (\d+) bytes:\n\n +(.*)", PAGE).groups()
        request = bytes.fromhex(digits)
        self.assertEqual((request, len(request)), (msgpack.packb(json.loads(text)), int(length)))

        host = f"{self.network}.1"
        tls = ssl.create_default_context(cafile=self.path(PROFILE, "ca.pem"))
        node = self.enterContext(tls.wrap_socket(socket.create_connection((host, made_cluster.PORT), timeout=60),
                                                 server_hostname=host))
        responses = msgpack.Unpacker(self.enterContext(node.makefile("rb", buffering=0)))

        def answer_to(message):
            node.sendall(message)
            return next(responses)

        self.assertRegex(answer_to(request)[2], "^UNAUTHENTICATED: ")
        self.assertIsNone(answer_to(msgpack.packb([0, 1, "auth", [{"token": self.read(PROFILE, "token").strip()}]]))[2])
        self.assertRegex(answer_to(msgpack.packb([0, 3, "chekc", []]))[2], "^UNIMPLEMENTED: ")
        *head, decision = answer_to(request)
        self.assertEqual((head, decision["allowed"]), ([1, 2, None], True))


if __name__ == "__main__":
    cli.main()
