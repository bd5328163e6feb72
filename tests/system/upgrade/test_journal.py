"""The journals and marks in stores of release 9243b2af open whole."""
import os
import time

import case
import cluster
from releases import released
from test_usage_faults import FLUSH_S, TOKENS, Usage, call, customers

KINDS = ("check", "check with id", "charge", "refund", "refund with id")
NAMES = {kind: [f"{kind} {name}" for name in customers(20)] for kind in (*KINDS, "new owner", "retry")}
SPENT, COST = 1000, 7


class Journal(Usage):
    def region(self, limits, size=3, **options):
        options["deadline"] = "250ms"  # on a busy machine the release takes an owner for silent within its default
        region = super().region(limits, size, **options)
        region.program = os.path.join(os.path.abspath(released("level-four")), "headroomd")
        return region

    def start_new(self):
        self.cluster.program = os.path.join(os.path.abspath(case.OPTIONS.build), "headroomd")
        self.cluster.start()

    def send(self, node, kind):
        method = kind.split()[0]
        requests = [call(name, COST, **({"id": name} if kind.endswith("id") else {})) for name in NAMES[kind]]
        confirmed, units = {"check": ("allowed", COST), "charge": ("charged", COST),
                            "refund": ("refunded", -COST)}[method]
        for name, answer in zip(NAMES[kind], self.ask_all([node], method, requests), strict=True):
            self.assertTrue(isinstance(answer, dict) and answer[confirmed] and answer["degraded"], answer)
            self.ledger["tokens", name] += units

    def fill_journals(self):
        """The third node is cut off, and keeps all that it accepts. The others cannot ask it about new ids."""
        nodes = self.start(TOKENS, relayed=True)
        self.spend(nodes, [call(name, SPENT) for names in NAMES.values() for name in names])
        time.sleep(FLUSH_S)
        self.links.cut(nodes[2])
        self.cluster.settle(nodes[:2])
        for kind in KINDS:
            self.send(nodes[2], kind)
        retries = [call(name, COST, id=name) for name in NAMES["retry"]]
        self.spend(nodes[2:], retries)
        self.assertEqual(case.admitted(self.ask_all(nodes[:2], "check", retries)), len(retries))
        self.spend(nodes[:2], [call(name, COST, id=name) for name in NAMES["new owner"]])
        time.sleep(FLUSH_S)

        pending = [node.ask("status")["cluster"]["fallback_pending"] for node in nodes]
        print(f"journal entries: {pending}", flush=True)
        self.assertGreater(pending[2], len(KINDS) * len(NAMES["check"]) + len(retries))  # the rest are about ids
        self.assertGreater(sum(pending[:2]), 0)
        return nodes

    def upgrade_and_verify(self):
        """Returns the classes. A check that both sides of the cut have admitted may count twice, but is marked."""
        self.links.heal()
        self.start_new()
        figures = self.final_figures(self.cluster.nodes[0])
        for name in NAMES["retry"]:
            figure = figures["tokens", name]
            if figure.used != SPENT + COST:
                self.assertEqual((figure.used, figure.is_estimate), (SPENT + 2 * COST, True), name)
        self.assert_as_told({key: figure for key, figure in figures.items() if key[1] not in NAMES["retry"]})
        self.assertEqual([node.ask("status")["cluster"]["fallback_dropped"] for node in self.cluster.nodes], [0] * 3)
        self.assertNotIn("damaged_store", self.causes())
        return {figure.accuracy for figure in figures.values()}

    def test_after_a_clean_stop(self):
        self.fill_journals()
        self.stop_all()
        self.assertEqual(self.upgrade_and_verify(), {"brief"})
        self.assertIn("failover", self.causes())

    def test_after_a_crash(self):
        for node in self.fill_journals():
            node.kill()
        self.assertEqual(self.upgrade_and_verify(), {"loss"})
        self.assertIn("earlier_release", self.causes())

    def test_its_marks_read_as_losses_and_the_other_figures_stay_exact(self):
        nodes, names = self.start(TOKENS), customers(60)
        self.spend(nodes, [call(name, SPENT) for name in names])
        owned = {("tokens", name) for name in self.owned_by(nodes[2], names)}
        time.sleep(FLUSH_S)
        nodes[2].kill()
        self.cluster.settle()
        nodes[2].start()
        self.await_healing()
        cluster.until("the release marks that node's counters", lambda: self.marked(nodes[0]) == owned)
        self.stop_all()
        self.start_new()
        for node in nodes:
            figures = self.final_figures(node)
            self.assert_as_told(figures)
            self.assertEqual({key: figure.accuracy for key, figure in figures.items()},
                             {key: "loss" if key in owned else "exact" for key in self.ledger})


if __name__ == "__main__":
    case.main()
