"""Starts real Envoys with the recipes of deploy/gateways/, unchanged but for their addresses."""
import base64
import hashlib
import os

from gateway import Gateway, copy_recipe

RECIPES = ("edge", "sidecar", "metered")
SECRET_SHA1 = base64.b64encode(hashlib.sha1(b"secret").digest()).decode()
ROUTER = "                  - name: envoy.filters.http.router\n"
PROTECTED = {ROUTER: f"""\
                  - name: envoy.filters.http.basic_auth
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.basic_auth.v3.BasicAuth
                      users: {{inline_string: "ann:{{SHA}}{SECRET_SHA1}"}}
{ROUTER}"""}
NO_TELEMETRY = {"DD_INSTRUMENTATION_TELEMETRY_ENABLED": "false", "DD_REMOTE_CONFIGURATION_ENABLED": "false"}
NATIVE = "envoy: {native_domains: [edge, sidecar, metered]}\n"


def socket_address(address):
    return "address: {}, port_value: {}".format(*address.split(":"))


class Sites:
    """Starts Envoys, which end with the context."""

    def __init__(self, program, folder, upstream, stack):
        self.program, self.folder, self.upstream, self.stack = program, folder, upstream, stack

    def start(self, name, recipe, region, nodes, changes=None, tls=False):
        envoy = self.launch(name, recipe, region, nodes, changes, tls)
        assert not envoy.unchanged, f"{recipe} lacks {envoy.unchanged}"
        return envoy

    def launch(self, name, recipe, region, nodes, changes, tls=False):
        folder, address = self.folder / name, region.free_address()
        folder.mkdir()
        names = {socket_address(f"10.0.0.{i + 1}:7404"): socket_address(nodes[i % len(nodes)].grpc) for i in range(3)}
        names |= {socket_address(f"{host}:8080"): socket_address(self.upstream.address)
                  for host in ("10.0.0.9", "127.0.0.1")}
        names |= {socket_address("0.0.0.0:8000"): socket_address(address), "10.0.1.0": "127.0.0.0", **(changes or {})}
        unchanged = set(changes or ())
        command = [self.program, "--concurrency", "1", "--disable-hot-restart", "--log-level", "warn", "-c",
                   copy_recipe(recipe, folder, names, tls, unchanged.discard)]
        envoy = self.stack.enter_context(Gateway(name, address, command, folder, os.environ | NO_TELEMETRY))
        envoy.unchanged = unchanged
        return envoy

    def start_each(self, region, nodes, changes=None, names=RECIPES):
        """An Envoy for each recipe, once it limits."""
        envoys = [self.launch(name, f"envoy-{name}.yaml", region, nodes, changes) for name in names]
        unchanged = set.intersection(*(envoy.unchanged for envoy in envoys))
        assert not unchanged, f"no recipe has {unchanged}"
        for envoy in envoys:
            envoy.wait_until_limiting()
        return envoys
