"""What main_use.py compares: how each subject is started in a world, and how a region's callers ask it. All enforce the
limit that `headroom init` writes."""
import contextlib
import dataclasses
import functools
import hashlib
import json
import os
import socket
import urllib.request
from collections.abc import Callable, Mapping

import everyday
import peers
import yaml
from main_use_world import NODES, PORT, REGIONS, Address, World

cluster = everyday.cluster

HEADROOM, REGIONAL, CENTRAL, GUBERNATOR = ("Headroom", "Redis in each region", "one central Redis",
                                           "Gubernator in each region")
AMOUNT, PERIOD_S = 100, 60  # of each customer's bucket; the burst is the amount
LIMIT = {"name": "per-key", "key": ["api_key"], "algorithm": "token_bucket", "rate": f"{AMOUNT}/m", "scope": "global",
         "cap": "loose", "on_partition": "observed"}
PORTS = 10  # for each node on a host
GOSSIP, RELAYED = 1, 9  # among them
PEEKS = 64  # libheadroom asks one node for its partitions on every 16th check
SCRIPT = (everyday.BENCH / "gcra.lua").read_bytes()
DIGEST = hashlib.sha1(SCRIPT).hexdigest()
LEAKY_BUCKET = 1  # Gubernator's algorithm that refills steadily


@dataclasses.dataclass
class Door:
    """Where the callers of one region ask."""
    servers: list[Address]
    options: list[str] = dataclasses.field(default_factory=list)  # of bench/callers.c
    is_far: bool = False


@dataclasses.dataclass
class Subject:
    world: World
    pids: list[int]  # of the servers
    protocol: str
    request: Callable[[str], bytes]  # for a customer
    doors: Mapping[str, Door]  # by region


def is_at_rest(world: World, region: str, nodes: list[Address]) -> bool:
    """The region's nodes know all others, agree with the other regions, and own equal parts."""
    token = (world.prod / "clients" / region / "read/token").read_text().strip()
    held = []
    for node in nodes:
        with contextlib.closing(cluster.Client(node.host, node.port, context=world.tls_context(), token=token)) as ask:
            status, members = ask.ask("status"), ask.ask("members")["members"]
        alive = sum(member["state"] == "alive" for member in members)
        if not status.get("ready") or alive < NODES * len(REGIONS) or not status["caps"]["agreed"]:
            return False
        held.append(status["cluster"]["partitions_held"])
    return bool(sum(held) == cluster.PARTITIONS and min(held) > 0.9 * max(held))


def start_headroom(world: World) -> Subject:
    """One line of each node file is changed: gossip listens on another port, and a relay takes the advertised one."""
    nodes = {region: [Address(world.host(region), PORT + PORTS * i) for i in range(NODES)] for region in REGIONS}
    world.init(nodes)
    if yaml.safe_load((world.prod / "shared/limits.yaml").read_text())["limits"] != [LIMIT]:
        raise RuntimeError("`headroom init` writes another limit than the other subjects enforce")
    world.link((region, node.plus(GOSSIP), node.plus(RELAYED)) for region in REGIONS for node in nodes[region])
    pids = []
    for region in REGIONS:
        for number, node in enumerate(nodes[region]):
            file = world.node_folder(region, number) / "node.yaml"
            settings = yaml.safe_load(file.read_text())
            settings["listen"]["gossip"] = f"tcp://{node.plus(RELAYED)}"
            file.write_text(yaml.safe_dump(settings))
            pids.append(world.spawn(file.parent.name, [world.build / "headroomd", "--config", file]))
    for region in REGIONS:
        world.until(f"{region} is at rest", functools.partial(is_at_rest, world, region, nodes[region]))
    tokens = {region: (world.prod / "clients" / region / "check/token").read_text().strip() for region in REGIONS}
    doors = {region: Door(nodes[region], ["--token", tokens[region], "--peeks", str(PEEKS)]) for region in REGIONS}
    return Subject(world, pids, "library", lambda customer: everyday.library_request({"api_key": customer})[1], doors)


def load_script(world: World, server: Address) -> bool:
    with (socket.create_connection((server.host, server.port), cluster.ANSWER_S_MAX) as plain,
          world.tls_context().wrap_socket(plain, server_hostname=server.host) as connection):
        connection.sendall(everyday.command("SCRIPT", "LOAD", SCRIPT))
        return DIGEST.encode() in connection.recv(1024)


