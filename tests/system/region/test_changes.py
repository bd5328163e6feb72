"""Nodes come, go, crash, freeze and return under steady load: what is admitted stays within the limits' definition.

For each change it prints what was asked and admitted, the requests without an answer, the longest pause of any counter
(nobody who owns it answered), and the decisions made without the counter's owner."""
import time

import case
import cluster
import load

STEADY_S = 1.0
AFTER_S = 1.5
PAUSE_PLANNED_S, PAUSE_CRASH_S = 0.05, 2.0  # on an idle machine: --strict
PAUSE_S_MAX = 15.0                           # on any


class Changes(case.Case):
    durability = None

    def begin(self, size):
        self.region_ = self.region(load.limits(self.durability), size).start()
        self.load = load.Load(self.region_.nodes, self.dice.random())
        self.load.start()
        self.addCleanup(self.load.finish)
        time.sleep(STEADY_S * self.times(1, 5))

    def after(self, phase):
        """Some more of the load, then all that must hold of a phase whatever happened in it."""
        time.sleep(AFTER_S * self.times(1, 5))
        self.load.mark("after it")
        time.sleep(STEADY_S)
        self.load.finish()
        print(f"\n  {self.durability}:")
        for one in self.load.phases:
            print("  " + one.line())
        return phase

    def check_planned(self, phase):
        """Refusals for the moment are asked again, and so an answer late: strictly there are none of them, and every
        request is decided by its counter's owner."""
        self.check_pause(phase, PAUSE_PLANNED_S)
        self.assertEqual(self.load.unanswered, [])
        if case.OPTIONS.strict:
            self.assertEqual([one.refused for one in self.load.phases if one.refused], [])
            self.assertEqual([one.degraded for one in self.load.phases if one.degraded], [])
        for counter, (admitted, spent) in self.load.audit(self.region_.running()[0]).items():
            if phase.degraded == 0 and sum(one.degraded for one in self.load.phases) == 0:
                self.assertEqual(admitted, spent, counter)
            self.assertLessEqual(admitted, spent, counter)
        self.check_tight(0)

    def check_unplanned(self, phase, may_forget):
        self.check_pause(phase, PAUSE_CRASH_S)
        self.assertEqual(self.load.unanswered, [])
        forgotten = sum(max(admitted - spent, 0)
                        for admitted, spent in self.load.audit(self.region_.running()[0]).values())
        print(f"  forgotten by the counters {forgotten}, allowed {may_forget}")
        self.assertLessEqual(forgotten, may_forget)
        self.check_tight(may_forget)

    def check_tight(self, may_forget):
        most, allowed = self.load.most_tight()
        print(f"  unanswered {len(self.load.unanswered)}; the busiest counter of the tight limit admitted {most}, its "
              f"definition allows {allowed}")
        self.assertLessEqual(most, allowed + may_forget)
        self.assertGreater(most, allowed // 4, "nearly nothing was admitted")

    def check_pause(self, phase, strict_s):
        self.assertLessEqual(phase.longest_pause_s, strict_s if case.OPTIONS.strict else PAUSE_S_MAX)

    # --- planned ---

    def test_a_node_joins(self):
        self.begin(3)
        phase = self.load.mark("a node joins")
        node = self.region_.add()
        node.start()
        self.load.add(node)
        self.region_.settle()
        self.check_planned(self.after(phase))

    def test_a_node_leaves_cleanly(self):
        self.begin(3)
        phase = self.load.mark("a node leaves")
        self.region_.nodes[1].stop()
        self.region_.settle()
        self.check_planned(self.after(phase))

    def test_all_nodes_are_restarted_in_turn(self):
        self.begin(3)
        for node in self.region_.nodes:
            self.load.mark(f"{node.name} leaves")
            node.stop()
            self.region_.settle()
            self.load.mark(f"{node.name} is back")
            node.start()
            self.region_.settle()
        self.check_planned(self.after(self.load.phases[-1]))

    # --- unplanned ---

    def test_a_node_is_killed(self):
        self.begin(3)
        phase = self.load.mark("a node is killed")
        killed_at = time.monotonic()
        self.region_.nodes[2].kill()
        self.region_.settle()
        self.after(phase)
        self.check_unplanned(phase, self.may_forget("n3", killed_at))

    def test_a_node_is_killed_and_comes_back(self):
        self.begin(3)
        phase = self.load.mark("killed, and back")
        killed_at = time.monotonic()
        self.region_.nodes[0].kill()
        self.region_.nodes[0].start()
        self.region_.settle()
        self.after(phase)
        self.check_unplanned(phase, self.may_forget("n1", killed_at))

    def test_a_node_freezes_and_continues(self):
        self.begin(3)
        phase = self.load.mark("a node freezes")
        frozen_at = time.monotonic()
        self.region_.nodes[1].pause()
        time.sleep(self.times(4, 10))
        self.region_.settle()
        self.load.mark("it continues")
        self.region_.nodes[1].resume()
        self.region_.settle()
        self.after(phase)
        self.check_unplanned(phase, self.may_forget("n2", frozen_at))

    def may_forget(self, name, at):
        return 0 if self.durability == "reserved" else self.load.forgettable(name, at)


def is_ready(node):
    status = node.fetch("/readyz").status
    assert status in (200, 503), status
    return status == 200


class Readiness(case.Case):
    """Who restarts nodes in turn waits for this before the next."""

    def begin(self):
        return self.region(load.limits("periodic")).start()

    def test_a_node_that_was_started_is_ready_once_it_has_its_part(self):
        region = self.begin()
        node = region.nodes[1]
        node.stop()
        node.start()
        cluster.until("it is ready", lambda: is_ready(node))
        part = node.ask("status")["cluster"]
        self.assertTrue(part["has_lease"])
        self.assertGreater(part["partitions_held"], 0)

    def test_a_node_needs_a_majority_to_become_ready_but_not_to_stay_so(self):
        region = self.begin()
        for node in region.nodes:
            node.kill()
        node = region.nodes[0].start()
        cluster.until("it says why it waits", lambda: "event=waiting why=" in node.read_log())
        self.assertFalse(is_ready(node))
        self.assertIn("majority", node.ask("status")["waiting"])
        region.nodes[1].start()
        cluster.until("it is ready", lambda: is_ready(node))
        region.nodes[1].kill()
        cluster.until("its lease ends", lambda: not node.ask("status")["cluster"]["has_lease"])
        self.assertTrue(is_ready(node))


class Reserved(Changes):
    durability = "reserved"


class Periodic(Changes):
    durability = "periodic"


del Changes  # it is no test by itself

if __name__ == "__main__":
    case.main()
