"""headroom replay on access logs, and against an older limits file."""
import json
import os
import pathlib
import random

import cli


def logged(second, ip="192.0.2.1", path="/", status=200):
    hour, minute = divmod(second // 60, 60)
    return f'{ip} - - [01/Mar/2024:{hour:02}:{minute:02}:{second % 60:02} +0000] "GET {path} HTTP/1.1" {status} 5\n'


class Runs(cli.Case):
    def arguments(self, limits, *options):
        self.write("limits.yaml", limits)
        return "replay", "--limits", "limits.yaml", "--format", "combined", *options

    def answers(self, limits, log):
        return [json.loads(line) for line in self.prints(*self.arguments(limits), stdin=log.encode()).splitlines()]


class Logs(Runs):
    ONE_A_SECOND = "limits: [{name: per-ip, key: ip, rate: 1/s, burst: 1}]"

    def test_lines_are_decided_in_the_order_of_their_times(self):
        dice = random.Random(1)
        seconds = sorted(range(2000), key=lambda second: second + dice.randrange(200))
        answers = self.answers(self.ONE_A_SECOND, "".join(map(logged, seconds)))
        self.assertEqual([seconds[answer["line"] - 1] for answer in answers], list(range(2000)))
        self.assertTrue(all(answer["allowed"] for answer in answers))

    def test_a_prefix_of_syslog_or_a_container_is_ignored(self):
        corpus = pathlib.Path(__file__).resolve().parents[2] / "fuzz/corpus/access_log"
        limits = "limits: [{name: a, when: {ip: [127.0.0.1, 192.0.2.2], path: /}, rate: 0/s}]"
        for proxy in "caddy", "envoy", "traefik":
            line = (corpus / proxy).read_text(encoding="utf-8").splitlines()[-1]
            prefixes = "", " ", "Dec 27 05:58:42 h proxy[7]: ", "proxy-1  | ", "2026-12-27T05:58:42.1Z stdout F "
            answers = self.answers(limits, "".join(f"{prefix}{line}\n" for prefix in prefixes))
            self.assertEqual([answer["allowed"] for answer in answers], [False] * len(prefixes), proxy)

    def test_a_combined_line_is_not_taken_for_another_format(self):
        log = "".join(f'192.0.2.1 - {{ [2024-03-01T08:00:00.000Z] "GET /{{" 200 {rest}\n'
                      for rest in ('- "-" "{"', '5 "1 2" "-"', "5 7 9"))
        answers = self.answers("limits: [{name: a, when: {ip: 192.0.2.1}, rate: 0/s}]", log)
        self.assertEqual([answer["allowed"] for answer in answers], [False] * 3)

    def test_every_kind_of_line_end_is_read(self):
        log = "".join(map(logged, range(20000)))  # longer than the reader's buffer
        expected = self.answers(self.ONE_A_SECOND, log)
        self.assertEqual(len(expected), 20000)
        for end in "\r", "\r\n":
            self.assertTrue(self.answers(self.ONE_A_SECOND, log.replace("\n", end)) == expected, repr(end))

    def test_the_requests_of_a_second_are_spread_over_it(self):
        limits = "limits: [{name: per-ip, key: ip, rate: 5/s, burst: 1}]"
        for each, allowed in (5, 15), (10, 15):
            answers = self.answers(limits, "".join(logged(second) * each for second in range(3)))
            self.assertEqual(sum(answer["allowed"] for answer in answers), allowed)

    def test_the_status_of_an_allowed_request_is_reported(self):
        limits = """limits:
          - {name: login, key: ip, when: {path: /login}, rate: 100/s,
             penalty: {within: 1m, on_status: [401], steps: [{after: 3, do: block, for: 10s}]}}"""
        log = "".join(logged(second, path="//login?x", status=401) for second in range(5))
        result = self.run_headroom(*self.arguments(limits), stdin=log.encode())
        self.assertEqual([json.loads(line).get("reason") for line in result.stdout.splitlines()],
                         [None] * 3 + ["block"] * 2)
        self.assertRegex(result.stderr, b"^headroom: note: the on_status of login needs reports .* never fires .*\n$")

    def test_slots_are_noted(self):
        result = self.run_headroom(*self.arguments("limits: [{name: jobs, slots: 1}]"), stdin=logged(0).encode())
        self.assertEqual(result.returncode, 0)
        self.assertRegex(result.stderr, b"^headroom: note: jobs has slots, .* for the whole ttl\n$")

    def test_skipped_and_late_lines_are_told_of(self):
        log = logged(7000) + "garbage\n\n" + logged(9000) + logged(10) + logged(11) + logged(9001)[:30]
        result = self.run_headroom(*self.arguments(self.ONE_A_SECOND), stdin=log.encode())
        self.assertEqual((result.returncode, result.stdout.count(b"\n")), (0, 4))
        self.assertEqual(result.stderr.decode().splitlines(), [
            'headroom: warning: unreadable lines were skipped: 2; in the first, there is no [TIME] "REQUEST" '
            "(standard input:2)",
            "headroom: warning: lines too far out of order were decided at a later time than their own: 2; "
            "give the oldest log first (standard input:5)"])

    def test_a_line_of_any_length_is_skipped_and_counted(self):
        for length, end in (700_000, "\n"), (1280 * 1024 - 1, "\r"), (1280 * 1024, "\r\n"), (5_000_000, "\n"):
            log = end.join([logged(0).strip(), "x" * length, logged(1).strip(), "y" * length])
            result = self.run_headroom(*self.arguments(self.ONE_A_SECOND), stdin=log.encode())
            self.assertEqual([json.loads(line)["line"] for line in result.stdout.splitlines()], [1, 3])
            self.assertEqual((result.returncode, result.stderr.decode()), (0, (
                "headroom: warning: unreadable lines were skipped: 2; in the first, the line is longer than 256 KiB "
                "(standard input:2)\n")))

    def test_a_doubtful_client_is_told_of_and_its_field_can_be_named(self):
        log = "".join(logged(second, "10.0.0.1").replace("\n", f' "-" "curl" "6.6.6.6, 192.0.2.{second}"\n')
                      for second in (1, 2))
        limits = "limits: [{name: per-ip, key: ip, rate: 1/h}]"
        for field, admitted, warning in (
                (None, 1, "lines that also have another address than their client's: 2; behind a load balancer, name "
                          "that field with --ip-field, as last or by its number"),
                ("last", 2, None), ("10", 2, None),
                ("9", 1, "lines whose client is no address: 2; name the right field with --ip-field")):
            options = ("--ip-field", field) if field else ()
            result = self.run_headroom(*self.arguments(limits, *options), stdin=log.encode())
            self.assertEqual(sum(json.loads(line)["allowed"] for line in result.stdout.splitlines()), admitted)
            self.assertEqual(result.stderr.decode(),
                             f"headroom: warning: {warning} (standard input:1)\n" if warning else "")

    def test_a_file_that_is_no_access_log_is_an_error(self):
        self.fails(2, 'no line is in a known format of access logs: there is no [TIME] "REQUEST" '
                   "(standard input:1)", *self.arguments(self.ONE_A_SECOND), stdin=b"at_us=1\n")
        self.fails(2, "no line is in a known format of access logs: the JSON is no entry of Caddy's or Traefik's "
                   "access log (standard input:1)", *self.arguments(self.ONE_A_SECOND), stdin=b'{"at_us": 1}\n')


class Against(Runs):
    OLD = "limits: [{name: per-ip, key: ip, quota: 3/day}]"
    NEW = """
attributes: {ip: {type: ip, v6_prefix: 64}}
lists: {friends: {values: [192.0.2.9]}}
rules:
  - {name: friends, when: {ip: {in: friends}}, action: allow}
  - {name: no-admin, when: {path: /admin*}, action: deny}
limits:
  - {name: per-ip, key: ip, quota: 2/day}
  - {name: trial, quota: 1/day, mode: shadow}
"""
    LOG = (logged(0) * 4 + "".join(logged(1, f"2001:db8::{i}") for i in range(1, 6)) + logged(2, "192.0.2.9") * 5 +
           logged(3, "192.0.2.7", "/admin/x")).encode()

    def setUp(self):
        super().setUp()
        self.write("old.yaml", self.OLD)

    def test_the_table_is_by_limit_and_key(self):
        self.assertEqual(self.prints(*self.arguments(self.NEW, "--against", "old.yaml"), stdin=self.LOG), """\
limit            newly denied  first line  key
no-admin (rule)             1          15  path=/admin/x
per-ip                      3           7  ip=2001:db8::/64
per-ip                      1           3  ip=192.0.2.1
15 requests: 5 newly denied, 2 newly allowed, 1 denied by both
""")

    def test_json_tells_the_same(self):
        told = json.loads(self.prints(*self.arguments(self.NEW, "--against", "old.yaml", "--json"), stdin=self.LOG))
        self.assertEqual(told.pop("keys")[:2], [
            {"rule": "no-admin", "key": {"path": "/admin/x"}, "denied": 1, "first_line": 15},
            {"limit": "per-ip", "key": {"ip": "2001:db8::/64"}, "denied": 3, "first_line": 7}])
        self.assertEqual(told, {"requests": 15, "newly_denied": 5, "newly_allowed": 2, "denied_by_both": 1,
                                "unlisted": 0})

    def test_the_same_file_denies_nobody_newly(self):
        self.assertEqual(self.prints(*self.arguments(self.OLD, "--against", "old.yaml"), stdin=self.LOG),
                         "15 requests: 0 newly denied, 0 newly allowed, 3 denied by both\n")

    def test_the_old_file_need_not_know_a_list(self):
        self.write("limits.yaml", self.NEW)
        lines = ['{"at_us": 1, "op": "lists.add", "name": "friends", "values": ["::1"]}']
        lines += ['{"at_us": 1, "attributes": {"ip": "::1"}}'] * 4
        self.assertEqual(self.prints("replay", "--limits", "limits.yaml", "--against", "old.yaml",
                                     stdin="\n".join(lines).encode()),
                         "4 requests: 0 newly denied, 1 newly allowed, 0 denied by both\n")

    def test_the_manual_shows_what_the_example_prints(self):
        folder = os.path.join(cli.SOURCE, "docs", "examples", "login")
        result = self.run_headroom("replay", "--limits", f"{folder}/limits.yaml", "--against", f"{folder}/before.yaml",
                                   "--format", "combined", f"{folder}/access.log")
        table = result.stdout.decode()
        self.assertEqual((result.returncode, len(table.splitlines())), (0, 4))
        with open(os.path.join(cli.SOURCE, "docs/guides/test-and-roll-out.md")) as file:
            self.assertIn(f"\n{table}", file.read())


if __name__ == "__main__":
    cli.main()