def start_redis(world: World, region: str, server: Address) -> int:
    """Without a replica or a disk, which is to its advantage."""
    program, environment = everyday.redis_program()
    folder = world.node_folder(region, 0)
    pid = world.spawn(f"redis-{region}", [
        program, "--bind", server.host, "--port", 0, "--tls-port", server.port, "--tls-cert-file", folder / "node.pem",
        "--tls-key-file", folder / "node.key", "--tls-auth-clients", "no", "--save", ""], environment)
    world.until(f"Redis in {region} has the script", lambda: load_script(world, server))
    return pid


def script_call(customer: str) -> bytes:
    return everyday.command("EVALSHA", DIGEST, 1, customer, AMOUNT, PERIOD_S, AMOUNT, 1)


def start_regional(world: World) -> Subject:
    servers = {region: [Address(world.host(region), PORT)] for region in REGIONS}
    world.init(servers)
    world.link()
    pids = [start_redis(world, region, servers[region][0]) for region in REGIONS]
    return Subject(world, pids, "resp", script_call, {region: Door(servers[region]) for region in REGIONS})


def start_central(world: World) -> Subject:
    """It is in the first region, whose callers reach it without the relay."""
    home, *others = REGIONS
    server = Address(world.host(home), PORT)
    world.init({home: [server]})
    world.link([(home, server.plus(RELAYED), server)])
    doors = {region: Door([server.plus(RELAYED)], ["--from", world.host(region)], is_far=True) for region in others}
    pid = start_redis(world, home, server)
    world.until("the relay leads to Redis", lambda: load_script(world, server.plus(RELAYED)))
    return Subject(world, [pid], "resp", script_call, {home: Door([server]), **doors})


def has_all_peers(world: World, member: Address) -> bool:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                         urllib.request.HTTPSHandler(context=world.tls_context()))
    with opener.open(f"https://{member.plus(2)}/v1/HealthCheck", timeout=cluster.ANSWER_S_MAX) as answer:
        return bool(json.load(answer)["peer_count"] == NODES)


def start_member(world: World, region: str, number: int, members: list[Address]) -> int:
    """Gubernator tells its members apart by IP address and by host name. So each has a namespace with its own name."""
    own, folder = members[number], world.node_folder(region, number)
    environment = {
        "PATH": os.environ["PATH"], **peers.GUBERNATOR_QUIET, "GUBER_GRPC_ADDRESS": own,
        "GUBER_HTTP_ADDRESS": own.plus(2), "GUBER_MEMBERLIST_ADDRESS": own.plus(GOSSIP),
        "GUBER_MEMBERLIST_BIND_ADDRESS": own.plus(GOSSIP), "GUBER_MEMBERLIST_KNOWN_NODES": members[0].plus(GOSSIP),
        "GUBER_TLS_CA": world.ca, "GUBER_TLS_CERT": folder / "node.pem", "GUBER_TLS_KEY": folder / "node.key"}
    argv = ["unshare", "--user", "--map-root-user", "--uts", "sh", "-c", 'hostname "$0" && exec "$1"', folder.name,
            peers.tool("gubernator")]
    return world.spawn(folder.name, argv, {name: str(value) for name, value in environment.items()})


def get_rate_limit(customer: str) -> bytes:
    fields = (b"per-key", customer.encode(), 1, AMOUNT, PERIOD_S * 1000, LEAKY_BUCKET)
    limit = b"".join(peers.field(number, value) for number, value in enumerate(fields, 1))
    return bytes(peers.rpc(peers.GET_RATE_LIMITS, peers.field(1, limit)))


def start_gubernator(world: World) -> Subject:
    """Each region is a cluster of its own, since Gubernator does not implement its behavior MULTI_REGION."""
    members = {region: [Address(world.host(region, i), PORT) for i in range(NODES)] for region in REGIONS}
    world.init(members)
    world.link()
    pids = [start_member(world, region, i, members[region]) for i in range(NODES) for region in REGIONS]
    for region in REGIONS:
        for member in members[region]:
            world.until(f"Gubernator at {member} has its peers", functools.partial(has_all_peers, world, member))
    return Subject(world, pids, "grpc", get_rate_limit, {region: Door(members[region]) for region in REGIONS})


STARTS = {HEADROOM: start_headroom, REGIONAL: start_regional, CENTRAL: start_central, GUBERNATOR: start_gubernator}
