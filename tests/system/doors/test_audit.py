"""The decision log of real nodes, and `headroom audit`: every route and door, rotation, a full disk, an overflow."""
import collections
import contextlib
import gzip
import json
import os
import pathlib
import socket
import ssl
import subprocess

from door_clients import TOKENS, Case, Grpc, Http, Redis, Rpc, case, cluster, connect, grpc_wire, reload, works
import credentials
import fixtures
from background import background

LIMITS = """
attributes:
  email: {fold_case: true, trim: true}
  ip: {type: ip, v4_prefix: 24}
lists:
  banned: {values: [mallory]}
signals:
  load: {gauge: true, ttl: 1h}
rules:
  - {name: no-entry, when: {guest: {in: banned}}, action: deny, audit: true}
  - {name: staff, when: {staff: "yes"}, action: allow, audit: true}
  - {name: payments, when: {route: pay}, action: require_limit, audit: true}
limits:
  - {name: per-key, key: [api_key], rate: 3 per 360d, audit: true}
  - {name: per-org, key: [org], rate: 1M per 360d}
  - {name: per-email, key: [email], rate: 1 per 360d}
  - {name: per-ip, key: [ip], rate: 1 per 360d, when: {route: login}}
  - {name: trial, key: [tester], rate: 1 per 360d, mode: shadow}
  - {name: kept, key: [account], quota: 1000/year, durability: reserved, audit: true}
"""
BUCKETS = case.limits_file("name: a, key: [a], rate: 2 per 360d", "name: b, key: [b], rate: 1M per 360d")
AUDITED = case.limits_file("name: all, key: [user], rate: 1M per 360d, audit: true")
ENVOY = "domain: d\ndescriptors: [{key: user, rate_limit: {unit: day, requests_per_unit: 1}}]"
ONLY_AUDITED = "audit: {admitted: 0%, denied: 0%}"


def run_audit(*words, token=TOKENS["admin"]):
    program = os.path.join(case.OPTIONS.build, "headroom")
    return subprocess.run([program, "audit", *map(str, words)], capture_output=True, text=True, check=False,
                          timeout=120, env={**os.environ, "HEADROOM_TOKEN": token})


def at(node):
    return "--node", node.address, "--tls-ca", credentials.ca(), "--timeout", "60s"


def entries(*words, event="decision"):
    done = run_audit("--json", *words)
    assert done.returncode == 0, done
    return [entry for entry in map(json.loads, done.stdout.splitlines()) if entry["event"] == event]


def checks(count, **attributes):
    return [{"attributes": attributes}] * count


class AuditCase(Case):
    def start(self, size=1, **options):
        nodes = self.nodes(size, **options)
        cluster.start_all(nodes)
        if size > 1:
            nodes[0].cluster.settle()
        return nodes


