"""A key of more than 1,024 bytes, which forward auth counts, names the same counter for operators.

    python3 test_long_keys.py BUILD"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
import urllib.parse

from http_node import BUILD, NodeCase, cluster, request


def long_key(ending):
    return "k" * 2000 + ending


class LongKeys(NodeCase):
    DEADLINE = cluster.COUNTING_DEADLINE
    LIMITS = f"""lists: {{banned: []}}
rules:
  - {{name: ban, when: {{api_key: {{in: banned}}}}, action: deny}}
  - {{name: closed, when: {{path: /{long_key("")}}}, action: deny}}
limits:
  - {{name: page, key: [path], when: {{path: /long/*}}, rate: 100/365d}}
  - {{name: q, key: [api_key], rate: 100/365d, overrides: [{{when: {{api_key: {long_key("file")}}}, rate: 7/365d}}]}}
"""

    def spend(self, key):
        """One request through forward auth. Returns the key's amount, and what remains of it."""
        headers = self.send(request("GET", "/v1/auth", {"X-Api-Key": key})).headers
        return tuple(int(headers[name].split(";")[1][2:]) for name in ("RateLimit-Policy", "RateLimit"))

    def command(self, *arguments, stdin=""):
        return subprocess.run([os.path.join(BUILD, "headroom"), *arguments, "--timeout", "30s", *self.node.options()],
                              input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout

    def test_the_commands(self):
        key, other = long_key("a"), long_key("b")
        self.assertEqual([self.spend(one) for one in (key, key, other)], [(100, 99), (100, 98), (100, 99)])
        self.assertIn(" 2 of 100", self.command("usage", f"api_key={key}"))
        rows = self.command("usage", "--keys", "-", "--attribute", "api_key", "--json", stdin=f"{key}\n{other}\n")
        self.assertEqual([(row["attributes"]["api_key"], row["limits"][0]["used"])
                          for row in map(json.loads, rows.splitlines())], [(key, 2), (other, 1)])
        self.command("reset", "--limits", "q", f"api_key={key}")
        self.assertEqual([self.spend(key), self.spend(other)], [(100, 99), (100, 98)])
        self.command("override", "set", "q", "50", f"api_key={key}")
        self.command("override", "import", "-",
                     stdin=json.dumps({"limit": "q", "attributes": {"api_key": other}, "amount": "60"}))
        self.assertEqual([self.spend(key)[0], self.spend(other)[0]], [50, 60])

    def test_the_json_api(self):
        key = long_key("json")
        self.spend(key)
        self.assertEqual(self.result("usage", attributes={"api_key": key})["limits"][0]["used"], 1)
        self.result("reset", attributes={"api_key": key}, limits=["q"])
        self.assertEqual(self.spend(key), (100, 99))

    def test_a_path_is_cut_as_forward_auth_does(self):
        for path in "/long/" + "a" * 2000, "/long/b" + "\u00e9" * 1000:
            self.send(request("GET", "/v1/auth", {"X-Forwarded-Uri": urllib.parse.quote(path)}))
            self.assertIn(" 1 of 100", self.command("usage", f"path={path}"))
            self.assertEqual(self.result("usage", attributes={"path": path})["limits"][0]["used"], 1)

    def test_a_condition_on_a_long_path(self):
        self.assertEqual([self.send(request("GET", "/v1/auth", {"X-Forwarded-Uri": start + long_key("")})).status
                          for start in ("/", "/a")], [403, 200])

    def test_a_ban(self):
        for edit, statuses in ("add", [403, 200]), ("remove", [200, 200]):
            self.command("lists", edit, "banned", long_key("bad"))
            self.assertEqual([self.send(request("GET", "/v1/auth", {"X-Api-Key": long_key(ending)})).status
                              for ending in ("bad", "good")], statuses)

    def test_a_file_of_cases(self):
        steps = [{"attributes": {"user": long_key("u"), "api_key": long_key(ending)},
                  "expect": {"limits": {"q": {"remaining": remaining}}}}
                 for ending, remaining in (("file", 6), ("files", 99), ("file", 5))]
        with tempfile.TemporaryDirectory() as folder:
            pathlib.Path(folder, "limits.yaml").write_text(self.LIMITS)
            cases = pathlib.Path(folder, "cases.yaml")
            cases.write_text(json.dumps({"limits": "limits.yaml", "tests": [{"name": "long", "steps": steps}]}))
            done = subprocess.run([os.path.join(BUILD, "headroom"), "test", cases], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_an_override_in_the_limits_file(self):
        self.assertEqual([self.spend(long_key(ending))[0] for ending in ("file", "files")], [7, 100])


if __name__ == "__main__":
    unittest.main()
