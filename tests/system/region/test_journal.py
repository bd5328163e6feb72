"""What a node has accepted without the owner reaches the right period in the right order, on real processes."""
import calendar
import os
import pathlib
import time
import unittest.mock

import case
import cluster
import links
import scrape
from test_usage_faults import Usage, call, customers

DAY_S = 86_400
EVENING_S = calendar.timegm((2026, 6, 9, 23, 0, 0))
NAMES = customers(30)
DAILY = "name: tokens, key: [customer], quota: 10M/day"


class Journal(Usage):
    def launch(self, node, off_s=0):
        """Starts the node as after a reboot."""
        library = os.path.join(os.path.abspath(case.OPTIONS.build), "tests/system/upgrade/libshift_clock.so")
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=library, SHIFT_WALL_S=str(self.shift_s + off_s),
                                      ASAN_OPTIONS="verify_asan_link_order=0"):
            node.start()

    def start_in_the_evening(self, *limits):
        self.shift_s = EVENING_S - int(time.time())
        self.cluster = self.region(case.limits_file(*limits), counters="1M")
        self.links = links.Links(self.cluster)
        self.addCleanup(self.links.close)
        for node in self.cluster.nodes:
            file = pathlib.Path(node.file)
            file.write_text(file.read_text("utf-8") + "chaos: true\n", "utf-8")
            self.launch(node)
        self.cluster.settle()
        self.await_rest()
        return self.cluster.nodes

    def cut_off(self, *limits):
        """Returns a node that the two others have replaced."""
        self.start_in_the_evening(*limits)
        self.links.cut(self.cluster.nodes[2])
        self.cluster.settle(self.cluster.nodes[:2])
        return self.cluster.nodes[2]

    def refund(self, node, requests):
        self.assertEqual(self.ask_all([node], "refund", requests), [{"refunded": True, "degraded": True}] * len(NAMES))

    def reboot(self, node, off_s):
        node.stop()
        self.launch(node, off_s)
        self.links.heal()
        self.await_healing()

    def assert_brief_within(self, units):
        """`units` is the change that may be lost for each customer."""
        figures = self.final_figures(self.cluster.nodes[0])
        self.assertEqual({key: figure for key, figure in figures.items()
                          if figure.accuracy != "brief" or abs(figure.used - self.ledger[key]) > units}, {})

    def test_metrics_show_its_size_and_age(self):
        node = self.cut_off(DAILY)
        began = time.monotonic()
        self.spend([node], [call(name) for name in NAMES])
        time.sleep(1)
        samples = scrape.Samples([node])
        self.assertEqual(samples.sum("journal_entries"), len(NAMES))
        self.assertTrue(1 <= samples.sum("journal_age_seconds") <= time.monotonic() - began)
        self.links.heal()
        self.assert_right()
        samples = scrape.Samples([node])
        self.assertEqual((samples.sum("journal_entries"), samples.sum("journal_age_seconds")), (0, 0))

    def test_a_month_with_an_anchor_day_keeps_its_charges_over_midnight(self):
        month = "key: [customer], quota: 10M/month, anchor_day: {from: day}"
        node = self.cut_off(f"name: tokens, {month}", f"name: kept, {month}, keep_previous: true",
                            "name: day, quota: 1M/day")
        keys = [{"customer": f"c{day}", "day": str(day)} for day in range(1, 29)]
        self.spend([node], [case.check(key, 7) for key in keys])
        node.stop()
        for other in self.cluster.nodes[:2]:
            other.ask("chaos.clock", wall_offset_ms=1000 * DAY_S // 2)
        cluster.until("it is the tenth", lambda: all(
            answer["limits"][0]["reset_after_ms"] > 1000 * DAY_S for answer in self.ask_until_answered(
                self.cluster.nodes[:1], "usage", [{"attributes": {"customer": name, "day": "10"}} for name in NAMES])))
        self.links.heal()
        self.launch(node, DAY_S // 2)
        self.await_healing()
        answers = self.ask_until_answered([node], "usage", [{"attributes": key} for key in keys])
        self.assertEqual([(tokens["used"], kept["used"], kept.get("previous", 0), day["used"])
                          for tokens, kept, day in (answer["limits"] for answer in answers)],
                         [(0, 0, 7, 0) if key["day"] == "10" else (7, 7, 0, 0) for key in keys])

    def test_charges_outlive_a_reboot_with_a_wrong_clock(self):
        node = self.cut_off(DAILY)
        self.spend([node], [call(name, 7) for name in NAMES])
        self.reboot(node, -400 * DAY_S)
        self.assert_right()

    def test_refunds_are_booked_or_marked_after_a_reboot_with_a_wrong_clock(self):
        node = self.cut_off(DAILY)
        self.spend(self.cluster.nodes[:2], [call(name, 7) for name in NAMES])
        self.refund(node, [call(name, 2) for name in NAMES])
        self.ledger.subtract({("tokens", name): 2 for name in NAMES})
        self.reboot(node, 2 * DAY_S)
        self.assert_brief_within(2)

    def test_charges_are_booked_or_marked_after_a_wrong_period_was_rolled_back(self):
        node = self.cut_off(DAILY)
        self.spend([node], [call(name, 7) for name in NAMES])
        for limit in DAILY.replace("day", "month"), DAILY:
            self.cluster.set_limits(case.limits_file(limit))
            for one in self.cluster.nodes:
                one.ask("reload")
            time.sleep(0.2)  # ten scans of the journal
        self.links.heal()
        self.assert_brief_within(7)

    def test_charges_are_booked_or_marked_after_a_wrong_key_was_rolled_back(self):
        def reload(limit):
            self.cluster.set_limits(case.limits_file(limit))
            for one in self.cluster.nodes:
                one.ask("reload")

        node = self.cut_off(DAILY)
        self.spend([node], [call(name, 7) for name in NAMES])
        reload(DAILY.replace("[customer]", "[client]"))
        self.links.heal()
        self.await_healing()
        reload(DAILY)
        self.assert_brief_within(7)

    def test_a_settle_is_not_confirmed_if_a_full_journal_drops_a_part(self):
        def dropped():
            return node.ask("status")["cluster"]["fallback_dropped"]

        def settle_with_a_loss():
            self.ask_all([node], "check", [call(f"c{self.dice.random()}") for _ in range(200)])
            before = dropped()
            answer, = self.ask_all([node], "charge", [call(f"c{self.dice.random()}", 7, settle=True)])
            return dropped() - before == 7 and str(answer)

        node, _, other = self.start(DAILY, DAILY.replace("tokens", "calls"), relayed=True, counters="20k")
        self.links.await_passage = lambda *ends: set(ends) != {node, other}  # both keep their partitions
        self.assertRegex(cluster.until("a part is dropped", settle_with_a_loss), "^RESOURCE_EXHAUSTED: it is booked")

    def test_a_settle_before_the_owner_notices_a_cut_is_booked_or_marked(self):
        nodes = self.start_in_the_evening(DAILY)
        owned = self.owned_by(nodes[2], NAMES)
        self.spend(nodes[2:], [call(name) for name in owned])
        self.links.cut(nodes[2])
        self.spend(nodes[:1], [call(name, 20) for name in owned])
        self.ask_until_answered(nodes[2:], "refund", [call(name, 15, settle=True, id=name) for name in owned])
        self.ledger.subtract({("tokens", name): 15 for name in owned})
        self.cluster.settle(nodes[:2])
        self.links.heal()
        self.assert_brief_within(15)

    def test_a_global_quota_of_the_only_region_keeps_what_its_cut_off_owner_has_booked(self):
        nodes = self.start_in_the_evening(DAILY + ", scope: global, durability: periodic, on_unavailable: local")
        owned = self.owned_by(nodes[2], NAMES)
        self.links.cut(nodes[2])
        self.spend(nodes[2:], [call(name, 20) for name in owned])
        self.cluster.settle(nodes[:2])
        self.spend(nodes[:2], [call(name, 3) for name in owned])
        self.links.heal()
        self.assert_right()

    def test_the_settle_of_a_rate_follows_its_reservation(self):
        rates = "token_bucket", "fixed_window", "sliding_window", "sliding_log"
        node = self.cut_off(*(f"name: {one}, key: [customer], algorithm: {one}, rate: 10000 per 366d" for one in rates))

        def calls(cost, **more):
            return [call(name, cost, **more, **({"id": f"{name} {cost}"} if i % 2 else {}))
                    for i, name in enumerate(NAMES)]

        self.spend([node], calls(20), rates)
        self.refund(node, calls(15, settle=True, age_ms=1))
        self.ledger.subtract(dict.fromkeys(self.ledger, 15))
        self.links.heal()
        self.await_healing()
        self.assert_as_told(self.figures(node))


if __name__ == "__main__":
    case.main()
