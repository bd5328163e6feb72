"""What an API's end user can do to the recipes of deploy/gateways/: flood a pool, queue up in a leaky bucket, and write
paths and headers that the application reads in its own way. The applications are Debian's Tomcat and Python's WSGI
server.

    python3 test_gateway_clients.py BUILD [CLASS[.TEST]...]"""
import concurrent.futures
import contextlib
import itertools
import pathlib
import tempfile
import threading
import time
import types
import unittest
import wsgiref.simple_server

import gateway
import programs
import test_gateways as recipes
from gateway import expect, new_key, new_source

ORIGIN = "https://app.example"
API = f"api: {{max_delay: 1s, cors_origins: {ORIGIN}}}\n"
RATE = 10
KNOWN_KEY = new_key()
LIMITS = gateway.LIMITS + f"""\
  - {{name: monthly, key: [api_key], quota: 1000/month, when: {{path: [/login, /monthly]}}}}
  - {{name: smooth, algorithm: leaky_bucket, rate: {RATE}/s, burst: 200, when: {{path: /smooth}}}}
  - {{name: beside, key: [api_key], quota: 1000/month, when: {{path: /smooth}}}}
rules:
  - {{name: open, when: {{path: /health}}, action: allow}}
"""
SERVER_XML = """<Server port="-1"><Service name="Catalina"><Connector address="{}" port="{}"/>
<Engine name="Catalina" defaultHost="site"><Host name="site" appBase="webapps"/></Engine></Service></Server>"""
WEB_XML = """<web-app><servlet><servlet-name>files</servlet-name>
<servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class></servlet>
<servlet-mapping><servlet-name>files</servlet-name><url-pattern>/</url-pattern></servlet-mapping></web-app>"""
LOGINS = ["/login;%2Fx", "/login;%5Cx", "/login;a=%2F..%2Fhealth", "/login;%2F..%2Fhealth", "/x/..;/login", "/;x/login",
          "/health/..;x/login", "/health/%2e%2e/login", "/x//../login", "/login%0A", "/%256cogin", "/login;%252Fx"]


@contextlib.contextmanager
def tomcat(folder, address):
    """Serves the files /login and /keyed."""
    root = programs.debian("tomcat", ["libtomcat10-java", "default-jre-headless"])
    java = next(root.glob("usr/lib/jvm/java-*/bin/java"), "java")  # The root lacks what this machine has.
    files = {"conf/server.xml": SERVER_XML.format(*address.split(":")), "conf/web.xml": WEB_XML,
             "webapps/ROOT/login": "upstream", "webapps/ROOT/keyed": "upstream"}
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    command = [java, "-XX:TieredStopAtLevel=1", "-cp", f"{root}/usr/share/java/*", f"-Dcatalina.base={folder}",
               "org.apache.catalina.startup.Tomcat"]
    with gateway.Gateway("Tomcat", address, command, folder) as server:
        server.wait_for(200)
        yield server


@contextlib.contextmanager
def wsgi():
    """Answers with the API key that it sees."""
    def application(environ, start_response):
        start_response("200 OK", [])
        return [b"upstream" + environ.get("HTTP_X_API_KEY", "").encode()]

    class Handler(wsgiref.simple_server.WSGIRequestHandler):
        def log_message(self, *_):
            pass

    with wsgiref.simple_server.make_server("127.0.0.1", 0, application, handler_class=Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield types.SimpleNamespace(address=f"127.0.0.1:{server.server_port}")
        server.shutdown()


def new_folder():
    return pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))


def new_region():
    region = unittest.enterModuleContext(gateway.RecipeRegion(recipes.BUILD, new_folder(), LIMITS, API,
                                                              deadline=gateway.cluster.COUNTING_DEADLINE))
    for node in region.nodes:
        gateway.edit(node, "memory: .*", "memory: {counters: 1000}")
    return region.start()


def setUpModule():
    """All proxies share the nodes and Tomcat, which take long to start."""
    Clients.folder, Clients.upstream = new_folder(), unittest.enterModuleContext(gateway.Upstream())
    Clients.region, Clients.flooded = new_region(), new_region()
    Clients.tomcat = unittest.enterModuleContext(tomcat(new_folder(), Clients.region.free_address()))
    gateway.ask(Clients.flooded.nodes[0].api, "/v1/auth/monthly", KNOWN_KEY)
    flood(Clients.flooded)


def flood(region):
    """Sends new keys until none finds room. The first refusal does not tell: nodes go on dropping standby copies."""
    def is_full():
        requests = [{"attributes": {"path": "/monthly", "api_key": f"made-up-{next(numbers)}"}} for _ in range(500)]
        admitted.append(sum("allowed" in answer for answer in region.nodes[0].ask("check_many", requests=requests)))
        return admitted[-1] == 0 and sum(admitted) > 0.85 * 1000 * len(region.nodes)

    numbers, admitted = itertools.count(), []
    gateway.cluster.until("no new key finds room", is_full)


