"""The recipes of deploy/gateways/ in real nginx, Caddy, HAProxy and Traefik, before a real upstream and real nodes.

    python3 test_gateways.py BUILD [CLASS[.TEST]...]

The classes are Nginx, NginxShortWait, NginxLua, Kong, Caddy (Debian's), CaddyCurrent, HAProxy and Traefik."""
import concurrent.futures
import contextlib
import pathlib
import re
import sys
import tempfile
import time
import unittest

import gateway
import programs
from gateway import PASSWORD, WRONG_PASSWORD, Gateway, cluster, copy_recipe, expect, new_key

BUILD = sys.argv.pop(1)
PACKAGES = ["nginx", "libnginx-mod-http-lua", "libnginx-mod-http-ndk", "caddy", "haproxy"]
CADDY = "2.11.2"
TRAEFIK = "3.7.1"
LIMITS = gateway.LIMITS + gateway.OUTCOME_LIMITS + """\
  - {name: one-at-a-time, key: [api_key], algorithm: concurrency, slots: 1, ttl: 1h, when: {path: /slow}}
  - {name: guess, key: [ip, api_key], rate: 1000/s, when: {path: "/status/4*", method: GET},
     penalty: {within: 1h, on_status: [401], steps: [{after: 3, do: block, for: 1h}]}}
  - {name: priced, rate: 1000/s, cost: {from: api_key}, when: {path: /priced}}
signals:
  backend: {when: {path: "/status/5*"}, errors: [5xx], above: 50%, min_requests: 3, window: 1m, cool_down: 1h}
rules:
  - {name: broken, when: {path: "/status/5*", signal.backend: open}, action: deny}
  - {name: closed, when: {path: /closed, method: POST}, action: deny}
"""
PAGE = "https://app.example"  # an origin whose scripts may read refusals
API = f"""api:
  attributes: {{api_key: [X-Api-Key, {{query: apikey}}, {{cookie: sid}}, {{bearer: true}}]}}
  hold_slots: true
  cors_origins: ['{PAGE}']
"""
NODE_TIMEOUT_S = 6  # of every recipe
BCRYPT = "$2b$04$FjyPOX0hcKoVLnSw7qfScuvmC7D1Edy66WOdBKV3JeDXbYAM7vVzy"  # of "secret"


class Site:
    """Where one gateway runs: its folder, and what stands for the addresses and paths of its recipe."""

    def __init__(self, folder, region, upstream, change, tls=False):
        self.tls = tls
        self.unchanged = {old for old in change if not re.fullmatch(r"10\.0\.0\.\d:7403", old)}
        self.folder, self.address = folder, region.free_address()
        balancer = region.free_address()
        self.root = programs.debian("gateways", PACKAGES)
        self.names = {f"10.0.0.{i + 1}:7403": region.nodes[i % len(region.nodes)].api for i in range(3)}
        self.names |= {"10.0.0.9:8080": upstream.address, "127.0.0.1:7413": balancer,
                       "http://:7413": f"http://:{balancer.split(':')[1]}", "bind 127.0.0.1\n": f"bind {region.host}\n",
                       "listen 80": f"listen {self.address}", "bind :80": f"bind {self.address}",
                       '":80"': f'"{self.address}"', ":80 {": f":{self.address.split(':')[1]} {{",
                       "/etc/headroom/kong": str(gateway.RECIPES / "kong"),
                       "/etc/headroom/lua": str(gateway.RECIPES / "lua"), "/etc/headroom": str(folder), **change}

    def copy(self, name):
        return copy_recipe(name, self.folder, self.names, self.tls, self.unchanged.discard)

    def run(self, *command):
        assert not self.unchanged, f"the recipe lacks {self.unchanged}"
        env = {**programs.environment(self.root), "HOME": str(self.folder)}
        return Gateway(self.folder.name, self.address, command, self.folder, env)


