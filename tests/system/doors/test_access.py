"""Every method, door and role; and what a reload of the tokens does."""
import hashlib
import pathlib
import re
import shutil

import door_clients as doors
from door_clients import CHECK, TOKENS, case
import credentials
import fixtures

ROLES = {
    "check": "check check_many throttle release renew refund charge reset report",
    "read": "limits.list limits.get members status hot_keys incidents usage explain overrides.get overrides.list",
    "admin": "limits.put limits.delete members.forget regions.remove regions.recover "
             "chaos.clock signals.set lists.add lists.remove "
             "limits.put_many limits.revert limits.diff reload audit.search overrides.set overrides.set_many "
             "overrides.delete",
}
METHODS = {method: role for role, methods in ROLES.items() for method in methods.split()}
RPC_ONLY = {"backup.begin": "admin", "restore.begin": "admin", "backup.step": "admin", "placement": "check"}
METHODS |= RPC_ONLY
CALLERS = {"nobody": None, "stranger": "hr_unknown", **TOKENS}
NEW_LIMIT = {"name": "new", "key": ["user"], "rate": "1/day"}


def expected(caller, role):
    return "who" if caller not in TOKENS else "in" if caller in (role, "admin") else "forbidden"


def of_rpc(code):
    return {"UNAUTHENTICATED": "who", "PERMISSION_DENIED": "forbidden"}.get(code, "in")


def of_http(response):
    assert response.status < 500, response.text
    return {401: "who", 403: "forbidden"}.get(response.status, "in")


def of_redis(reply):
    word = reply.split()[0] if isinstance(reply, str) else ""
    assert word != "-ERR", reply
    return {"-NOAUTH": "who", "-NOPERM": "forbidden"}.get(word, "in")


def own_tokens(node):
    """Gives the node a copy of the tokens file, which a test may change."""
    fixtures.edit(node, credentials.TOKENS_FILE, "tokens")
    return pathlib.Path(shutil.copy(credentials.TOKENS_FILE, node.cluster.folder))


def digest(token):
    return hashlib.sha256(token.encode()).hexdigest()