class Decisions(AuditCase):
    def test_audited_limits_and_rules_are_complete_in_a_region(self):
        nodes = self.start(3, limits=LIMITS, more=ONLY_AUDITED, deadline=cluster.COUNTING_DEADLINE)
        clients = [self.closing(node.client()) for node in nodes]
        expected = collections.Counter()
        for number in range(40):
            key, org = {"api_key": f"k{number}"}, {"org": f"o{number}"}
            for attributes in (key, {**key, **org}, {"account": number}, {"guest": "mallory"}, {"staff": "yes"},
                               {"route": "pay", **org}):
                for form in ({}, {"detail": False}, {"id": f"{number} {attributes}"}):
                    client = self.dice.choice(clients)
                    answer = client.ask("check", attributes=attributes, **form)
                    expected[answer["allowed"], answer["decided_by"]] += 1
                client.ask("check", attributes=attributes, **form)  # repeats the answer
                self.dice.choice(clients).ask("check", attributes=attributes, peek=True)
                for answer in self.dice.choice(clients).ask("check_many", requests=checks(2, **attributes)):
                    expected[answer["allowed"], answer["decided_by"]] += 1
            self.dice.choice(clients).ask("check", attributes=org)  # not audited
        found = entries(*at(nodes[1]), "--since", "1h")
        self.assertEqual(collections.Counter((one["allowed"], one.get("decided_by")) for one in found), expected)
        self.assertEqual({one["node"] for one in found}, {node.name for node in nodes})
        self.assertEqual(len({one["policy_version"] for one in found}), 1)
        self.assertEqual(found, sorted(found, key=lambda one: one["ts"]))

        own = entries(*at(nodes[2]), "api_key=k7", "--since", "1h")
        self.assertCountEqual([one["limits"][0]["remaining"] for one in own if one["allowed"]], [2, 1, 0])
        self.assertCountEqual([one["reason"] for one in own], ["within_limits"] * 3 + ["limit"] * 7)
        self.assertTrue(all(one["limits"][0]["reset_after_ms"] > 10**9 for one in own), own)
        self.assertEqual(entries(*at(nodes[2]), "api_key=k7", "--denied", "--last", 2), own[-2:])
        self.assertEqual(entries(*at(nodes[0]), "api_key=k7", "--admitted"), [one for one in own if one["allowed"]])
        self.assertEqual(len(entries(*at(nodes[0]), "api_key=k7", "org=o7")), 5)
        self.assertEqual(entries(*at(nodes[0]), "org=k7") + entries(*at(nodes[0]), "--until", "1h"), [])
        self.assertRegex(run_audit(*at(nodes[0]), "api_key=k7", "org=o7", "--last", 1).stdout,
                         r"Z  n\d  denied by limit per-key, retry after 1\d\dd.*\n    api_key=k7 org=o7.*\n"
                         r"    per-key: 0 of 3 left, resets in 3\d\dd.* \(denies\)\n    per-org: ")
        refused = run_audit(*at(nodes[0]), token=TOKENS["read"])
        self.assertEqual((refused.returncode, refused.stdout), (2, ""))
        self.assertIn("PERMISSION_DENIED", refused.stderr)

    def test_a_dead_node_is_named_and_the_fallback_is_logged(self):
        nodes = self.start(3, workers=1, limits=AUDITED)
        client = self.closing(nodes[0].client())
        nodes[2].kill()
        answers = client.ask("check_many", requests=[{"attributes": {"user": number}} for number in range(60)])
        self.assertEqual({"degraded" in answer for answer in answers if answer.get("allowed")}, {True, False})
        done = run_audit(*at(nodes[0]), "--json")
        self.assertEqual(done.returncode, 3)
        self.assertIn("the entries of node n3 are missing", done.stderr)
        found = [one for one in map(json.loads, done.stdout.splitlines()) if one["event"] == "decision"]
        self.assertGreaterEqual(len(found), sum("allowed" in answer for answer in answers))
        self.assertEqual(sum("degraded" in one for one in found), sum("degraded" in answer for answer in answers))

    def test_shortcuts_are_sampled_with_their_counter_values(self):
        for size, workers in (1, 1), (1, 2), (2, 2):
            node = self.start(size, workers=workers, limits=BUCKETS, more="audit: {admitted: 100%, denied: 100%}",
                              deadline=cluster.COUNTING_DEADLINE)[0]
            client = self.closing(node.client())
            for number in range(30):
                for attributes in ({"a": f"alone{number}"}, {"a": number, "b": number}):
                    for _ in range(3):
                        self.assertNotIn("limits", client.ask("check", attributes=attributes, detail=False))
            seen = collections.Counter((one["allowed"], *(row["remaining"] for row in one["limits"]))
                                       for one in entries(*at(node)))
            expected = [(True, 1), (True, 0), (False, 0), (True, 1, 999999), (True, 0, 999998), (False, 0, 999998)]
            self.assertEqual(seen, dict.fromkeys(expected, 30), (size, workers))

    def test_admissions_and_denials_have_rates_of_their_own(self):
        node = self.start(limits=BUCKETS, more="audit: {admitted: 10%, denied: 50%}")[0]
        client = self.closing(node.client())
        for number in range(4):
            client.ask_all([("check", {"attributes": {name: number}, "detail": False}) for name in "ab" * 1000])
        seen = collections.Counter((one["allowed"], one["sample_rate"]) for one in entries(*at(node)))
        self.assertEqual(set(seen), {(True, 0.1), (False, 0.5)})
        self.assertAlmostEqual(seen[True, 0.1], 400, delta=7 * 19)  # seven standard deviations
        self.assertAlmostEqual(seen[False, 0.5], 2000, delta=7 * 32)

    def test_by_default_denials_are_found_however_the_customer_is_spelled(self):
        node = self.start(limits=LIMITS, more="safe_attributes: [route]")[0]
        client, route = self.closing(node.client()), 'a"b\\c\n\x9b<é>'
        for attributes in ({"email": " Ann@Example.COM", "route": route}, {"tester": "t"},
                           {"ip": "[::ffff:192.0.2.7]:80", "route": "login"}):
            client.ask("check_many", requests=checks(2, **attributes))
        for _ in range(2):
            client.ask("throttle", key="t1", rate="1 per 360d")
        for source in at(node), ("--config", node.file):
            for asked in "email=ANN@example.com ", "ip=192.0.2.7", f"route={route}", "key=t1":
                self.assertEqual([one["allowed"] for one in entries(*source, asked)], [False], asked)
        self.assertEqual(entries(*at(node), "email=ann@example.com")[0]["attributes"]["route"], route)
        self.assertIn("route=a\"b\\c?", run_audit(*at(node), "email=ann@example.com").stdout)
        self.assertRegex(run_audit(*at(node), "tester=t", "--denied").stdout,
                         r"allowed, but a shadow limit would deny .*\n.*\n    trial: 0 of 1 left")
        client.ask("check", attributes={"guest": "mallory"})
        self.assertIn("denied by rule no-entry, waiting does not help", run_audit(*at(node), "guest=mallory").stdout)
        self.assertIn("no entries", run_audit(*at(node), "email=bob@example.com").stdout)
        self.assertIn("since must be a duration", run_audit(*at(node), "--since", "yesterday").stderr)

    def test_one_noisy_key_hides_nobodys_first_denials(self):
        limits = BUCKETS + "rules: [{name: no-entry, when: {guest: \"bad*\"}, action: deny}]\n"
        nodes = self.start(3, limits=limits, deadline=cluster.COUNTING_DEADLINE)
        client = self.closing(nodes[0].client())
        for number in range(20):
            client.ask("check_many", requests=checks(1000, a="noisy"))
            client.ask("check_many", requests=checks(1000, guest="bad noisy"))
            for attributes in {"a": f"quiet{number}"}, {"a": f"both{number}", "b": number}, {"guest": f"bad{number}"}:
                for _ in range(3):
                    client.ask("check", attributes=attributes, detail=False)
        for number in range(20):
            for term, count in (f"a=quiet{number}", 1), (f"a=both{number}", 1), (f"guest=bad{number}", 3):
                self.assertEqual([one["sample_rate"] for one in entries(*at(nodes[1]), term)], [1] * count, term)
        self.assertLess(len(entries(*at(nodes[1]), "a=noisy")), 10_000)

    def test_one_address_is_enough_when_the_certificate_names_a_service(self):
        nodes = self.nodes(3, limits=AUDITED, deadline=cluster.COUNTING_DEADLINE)
        own, service = (cluster.flow(credentials.identity(host)) for host in (nodes[0].host, "127.0.0.1"))
        any_name = ssl.create_default_context(cafile=credentials.ca())
        any_name.check_hostname = False
        for node in nodes[1:]:
            fixtures.edit(node, f"rpc: {own}", f"rpc: {service}")  # names headroom.internal, but not the node's address
            node.tls_context = lambda _: any_name
        nodes[0].cluster.start()
        for _ in range(3):  # more than one message holds
            nodes[0].ask("check_many", requests=[{"attributes": {"user": number}} for number in range(1000)])
        found = entries(*at(nodes[0]))
        self.assertEqual((len(found), {one["node"] for one in found}), (3000, {"n1", "n2", "n3"}))
        self.assertEqual(self.closing(Rpc(nodes[0])).code("audit.search", node="n4"), "NOT_FOUND")

    def test_refused_tokens_are_logged_at_a_bounded_rate(self):
        node = self.start(workers=1)[0]
        for _ in range(20):
            for door in "rpc", "api", "grpc", "redis":
                for token in None, "hr_wrong_0123456789", TOKENS["read"]:
                    self.assertFalse(works(node, door, token=token))
        lines = [line for line in node.read_log().splitlines() if "event=token_refused" in line]
        self.assertEqual(len(lines), 4 * 3, lines)
        self.assertEqual(sum("lacks the role" in line and "token=monitoring" in line for line in lines), 4)
        self.assertTrue(all(" from=127." in line and "hr_" not in line for line in lines), lines)

    def test_an_envoy_customer_is_found_by_a_descriptor_entry(self):
        node = self.nodes(more="envoy: {config: envoy}")[0]
        folder = pathlib.Path(node.cluster.folder, "envoy")
        folder.mkdir()
        (folder / "d.yaml").write_text(ENVOY)
        request = {"domain": "d", "hitsAddend": 2, "descriptors": [{"entries": [{"key": "user", "value": "é|=%41"}]}]}
        self.closing(Grpc(node.start())).call(grpc_wire.SHOULD_RATE_LIMIT, grpc_wire.encode_request(request))
        self.assertEqual([one["allowed"] for one in entries(*at(node), "user=é|=%41", "domain=d")], [False])