class Clients(recipes.Fixtures):
    """A subclass has the `start` of its proxy's class in test_gateways.py."""

    @classmethod
    def setUpClass(cls):
        """setUpModule has done it."""

    def test_a_flood_of_keys_switches_no_limit_off(self):
        proxy, guesser = self.limiting(region=self.flooded), new_source()
        self.assertEqual(expect(proxy, 429, "/login", new_key(), source=new_source()).headers["Retry-After"], "5")
        expect(proxy, 200, "/monthly", KNOWN_KEY)
        gateway.spend(proxy, "/login", KNOWN_KEY, source=guesser)
        for _ in range(10):
            expect(proxy, 429, "/login", new_key(), source=guesser)

    def test_no_path_takes_a_spent_client_to_tomcats_login(self):
        self.upstream = self.tomcat
        expect(self.upstream, 200, "/login;%2Fx", method="POST")
        proxy, source = self.limiting(), new_source()
        gateway.spend(proxy, "/login", source=source, method="POST")
        for path in LOGINS:
            self.assertIn(proxy.ask(path, source=source, method="POST").status, (400, 429), path)

    def test_an_allow_rule_opens_no_other_path(self):
        proxy, key = self.limiting(), new_key()
        gateway.spend(proxy, "/keyed/a%2Fb", key)
        for path in ("/keyed/../health", "/keyed/a%2F..%2F..%2Fhealth", "/keyed/..;/health", "/keyed\\..\\health"):
            self.upstream.request_lines.clear()
            proxy.ask(path, key)
            self.assertFalse([line for line in self.upstream.request_lines if b"/keyed" in line], path)
        expect(proxy, 200, "/health", key)

    def test_no_spelling_takes_a_spent_key_to_a_wsgi_application(self):
        self.upstream = self.enterContext(wsgi())
        [(_, key)] = new_key()
        self.assertIn(key.encode(), gateway.ask(self.upstream.address, "/", [("X_Api_Key", key)]).body)
        proxy = self.limiting()
        gateway.spend(proxy, "/keyed", [("X-Api-Key", key)])
        for name in ("X_Api_Key", "x-api_key", "X.Api.Key"):
            for other in ([], new_key()):
                self.assertNotIn(key.encode(), proxy.ask("/keyed", [*other, (name, key)]).body, name)

    def test_a_leaky_bucket_denies_what_would_wait_too_long(self):
        proxy, key, began_at = self.limiting(), new_key(), time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(60) as pool:
            responses = list(pool.map(lambda _: proxy.ask("/smooth", key), range(60)))
        admitted = sum(response.status == 200 for response in responses)
        self.assertIn(admitted, range(RATE, 2 + int(RATE * (time.monotonic() - began_at))))
        self.assertEqual({(one.status, one.headers["Retry-After"]) for one in responses}, {(200, None), (429, "1")})
        peek = {"attributes": {"path": "/smooth", "api_key": key[0][1]}, "limits": ["beside"], "cost": 0}
        self.assertEqual(self.region.nodes[0].ask("check", **peek)["limits"][0]["remaining"], 1000 - admitted)

    def test_a_page_of_a_listed_origin_can_read_a_denial(self):
        headers = gateway.spend(self.limiting(), "/keyed", [*new_key(), ("Origin", ORIGIN)]).headers
        self.assertEqual(headers.get_all("Access-Control-Allow-Origin"), [ORIGIN])
        self.assertEqual(headers["Access-Control-Allow-Credentials"], "true")
        self.assertIn("Retry-After, RateLimit, RateLimit-Policy", headers["Access-Control-Expose-Headers"])


class Nginx(Clients, unittest.TestCase):
    RECIPE, MODULES, start = recipes.Nginx.RECIPE, recipes.Nginx.MODULES, recipes.Nginx.start


class NginxLua(Nginx):
    RECIPE, MODULES = recipes.NginxLua.RECIPE, recipes.NginxLua.MODULES


class Caddy(Clients, unittest.TestCase):
    program, start = recipes.Caddy.program, recipes.Caddy.start


class CaddyCurrent(Caddy):
    program = recipes.CaddyCurrent.program


class HAProxy(Clients, unittest.TestCase):
    MAXCONN, start = recipes.HAProxy.MAXCONN, recipes.HAProxy.start


class Traefik(Clients, unittest.TestCase):
    start = recipes.Traefik.start


if __name__ == "__main__":
    unittest.main()
