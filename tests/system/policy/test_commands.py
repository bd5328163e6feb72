"""The policy commands of `headroom`, against a real region."""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "region"))
import case  # noqa: E402  its folder is known only now
import cluster  # noqa: E402

LIMITS = """
lists:
  banned: {values: []}
signals:
  cpu: {gauge: true, ttl: 1h}
rules:
  - {name: banned, when: {ip: {in: banned}}, action: deny}
limits:
  - name: tokens
    key: org
    rate: 10/day
    warn_at: 80%
    overrides: [{when: {signal.cpu: {above: 80}}, scale: 50%}]
  - name: login
    key: user
    rate: 10/day
    penalty:
      within: 1h
      on_status: [401]
      steps: [{after: 1, do: challenge, for: 1h}, {after: 3, do: block, for: 1h}]
"""


class Commands(case.Case):
    def setUp(self):
        super().setUp()
        self.nodes = self.region(LIMITS, deadline=cluster.COUNTING_DEADLINE).start().nodes

    def run_at(self, node, command):
        """The exit status and all that was printed."""
        ran = subprocess.run([os.path.join(case.OPTIONS.build, "headroom"), *command.split(),
                              *self.nodes[node].options(), "--timeout", "30s"],
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        return ran.returncode, ran.stdout

    def says(self, node, command, status, start):
        got, printed = self.run_at(node, command)
        self.assertEqual((got, printed[:len(start)]), (status, start), printed)

    def soon_shows(self, node, command, text):
        cluster.until(f"{command} shows {text}", lambda: text in self.run_at(node, command)[1])

    def test_counters_and_penalties(self):
        self.says(0, "charge org=a --cost 12 --limits tokens --id once", 0, "charged\n")
        self.says(1, "charge org=a --cost 12 --limits tokens --id once", 0, "charged\n")
        self.says(1, "check org=a --cost 0", 1, "denied by tokens, retry after ")
        self.says(2, "refund org=a --cost 5 --age 2d", 1, "there was nothing to give back\n")
        self.says(2, "refund org=a --cost 4 --age 1s --json", 0, '{"refunded":true}\n')
        self.says(0, "check org=a", 0, "allowed, with a warning: a limit is nearly spent (80%)\n")
        self.says(0, "charge org=a --limits nothing", 2, "headroom: NOT_FOUND: ")

        self.says(0, "report user=u --status 401", 0, "reported\n")
        self.says(1, "check user=u", 1, "denied by login, which asks for a challenge, retry after ")
        self.says(2, "report user=u --status 401", 0, "reported\n")
        self.says(0, "check user=u", 1, "denied by login, which blocks this key, retry after ")
        self.assertEqual(json.loads(self.run_at(1, "peek user=u --json")[1])["reason"], "block")
        self.says(2, "reset user=u org=a --limits login", 0, "cleared\n")
        self.says(0, "check user=u", 0, "allowed\n")
        self.says(0, "check org=a --cost 2", 1, "denied by tokens")

    def test_lists_and_signals_reach_every_node_and_its_explanation(self):
        self.says(0, "lists add banned 192.0.2.0/24 198.51.100.1 --ttl 1h", 0, "added\n")
        self.soon_shows(1, "explain ip=192.0.2.7", "\ndenied by rule banned\n")
        self.says(1, "check ip=192.0.2.7", 1, "denied by rule banned\nanswered by ")
        self.says(1, "lists remove banned 192.0.2.0/24", 0, "removed\n")
        self.soon_shows(0, "explain ip=192.0.2.7 --json", '"rule":null')
        self.says(0, "lists add nothing a", 2, "headroom: NOT_FOUND: ")

        self.says(2, "signals set cpu 92.5", 0, "set\n")
        self.soon_shows(0, "explain org=a", '    when signal.cpu is above 80: holds, it is "92.5"\n')
        self.says(0, "signals set cpu high", 2, "headroom: a gauge's value must be a number")


if __name__ == "__main__":
    case.main(seed=1)
