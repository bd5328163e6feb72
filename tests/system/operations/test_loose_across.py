"""Loose caps forget nothing across regions: a lost store, refunds and releases in another region, penalties, and a
region that is added after another was retired."""
import itertools
import pathlib
import shutil
import sys
import tempfile
import time

import customers
import deployment
from deployment import case, cluster

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "caps"))
import far

# Nothing drains, and no period is likely to end, while the test runs.
RULES = {name: {"algorithm": name, "rate": "900 per 360d"}
         for name in ("token_bucket", "fixed_window", "sliding_window", "sliding_log")}
RULES["quota"] = {"quota": "900/year"}
OTHERS = {"slots": {"algorithm": "concurrency", "slots": 900, "ttl": "1h"},
          "login": {"rate": "900/d", "penalty": {"within": "1h", "on_status": [401],
                                                 "steps": [{"after": 5, "do": "block", "for": "1h"}]}}}
LIMITS = "limits: " + str([{"name": kind.replace("_", "-"), "key": [kind], **rule, "scope": "global", "cap": "loose"}
                           for kind, rule in {**RULES, **OTHERS}.items()])
EXACT, LOSS = "exact", "loss"


def ask(node, method, kind, user, **params):
    return node.ask(method, attributes={kind: user}, **params)


def spend(node, user, cost, kinds=RULES):
    answers = [ask(node, "check", kind, user, cost=cost) for kind in kinds]
    assert all(answer["allowed"] for answer in answers), answers
    return answers


def await_rows(nodes, user, expected, kinds=RULES, read=lambda answer: answer["limits"][0]["remaining"]):
    def wrong():
        found = {(node.name, kind): read(ask(node, "check", kind, user, peek=True))
                 for node, kind in itertools.product(nodes, kinds)}
        return [f"{key} has {value}" for key, value in found.items() if value != expected]

    customers.Customers.wait_for(f"{user} has {expected}", wrong)


def await_reason(nodes, user, reason):
    await_rows(nodes, user, reason, ["login"], lambda answer: answer.get("reason"))


def strike(node, user, count):
    for _ in range(count):
        ask(node, "report", "login", user, status=401)


def await_links(nodes):
    def is_linked(node):
        loose = node.ask("status")["loose"]
        return loose and loose["share_percent"] == 100 and all(region["up"] for region in loose["regions"])

    cluster.until("all regions are linked", lambda: all(map(is_linked, nodes)))


class Across(case.Case):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.world = cls.enterClassContext(far.World(case.OPTIONS.build, folder, LIMITS, size=1, delay="100ms"))
        cls.ap, cls.eu, cls.us = cls.all = cls.world.all

    def setUp(self):
        await_links(self.all)

    def test_a_region_without_its_store_relearns_its_usage_and_adds_to_it(self):
        spend(self.eu, "ann", 300)
        spend(self.us, "ann", 100)
        strike(self.eu, "ann", 5)
        await_rows(self.all, "ann", 500)
        await_reason(self.all, "ann", "block")
        for left in (450, 400):
            self.eu.kill()
            shutil.rmtree(pathlib.Path(self.world.folder, self.eu.name))
            self.eu.start()
            cluster.until("it is ready", lambda: self.eu.ask("status")["ready"])
            spend(self.eu, "ann", 50)
            await_rows(self.all, "ann", left)
            await_reason(self.all, "ann", "block")

    def test_a_refund_in_another_region_takes_effect_once(self):
        spend(self.eu, "bob", 10)  # too little to be reported at once
        for kind, _ in itertools.product(RULES, range(2)):
            self.assertEqual(ask(self.us, "refund", kind, "bob", cost=4, id=f"bob-{kind}"), {"refunded": True})
        await_rows(self.all, "bob", 894)

    def test_a_release_in_another_region_takes_effect_once(self):
        first, _ = spend(self.eu, "cy", 10, ["slots", "slots"])
        for node in self.us, self.ap:
            self.assertEqual(node.ask("release", lease=first["limits"][0]["lease"]), {"released": True})
        self.assertEqual(self.us.ask("release", lease="12" * 16), {"released": False})
        await_rows(self.all, "cy", 890, ["slots"])

    def test_what_happens_in_a_cut_reaches_all_regions(self):
        spend(self.eu, "refunded", 300)
        [held] = spend(self.eu, "released", 10, ["slots"])
        await_rows(self.all, "refunded", 600)
        self.world.local("cut", "ap")
        self.addCleanup(self.world.local, "heal", "ap")
        cluster.until("the cut is noticed",
                      lambda: all(node.ask("status")["loose"]["share_percent"] < 100 for node in self.all))
        spend(self.eu, "claimed", 30)
        for kind in RULES:
            ask(self.ap, "refund", kind, "refunded", cost=300)
            ask(self.ap, "refund", kind, "claimed", cost=20)
        self.ap.ask("release", lease=held["limits"][0]["lease"])
        strike(self.ap, "blocked", 5)
        strike(self.ap, "spread", 3)
        strike(self.us, "spread", 2)
        strike(self.eu, "forgiven", 5)
        ask(self.ap, "reset", "login", "forgiven", limits=["login"])
        self.world.local("heal", "ap")
        await_reason(self.all, "blocked", "block")
        await_reason(self.all, "spread", "block")
        await_reason(self.all, "forgiven", None)
        await_rows(self.all, "refunded", 900)
        await_rows(self.all, "claimed", 890)
        await_rows(self.all, "released", 900, ["slots"])


