"""The manual's recipe for a JWT's claims, in real HAProxy before a real node.

    python3 test_jwt.py BUILD"""
import base64
import json
import re
import subprocess
import time
import unittest

import gateway
from gateway import cluster, expect
from test_gateways import BUILD, Fixtures

SECTION = (gateway.DOCS / "guides/gateways.md").read_text().partition("## Claims of a JWT")[2]
LINES, NODE_FILE, LIMITS = re.findall(r"```\w+\n(.*?)```", SECTION, re.DOTALL)[:3]


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


class Claims(Fixtures, unittest.TestCase):
    @classmethod
    def new_region(cls):
        return gateway.RecipeRegion(BUILD, cls.new_folder(), LIMITS, NODE_FILE, size=1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for command in "genrsa -out issuer.key", "genrsa -out other.key", "rsa -in issuer.key -pubout -out issuer.pem":
            subprocess.run(["openssl", *command.split()], cwd=cls.folder, check=True, capture_output=True)

    def start(self, site):
        recipe = site.copy("haproxy.cfg")
        lines = LINES.replace("/etc/headroom", str(self.folder)).replace("127.0.0.1:7413", site.names["127.0.0.1:7413"])
        recipe.write_text(re.sub(r" *http-request lua\.headroom .*\n", lambda _: lines, recipe.read_text()))
        return site.run(site.root / "usr/sbin/haproxy", "-db", "-f", recipe)

    def setUp(self):
        def is_limiting():
            try:
                return self.proxy.ask("/", self.token(sub="closed", rpm=0)).status == 429
            except ConnectionError:
                return False

        self.proxy = self.enterContext(self.launch(self.region, {}))
        cluster.until("HAProxy has found the node", is_limiting)

    def token(self, key="issuer.key", alg="RS256", **claims):
        claims = {"iss": "https://login.example", "aud": "shop-api", "exp": int(time.time()) + 3600, **claims}
        parts = {"alg": alg}, {name: value for name, value in claims.items() if value is not None}
        signed = b".".join(encoded(json.dumps(part).encode()) for part in parts)
        signature = subprocess.run(["openssl", "dgst", "-sha256", "-sign", self.folder / key], input=signed, check=True,
                                   capture_output=True).stdout
        return [("Authorization", b"Bearer " + signed + b"." + (b"" if alg == "none" else encoded(signature)))]

    def policy(self, headers):
        return expect(self.proxy, 200, "/", headers).headers["RateLimit-Policy"]

    def test_all_tokens_of_a_user_share_the_amount_of_the_claim(self):
        tokens = [self.token(sub="ann", rpm=1, jti=number) for number in range(2)]
        self.assertEqual(self.policy(tokens[0]), '"per-user";q=1;w=60')
        expect(self.proxy, 429, "/", tokens[1])
        expect(self.proxy, 429, "/", [*tokens[1], ("X-User", "other"), ("X-Rpm", "1000")])

    def test_without_the_claim_a_client_cannot_choose_its_amount(self):
        token = self.token(sub="bob")
        self.assertEqual(self.policy([*token, ("X-Rpm", "1000")]), '"per-user";q=60;w=60')
        expect(self.proxy, 400, "/", [*token, ("X_Rpm", "1000")])

    def test_a_token_that_is_not_valid_is_refused(self):
        changes = [{"key": "other.key"}, {"alg": "none"}, {"exp": int(time.time()) - 1}, {"exp": None},
                   {"iss": "https://other.example"}, {"aud": "other"}, {"sub": None}, {"sub": ""}]
        for headers in [], [("Authorization", "Bearer x")], *(self.token(**{"sub": "eve", **one}) for one in changes):
            expect(self.proxy, 401, "/", headers)


if __name__ == "__main__":
    unittest.main()