class Changes(AuditCase):
    def test_every_door_logs_changes_with_the_name_of_the_token(self):
        node = self.start(limits=LIMITS, more="safe_attributes: plan\n" + ONLY_AUDITED)[0]
        client, api = self.closing(Rpc(node)), self.closing(Http(node))
        limit = {"name": "new", "key": ["org"], "rate": "5/s", "when": {"plan": "free", "api_key": "k1"}}
        client.ask("limits.put", **limit)
        api.ask("/v1/limits.delete", {"name": "new"})
        api.ask("/v1/lists.add", {"name": "banned", "values": ["k1", "k2"], "ttl": "1h"})
        client.ask("lists.remove", name="banned", values=["k2"])
        client.notify("signals.set", name="load", value="0.25")
        client.code("members.forget", name="nobody")
        client.code("regions.remove", name="mars")
        client.ask("reset", attributes={"email": "ANN"}, limits=["per-email"])
        self.closing(Redis(node, TOKENS["check"])).ask("DEL", "t1")
        reload(node, "files_reloaded")
        cluster.until("all reloads are logged", lambda: len(entries(*at(node), event="change")) == 12)
        found = entries(*at(node), "--changes", event="change")
        self.assertCountEqual([(one["action"], one.get("name"), one["token"], one.get("door")) for one in found], [
            ("limits.put", "new", "operator", "rpc"), ("limits.delete", "new", "operator", "api"),
            ("lists.add", "banned", "operator", "api"), ("lists.remove", "banned", "operator", "rpc"),
            ("signals.set", "load", "operator", "rpc"), ("members.forget", "nobody", "operator", "rpc"),
            ("regions.remove", "mars", "operator", "rpc"), ("reset", None, "operator", "rpc"),
            ("reset", None, "applications", "redis"),
            *(("reload", section, None, None) for section in ("limits", "auth", "tls"))])
        change = {one["action"]: one for one in found}
        self.assertEqual((change["limits.put"]["result"], change["members.forget"]["result"]), ("ok", "NOT_FOUND"))
        self.assertEqual(change["limits.put"]["limit"]["when"],
                         {"plan": "free", "api_key": change["lists.add"]["values"][0]})
        self.assertEqual((change["signals.set"]["value"], change["lists.add"]["ttl_ms"]), (0.25, 3_600_000))
        self.assertNotEqual(change["limits.put"]["policy_version"], change["limits.delete"]["policy_version"])
        self.assertEqual(change["reload"]["policy_version"], change["limits.delete"]["policy_version"])
        concerning = {"api_key=k1": ["limits.put", "lists.add"], "email=Ann": ["reset"], "key=t1": ["reset"]}
        for asked, actions in concerning.items():
            self.assertCountEqual([one["action"] for one in entries(*at(node), asked, event="change")], actions)
        self.assertIn("lists.add banned, 2 values for 1h: ok  (token operator, door api, policy ",
                      run_audit(*at(node), "--changes").stdout)
        self.assertEqual(len(json.loads(api.ask("/v1/audit.search", {"kind": "changes", "count": 2}).text)["lines"]), 2)

    def test_each_override_is_logged_without_its_note(self):
        node = self.start(limits=LIMITS, more=ONLY_AUDITED)[0]
        client, api = self.closing(Rpc(node)), self.closing(Http(node))
        ann = {"limit": "per-email", "attributes": {"email": "ANN"}, "amount": "2k", "ttl": "1h", "note": "Ann Lee"}
        entry = json.loads(api.ask("/v1/overrides.set", ann).text)
        client.ask("overrides.set_many",
                   items=[{"limit": "per-org", "attributes": {"org": i}, "amount": i} for i in range(1000)])
        client.ask("overrides.delete", id=entry["id"])
        cluster.until("all are logged", lambda: len(entries(*at(node), "--last", "2000", event="change")) == 1002)
        self.assertEqual([one["amount"] for one in entries(*at(node), "org=7", event="change")], [7])
        shown = run_audit(*at(node), "--changes", "--last", "2000").stdout
        self.assertIn("overrides.set per-email to 2000 for 1h: ok  (token operator, door api", shown)
        self.assertIn(f"overrides.delete {entry['id']}: ok", shown)
        self.assertNotIn("Ann Lee", json.dumps(entries(*at(node), "email=ann", event="change")[0]))

    def test_pipelined_requests_keep_their_own_tokens(self):
        node = self.start()[0]
        body, connection = '{"key": "k"}', self.closing(connect(node, "api"))
        requests = [f"POST /v1/reset HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer {TOKENS[role]}\r\n"
                    f"Content-Length: {len(body)}\r\n\r\n{body}" for role in ("check", "admin")]
        connection.sendall("".join(requests).encode())
        cluster.until("both are logged", lambda: len(entries(*at(node), event="change")) == 2)
        self.assertEqual([one["token"] for one in entries(*at(node), event="change")], ["applications", "operator"])


