"""A node that has missed a change of the limits owns nothing, and no way of changing them stalls."""
import os

import cli
import rpc
import three_nodes
from three_nodes import NAMES

KEYS = 30


def limits(paid: int, free: int) -> str:
    """Only amounts for single plans differ between the files."""
    return ("limits:\n  - {name: plan, key: [org], algorithm: quota, quota: 50/lifetime,\n"
            f"     overrides: [{{when: {{plan: paid}}, quota: {paid}/lifetime}},\n"
            f"                 {{when: {{plan: free}}, quota: {free}/lifetime}}]}}\n")


OLD, NEW = limits(paid=10, free=100), limits(paid=100, free=10)


class OldLimits(three_nodes.Case):
    def until_accepted(self, name: str, text: str) -> None:
        copy = f"{name}/data/accepted-limits.yaml"
        self.until(lambda: os.path.exists(self.path(copy)) and self.read(copy), lambda saved: saved == text)

    def reload(self, text: str, *names: str) -> None:
        for name in names:
            self.write(f"{name}/limits.yaml", text)
            self.prints("reload", "--profile", f"{name}/client")

    def restart(self, name: str, text: str) -> None:
        self.stop(name)
        self.write(f"{name}/limits.yaml", text)
        self.start(name)
        self.until_ready(name)
        self.until_accepted(name, text)

    def assert_left(self, **amounts: int) -> None:
        """Asks the owner of each key, and spends nothing."""
        client = self.connect(1)
        for plan, amount in amounts.items():
            for key in range(KEYS):
                asked = {"org": f"{plan}{key}", "plan": plan}
                answer = self.until(lambda asked=asked: client.ask("check", attributes=asked, cost=0, detail=True),
                                    lambda answer: not answer.get("degraded"))
                self.assertEqual(answer["limits"][0]["remaining"], amount, asked)

    def assert_third_waits(self) -> None:
        status = self.until(lambda: self.status("eu-3"),
                            lambda status: status.get("ready") or "its limits file" in str(status.get("problems")))
        self.assertFalse(status["ready"])
        self.until_ready("eu-1", "eu-2")
        self.assert_left(paid=90, free=0)
        self.until_told("eu-3", "not_ready", "Give it the limits file of the other nodes")
        with self.assertRaisesRegex(rpc.Refused, "UNAVAILABLE"):
            self.connect(3).ask("check", attributes={"unlimited": "so far"})

    def test_a_node_waits_only_while_it_has_missed_a_change(self) -> None:
        self.init()
        for name in NAMES:
            self.write(f"{name}/limits.yaml", OLD)
        self.start(*NAMES)
        self.until_healthy(*NAMES)
        self.until_accepted("eu-3", OLD)
        client = self.connect(1)
        for plan in ("paid", "free"):
            for key in range(KEYS):
                org = f"{plan}{key}"
                self.assertTrue(client.ask("check", attributes={"org": org, "plan": plan}, cost=10, id=org)["allowed"])
        self.until_healthy(*NAMES)

        self.stop("eu-3")
        self.reload(NEW, "eu-1", "eu-2")
        self.start("eu-3")
        self.assert_third_waits()
        self.until(lambda: self.read("eu-3/log"), lambda log: "event=limits_outdated member=eu-" in log)
        self.reload(OLD, "eu-3")
        self.assert_third_waits()

        # A cold start with mixed files.
        self.kill(*NAMES)
        self.start(*NAMES)
        self.assert_third_waits()

        # The others roll back.
        self.reload(OLD, "eu-1", "eu-2")
        self.until_healthy(*NAMES)
        self.assert_left(paid=0, free=90)

        # A rollout by restarts, in which nodes on both sides also restart with the file that they have.
        for name, text in ("eu-1", NEW), ("eu-1", NEW), ("eu-3", OLD), ("eu-2", NEW):
            self.restart(name, text)

        # The last one crashes as an owner, and is back at once.
        self.until(lambda: self.problems("eu-3"), lambda problems: set(problems) == {"limits_differ"})
        self.kill("eu-3")
        self.start("eu-3")
        self.assert_third_waits()
        self.stop("eu-3")
        self.write("eu-3/limits.yaml", f"# A comment is no change.\n{OLD}")
        self.start("eu-3")
        self.assert_third_waits()
        self.reload(f"# A comment is no difference.\n{NEW}", "eu-3")
        self.until_healthy(*NAMES)
        self.assert_left(paid=90, free=0)

        # A rollback by restarts begins, and all nodes crash. Only two return, with different files.
        self.restart("eu-1", OLD)
        self.kill(*NAMES)
        self.start("eu-1", "eu-2")
        self.until_ready("eu-1", "eu-2")

        # Once the third is back with the newer file, the outdated node is no longer needed.
        self.write("eu-3/limits.yaml", OLD)
        self.start("eu-3")
        self.until_told("eu-2", "not_ready", "Give it the limits file of the other nodes")
        self.until_ready("eu-1", "eu-3")
        self.assert_left(paid=0, free=90)


if __name__ == "__main__":
    cli.main()
