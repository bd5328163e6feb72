"""What the tests of differing files share: nodes with tokens, a list, an API and clocks that can be moved."""
import hashlib
import time

import deployment
import cluster

ADMIN, REVOKED = "the-operators-token", "hunter2"
LIMITS = """
attributes: {ip: {type: ip}}
lists: {banned: {file: banned.txt}}
rules: [{name: no-abuse, when: {ip: {in: banned}}, action: deny}]
limits: [{name: per-key, key: [api_key], rate: 10/m}]
"""
BANNED = "192.0.2.1\n2001:db8::/32\n"
EXCHANGES_S = 2.5  # nodes that differ compare each second


def token_line(role, name, token):
    return f"{role} {name} {hashlib.sha256(token.encode()).hexdigest()}\n"


TOKENS = token_line("admin", "operator", ADMIN) + token_line("read", "monitoring", "the-monitors-token")
OLD_TOKENS = TOKENS + token_line("check", "contractor", REVOKED)


def equip(node, api=None):
    """Before its start. The test's requests then carry the admin's token."""
    def client():
        connection = cluster.Client(node.host, node.rpc_port)
        connection.ask("auth", token=ADMIN)
        return connection

    node.client = client
    node.put("tokens", TOKENS)
    node.put("banned.txt", BANNED)
    node.write(auth={"tokens_file": "tokens"}, chaos=True, api=api,
               listen={"api": f"{node.host}:{node.http_port + 1000}"})


def problems(node, kind):
    return [one["what"] for one in node.ask("status")["problems"] if one["kind"] == kind]


def until_told(node, kind, *texts):
    try:
        cluster.until(f"{node.name} reports {kind}", lambda: problems(node, kind) == list(texts))
    except AssertionError as error:
        raise AssertionError(f"{error}: {problems(node, kind)} instead of {texts}") from None


def move_clocks(nodes, seconds):
    """Lets the nodes notice their differences, and then sets their steady clocks so far ahead."""
    time.sleep(EXCHANGES_S)
    for node in nodes:
        node.ask("chaos.clock", steady_offset_ms=1000 * seconds)


Case, main = deployment.Case, deployment.main
