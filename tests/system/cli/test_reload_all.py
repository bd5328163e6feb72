"""headroom reload --all, on two regions with TLS and tokens."""
import json
import signal

import cli
import made_cluster

SEE = " (see headroom reload --help)"
NAMES = ("eu-1", "eu-2", "eu-3", "us-1")
LIMITS = "limits: [{name: a, key: [a], rate: %d/m}, {name: b, key: [b], rate: 1/m}]"
ALL = ("reload", "--all", "--profile", "prod/clients/eu/admin")


def rows(*names):
    return "".join(f"{name}  reloaded  limits: 2 in force, 0 overruled\n" for name in names)


class ReloadAll(made_cluster.Case):
    def rates(self):
        return [json.loads(self.at(name, "limits", "get", "a", "--json"))["rate"] for name in NAMES]

    def until_states(self, **states):
        def ask():
            members = json.loads(self.at("eu-1", "members", "--json"))["members"]
            return {member["name"].replace("-", ""): member["state"] for member in members}

        self.until(ask, lambda found: states.items() <= found.items())

    def give_limits(self, rate):
        for name in NAMES:
            self.write(f"{name}/limits.yaml", LIMITS % rate)

    def test_every_member_has_a_row_and_the_worst_sets_the_status(self):
        self.prints("init", "prod", f"eu={self.hosts(1, 2, 3)}", f"us={self.hosts(4)}", "--data", "data")
        self.start(*NAMES)
        self.until_ready(*NAMES)
        self.until_states(eu2="alive", eu3="alive", us1="alive")
        self.give_limits(5)
        self.assertEqual(self.prints(*ALL), rows(*NAMES))
        self.assertEqual(self.rates(), ["5/m"] * 4)
        self.give_limits(6)
        self.assertEqual(self.prints(*ALL, "--region", "us"), rows("us-1"))
        self.assertEqual(self.rates(), ["5/m", "5/m", "5/m", "6/m"])
        self.fails(2, 'no member is in the region "ap"; headroom members lists them' + SEE, *ALL, "--region", "ap")

        self.write("eu-2/limits.yaml", "limits: [{name: a, rate: many}]")
        self.assertRegex(self.prints(*ALL, status=2), r"(?m)^eu-2  refused   limits: .*eu-2/limits.yaml:1:\d+\)$")
        self.assertEqual(self.rates(), ["6/m", "5/m", "6/m", "6/m"])

        self.processes["us-1"].send_signal(signal.SIGSTOP)
        answer = json.loads(self.prints(*ALL, "--json", status=2))
        self.assertEqual([(row["node"], row["region"], row["outcome"]) for row in answer["nodes"]],
                         [("eu-1", "eu", "reloaded"), ("eu-2", "eu", "refused"), ("eu-3", "eu", "reloaded"),
                          ("us-1", "us", "silent")])
        self.assertFalse(answer["reloaded"])
        self.assertEqual(answer["nodes"][0]["result"], json.loads(self.at("eu-1", "reload", "--json")))
        self.assertIn(self.hosts(4), answer["nodes"][3]["error"])

        self.kill("us-1")
        self.give_limits(7)
        self.assertRegex(self.prints(*ALL, status=3), "^" + rows("eu-1", "eu-2", "eu-3") + r"us-1  silent    \S.*\n$")

        self.processes["eu-3"].terminate()
        self.until_states(eu3="left")
        self.write("eu-2/tokens", self.read("eu-2/tokens").replace("admin operator", "read operator"))
        self.assertEqual(self.prints(*ALL, "--region", "eu"), rows("eu-1", "eu-2"))
        self.assertRegex(self.prints(*ALL, "--region", "eu", status=2), r"(?m)^eu-2  refused   .*admin")

    def test_wrong_usage(self):
        self.fails(2, "--region needs --all" + SEE, "reload", "--region", "eu")
        self.fails(2, "either --config or --all" + SEE, "reload", "--all", "--config", "node.yaml")


if __name__ == "__main__":
    cli.main()
