"""api.refusals through each recipe of deploy/gateways/, as it is now and as 0.3.0 had it, in the real proxies.

    python3 test_refusals.py BUILD [CLASS[.TEST]...]"""
import contextlib
import json
import pathlib
import tempfile
import unittest
import unittest.mock

import ext_authz
import gateway
import programs
import test_gateways as recipes
from envoy_sites import NATIVE, Sites
from gateway import expect, new_key

RELEASE = "8bbea850"  # 0.3.0
ROOT = gateway.HERE.parent.parent
JSON_TYPE = "application/json"
CREDITS = '{"error": {"code": "no_credits", "message": "Buy 500 for 5 € or $5, 100% $uri {path} %REQ(x)% \\"now\\""}}'
LINES = "Slow\r\ndown.\n"

# The longest head that a denial can have: eight limits with the longest names and amounts, and the longest of the rest.
LONG_NAMES = [f"{number}".ljust(64, "n") for number in range(8)]
LONG_ORIGIN = "https://".ljust(127, "o")
LONG_TYPE, LONG_BODY = "text/plain; a=".ljust(100, "t"), "b" * 1024

REFUSALS = {"credits": {"status": 402, "content_type": JSON_TYPE, "body": CREDITS},
            "hourly": {"status": 429, "content_type": "text/plain; charset=utf-8", "body": LINES},
            "banned": {"status": 403, "content_type": JSON_TYPE, "body": '{"error": "banned"}'},
            "unpaid": {"status": 402},
            LONG_NAMES[0]: {"status": 402, "content_type": LONG_TYPE, "body": LONG_BODY}}
API = {"refusals": REFUSALS, "x_ratelimit_headers": True, "cors_origins": [LONG_ORIGIN]}
LIMITS = gateway.LIMITS + """\
  - {name: credits, key: [api_key], quota: 1/lifetime, when: {path: "/credits*"}}
  - {name: hourly, key: [api_key], algorithm: sliding_log, rate: 1/h, when: {path: /hourly}}
""" + "".join(f"""\
  - {{name: {name}, key: [api_key], algorithm: fixed_window, rate: {9 * 10 ** 11 if index else 1}/366d,
     when: {{path: /long}}}}
""" for index, name in enumerate(LONG_NAMES)) + """\
rules:
  - {name: banned, when: {path: /banned}, action: deny}
  - {name: unpaid, when: {path: /unpaid}, action: deny}
"""


def new_region(folder):
    more = f"api: {json.dumps(API, ensure_ascii=False)}\n{NATIVE}"
    return gateway.RecipeRegion(recipes.BUILD, folder, LIMITS, more, size=1)


def deny(proxy, status, path, headers=(), **options):
    """The second request of a new key."""
    headers = [*new_key(), *headers]
    expect(proxy, 200, path, headers)
    return expect(proxy, status, path, headers, **options)


class Checks:
    """A subclass has proxies(), which starts one for each of its recipes."""
    HAS_RATELIMIT = True
    LINES = LINES  # as the client gets them

    def assert_answer(self, response, content_type, body):
        self.assertEqual((response.headers.get_all("Content-Type"), response.body.decode()), ([content_type], body))
        self.assertEqual([name for name in response.headers if name.lower().startswith("x-headroom")], [])

    def check_answers(self, proxy):
        for path, options in (("/credits", {}), ("/credits/a.html?b=c", {"method": "POST", "body": b"data"})):
            denial = deny(proxy, 402, path, **options)
            self.assert_answer(denial, JSON_TYPE, CREDITS)
            self.assertNotIn("Retry-After", denial.headers)
            if self.HAS_RATELIMIT:
                self.assertEqual(denial.headers["RateLimit"], '"credits";r=0')
        denial = deny(proxy, 429, "/hourly")
        self.assert_answer(denial, REFUSALS["hourly"]["content_type"], self.LINES)
        self.assertGreater(int(denial.headers["Retry-After"]), 3000)
        self.assert_answer(expect(proxy, 403, "/banned"), JSON_TYPE, REFUSALS["banned"]["body"])
        self.assert_answer(deny(proxy, 402, "/long", [("Origin", LONG_ORIGIN)]), LONG_TYPE, LONG_BODY)
        self.assertLessEqual(len(expect(proxy, 402, "/unpaid").headers.get_all("Content-Type", [])), 1)

    def check_head(self, proxy):
        """The response ends with its head, and claims no other length than that of the body."""
        key = new_key()
        expect(proxy, 200, "/credits", key)
        rest = b"X-Api-Key: %s\r\nConnection: close\r\n\r\n" % key[0][1].encode()
        with gateway.connect(proxy, "127.0.0.1") as connection:
            connection.sendall(gateway.raw_request(b"/credits", rest, b"HEAD"))
            self.assertRegex(connection.makefile("rb").read(), rb"\AHTTP/1.1 402 (.+\n)+\r\n\Z")
        length = expect(proxy, 402, "/credits", key, method="HEAD").headers["Content-Length"]
        self.assertIn(length, (None, str(len(CREDITS.encode()))))

    def test_the_client_gets_the_apis_answer(self):
        for proxy in self.proxies():
            with self.subTest(proxy.name):
                self.check_answers(proxy)
                self.assertNotEqual(expect(proxy, 200, "/credits", new_key()).headers["Content-Type"], JSON_TYPE)
                gateway.check_limit(proxy)
                self.check_head(proxy)