class Succession(deployment.Case):
    def test_a_new_region_learns_the_usage_of_a_retired_one(self):
        where = self.deploy(LIMITS, eu=1, us=1, za=1)
        eu, us, retired = where.nodes
        weights = {"eu": {"weight": 1}, "us": {"weight": 1}}
        for node in where.nodes:
            node.write(regions={**weights, "za": {"weight": 0}})
        where.start()
        await_links(where.nodes)
        spend(retired, "ann", 300)
        spend(retired, "bob", 300)
        spend(eu, "bob", 100)
        await_rows(where.nodes, "ann", 600)
        await_rows(where.nodes, "bob", 500)
        retired.stop()
        [added] = where.add_region("ap", 1)
        for regions, nodes in (weights, (eu, us)), ({**weights, "ap": {"weight": 0}}, (eu, us, added)):
            for node in nodes:
                node.write(cluster={"join": [eu.gossip, us.gossip]}, regions=regions)
                node.systemctl("restart")
        await_rows(where.running(), "ann", 600)
        await_rows(where.running(), "bob", 500)


class Return(deployment.Case):
    """eu runs alone, and then us joins it. Each limit has another history."""
    LOOSE = {"scope": "global", "cap": "loose"}
    NAMES = ("plain", "strict", "regional", "cleared", "fresh")

    def limits(self, **changed):
        return "limits: " + str([{"name": name, "key": [name], **RULES["quota"], **changed.get(name, self.LOOSE)}
                                 for name in self.NAMES])

    def reload(self, node, **changed):
        node.put("limits.yaml", self.limits(**changed))
        node.systemctl("reload")

    def await_usage(self, nodes, user="ann", **expected):
        def wrong():
            rows = {(node.name, name): ask(node, "usage", name, user)["limits"][0]
                    for node, name in itertools.product(nodes, expected)}
            return [f"{key} has {row}" for key, row in rows.items()
                    if (row["used"], row.get("accuracy", EXACT)) != expected[key[1]]]

        customers.Customers.wait_for(f"usage is {expected}", wrong)

    def test_what_a_lone_region_has_no_totals_of_is_marked_on_the_return(self):
        self.retire_and_return(is_standalone=False)

    def test_a_standalone_node_is_a_lone_region_too(self):
        self.retire_and_return(is_standalone=True)

    def retire_and_return(self, is_standalone):
        where = self.deploy(self.limits(), eu=1, us=1)
        eu, us = where.nodes
        both = {"eu": {"weight": 1}, "us": {"weight": 0}}
        for node in where.nodes:
            node.write(regions=both)
        where.start()
        await_links(where.nodes)
        shared = self.NAMES[:-1]
        spend(us, "ann", 300, shared)
        spend(eu, "ann", 100, shared)
        await_rows(where.nodes, "ann", 500, shared)
        us.stop()
        time.sleep(4)  # a region that was first heard in the last seconds is taken for a new one
        joined = eu.make_standalone() if is_standalone else {}
        eu.write(regions={"eu": {"weight": 1}})
        eu.systemctl("restart")

        self.reload(eu, strict={"scope": "global"}, regional={}, cleared={})
        spend(eu, "ann", 50, self.NAMES)
        self.await_usage([eu], regional=(450, EXACT))
        self.reload(eu)
        ask(eu, "reset", "cleared", "ann", limits=["cleared"])
        self.await_usage([eu], plain=(450, EXACT), strict=(450, EXACT), regional=(450, EXACT), cleared=(0, EXACT))

        eu.write(regions=both, **joined)
        eu.systemctl("restart")
        us.systemctl("start")
        self.await_usage(where.nodes, plain=(450, EXACT), fresh=(50, EXACT), strict=(450, LOSS), regional=(450, LOSS),
                         cleared=(400, LOSS))

    def test_a_new_region_is_not_taken_for_one_that_returns(self):
        where = self.deploy(self.limits(regional={}), eu=3, us=1, deadline=cluster.COUNTING_DEADLINE)
        *eu, us = where.nodes
        both = {"eu": {"weight": 1}, "us": {"weight": 0}}
        users = [f"user-{number}" for number in range(30)]
        for node in eu:
            node.write(regions={"eu": {"weight": 1}})
        cluster.start_all(eu)
        where.settle()
        for node in *eu[:2], us:
            node.write(regions=both)
            node.systemctl("restart")
        for user, node in itertools.product(users, (eu[0], us)):
            spend(node, user, 30, ["plain", "regional"])
        time.sleep(4)
        eu[2].systemctl("restart")  # once more with its old file
        time.sleep(1)
        eu[2].write(regions=both)
        eu[2].systemctl("restart")
        for node in where.nodes:
            self.reload(node)
        for user in users:
            self.await_usage([eu[0], us], user, plain=(60, EXACT), regional=(60, EXACT))

    def test_loose_usage_that_new_weights_divide_for_a_strict_cap_counts_once(self):
        where = self.deploy(self.limits(), eu=1, us=1)
        eu, us = where.nodes

        def weigh(weight):
            for node in where.nodes:
                node.write(regions={"eu": {"weight": 1}, "us": {"weight": weight}})
                node.systemctl("restart")
            await_adoption()

        def await_adoption():
            for node in where.nodes:
                node.shell("sleep 1; until headroom status | grep -q 'adopted *true'; do sleep 0.2; done")

        for node in where.nodes:
            node.write(regions={"eu": {"weight": 1}, "us": {"weight": 0}})
        where.start()
        spend(us, "ann", 300, ["strict"])
        spend(eu, "ann", 300, ["plain"])
        await_rows(where.nodes, "ann", 600, ["strict", "plain"])
        for node in where.nodes:
            self.reload(node, strict={"scope": "global"}, plain={"scope": "global"})
        await_adoption()
        spend(eu, "ann", 50, ["strict", "plain"])
        weigh(1)
        for node in where.nodes:
            self.reload(node)
        self.await_usage(where.nodes, plain=(350, EXACT), strict=(350, LOSS))


if __name__ == "__main__":
    deployment.main()