class Files(AuditCase):
    def send(self, node, count, user="ann"):
        answers = node.ask("check_many", requests=checks(count, user=user))
        self.assertEqual(case.admitted(answers), count)

    def test_rotated_files_are_searched_and_the_oldest_is_dropped(self):
        node = self.start(limits=AUDITED, more="audit: {file: log.jsonl, file_max: 16KiB, files: 4}")[0]
        log = pathlib.Path(node.cluster.folder, "log.jsonl")
        self.send(node, 100)
        left = [one["limits"][0]["remaining"] for one in entries(*at(node), "user=ann")]
        self.assertEqual(left, list(range(999_999, 999_899, -1)))
        self.send(node, 900)
        found = entries(*at(node), "user=ann")
        self.assertEqual([one["limits"][0]["remaining"] for one in found][::-1],
                         list(range(999_000, 999_000 + len(found))))
        files = sorted(log.parent.glob("log.jsonl*"))
        self.assertEqual([file.name for file in files], ["log.jsonl", "log.jsonl.1", "log.jsonl.2", "log.jsonl.3"])
        self.assertTrue(all(15_000 < file.stat().st_size <= 16_384 for file in files[1:]))
        self.assertEqual(entries("--file", log, "user=ann"), found)
        self.assertEqual(entries(*(f"--file={file}" for file in files), "user=ann"), found)

        self.assertIn(f"Searched n1 back to {found[0]['ts']}.", run_audit(*at(node), "user=nobody").stdout)
        self.assertIn(f"Searched {log} back to {found[0]['ts']}.", run_audit("--file", log, "user=nobody").stdout)

        for file in files[2:]:  # as logrotate does
            file.with_name(file.name + ".gz").write_bytes(gzip.compress(file.read_bytes()))
            file.unlink()
        self.assertEqual(entries("--file", log, "user=ann"), found)
        files = sorted(log.parent.glob("log.jsonl*"))
        self.assertEqual(entries(*(f"--file={file}" for file in files), "user=ann"), found)
        for contents, cause in (gzip.compress(log.read_bytes())[:-9], "cut short"), (b"\xfd7zXZ\n", "no decision log"):
            log.with_name("other").write_bytes(contents)
            refused = run_audit("--file", log.with_name("other"))
            self.assertEqual(refused.returncode, 2)
            self.assertIn(cause, refused.stderr)

        log.rename(log.with_name("moved"))
        self.send(node, 1, "bob")
        self.assertEqual(len(entries(*at(node), "user=bob")), 1)

    def test_standard_output_may_be_a_socket_as_under_systemd(self):
        node = self.nodes(limits=AUDITED, more="audit: {file: /dev/stdout}")[0]
        ours, theirs = map(self.closing, socket.socketpair())
        node.process = subprocess.Popen([node.cluster.program, "--config", node.file], stdout=theirs, stderr=theirs)
        theirs.close()
        with background(self.closing(ours.makefile()).readlines) as lines:
            try:
                cluster.until("it listens", node.listens)
                self.send(node, 1000)
            finally:
                node.stop()
        found = [json.loads(line) for line in lines.result() if not line.startswith("ts=")]
        self.assertEqual(sum(one["event"] == "decision" for one in found), 1000)

    def test_config_check_notes_a_file_that_cannot_be_opened(self):
        for file, note in ("missing/log", "the folder of audit.file"), (".", "audit.file is a folder"), ("log", None):
            node = self.nodes(more=f"audit: {{file: {file}}}")[0]
            said = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), "config", "check", node.file],
                                  capture_output=True, text=True, check=True).stdout
            if note is None:
                self.assertNotIn("audit.file", said)
            else:
                self.assertIn(note, said)

    def test_an_overflow_is_counted_in_the_log(self):
        node = self.nodes(limits=AUDITED, more="audit: {file: pipe, buffer: 64KiB}")[0]
        pipe = pathlib.Path(node.cluster.folder, "pipe")
        os.mkfifo(pipe)
        reader = self.enterContext(open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb"))
        node.start()
        for _ in range(5):
            self.send(node, 1000)  # answered, though nobody reads the log
        os.set_blocking(reader.fileno(), True)
        with background(reader.read) as text:
            node.stop()
        found = []
        for line in text.result().splitlines():
            with contextlib.suppress(ValueError):  # a pipe cannot take a torn line back
                found.append(json.loads(line))
        self.assertIn("overflow", {one.get("cause") for one in found})
        self.assertEqual(sum(one.get("missing", one["event"] == "decision") for one in found), 5000)

    def small_disk(self, folder):
        folder.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", folder], check=False).returncode != 0:
            self.skipTest("only root can make a small file system")
        self.addCleanup(subprocess.run, ["umount", "-l", folder], check=True)

    def test_a_full_disk_is_counted_in_the_log_even_across_a_restart(self):
        node = self.nodes(limits=AUDITED, more="audit: {file: disk/log}")[0]
        disk = pathlib.Path(node.cluster.folder, "disk")
        self.small_disk(disk)
        node.start()

        def fill():
            entries(*at(node))  # a search writes what waits
            with self.assertRaisesRegex(OSError, "No space"):
                (disk / "filler").write_bytes(bytes(2 << 20))

        def tally():
            entries(*at(node))
            found = [json.loads(line) for line in (disk / "log").read_text().splitlines()]
            return sum(one.get("missing", 1) for one in found), {one["cause"] for one in found if "cause" in one}

        self.send(node, 10)
        fill()
        self.send(node, 500)
        self.assertLess(len(entries(*at(node))), 500)
        self.assertRegex(node.read_log(), "event=audit_failing why=\"no space left on device\"")
        (disk / "filler").unlink()
        self.assertEqual(tally(), (1 + 510, {"disk"}))  # with `started`
        self.assertRegex(run_audit(*at(node), "user=x").stdout, r"\d+ entries are missing since .*, cause: disk")

        fill()
        self.send(node, 500)
        node.stop()
        (disk / "filler").unlink()
        node.start()
        cluster.until("the log has started", lambda: len(entries(*at(node), event="started")) == 2)
        total, causes = tally()
        self.assertEqual((total, "earlier_run" in causes), (3 + 1010, True))


if __name__ == "__main__":
    case.main()