class Released:
    """For the recipes that 0.3.0 had."""
    RELEASED_STATUS, RELEASED_HAS_BODY = 402, True  # what that recipe makes of a 402

    def test_the_released_recipe_lets_nothing_pass(self):
        tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        programs.run(["git", "-c", f"safe.directory={ROOT}", "archive", "--output", tree / "tar", RELEASE,
                      "deploy/gateways", "tests/interop/kong.conf"], cwd=ROOT)
        programs.run(["tar", "-x", "-f", "tar"], cwd=tree)
        self.enterContext(unittest.mock.patch.object(gateway, "RECIPES", tree / "deploy/gateways"))
        for proxy in self.proxies():
            with self.subTest(proxy.name):
                denial = deny(proxy, self.RELEASED_STATUS, "/credits")
                self.assertEqual(denial.body.decode() == CREDITS, self.RELEASED_HAS_BODY)
                deny(proxy, self.RELEASED_STATUS, "/long", [("Origin", LONG_ORIGIN)])
                deny(proxy, 429, "/hourly")
                expect(proxy, self.RELEASED_STATUS, "/unpaid")


class ForwardAuth(Checks, recipes.Fixtures):
    @classmethod
    def new_region(cls):
        return new_region(cls.new_folder())

    def proxies(self):
        return [self.limiting()]


class Nginx(ForwardAuth, Released, unittest.TestCase):
    RECIPE, MODULES, start = recipes.Nginx.RECIPE, (), recipes.Nginx.start
    LINES = "Slow  down."
    RELEASED_STATUS, RELEASED_HAS_BODY = 403, False

    def test_the_types_of_the_http_block_do_not_apply(self):
        types = "types { text/html html; } default_type application/octet-stream; charset utf-8; gzip on;"
        self.check_answers(self.limiting(recipes.before("# Headroom behind", types)))


class NginxLua(ForwardAuth, Released, unittest.TestCase):
    RECIPE, MODULES, start = recipes.NginxLua.RECIPE, recipes.LuaModule.MODULES, recipes.Nginx.start


class Kong(ForwardAuth, Released, unittest.TestCase):
    RECIPE, MODULES, start = recipes.Kong.RECIPE, recipes.LuaModule.MODULES, recipes.Nginx.start


class Caddy(ForwardAuth, Released, unittest.TestCase):
    program, start = recipes.Caddy.program, recipes.Caddy.start


class CaddyCurrent(Caddy):
    program = recipes.CaddyCurrent.program


class HAProxy(ForwardAuth, Released, unittest.TestCase):
    MAXCONN, start = recipes.HAProxy.MAXCONN, recipes.HAProxy.start


class Traefik(ForwardAuth, Released, unittest.TestCase):
    start = recipes.Traefik.start


class Istio(ForwardAuth, unittest.TestCase):
    def start(self, site):
        return ext_authz.start(site, ext_authz.istio)


class EnvoyGateway(ForwardAuth, unittest.TestCase):
    def start(self, site):
        return ext_authz.start(site, ext_authz.envoy_gateway)


class Envoy(Checks, Released, unittest.TestCase):
    HAS_RATELIMIT = False
    RELEASED_STATUS = 429

    def proxies(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        program = programs.pypi("envoy", gateway.HERE / "envoy.txt") / "envoy"
        region = self.enterContext(new_region(folder)).start()
        sites = Sites(program, folder, self.enterContext(gateway.Upstream()), self.enterContext(contextlib.ExitStack()))
        return sites.start_each(region, region.nodes)


if __name__ == "__main__":
    unittest.main()
