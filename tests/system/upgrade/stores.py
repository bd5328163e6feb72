"""The store fixtures: the clusters that wrote them, and their time.

    PYTHONPATH=tests/system/region python3 tests/system/upgrade/stores.py RELEASED_BUILD BUILD

records them again with the released version. Do that only to add state, never to make a test pass."""
import contextlib
import json
import lzma
import os
import pathlib
import sys
import tempfile
import time
from unittest import mock

import cluster
import regions
import releases
import state

FIXTURES = pathlib.Path(__file__).resolve().parent / "stores"
EPOCH_S = 1_781_000_000  # 2026-06-09, far from the end of every period
LIMITS = "limits:\n" + state.limit_lines(state.REGIONAL | state.GLOBAL | state.OTHERS)
SHAPES = {
    "stopped": {"names": ("eu",), "size": 1},
    "crashed": {"names": ("eu",), "size": 1},
    "workers": {"names": ("eu",), "size": 1, "workers": 3},
    "regions": {"names": ("eu", "us"), "size": 2},
}


def clock_at(build, unix_s):
    """A context: nodes started in it see a machine that has just booted, at this time."""
    return mock.patch.dict(os.environ, {
        "LD_PRELOAD": os.path.join(os.path.abspath(build), "tests/system/upgrade/libshift_clock.so"),
        "SHIFT_WALL_S": str(unix_s - int(time.time())),
        "SHIFT_BOOT_S": str(-int(time.clock_gettime(time.CLOCK_BOOTTIME))),
        "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
    })


def all_nodes(world):
    return [node for region in world.regions.values() for node in region.nodes]


def first_nodes(world):
    return [region.nodes[0] for region in world.regions.values()]


def store_of(node):
    return pathlib.Path(node.data, "store", "data.mdb")


def fixture_of(name, node):
    return FIXTURES / name / f"{node.region}-{node.name}.mdb.xz"


@contextlib.contextmanager
def make_world(build, shape, limits=LIMITS):
    """Not started. A store opens only under the cluster name and secret that wrote it."""
    with (tempfile.TemporaryDirectory() as folder,
          regions.World(build, folder, limits, deadline=cluster.COUNTING_DEADLINE, **shape) as world):
        for node in all_nodes(world):
            node.cluster.name = "upgrade"
            pathlib.Path(node.cluster.secret_file).write_text("0123456789abcdef" * 4)
            world.write(node)
        yield world


def start(world):
    if len(all_nodes(world)) > 1:
        world.start()
    else:
        world.regions["eu"].start()
    return all_nodes(world)[0]


def unpack(world, name):
    """Puts the fixture's stores in place, and returns what was noted with them."""
    for node in all_nodes(world):
        store_of(node).parent.mkdir(0o700, parents=True)
        store_of(node).write_bytes(lzma.decompress(fixture_of(name, node).read_bytes()))
    return json.loads((FIXTURES / name / "created.json").read_text())


def record(released, build, name):
    began = time.monotonic()
    (FIXTURES / name).mkdir(exist_ok=True)
    with clock_at(build, EPOCH_S), make_world(released, SHAPES[name] | releases.FIRST_RELEASE_OPTIONS) as world:
        node = start(world)
        if name == "regions":
            state.create_global(first_nodes(world))
        created = state.create(all_nodes(world))
        created["answers"] = state.ask_with_ids(node)
        time.sleep(1)  # ten flush intervals
        for node in all_nodes(world):
            (cluster.Node.kill if name == "crashed" else cluster.Node.stop)(node)
            fixture_of(name, node).write_bytes(lzma.compress(store_of(node).read_bytes()))
    created["ended_s"] = EPOCH_S + int(time.monotonic() - began) + 2
    (FIXTURES / name / "created.json").write_text(json.dumps(created) + "\n")


if __name__ == "__main__":
    for shape in SHAPES:
        record(sys.argv[1], sys.argv[2], shape)
