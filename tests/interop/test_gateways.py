"""The recipes of deploy/gateways/ in real nginx, Caddy, HAProxy and Traefik, before one upstream and one region.

    python3 test_gateways.py BUILD [GATEWAY...]"""
import concurrent.futures
import contextlib
import pathlib
import re
import sys
import tempfile

import gateway
import programs
from gateway import Gateway, cluster, copy_recipe, expect, new_key

PACKAGES = ["nginx", "libnginx-mod-http-lua", "libnginx-mod-http-ndk", "caddy", "haproxy"]
TRAEFIK = "3.7.1"
LIMITS = gateway.LIMITS + """\
  - {name: one-at-a-time, key: [api_key], algorithm: concurrency, slots: 1, ttl: 1h, when: {path: /slow}}
rules:
  - {name: closed, when: {path: /closed, method: POST}, action: deny}
"""


class Site:
    """Where one gateway runs: its folder, and what stands for the addresses and paths of its recipe."""

    def __init__(self, build, folder, region, upstream, change, tls=False):
        folder.mkdir()
        self.tls = tls
        self.build, self.folder, self.address = build, folder, region.free_address()
        self.root = programs.debian(build, "gateways", PACKAGES)
        self.names = {f"10.0.0.{i + 1}:7403": region.nodes[i % len(region.nodes)].api for i in range(3)}
        self.names |= {"10.0.0.9:8080": upstream.address, "127.0.0.1:7413": region.free_address(),
                       "listen 80": f"listen {self.address}", "bind :80": f"bind {self.address}",
                       '":80"': f'"{self.address}"', ":80 {": f"http://{self.address} {{",
                       "/etc/headroom/lua": str(gateway.RECIPES / "lua"), "/etc/headroom": str(folder), **change}

    def copy(self, name):
        return copy_recipe(name, self.folder, self.names, self.tls)

    def run(self, *command):
        env = {**programs.environment(self.root), "HOME": str(self.folder)}
        return Gateway(self.folder.name, self.address, command, self.folder, env)


def nginx(site, recipe="nginx.conf"):
    modules = "".join(f"load_module {site.root}/usr/lib/nginx/modules/{name}_module.so;"
                      for name in ("ndk_http", "ngx_http_lua") if "lua" in recipe)
    temporary = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (site.folder / "main.conf").write_text(f"{modules} daemon off; master_process off; pid nginx.pid; events {{}} "
                                           f"http {{ access_log off; {temporary} include {site.copy(recipe)}; }}")
    return site.run(site.root / "usr/sbin/nginx", "-p", site.folder, "-e", "stderr", "-c", "main.conf")


def nginx_lua(site):
    return nginx(site, "nginx-lua.conf")


def caddy(site):
    host = site.address.split(":")[0]
    options = f"{{\n\tadmin off\n\tauto_https off\n\tdefault_bind {host}\n}}\nimport {site.copy('Caddyfile')}\n"
    (site.folder / "main").write_text(options)
    return site.run(site.root / "usr/bin/caddy", "run", "--adapter", "caddyfile", "--config", "main")


def haproxy(site):
    (site.folder / "main.cfg").write_text("global\n    maxconn 200\n")
    return site.run(site.root / "usr/sbin/haproxy", "-db", "-f", "main.cfg", "-f", site.copy("haproxy.cfg"))


def traefik(site):
    site.copy("traefik-dynamic.yaml")
    static = site.copy("traefik.yaml")
    static.write_text(static.read_text() + "global: {checkNewVersion: false, sendAnonymousUsage: false}\n")
    return site.run(programs.conda(site.build, "traefik", TRAEFIK), f"--configFile={static}")


# Each gateway, and the change that its recipe offers for failing closed.
GATEWAYS = {
    nginx: {"error_page 500 502 503 504 = @headroom_down;": ""},
    nginx_lua: {"fail_open = true": "fail_open = false"},
    caddy: {re.search(r"handle_errors \{.*?\}", (gateway.RECIPES / "Caddyfile").read_text(), re.DOTALL)[0]: ""},
    haproxy: {"# http-request deny": "http-request deny"},
    traefik: {"service: headroom}": "service: headroom-nodes}"},
}


def check_headers(proxy):
    key = new_key()
    admitted = expect(proxy, 200, "/keyed", key).headers
    if proxy.name != "traefik":  # it shows clients only the headers of a denial
        assert admitted.get_all("RateLimit-Policy") == ['"per-key";q=5;w=3600'], f"{proxy.name}: {admitted}"
        assert admitted["RateLimit"].startswith('"per-key";r=4;t='), f"{proxy.name}: {admitted}"
    denied = gateway.spend(proxy, "/keyed", new_key()).headers
    assert denied["RateLimit"] == f'"per-key";r=0;t={denied["Retry-After"]}', f"{proxy.name}: {denied}"
    assert "RateLimit" not in expect(proxy, 200, "/free").headers
    expect(proxy, 403, "/closed", method="POST", body=b"data")
    expect(proxy, 200, "/closed")


