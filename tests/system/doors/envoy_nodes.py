"""Real nodes with Envoy's doors open and a config folder, and shorthands for requests and statuses."""
import contextlib
import json
import os
import pathlib
import ssl
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TESTS / "system" / "region"))
from cluster import SHIPPED_DOORS, Cluster, start_all, until
import grpc_wire

HOUR_S = 3600


def avoid_full_hour(seconds=60):
    """Windows of an hour and more end at a full hour, and a test must not cross one."""
    until("the full hour has passed", lambda: 1 < time.time() % HOUR_S < HOUR_S - seconds, seconds + 30)


class Doors:
    """A cluster whose nodes have the api, grpc and http ports. `files` is the config folder: names and texts."""

    def __init__(self, build, folder, files, limits="limits: []\n", size=1, envoy="", more="", **options):
        self.folder = pathlib.Path(folder)
        self.config = self.folder / "envoy"
        self.config.mkdir(exist_ok=True)
        for name, text in files.items():
            (self.config / name).write_text(text, encoding="utf-8")
        self.cluster = Cluster(build, folder, limits, size=size, doors=(*SHIPPED_DOORS, "grpc"), **options)
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            node.write(standalone=size == 1, more=f"envoy: {{config: envoy, {envoy}}}\n{more}")

    def start(self):
        start_all(self.nodes)
        if len(self.nodes) > 1:
            self.cluster.settle()
        for node in self.nodes:
            until("it is ready", lambda node=node: is_ready(node))


def is_ready(node):
    try:
        return node.fetch("/healthcheck", door="api").status == 200
    except (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):  # an unready node may hang up
        return False


@contextlib.contextmanager
def running(build, files, prepare=None, **options):
    """Started Doors. Nodes must end cleanly, which is when sanitizers report leaks."""
    with tempfile.TemporaryDirectory() as folder:
        doors = Doors(build, folder, files, **options)
        with doors.cluster:
            if prepare:
                prepare(doors)
            avoid_full_hour()
            doors.start()
            yield doors
            for node in doors.nodes:
                if node.process is not None:
                    node.stop()


def post_json(node, request, **headers):
    """Status and response; None for an error."""
    response = node.fetch("/json", json.dumps(request), headers, door="api")
    status, content_type = response.status, response.headers["Content-Type"]
    expected = {200: "application/json", 429: "application/json", 400: "text/plain"}.get(status, "")
    assert content_type.startswith(expected), (status, content_type)
    return status, json.loads(response.text) if status in (200, 429) else None


def connect(node, role="check", **options):
    """role: whose token the calls carry, if anybody's."""
    return grpc_wire.Connection(node.host, node.grpc_port, context=node.tls_context("grpc"),
                                token=role and node.token(role), **options)


def timeless(response):
    """Without durationUntilReset."""
    if isinstance(response, dict):
        for status in response["statuses"]:
            status.pop("durationUntilReset", None)
    return response


def descriptor(*entries, **options):
    """descriptor("user=ann", "route=pay", hitsAddend=2)"""
    return {"entries": [dict(zip(("key", "value"), entry.split("=", 1))) for entry in entries], **options}


def request(domain, *descriptors, **options):
    """A descriptor of one entry may be given as its text."""
    return {"domain": domain, **options,
            "descriptors": [descriptor(one) if isinstance(one, str) else one for one in descriptors]}


def brief(response):
    """"OK: 2/3 over/5 -": the verdict, and for each status what is left of which limit."""
    def of_status(status):
        left = "over" if status["code"] == "OVER_LIMIT" else status.get("limitRemaining", 0)
        if "currentLimit" in status:
            return f"{left}/{status['currentLimit'].get('requestsPerUnit', 0)}"
        return {0: "-", 2**32 - 1: "unlimited"}.get(left, str(left))
    return f"{response['overallCode']}: {' '.join(of_status(status) for status in response['statuses'])}"


def build_folder():
    """Takes the build folder off the command line, which is then unittest's."""
    return os.path.abspath(sys.argv.pop(1))
