"""The recipes for Istio and Envoy Gateway: their filters in a real Envoy, before a real upstream and real nodes.

    python3 test_ext_authz.py BUILD [Istio|EnvoyGateway[.TEST]...]"""
import re
import unittest

import ext_authz
import gateway
import test_gateways as recipes
from gateway import cluster, expect, new_key
from test_gateways import BUILD, Recipe

ONE_KEY = re.search(r"```yaml\nrules:\n(  - \{name: one-key.*?)```", (gateway.RECIPES / "README.md").read_text(),
                    re.DOTALL)[1]


class Filter(recipes.Fixtures):
    """A subclass has translate(site), and in WITH_TOKEN the change that its recipe offers for a token."""
    CLOSED = {"failOpen: true": "failOpen: false"}

    test_limit = Recipe.test_limit
    test_cors = Recipe.test_a_page_of_another_origin_can_read_a_denial
    test_broken_bodies_are_no_outage = Recipe.test_broken_bodies_are_no_outage
    test_odd_heads_are_no_outage = Recipe.test_odd_heads_are_no_outage
    test_slow_bodies_are_no_outage = Recipe.test_slow_bodies_are_no_outage
    test_failing_application_is_no_outage = Recipe.test_failing_application_is_no_outage
    test_a_503_of_every_node_is_an_outage = Recipe.test_a_503_of_every_node_is_an_outage
    test_it_is_an_outage_when_all_nodes_hang = Recipe.test_it_is_an_outage_when_all_nodes_hang
    test_a_request_that_cannot_be_checked_gets_400 = Recipe.test_a_request_that_cannot_be_checked_gets_400
    test_missing_token = Recipe.test_missing_token

    @classmethod
    def setUpClass(cls):
        # Envoy itself refuses a request whose Connection header names X-Forwarded-For.
        gateway.FORGERIES = [headers for headers in gateway.FORGERIES if headers[0][0] != "Connection"]
        super().setUpClass()

    @classmethod
    def new_region(cls):
        return gateway.RecipeRegion(BUILD, cls.new_folder(), recipes.LIMITS + ONE_KEY, recipes.API,
                                    deadline=cluster.COUNTING_DEADLINE)

    def start(self, site):
        return ext_authz.start(site, self.translate)

    def test_evasion(self):
        gateway.check_evasion(self.limiting())

    def test_a_second_key_gives_no_new_counter(self):
        proxy, key = self.limiting(), new_key()
        gateway.spend(proxy, "/keyed", key)
        for headers in (key + new_key(), new_key() + key, key + key, [("X-Api-Key", ""), *key],
                        [("X_Api_Key", key[0][1])], [("X_Api_Key", key[0][1]), *new_key()]):
            self.assertIn(proxy.ask("/keyed", headers).status, (400, 403, 429), headers)

    def test_headers(self):
        proxy = self.limiting()
        admitted = expect(proxy, 200, "/keyed", new_key()).headers
        self.assertEqual(admitted.get_all("RateLimit-Policy"), self.ADMITTED_POLICY)
        denied = gateway.spend(proxy, "/keyed", new_key()).headers
        self.assertEqual(denied["RateLimit"], f'"per-key";r=0;t={denied["Retry-After"]}')
        self.assertEqual(denied.get_all("Content-Type"), ["application/problem+json"])
        expect(proxy, 403, "/closed", method="POST", body=b"data")
        expect(proxy, 200, "/closed")

    def test_token(self):
        with gateway.node_with_auth(BUILD, self.new_folder() / "auth") as region:
            proxy = self.limiting(self.WITH_TOKEN | {"TOKEN": gateway.TOKEN}, region)
            gateway.spend(proxy, "/keyed", [*new_key(), ("X-Headroom-Token", "wrong")])

    def test_without_nodes_it_fails_as_told(self):
        with gateway.RecipeRegion(BUILD, self.new_folder(), size=1) as region:
            region.start()
            proxy, closed = self.limiting({}, region), self.limiting(self.CLOSED, region)
            region.nodes[0].kill()
            expect(proxy, 200, "/keyed", new_key())
            expect(closed, 503, "/keyed", new_key())


class Istio(Filter, unittest.TestCase):
    translate = staticmethod(ext_authz.istio)
    ADMITTED_POLICY = ['"per-key";q=5;w=3600']
    WITH_TOKEN = {"# includeAdditional": "includeAdditional"}


class EnvoyGateway(Filter, unittest.TestCase):
    translate = staticmethod(ext_authz.envoy_gateway)
    ADMITTED_POLICY = None
    WITH_TOKEN = {f"# {line}": line for line in ("---", "apiVersion", "kind", "metadata", "spec", "  ")}

    spent_key, ask_at_once = Recipe.spent_key, Recipe.ask_at_once
    test_another_node_decides_after_a_503 = Recipe.test_another_node_decides_after_a_503
    test_rolling_restart_then_crashes = Recipe.test_rolling_restart_then_crashes

    def test_another_node_decides_when_one_hangs(self):
        hanging = self.enterContext(gateway.RecipeRegion(BUILD, self.new_folder(), size=1)).start().nodes[0]
        proxy, spent = self.limiting({"10.0.0.2:7403": hanging.api}), self.spent_key()
        hanging.pause()
        for _ in range(3):
            expect(proxy, 429, "/keyed", spent)


if __name__ == "__main__":
    unittest.main()
