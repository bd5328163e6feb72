"""Nodes of one region with different limits files."""
import customers
import deployment
import cluster
import rpc

OLD = "".join(line for line in customers.LIMITS.splitlines(True) if "regional" not in line)
RAISED = customers.LIMITS.replace(f"{customers.QUOTA}/month}}", f"{2 * customers.QUOTA}/month}}")
RATE = "  - {name: rate, key: [ip], rate: 5/s}\n"


def problems(node):
    return {problem["kind"]: problem["what"] for problem in node.ask("status")["problems"]}


class OldFile(deployment.Case):
    def test_a_new_node_with_other_quotas_takes_no_partitions_until_it_has_the_right_file(self):
        where = self.deploy(customers.LIMITS, eu=4, deadline=cluster.COUNTING_DEADLINE)
        *old, new = where.nodes
        cluster.start_all(old)
        where.settle()
        people = customers.Customers(where, kinds=("regional",))
        people.spend_half()
        for count, text in enumerate((OLD, RAISED), 1):
            new.put("limits.yaml", text)
            new.start()
            with self.assertRaisesRegex(rpc.Refused, "UNAVAILABLE"):
                new.ask("check", attributes={"regional": "c0"})
            cluster.until("it says why", lambda: "lacks a quota of its region" in problems(new).get("not_ready", ""))
            cluster.until("it names the limit",
                          lambda count=count: new.read_log().count("event=limits_outdated limit=regional") == count)
            if text == OLD:
                cluster.until("the others show it", lambda: "eu-4" in problems(old[0]).get("limits_differ", ""))
            self.assertFalse(new.is_ready())
            for node in old:
                for _, customer in people.counters:
                    answer = node.ask("check", attributes={"regional": customer}, cost=customers.QUOTA // 2 + 1)
                    self.assertFalse(answer["allowed"], answer)
            if text == OLD:
                new.stop()
        new.put("limits.yaml", customers.LIMITS)
        new.systemctl("reload")
        where.settle()
        people.count()

    def test_any_lasting_difference_shows_in_status(self):
        where = self.deploy(customers.LIMITS, eu=2).start()
        first, second = where.nodes
        first.put("limits.yaml", customers.LIMITS + RATE)
        first.systemctl("restart")
        for node, other in ((first, second), (second, first)):
            cluster.until("it shows",
                          lambda node=node, other=other: other.name in problems(node).get("limits_differ", ""))
        cluster.until("it is logged", lambda: "event=limits_differ member=eu-1" in second.read_log())
        second.put("limits.yaml", customers.LIMITS + RATE)
        second.systemctl("reload")
        cluster.until("both are healthy", lambda: not problems(first) and not problems(second))


if __name__ == "__main__":
    deployment.main()
