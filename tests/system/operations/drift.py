"""What the tests of differing files share: nodes with a list, an API and clocks that can be moved."""
import hashlib
import pathlib
import time

import deployment
import cluster
import credentials

REVOKED = "hunter2"
LIMITS = """
attributes: {ip: {type: ip}}
lists: {banned: {file: banned.txt}}
rules: [{name: no-abuse, when: {ip: {in: banned}}, action: deny}]
limits: [{name: per-key, key: [api_key], rate: 10/m}]
"""
BANNED = "192.0.2.1\n2001:db8::/32\n"
EXCHANGES_S = 2.5  # nodes that differ compare each second
TOKENS = pathlib.Path(credentials.TOKENS_FILE).read_text(encoding="ascii")
OLD_TOKENS = TOKENS + f"check contractor {hashlib.sha256(REVOKED.encode()).hexdigest()}\n"


def equip(node, api=None):
    """Before its start."""
    node.put("banned.txt", BANNED)
    node.write(chaos=True, api=api)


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
