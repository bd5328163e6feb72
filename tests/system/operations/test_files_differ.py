"""docs/operate/runbook/drift.md: nodes with other tokens, lists or api settings are named after two minutes."""
import hashlib
import json
import time

import drift
import rpc
from drift import move_clocks, problems, until_told

REFUSAL = {"status": 402, "content_type": "text/plain", "body": "Pay."}
API = {"attributes": {"user": ["X-User", {"cookie": "user"}], "plan": "X-Plan"}, "max_delay": "1s",
       "trusted_proxies": ["10.0.0.1", "loopback"], "cors_origins": ["https://a.example", "https://b.example"],
       "refusals": {"per-key": REFUSAL, "no-abuse": {"status": 403}}}
RESPELLED_API = """
api:
  refusals: {per-key: {body: Pay., status: "402", content_type: text/plain}, no-abuse: {status: 403}}
  cors_origins: ["https://B.example/", "https://a.example"]
  trusted_proxies: ["::1", 127.0.0.0/8, 10.0.0.1/32, 10.0.0.1]
  max_delay: 1000ms
  hold_slots: false
  attributes: {user: [{header: x-user}, {cookie: user}], api_key: X-API-KEY, plan: x-plan}
"""
OTHER_APIS = ({"attributes": {"user": [{"cookie": "user"}, "X-User"], "plan": "X-Plan"}},
              {"refusals": {"per-key": REFUSAL | {"body": "Pay!"}, "no-abuse": {"status": 403}}},
              {"trusted_proxies": ["loopback"]}, {"cors_origins": ["*"]}, {"max_delay": "2s"}, {"hold_slots": True},
              {"x_ratelimit_headers": True})


def respell(node):
    lines = [line.split() for line in reversed(drift.TOKENS.splitlines())]
    tokens = "".join(f"{role.upper()}\t{name}  {digest.upper()}\r\n" for role, name, digest in lines)
    node.put("tokens", "# ours\r\n" + tokens)
    node.put("banned.txt", "# ours\r\n2001:0DB8:0::/32\r\n\r\n192.0.2.1/32 # a flood\r\n192.0.2.1\r\n")
    node.write(api=None)
    with open(node.file, "a", encoding="utf-8") as file:
        file.write(RESPELLED_API)


class FilesDiffer(drift.Case):
    def test_the_odd_node_is_named_everywhere_and_nothing_of_a_token(self):
        where = self.deploy(drift.LIMITS, eu=3, us=1)
        first, respelled, odd, us = where.nodes
        for node in where.nodes:
            drift.equip(node, API)
        respell(respelled)
        us.write(api={"trusted_proxies": ["10.9.0.0/16"]})
        odd.put("tokens", drift.OLD_TOKENS)
        odd.put("banned.txt", "192.0.2.1\n")
        odd.write(api={"max_delay": "2s"})
        where.start()

        move_clocks(where.nodes, 60)
        time.sleep(drift.EXCHANGES_S)
        self.assertEqual([problems(node, "files_differ") for node in where.nodes], [[]] * 4)
        move_clocks(where.nodes, 120)
        tokens, lists, api = (f"1 node has {what} than most nodes: eu-3." for what in (
            "another token file", "another list file or other list values", "other api settings"))
        for node in first, respelled, odd:
            until_told(node, "files_differ", tokens, lists, api)
        until_told(us, "files_differ", tokens, lists)
        for node in where.nodes:
            shown = json.dumps(node.ask("status")) + node.read_log()
            for secret in drift.REVOKED, hashlib.sha256(drift.REVOKED.encode()).hexdigest()[:8], "contractor":
                self.assertNotIn(secret, shown)

        odd.ask("auth", token=drift.REVOKED)  # the problem only reports
        odd.disconnect()
        odd.put("tokens", drift.TOKENS)
        odd.put("banned.txt", drift.BANNED)
        odd.ask("reload")
        with self.assertRaises(rpc.Refused):
            odd.ask("auth", token=drift.REVOKED)
        until_told(first, "files_differ", api)
        until_told(us, "files_differ")
        odd.kill()
        until_told(first, "files_differ")

    def test_without_a_majority_each_names_the_others(self):
        """Each setting of `api` counts, but not on a node that has no port for it. A node without tokens differs."""
        where = self.deploy(drift.LIMITS, eu=2 + len(OTHER_APIS))
        first, rpc_only, *others = where.nodes
        for node in where.nodes:
            drift.equip(node, API)
        for node, change in zip(others, OTHER_APIS, strict=True):
            node.write(api=change)
        rpc_only.write(api=None, auth=None, listen={"api": None}, tls={"api": None})
        where.start()
        move_clocks([first], 121)
        until_told(first, "files_differ", "1 node has another token file than most nodes: eu-2.",
                   f"7 nodes have other api settings than this node: {', '.join(node.name for node in others)}.")


if __name__ == "__main__":
    drift.main()