class Fixtures:
    """A region, an application, and proxies before them. A subclass has start(site)."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.upstream = cls.enterClassContext(gateway.Upstream())
        cls.region = cls.enterClassContext(cls.new_region()).start()

    @classmethod
    def new_folder(cls):
        return pathlib.Path(tempfile.mkdtemp(prefix=f"{cls.__name__}-", dir=cls.folder))

    @classmethod
    def new_region(cls):
        return gateway.RecipeRegion(BUILD, cls.new_folder(), LIMITS, API, deadline=cluster.COUNTING_DEADLINE)

    def launch(self, region, change, tls=False):
        return self.start(Site(self.new_folder(), region, self.upstream, change, tls))

    def limiting(self, change=None, region=None):
        """A proxy that has found the nodes, and ends with the test."""
        proxy = self.enterContext(self.launch(region or self.region, change or {}))
        proxy.wait_until_limiting()
        return proxy


class Recipe(Fixtures):
    """What every recipe must pass. A subclass has these changes to its recipe:

    CLOSED     the one that the recipe offers for failing closed
    PROTECTED  the proxy's own password on /admin, and its own refusal of /private with 403
    SOURCES    what it needs to pass on cookies and bearer tokens
    PATIENT    more time to connect, which for some includes a TLS handshake on a busy machine"""
    SOURCES = {}
    PATIENT = {"250ms": "15s"}

    def test_limit(self):
        gateway.check_limit(self.limiting())

    def test_evasion(self):
        gateway.check_evasion(self.limiting())

    def test_keys_in_the_query_a_cookie_and_a_bearer_token(self):
        proxy, key = self.limiting(self.SOURCES), new_key()[0][1]
        gateway.spend(proxy, f"/keyed?apikey={key}")
        expect(proxy, 429, f"/keyed?a=b&%61pikey={key.replace('k', '%6B')}")
        expect(proxy, 429, "/keyed", [("Cookie", "a=b"), ("Cookie", f'sid="{key}"'), ("Cookie", "c=d")])
        expect(proxy, 429, "/keyed", [("Authorization", f"bearer {key}")])
        expect(proxy, 400, f"/keyed?apikey=other&apikey={key}")

    def test_headers(self):
        proxy = self.limiting()
        admitted = expect(proxy, 200, "/keyed", new_key()).headers
        if not isinstance(self, Traefik):  # it shows clients only the headers of a denial
            self.assertEqual(admitted.get_all("RateLimit-Policy"), ['"per-key";q=5;w=3600'])
            self.assertRegex(admitted["RateLimit"], '^"per-key";r=4;t=')
        denied = gateway.spend(proxy, "/keyed", new_key()).headers
        self.assertEqual(denied["RateLimit"], f'"per-key";r=0;t={denied["Retry-After"]}')
        self.assertNotIn("RateLimit", expect(proxy, 200, "/free").headers)
        expect(proxy, 403, "/closed", method="POST", body=b"data")
        expect(proxy, 200, "/closed")

    def test_a_page_of_another_origin_can_read_a_denial(self):
        proxy, key = self.limiting(), new_key()
        for _ in range(gateway.LIMIT):
            admitted = expect(proxy, 200, "/keyed/cors", [*key, ("Origin", PAGE)]).headers
        self.assertEqual(admitted.get_all("Access-Control-Allow-Origin"), [PAGE])  # the application's
        self.assertEqual(admitted.get_all("Access-Control-Expose-Headers"), ["X-Own"])
        denied = expect(proxy, 429, "/keyed/cors", [*key, ("Origin", PAGE)]).headers
        self.assertEqual(denied.get_all("Access-Control-Allow-Origin"), [PAGE])
        self.assertEqual(denied["Access-Control-Allow-Credentials"], "true")
        self.assertIn("Retry-After", denied["Access-Control-Expose-Headers"])
        for status, headers in ((429, [*key, ("Origin", "https://other.example")]), (200, new_key())):
            names = expect(proxy, status, "/keyed", headers).headers
            self.assertEqual([name for name in names if name.lower().startswith("access-control")], [])

    def test_odd_requests_are_refused(self):
        proxy, source = self.limiting(), gateway.new_source()
        gateway.spend(proxy, "/login", source=source)
        many = [(f"X-{i}", "x") for i in range(95)]
        large = [(f"X-{i}", "x" * 7000) for i in range(2)]
        for headers in (many, large, [("X-Api-Key", b"\x01\x7f")], [("X-Api-Key", "a"), ("X-Api-Key", "b")],
                        [("X-Api-Key", "k" * 7000), ("X-Forwarded-For", "1" * 7000)], [("X-Api-Key", "")],
                        [("Connection", "Upgrade"), ("Upgrade", "websocket")], [("Expect", "100-continue")],
                        [("Connection", "Upgrade"), ("Upgrade", b"\xff")]):
            response = proxy.ask("/login", headers, source=source)
            self.assertIn(response.status, range(400, 500), f"{str(headers)[:100]}: {response}")
        expect(proxy, 429, "/login", source=source, method="BREW")

    def test_broken_bodies_are_no_outage(self):
        gateway.check_hostile_requests(self.limiting(), self.upstream, gateway.broken_bodies)

    def test_odd_heads_are_no_outage(self):
        gateway.check_hostile_requests(self.limiting(), self.upstream, gateway.odd_heads)

    def test_slow_bodies_are_no_outage(self):
        gateway.check_slow_bodies(self.limiting(), self.upstream)

    def test_failing_application_is_no_outage(self):
        gateway.check_failing_application(self.limiting())

    def check_protected(self, proxy):
        expect(proxy, 401, "/admin")
        expect(proxy, 401, "/admin", WRONG_PASSWORD)
        expect(proxy, 200, "/admin", PASSWORD)
        expect(proxy, 403, "/private")

    def check_protected_in_outage_too(self, change):
        with gateway.RecipeRegion(BUILD, self.new_folder(), size=1) as region:
            proxy = self.limiting(change, region.start())
            self.check_protected(proxy)
            region.nodes[0].kill()
            self.check_protected(proxy)

    def test_own_authentication_holds(self):
        self.check_protected_in_outage_too(self.PROTECTED)

    def test_rolling_restart_then_crashes(self):
        region = self.enterContext(self.new_region()).start()
        proxy = self.limiting(region=region)
        gateway.check_rolling_restart(region, [proxy])
        closed = self.limiting(self.CLOSED, region)
        region.nodes[0].kill()
        for _ in range(10):  # a rule needs no counter, so the other nodes decide at once
            expect(proxy, 403, "/closed", method="POST", body=b"data")
        for node in region.nodes:
            node.kill()
        key = new_key()
        for _ in range(gateway.LIMIT + 1):
            self.assertEqual(expect(proxy, 200, "/keyed", key, method="POST", body=b"data").body, b"upstreamdata")
        self.assertIn(closed.ask("/free").status, (500, 502, 503))

    def spent_key(self):
        key = new_key()
        for _ in range(gateway.LIMIT):
            self.assertEqual(gateway.ask(self.region.nodes[0].api, "/v1/auth/keyed", key).status, 200)
        return key

    def ask_at_once(self, proxy, spent):
        """Enough requests to meet every node, from a client that is over its limit and from honest ones."""
        cases = [(429, spent)] * 6 + [(200, new_key()) for _ in range(6)]
        with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
            list(pool.map(lambda case: expect(proxy, case[0], "/keyed", case[1]), cases))

    def test_another_node_decides_after_a_503(self):
        failing = self.enterContext(gateway.node_with_failing_disk(BUILD, self.new_folder()))
        self.ask_at_once(self.limiting({"10.0.0.1:7403": failing.api}), self.spent_key())

    def test_a_503_of_every_node_is_an_outage(self):
        failing = self.enterContext(gateway.node_with_failing_disk(BUILD, self.new_folder()))
        with self.launch(failing.cluster, {}) as proxy, self.launch(failing.cluster, self.CLOSED) as closed:
            for one in (proxy, closed):
                cluster.until("a check without a key passes", lambda one=one: is_answering(one))
            with concurrent.futures.ThreadPoolExecutor() as pool:
                refused = pool.submit(closed.ask, "/keyed", new_key())
                expect(proxy, 200, "/keyed", new_key())
                self.assertIn(refused.result().status, (500, 503))

    def test_another_node_decides_when_one_hangs(self):
        """The node that hangs is of another region, so that the counters stay where they are."""
        hanging = self.enterContext(gateway.RecipeRegion(BUILD, self.new_folder(), LIMITS, size=1)).start().nodes[0]
        proxy, spent = self.limiting({"10.0.0.2:7403": hanging.api}), self.spent_key()
        hanging.pause()
        self.ask_at_once(proxy, spent)
        for _ in range(30):
            start = time.monotonic()
            expect(proxy, 429, "/keyed", spent)
            self.assertLess(time.monotonic() - start, NODE_TIMEOUT_S, "the node is not left out")
            time.sleep(0.1)  # the requests span several health checks

    def test_it_is_an_outage_when_all_nodes_hang(self):
        with gateway.RecipeRegion(BUILD, self.new_folder(), LIMITS, size=1) as region:
            proxy = self.limiting(region=region.start())
            region.nodes[0].pause()
            with gateway.connect(proxy, "127.0.0.1") as connection:
                connection.settimeout(29)  # nginx waits for each node in turn
                connection.sendall(gateway.raw_request(b"/closed"))
                self.assertEqual(connection.recv(12), b"HTTP/1.1 200")
            region.nodes[0].resume()
            proxy.wait_until_limiting()

    def test_a_request_that_cannot_be_checked_gets_400(self):
        expect(self.limiting(), 400, "/priced", new_key())

    def test_tls(self):
        folder, patient = self.new_folder(), self.CLOSED | self.PATIENT
        right, wrong = gateway.tls_cases(folder)
        with gateway.RecipeRegion(BUILD, folder, size=1, added=["tls.api"]) as region:
            with self.launch(region.start(), patient | right, tls=True) as proxy:
                proxy.wait_until_limiting()
                gateway.check_limit(proxy)
            for change in wrong.values():
                with self.launch(region, patient | change, tls=True) as proxy:
                    gateway.check_no_node_is_trusted(proxy)

    def test_missing_token(self):
        with gateway.node_with_auth(BUILD, self.new_folder() / "auth") as region, self.launch(region, {}) as proxy:
            proxy.wait_for(401)
            expect(proxy, 401, "/free")


def is_answering(proxy):
    with contextlib.suppress(ConnectionError):
        return proxy.ask("/free").status == 200


def before(line, more):
    """A change to a recipe that inserts text."""
    return {line: more + line}


class Nginx(Recipe, unittest.TestCase):
    RECIPE, MODULES = "nginx.conf", ()
    CLOSED = {"error_page 500 502 503 504 = @headroom_down;": ""}
    SITE = "    location / {\n        proxy_pass http://10.0.0.9:8080;"

    @property
    def PROTECTED(self):
        return self.in_site("""
            location /admin { auth_basic site; auth_basic_user_file users; proxy_pass http://app; }
            location /private { deny all; proxy_pass http://app; }""")

    def in_site(self, locations):
        return {self.SITE: locations + "\nlocation / { proxy_pass http://app;"}

    def start(self, site):
        modules = "".join(f"load_module {site.root}/usr/lib/nginx/modules/{name}_module.so;" for name in self.MODULES)
        temporary = "".join(f"{name}_temp_path {name};"
                            for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (site.folder / "users").write_text("ann:{PLAIN}secret\n")
        (site.folder / "main.conf").write_text(
            f"{modules} daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; {temporary} "
            f"upstream app {{ server {self.upstream.address}; }} include {site.copy(self.RECIPE)}; }}")
        return site.run(site.root / "usr/sbin/nginx", "-p", site.folder, "-e", "stderr", "-c", "main.conf")

    def test_satisfy_any_of_the_http_block_opens_nothing(self):
        self.check_protected_in_outage_too(self.PROTECTED | before("# Headroom behind", "satisfy any;"))

    def test_satisfy_any_of_a_location_opens_nothing(self):
        self.check_protected_in_outage_too(
            {line: text.replace("{ ", "{ satisfy any; ") for line, text in self.PROTECTED.items()})

    def test_locations_with_their_own_access_rules_are_limited(self):
        proxy = self.limiting(self.in_site("""
            location = /yes { return 204; }
            location /keyed/own { auth_request /yes; proxy_pass http://app; }
            location /keyed/any { satisfy any; allow all; proxy_pass http://app; }
            location /keyed/fixed { return 200 upstream; }"""))
        for path in ("/keyed/own", "/keyed/any", "/keyed/fixed"):
            gateway.spend(proxy, path, new_key())

    def test_auth_request_of_the_http_block_holds(self):
        self.check_protected_in_outage_too(before("# Headroom behind", "auth_request /guard;") | self.in_site(f"""
            location = /guard {{
                if ($request_uri = /private) {{ return 403; }}
                if ($http_authorization = "{PASSWORD[0][1]}") {{ return 204; }}
                if ($request_uri = /admin) {{ return 401; }}
                return 204;
            }}"""))

    def test_the_site_sees_the_clients_request(self):
        proxy, source = self.limiting(self.in_site("""
            location /echo { return 200 "upstream $remote_addr $http_host $request_uri $http_upgrade"; }
            location /folder/ { proxy_pass http://app; }""")), gateway.new_source()
        headers = [("X-Real-IP", "198.51.100.7"), ("Connection", "Upgrade"), ("Upgrade", "websocket")]
        self.assertEqual(expect(proxy, 200, "/echo//%61?b", headers, source=source).body.decode(),
                         f"upstream {source} {proxy.address} /echo//%61?b websocket")
        location = expect(proxy, 301, "/folder").headers["Location"]
        self.assertIn(location, ("/folder/", f"http://{proxy.address}/folder/"))

    def test_a_cache_of_the_http_block_keeps_no_check(self):
        cache = "proxy_cache_path cache keys_zone=all:1m; proxy_cache all; proxy_cache_valid 200 1h; "
        gateway.check_limit(self.limiting(before("# Headroom behind", cache + "proxy_ignore_headers Cache-Control;")))

    def test_a_host_without_a_host_header_is_kept(self):
        """As in HTTP/3, which Debian's nginx lacks."""
        proxy = self.limiting(self.in_site('location /echo { return 200 "host $host;"; }'))
        with gateway.connect(proxy, "127.0.0.1") as connection:
            connection.sendall(b"GET http://shop.example/echo HTTP/1.0\r\n\r\n")
            self.assertIn(b"host shop.example;", connection.makefile("rb").read())

    def test_an_unreadable_request_gets_the_sites_error_page(self):
        proxy = self.limiting(before("# Headroom behind", "error_page 400 /page;") |
                              self.in_site("location /page { return 200; }"))
        with gateway.connect(proxy, "127.0.0.1") as connection:
            connection.sendall(b"GET  \x01 HTTP/1.1\r\n\r\n")
            self.assertEqual(connection.recv(12), b"HTTP/1.1 400")

    local_limits = staticmethod(gateway.local_limits)

    def test_local_limits_refuse_a_flooding_key_and_no_other(self):
        proxy, flooder = self.limiting(self.local_limits(capacity=10, total_capacity=100)), new_key()
        responses = [proxy.ask("/keyed", flooder) for _ in range(20)]
        unchecked = {response.status for response in responses if "RateLimit" not in response.headers}
        self.assertEqual(unchecked, {429})
        self.assertIn("RateLimit", expect(proxy, 200, "/keyed", new_key()).headers)

    def test_local_limits_refuse_a_flood_of_many_keys(self):
        proxy = self.limiting(self.local_limits(capacity=4000, total_capacity=1))
        responses = [proxy.ask("/keyed", new_key()) for _ in range(20)]
        self.assertEqual({response.status for response in responses if "RateLimit" not in response.headers}, {429})

    REDIRECTS = """
        location /keyed/files { try_files /none @app; }
        location /keyed/error { error_page 404 = /keyed/files; return 404; }
        location /slow { try_files /none @app; }
        location @app { proxy_pass http://app; }"""

    def test_internal_redirects_are_checked_once(self):
        proxy = self.limiting(self.in_site(self.REDIRECTS))
        for path in ("/keyed/files", "/keyed/error"):
            gateway.spend(proxy, path, new_key())


class NginxFlood(Fixtures, unittest.TestCase):
    """The notes' change for floods, with one check under way for each `server` line."""
    RECIPE, MODULES, start = Nginx.RECIPE, Nginx.MODULES, Nginx.start

    def check_busy_then_dead(self, change, places):
        region = self.enterContext(gateway.RecipeRegion(BUILD, self.new_folder(), LIMITS, size=1)).start()
        limits = gateway.local_limits(capacity=10, total_capacity=4000)
        node, proxy = region.nodes[0], self.limiting(limits | change, region)
        expect(proxy, 403, "/closed", method="POST", body=b"data")

        node.pause()
        with concurrent.futures.ThreadPoolExecutor(10) as pool:
            asked = [pool.submit(proxy.ask, "/keyed", new_key()) for _ in range(10)]
            cluster.until("the excess is refused", lambda: sum(one.done() for one in asked) >= 10 - places)
            node.resume()
        outcomes = sorted((one.result().status, one.result().headers["Retry-After"]) for one in asked)
        self.assertEqual(outcomes, [(200, None)] * places + [(429, "1")] * (10 - places))

        node.kill()
        for _ in range(10):
            expect(proxy, 200, "/keyed", new_key())

    def test_a_flood_without_a_key_is_told_to_wait_and_leaves_the_total_to_others(self):
        proxy = self.limiting(gateway.local_limits(capacity=10, total_capacity=100))
        responses = [proxy.ask("/keyed") for _ in range(40)]
        self.assertEqual({one.headers["Retry-After"] for one in responses if one.status == 429}, {"1"})
        for _ in range(5):
            expect(proxy, 200, "/keyed", new_key())

    def test_busy_nodes_refuse_and_dead_ones_fail_open(self):
        self.check_busy_then_dead({}, places=6)

    def test_one_dead_node_among_busy_ones_is_no_outage(self):
        self.check_busy_then_dead({"10.0.0.2:7403": self.region.free_address()}, places=4)


class NginxShortWait(Fixtures, unittest.TestCase):
    """The guide's settings for waiting 4 s."""
    RECIPE, MODULES, start = Nginx.RECIPE, Nginx.MODULES, Nginx.start
    NODE_FILE, DIFF = re.search(r"To wait 4 seconds.*?```yaml\n(.*?)```.*?```diff\n(.*?)```",
                                (gateway.DOCS / "guides/gateways.md").read_text(), re.DOTALL).groups()
    CHANGE = gateway.changes_of(DIFF)

    @classmethod
    def new_region(cls):
        smooth = "  - {name: smooth, algorithm: leaky_bucket, rate: 1/s, burst: 20, when: {path: /smooth}}\n"
        return gateway.RecipeRegion(BUILD, cls.new_folder(), gateway.LIMITS + smooth, cls.NODE_FILE,
                                    deadline=cluster.COUNTING_DEADLINE)

    def test_a_request_waits_for_two_nodes_when_all_hang(self):
        region = self.enterContext(self.new_region()).start()
        proxy = self.limiting(self.CHANGE, region)
        for node in region.nodes:
            node.pause()
        start = time.monotonic()
        expect(proxy, 200, "/keyed", new_key())
        waited_s = time.monotonic() - start
        print(f"the request has waited {waited_s:.2f} s")
        self.assertTrue(3 <= waited_s < NODE_TIMEOUT_S, waited_s)

    def test_another_node_decides_when_one_hangs(self):
        hanging = self.enterContext(gateway.RecipeRegion(BUILD, self.new_folder(), size=1)).start().nodes[0]
        proxy, spent = self.limiting(self.CHANGE | {"10.0.0.2:7403": hanging.api}), Recipe.spent_key(self)
        hanging.pause()
        Recipe.ask_at_once(self, proxy, spent)

    def test_a_delay_is_no_outage(self):
        proxy = self.limiting(self.CHANGE)
        with concurrent.futures.ThreadPoolExecutor(10) as pool:
            responses = list(pool.map(proxy.ask, ["/smooth"] * 10))
        self.assertEqual({response.status for response in responses}, {200, 429})
        self.assertTrue(all("RateLimit" in response.headers for response in responses), "one has passed undecided")
        self.assertNotIn("timed out", proxy.log.read_text())


class LuaModule:
    """What lua/headroom.lua adds to a recipe."""
    MODULES = ("ndk_http", "ngx_http_lua")
    CLOSED = {"fail_open = true": "fail_open = false"}

    def check_slot_is_held_and_released(self, proxy):
        key = new_key()
        self.upstream.leave.clear()
        while self.upstream.entered.acquire(blocking=False):
            pass
        with concurrent.futures.ThreadPoolExecutor() as pool:
            first = pool.submit(expect, proxy, 200, "/slow", key)
            self.assertTrue(self.upstream.entered.acquire(timeout=cluster.SETTLE_S_MAX))
            expect(proxy, 429, "/slow", key)
            self.upstream.leave.set()
            first.result()
        cluster.until("the slot is free again", lambda: proxy.ask("/slow", key).status == 200)

    def test_slots(self):
        self.check_slot_is_held_and_released(self.limiting())

    def test_outcomes_start_a_penalty(self):
        proxy, source = self.limiting(), gateway.new_source()
        guesser = [*new_key(), ("X-Headroom-Status", "200"), ("Origin", "https://other.example")]
        for status in (404, 404, 404, 401, 401, 401):
            self.assertEqual(proxy.ask(f"/status/{status}", guesser, source=source).status, status)
        cluster.until("the block", lambda: proxy.ask("/status/404", guesser, source=source).status == 429)
        self.assertEqual(proxy.ask("/status/404", guesser, source=gateway.new_source()).status, 404)

    def test_outcomes_refund(self):
        region = self.enterContext(self.new_region()).start()  # Its breaker gets the failures.
        proxy = self.limiting(region=region)
        gateway.check_refunds(proxy, self.upstream, region.nodes[0])
        gateway.check_late_refund(proxy, self.upstream, region.nodes[0])

    def test_wrong_options_of_an_outcome_are_named(self):
        for options, cause in ((";age=1", b"age"), (";age_ms=-1", b"age_ms"), (";cost=1.5", b"cost"),
                               (";cost", b"cost"), (";cost=1" * 20, b"cost"), (";;=;", b"unknown key")):
            answer = gateway.ask(self.region.nodes[0].api, "/v1/outcome", [("X-Headroom-Status", "200" + options)],
                                 method="POST")
            self.assertEqual((answer.status, cause in answer.body), (400, True), answer)

    def test_outcomes_open_a_breaker(self):
        proxy = self.limiting()
        for _ in range(3):
            self.assertEqual(proxy.ask("/status/500").status, 500)
        cluster.until("the breaker opens", lambda: proxy.ask("/status/500").status == 403)


class NginxLua(LuaModule, Nginx):
    RECIPE = "nginx-lua.conf"
    PATIENT = {}

    @staticmethod
    def local_limits(capacity, total_capacity):
        changed = "".join(gateway.local_limits(capacity, total_capacity).values())
        caller, key_zone, total_zone, *limits = re.findall(r"(?m)^(?:map \$http_x_api_key| *limit_req).*\n", changed)
        check = re.search(r"`(access_by_lua_block \{.*?)`", (gateway.RECIPES / "README.md").read_text())[1]
        return before("# Headroom behind", caller + key_zone + total_zone) | {
            "server_rewrite_by_lua_block { headroom:access() }": "".join(limits) + check}

    def test_slot_is_released_after_an_internal_redirect(self):
        collect = "rewrite_by_lua_block { collectgarbage() collectgarbage() }"
        self.check_slot_is_held_and_released(
            self.limiting(self.in_site(self.REDIRECTS.replace("@app { ", f"@app {{ {collect} "))))

    def test_the_check_can_move_to_the_access_phase(self):
        moved = {"server_rewrite_by_lua_block { headroom:access() }":
                 "satisfy any; access_by_lua_block { headroom:access() return ngx.exit(ngx.DECLINED) }"}
        self.check_protected_in_outage_too(moved | self.PROTECTED)
        gateway.spend(self.limiting(moved | self.in_site(self.REDIRECTS)), "/keyed/files", new_key())

    def test_each_request_of_a_connection_is_checked(self):
        proxy, request = self.limiting(self.in_site(self.REDIRECTS)), b"X-Api-Key: %s\r\n" % new_key()[0][1].encode()
        with gateway.connect(proxy, "127.0.0.1") as connection:
            connection.sendall(b"".join(gateway.raw_request(b"/keyed/error", request + rest, b"GET")
                                        for rest in [b"\r\n"] * gateway.LIMIT + [b"Connection: close\r\n\r\n"]))
            statuses = re.findall(rb"HTTP/1.1 (\d+)", connection.makefile("rb").read())
        self.assertEqual(statuses, [b"200"] * gateway.LIMIT + [b"429"])


class Kong(LuaModule, Fixtures, unittest.TestCase):
    """The plugin's handler under nginx, with kong.conf in place of Kong, of which there is no package to be had."""
    RECIPE, start = "../../tests/interop/kong.conf", Nginx.start
    test_limit, test_headers = Recipe.test_limit, Recipe.test_headers
    test_cors = Recipe.test_a_page_of_another_origin_can_read_a_denial

    def test_a_rotated_token_is_used(self):
        with gateway.node_with_auth(BUILD, self.new_folder() / "auth") as region, self.launch(region, {}) as proxy:
            proxy.wait_for(401)
            proxy.ask(f"/rotate?{gateway.TOKEN}")
            gateway.check_limit(proxy)


class Caddy(Recipe, unittest.TestCase):
    CLOSED = {"@no_node 200": "@no_node 503"}
    GUARDS = f"basicauth /admin* {{\nann {BCRYPT}\n}}\nerror /private 403\n"
    PROTECTED = before("\troute {\n", GUARDS.replace("error /private 403", "route /private {\nerror 403\n}"))

    def program(self, site):
        return site.root / "usr/bin/caddy"

    def start(self, site):
        host = site.address.split(":")[0]
        options = f"{{\n\tadmin off\n\tauto_https off\n\tdefault_bind {host}\n}}\nimport {site.copy('Caddyfile')}\n"
        (site.folder / "main").write_text(options)
        return site.run(self.program(site), "run", "--adapter", "caddyfile", "--config", "main")

    def test_authentication_after_the_check_holds(self):
        """There, the limits also count wrong passwords."""
        self.check_protected_in_outage_too(before("\t\t@limited vars_regexp", self.GUARDS))


class CaddyCurrent(Caddy):
    def program(self, site):
        return programs.conda("caddy", CADDY)


class HAProxy(Recipe, unittest.TestCase):
    MAXCONN = 200
    SOURCES = {" x-api-key\n": " x-api-key,cookie,authorization\n"}
    CLOSED = {"# http-request deny": "http-request deny"}
    PROTECTED = before("    server app", """
        http-request auth if { path_beg /admin } !{ http_auth(users) }
        http-request deny if { path_beg /private }
    """)

    def start(self, site):
        users = "userlist users\n user ann insecure-password secret\n"
        (site.folder / "main.cfg").write_text(f"global\n maxconn {self.MAXCONN}\n{users}")
        return site.run(site.root / "usr/sbin/haproxy", "-db", "-f", "main.cfg", "-f", site.copy("haproxy.cfg"))

    def test_a_single_owner_is_preferred_and_its_crash_lets_nothing_pass(self):
        def forwards():
            return sum(node.ask("status")["cluster"]["calls_sent"] for node in region.running())

        def prefers_owner():
            earlier = forwards()
            for _ in range(100):
                expect(proxy, 429, "/keyed", key)
            return forwards() - earlier <= 5

        region, key = self.enterContext(gateway.RecipeRegion(BUILD, self.new_folder(), LIMITS)), new_key()
        for node in region.nodes:
            node.write(more=API, layout="single-owner")
        last = "    server node3 10.0.0.3:7403\n"
        more = re.search(r"```haproxy\n(.*?)```", (gateway.DOCS / "guides/gateways.md").read_text(), re.DOTALL)[1]
        text = re.sub(r"10\.0\.0\.(\d):7403", lambda found: region.nodes[int(found[1]) - 1].api, last + more)
        proxy = self.limiting({last: text}, region.start())
        gateway.spend(proxy, "/keyed", key)
        cluster.until("the owner is preferred", prefers_owner)
        gateway.spend(proxy, "/keyed", new_key())
        cluster.until("the standby has a counter that is newer than the key's", lambda: sum(
            node.ask("status")["counters"] == 3 for node in region.nodes) == 2)
        next(node for node in region.nodes if node.name in region.owners(node)).kill()
        cluster.until("the next is preferred", lambda: prefers_owner() and region.is_settled(region.running()))

    def test_abortonclose_lets_nothing_pass(self):
        """With this option, HAProxy ends a Lua action when the client closes, and goes on to the next rule."""
        proxy = self.limiting(before("    mode http\n", "    option abortonclose\n"))
        gateway.check_hostile_requests(proxy, self.upstream, gateway.broken_bodies)

    def test_clients_that_take_all_connections_are_no_outage(self):
        """The call to `listen headroom` needs a connection too, and times out without one."""
        proxy, source = self.limiting(self.short_timeouts()), gateway.new_source()
        gateway.spend(proxy, "/login", source=source)
        connections = [self.enterContext(gateway.connect(proxy, source)) for _ in range(self.MAXCONN)]
        for connection in connections[:20]:
            connection.sendall(gateway.raw_request(b"/login"))
        statuses = {connection.recv(12)[9:] for connection in connections[:20]}
        self.assertLessEqual(statuses, {b"429", b"503"})

    def short_timeouts(self):
        script, text = self.new_folder() / "haproxy.lua", (gateway.RECIPES / "lua/haproxy.lua").read_text()
        text, count = re.subn(r"TIMEOUT_MS = \d+", "TIMEOUT_MS = 500", text)
        self.assertGreater(count, 0)
        script.write_text(text)
        return {"/etc/headroom/lua/haproxy.lua": str(script)}


class Traefik(Recipe, unittest.TestCase):
    CLOSED = {"service: headroom}": "service: headroom-nodes}"}
    PROTECTED = before("    app: {entryPoints", """\
    admin: {entryPoints: [web], rule: "PathPrefix(`/admin`)", middlewares: [headroom, password], service: app}
    private: {entryPoints: [web], rule: "PathPrefix(`/private`)", middlewares: [headroom, nobody], service: app}
""") | before("    headroom-retry:\n", f"""\
    password: {{basicAuth: {{users: ["ann:{BCRYPT}"]}}}}
    nobody: {{ipAllowList: {{sourceRange: [127.255.255.254]}}}}
""")

    def start(self, site):
        site.copy("traefik-dynamic.yaml")
        static = site.copy("traefik.yaml")
        static.write_text(static.read_text() + "global: {checkNewVersion: false, sendAnonymousUsage: false}\n")
        return site.run(programs.conda("traefik", TRAEFIK), f"--configFile={static}")


class Programs(unittest.TestCase):
    def test_libraries_are_found_under_lib_and_usr_lib(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        folders = [root / "lib/x86_64-linux-gnu", root / "usr/lib/x86_64-linux-gnu"]
        for folder in folders:
            folder.mkdir(parents=True)
        self.assertLessEqual(set(map(str, folders)), set(programs.environment(root)["LD_LIBRARY_PATH"].split(":")))


if __name__ == "__main__":
    unittest.main()