class Access(doors.Case):
    def test_the_table_has_every_method(self):
        header = (doors.TESTS.parent / "rpc" / "api" / "method.h").read_text()
        self.assertEqual(set(re.findall(r'X\(\w+, "([\w.]+)", \w+,', header)), {*METHODS, "peer", "auth"})

    def outcomes(self, node, token):
        """Yields what was tried, the role that it needs, and what came of it. Roles are checked before params."""
        rpc, redis = self.closing(doors.Rpc(node, token=None)), self.closing(doors.Redis(node, token))
        api, operator = (self.closing(doors.Http(node, door, token)) for door in ("api", "http"))
        grpc, proxy = self.closing(doors.Grpc(node, token)), self.closing(doors.Http(node, token=None))
        if token:
            rpc.code("auth", token=token)
        for method, role in METHODS.items():
            yield f"rpc {method}", role, of_rpc(rpc.code(method))
            if method not in RPC_ONLY:
                yield f"api {method}", role, of_http(api.ask(f"/v1/{method}", {}))
        for path in ("/v1/auth", "/v1/auth403"):
            yield path, "check", of_http(proxy.ask(path, **({"X-Headroom-Token": token} if token else {})))
        outcome = {"X-Headroom-Status": "200", **({"X-Headroom-Token": token} if token else {})}
        yield "/v1/outcome", "check", of_http(proxy.ask("/v1/outcome", {}, **outcome))
        yield "/json", "check", of_http(api.ask("/json", doors.ENVOY_REQUEST))
        yield "/metrics", "read", of_http(operator.ask("/metrics"))
        yield "grpc", "check", {0: "in", 16: "who", 7: "forbidden"}[grpc.status()]
        for words in ("CL.THROTTLE k 9 1 60", "CL.THROTTLE k 9 1 60 0", "CL.THROTTLE k 9 1 60 -1", "DEL k",
                      "HR.CHECK 1 user ann"):
            yield words, "check", of_redis(redis.ask(*words.split()))

    def test_every_method_door_and_role(self):
        node = self.node(more="chaos: true\nlog: {level: debug}")
        for caller, token in CALLERS.items():
            for what, role, outcome in self.outcomes(node, token):
                self.assertEqual(outcome, expected(caller, role), f"{what} by {caller}")
        node.stop()
        self.assertNotIn("hr_", node.read_log())

    def test_without_tokens_only_the_rpc_has_admin_methods(self):
        node = self.node(more="chaos: true", omit=["auth"])
        for token in (None, "hr_unknown"):
            for what, role, outcome in self.outcomes(node, token):
                self.assertEqual(outcome, "forbidden" if role == "admin" and what.startswith("api") else "in", what)
        self.assertIn("proto", self.closing(doors.Redis(node)).ask("HELLO", "2", "AUTH", "default", "old"))

    def test_probes_need_no_token(self):
        node = self.node()
        for door, path in (("http", "/livez"), ("http", "/readyz"), ("api", "/healthcheck")):
            self.assertEqual(self.closing(doors.Http(node, door, token=None)).ask(path).status, 200)
        self.assertEqual(self.closing(doors.Grpc(node, token=None)).call("/grpc.health.v1.Health/Check", b"").status, 0)

    def test_a_token_holds_for_one_http_request(self):
        api = self.closing(doors.Http(self.node(), token=None))
        bearer = {"Authorization": f"Bearer {TOKENS['admin']}"}
        self.assertEqual(api.ask("/v1/check", CHECK, **bearer).status, 200)
        self.assertEqual(api.ask("/v1/check", CHECK).status, 401)
        self.assertEqual(api.ask("/v1/auth", **bearer).status, 401)

    def test_notifications_and_pipelined_checks_are_checked_too(self):
        node = self.node()
        client = self.closing(doors.Rpc(node, token=None))
        checks = [("check", CHECK)] * 40
        self.assertTrue(node.ask("check", **CHECK)["allowed"])
        client.notify("check", **CHECK)
        login, bad_login = ("auth", {"token": TOKENS["check"]}), ("auth", {"token": "no"})
        answers = client.ask_all([*checks, login, *checks, bad_login, *checks])
        self.assertEqual(answers[40], {"name": "applications", "role": "check"})
        self.assertEqual([isinstance(answer, dict) for answer in answers], [False] * 40 + [True] * 41 + [False] * 41)
        self.assertEqual(doors.metric(node, doors.ALLOWED), 41)
        client.notify("auth", token=TOKENS["read"])
        client.notify("limits.put", **NEW_LIMIT)
        self.assertEqual(client.code("limits.get", name="new"), "NOT_FOUND")
        client.notify("auth", token=TOKENS["admin"])
        client.notify("limits.put", **NEW_LIMIT)
        self.assertEqual(client.code("limits.get", name="new"), "OK")

    def test_a_reload_revokes_open_connections_and_a_bad_file_changes_nothing(self):
        node, = self.nodes()
        tokens = own_tokens(node)
        renewed = tokens.read_text().replace(digest(TOKENS["check"]), digest("hr_next"))
        node.start()
        clients = [self.closing(doors.Rpc(node, TOKENS["check"])) for _ in range(8)]
        redis = self.closing(doors.Redis(node, TOKENS["check"]))
        self.assertTrue(all(client.works() for client in (*clients, redis)))
        tokens.write_text("check edge hr_pasted\n")
        doors.reload(node, "event=files_refused section=auth")
        self.assertTrue(all(client.works() for client in (*clients, redis)))
        self.assertEqual(doors.metric(node, "headroom_files_last_reload_successful"), 0)
        tokens.write_text(renewed)
        doors.reload(node, "event=files_reloaded section=auth")
        self.assertEqual({client.code("check", **CHECK) for client in clients}, {"UNAUTHENTICATED"})
        self.assertEqual(of_redis(redis.ask("DEL", "k")), "who")
        self.assertTrue(all(doors.works(node, door, token="hr_next") for door in doors.DOORS))
        self.assertEqual(doors.metric(node, "headroom_files_last_reload_successful"), 1)
        self.assertNotIn("hr_", node.read_log())

    def test_a_node_does_not_start_without_its_tokens(self):
        node, = self.nodes()
        own_tokens(node).unlink()
        self.assertIn("/tokens)", doors.failed_start(node))


if __name__ == "__main__":
    case.main()