def check_odd_requests(proxy):
    """Nothing that a client sends makes the call to Headroom fail, and so the gateway fail open."""
    source = gateway.new_source()
    gateway.spend(proxy, "/login", source=source)
    many = [(f"X-{i}", "x") for i in range(95)]
    large = [(f"X-{i}", "x" * 7000) for i in range(2)]
    for headers in (many, large, [("X-Api-Key", b"\x01\x7f")], [("X-Api-Key", "a"), ("X-Api-Key", "b")],
                    [("X-Api-Key", "k" * 7000), ("X-Forwarded-For", "1" * 7000)], [("X-Api-Key", "")],
                    [("Connection", "Upgrade"), ("Upgrade", "websocket")], [("Expect", "100-continue")],
                    [("Connection", "Upgrade"), ("Upgrade", b"\xff")]):
        response = proxy.ask("/login", headers, source=source)
        assert 400 <= response.status < 500, f"{proxy.name}: {str(headers)[:100]}: {response}"
    expect(proxy, 429, "/login", source=source, method="BREW")


def check_slots(proxy, upstream):
    key = new_key()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(expect, proxy, 200, "/slow", key)
        assert upstream.entered.acquire(timeout=cluster.SETTLE_S_MAX)
        expect(proxy, 429, "/slow", key)
        upstream.leave.set()
        first.result()
    cluster.until("the slot is free again", lambda: proxy.ask("/slow", key).status == 200)


def check_outage(region, failing_open, failing_closed):
    for node in region.nodes:
        node.kill()
    for proxy in failing_open:
        cluster.until(f"{proxy.name} fails open", lambda proxy=proxy: proxy.ask("/free").status == 200)
        key = new_key()
        for _ in range(gateway.LIMIT + 1):
            assert expect(proxy, 200, "/keyed", key, method="POST", body=b"data").body == b"upstreamdata"
    for proxy in failing_closed:
        assert proxy.ask("/free").status in (500, 502, 503), proxy.name


def check_tls(build, folder, upstream, chosen):
    def launch(start, suffix, change):
        """HAProxy and nginx count the handshake as connecting, which can take long on a busy machine."""
        change = {**GATEWAYS[start], "250ms": "15s", **change}
        return start(Site(build, folder / f"{start.__name__}-{suffix}", region, upstream, change, tls=True))

    folder.mkdir()
    right, wrong = gateway.tls_cases(folder)
    more = "tls: {api: {certificate: server.pem, key: server.key}}\n"
    with gateway.Region(build, folder, more=more, size=1) as region:
        region.start()
        for start in chosen:
            with launch(start, "tls", right) as proxy:
                proxy.wait_until_limiting()
                gateway.check_limit(proxy)
            for what, change in wrong.items():
                with launch(start, f"wrong-{what}", change) as proxy:
                    gateway.check_no_node_is_trusted(proxy)


def check_missing_token(build, folder, upstream, chosen):
    with gateway.node_with_auth(build, folder) as region:
        for start in chosen:
            with start(Site(build, folder / start.__name__, region, upstream, {})) as proxy:
                proxy.wait_for(401)
                expect(proxy, 401, "/free")


def main(build, *names):
    chosen = [start for start in GATEWAYS if not names or start.__name__ in names]
    with contextlib.ExitStack() as stack:
        def launch(start, suffix, change):
            site = Site(build, folder / (start.__name__ + suffix), region, upstream, change)
            proxy = stack.enter_context(start(site))
            proxy.wait_until_limiting()
            return proxy

        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        upstream = stack.enter_context(gateway.Upstream())
        region = stack.enter_context(gateway.Region(build, folder, LIMITS, "api: {hold_slots: true}\n")).start()
        proxies = [launch(start, "", {}) for start in chosen]
        for proxy in proxies:
            for check in (gateway.check_limit, gateway.check_evasion, check_headers, check_odd_requests):
                check(proxy)
            if proxy.name == "nginx_lua":
                check_slots(proxy, upstream)
        gateway.check_rolling_restart(region, proxies)
        check_outage(region, proxies, [launch(start, "-closed", GATEWAYS[start]) for start in chosen])
        check_tls(build, folder / "tls", upstream, chosen)
        check_missing_token(build, folder / "auth", upstream, chosen)
    print("gateways:", ", ".join(proxy.name for proxy in proxies), "ok")


if __name__ == "__main__":
    main(*sys.argv[1:])
