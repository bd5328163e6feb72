"""The builds of earlier releases, and the upgrade of a node.

HEADROOM_RELEASED_BUILD names their folder; by default it is BUILD/../released, where build_released.sh puts them."""
import os

import case
import cluster

# For a cluster of 73447fd, which has TLS only for gossip, no tokens and no API.
FIRST_RELEASE_OPTIONS = {"omit": cluster.CLIENT_SECURITY, "doors": ("rpc", "http")}


def released(folder=""):
    root = os.environ.get("HEADROOM_RELEASED_BUILD") or os.path.join(case.OPTIONS.build, "..", "released")
    return os.path.join(root, folder)


def install(region, build=None):
    """Nodes of the region that start from now on run that build, by default the one under test."""
    region.program = os.path.join(os.path.abspath(build or case.OPTIONS.build), "headroomd")


def upgrade(node, build=None):
    node.stop()
    node.cluster.settle()
    install(node.cluster, build)
    node.start()
    node.cluster.settle()
