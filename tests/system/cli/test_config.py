"""`headroom config check`: which kind of file it is, and the files that a node file names."""
import json
import os

import cli

LIMITS = "limits:\n  - {name: a, algorithm: gcra, rate: 1/s}\n"
NODE = "node: {name: eu-1, region: eu, data: d}\n"
PATHS = '"paths":[{"limit":"a","fast":true,"hot":true}]'


class Config(cli.Case):
    def summary(self, path):
        """What is printed besides the line of each limit."""
        return "".join(line for line in self.prints("config", "check", path).splitlines(True) if line[0] != " ")

    def lines_for(self, *limits):
        text = "limits:\n" + "".join(f"  - {{{limit}}}\n" for limit in limits)
        return self.prints("config", "check", self.write("l.yaml", text)).splitlines()[1:]

    def test_a_list_is_counted_and_its_doubtful_file_noted(self):
        path = self.write("l.yaml", "lists: {l: {file: l.txt}}\nlimits: []\n")
        for text, addresses, texts, note in (
                ('"192.0.2.1"\ndeny 10.0.0.0/8;\n', 2, 0, None),
                ("# nothing\n", 0, 0, "the file of the list l has no entries"),
                ("<html>\n<body>502</body>\n", 0, 2,
                 "the list l holds a page of HTML or XML, as after a download that failed"),
                ("192.0.2.1\n::2\nallow 192.0.2.3;\nblock 192.0.2.4\n", 2, 2, "the list l has entries that contain an "
                 "address, but are compared as text: 2; see line 3 of its file")):
            self.write("l.txt", text)
            self.assertEqual(self.prints("config", "check", path).splitlines()[1:],
                             [f"  list l: {addresses} addresses, {texts} texts"] + ([f"note: {note}"] if note else []))
            self.assertEqual(json.loads(self.prints("config", "check", "--json", path))["lists"],
                             [{"list": "l", "addresses": addresses, "texts": texts}])

    def test_a_note_with_quotes_is_escaped_in_json(self):
        path = self.write("l.yaml", "limits: [{name: a, key: org, rate: 9/s, shard_by: org},\n"
                                    "  {name: b, key: org, rate: 9/s, shard_by: {attribute: org, with: c}},\n"
                                    "  {name: c, key: org, rate: 1/s}]\n")
        self.assertIn('a and b differ in the "with" of shard_by, so their counters do not share an owner',
                      json.loads(self.prints("config", "check", "--json", path))["notes"])

    def test_an_empty_list_is_noted(self):
        rules = "rules: [{name: r, when: {ip: {in: l}}, action: deny}]\nlimits: []\n"
        for empty in "[]", "{values: []}", "{}", "null":
            self.assertIn("\nnote: the list l is empty: nothing is in it until `headroom lists add` adds an entry\n",
                          self.prints("config", "check", self.write("l.yaml", f"lists: {{l: {empty}}}\n{rules}")))
        self.assertNotIn("note", self.prints("config", "check", self.write("l.yaml", "lists: {l: ['::1']}\n" + rules)))

    def test_each_limit_has_its_path_and_what_keeps_it_from_a_faster_one(self):
        for limit, path in (("rate: 9/s", "least CPU per check; all nodes can share a busy key"),
                            ("quota: 9/day, warn_at: 50%",
                             "more CPU per check (warn_at); all nodes can share a busy key"),
                            ("rate: 9/s, algorithm: fixed_window",
                             "more CPU per check (fixed_window); all nodes can share a busy key"),
                            ("rate: 9/s, durability: reserved",
                             "least CPU per check; one node decides a busy key (durability: reserved)"),
                            ("rate: 9/s, scope: global",
                             "least CPU per check; one node decides a busy key (strict cap)"),
                            ("rate: 9/s, scope: global, cap: loose",
                             "least CPU per check; all nodes can share a busy key"),
                            ("rate: 9/s, cost: 2", "more CPU per check (cost); all nodes can share a busy key"),
                            ("rate: 9/s, overrides: [{when: {plan: pro}, rate: 90/s}]",
                             "more CPU per check; one node decides a busy key (overrides)"),
                            ("quota: 9/day, cost: 2, scope: global, cap: loose",
                             "more CPU per check (cost); one node decides a busy key (cap: loose)"),
                            ("rate: 0/s", "more CPU per check; one node decides a busy key (an amount of 0)"),
                            ("slots: 9", "more CPU per check; one node decides a busy key (concurrency)"),
                            ("rate: 9/s, jitter: 5%, count_denied: true",
                             "more CPU per check (jitter); one node decides a busy key (count_denied)")):
            self.assertEqual(self.lines_for(f"name: a, {limit}")[0], f"  a  {path}")
        self.assertEqual(json.loads(self.prints("config", "check", "--json", "l.yaml"))["paths"], [
            {"limit": "a", "fast": False, "why_not_fast": "jitter", "hot": False, "why_not_hot": "count_denied"}])

    def test_shard_by_is_suggested_for_limits_that_apply_together(self):
        key, org = "name: a, key: api_key, rate: 9/s", "name: b, key: org, quota: 9/month"
        tip = self.lines_for(key, org)[2]
        self.assertEqual(tip, "tip: if each api_key belongs to one org, set `shard_by: {attribute: org, with: b}` on "
                              "a and b: a check then needs one node for them, not several. Counters that move start "
                              "afresh, and their run-time overrides must be set again")
        self.assertEqual("tip: " + json.loads(self.prints("config", "check", "--json", "l.yaml"))["tip"], tip)
        self.assertIn("tip: set `shard_by: api_key` on", self.lines_for(key, "name: b, key: api_key, slots: 9")[2])
        taken = ", " + tip.split("`")[1]
        for limits in ((key + taken, org + taken), (key, "name: b, rate: 9/s"), ("name: a, key: ip, rate: 9/s", org),
                       (key + ", when: {plan: free}", org + ", when: {plan: pro}"),
                       ("name: a, key: method, rate: 9/s", "name: b, key: [method, path], rate: 9/s")):
            self.assertEqual(self.lines_for(*limits)[2:], [])

    def test_the_tip_leaves_out_limits_whose_counters_a_node_refuses_to_move(self):
        key, org = "name: a, key: api_key, rate: 9/s", "name: b, key: org, quota: 9/month"
        for kept in ("key: api_key, quota: 9/day", "key: org, quota: 9/day", "key: [org, path], rate: 9/24h"):
            tip = self.lines_for(key, org, f"name: c, {kept}", "name: d, key: org, rate: 9/m")[4]
            self.assertIn("`shard_by: {attribute: org, with: b}` on a, b and d: ", tip)
        self.assertEqual(self.lines_for("name: a, key: api_key, quota: 9/day", org)[2:], [])

    def test_a_limits_file_is_counted(self):
        path = self.write("l.yaml", LIMITS)
        self.assertEqual(self.prints("config", "check", path),
                         "l.yaml: ok, 1 limit\n  a  least CPU per check; all nodes can share a busy key\n")
        self.assertEqual(self.prints("config", "check", "--json", path),
                         '{"ok":true,"kind":"limits","limits":1,' + PATHS + "}\n")

    def test_a_node_file_is_checked_with_its_limits(self):
        self.write("l.yaml", LIMITS)
        path = self.write("n.yaml", NODE + "limits: l.yaml\n")
        self.assertEqual(self.prints("config", "check", path),
                         "n.yaml: ok, node eu-1 in region eu\nl.yaml: ok, 1 limit\n"
                         "  a  least CPU per check; all nodes can share a busy key\n")
        self.assertEqual(self.prints("config", "check", "--json", path),
                         '{"ok":true,"kind":"node","node":"eu-1","region":"eu","limits":1,' + PATHS + "}\n")

    def test_limits_are_found_beside_the_node_file(self):
        self.write("l.yaml", LIMITS)
        self.write("n.yaml", NODE + "limits: l.yaml\n")
        self.assertEqual(self.prints("config", "check", self.folder + "/n.yaml").splitlines()[1],
                         self.folder + "/l.yaml: ok, 1 limit")

    def test_a_node_needs_no_limits(self):
        path = self.write("n.yaml", NODE)
        self.assertEqual(self.prints("config", "check", path), "n.yaml: ok, node eu-1 in region eu\n")

    def test_a_global_cap_of_fewer_than_the_regions_is_noted(self):
        self.write("l.yaml", "limits:\n"
                             "  - {name: small, algorithm: gcra, rate: 2/s, scope: global}\n"
                             "  - {name: large, algorithm: gcra, rate: 3/s, scope: global}\n"
                             "  - {name: here, algorithm: gcra, rate: 2/s}\n")
        node = NODE + self.gossip("127.0.0.1") + "limits: l.yaml\n"
        path = self.write("n.yaml", node + "regions: {eu: {}, us: {}, ap: {}}\n")
        note = ("the global limit small holds 2 for 3 regions: less than one each, "
                "so a region may have to borrow every unit")
        self.assertEqual(self.summary(path),
                         f"n.yaml: ok, node eu-1 in region eu\nl.yaml: ok, 3 limits\nnote: {note}\n")
        self.assertIn(f'],"notes":["{note}"]}}', self.prints("config", "check", "--json", path))
        path = self.write("n.yaml", node + "regions: {eu: {}, us: {}}\n")
        self.assertNotIn("note", self.prints("config", "check", path))

    def test_a_strict_cap_whose_counters_are_never_freed_is_noted(self):
        self.write("l.yaml", "limits:\n"
                             "  - {name: slots, key: [k], algorithm: concurrency, slots: 20, scope: global}\n"
                             "  - {name: window, key: [k], algorithm: sliding_window, rate: 20/m, scope: global}\n"
                             "  - {name: one, algorithm: sliding_window, rate: 20/m, scope: global}\n"
                             "  - {name: bucket, key: [k], rate: 20/m, scope: global}\n"
                             "  - {name: loose, key: [k], algorithm: concurrency, slots: 20, scope: global,\n"
                             "     cap: loose}\n")
        node = NODE + self.gossip("127.0.0.1") + "limits: l.yaml\n"
        for regions, noted in ("regions: {eu: {}, us: {}}\n", ["slots", "window"]), ("", []):
            lines = self.prints("config", "check", self.write("n.yaml", node + regions)).splitlines()
            self.assertEqual([line.split()[1] for line in lines if "is never freed" in line], noted)

    def gossip(self, host, seed="127.0.0.1"):
        os.chmod(os.path.join(self.folder, self.write("secret", "s" * 16)), 0o600)
        return f"listen: {{gossip: 'tcp://{host}:7401'}}\ncluster: {{secret_file: secret, join: ['tcp://{seed}:1']}}\n"

    def test_a_node_file_that_cannot_work_in_a_cluster_is_noted(self):
        for note, text in [
            ("RPC is on loopback", self.gossip("10.0.0.1")),
            ("RPC is on loopback", self.gossip("10.0.0.1") + "advertise: {rpc: '10.0.0.1:7400'}\n"),
            ("gossip is on loopback", self.gossip("[::1]", seed="eu-2.example")),
            ("gossip is on loopback", self.gossip("localhost") + "advertise: {gossip: 'tcp://10.0.0.1:7401'}\n"),
            ("without listen.gossip this one is alone", "regions: {eu: {}, us: {}}\n"),
            ("without listen.gossip this one is alone", "cluster: {bootstrap_expect: 2}\n"),
        ]:
            with self.subTest(text=text):
                self.assertRegex(self.prints("config", "check", self.write("n.yaml", NODE + text)), f"note: .*{note}")

    def test_a_network_that_is_compared_as_a_text_is_noted(self):
        path = self.write("l.yaml", "limits:\n"
                                    "  - {name: office, algorithm: gcra, rate: 2/s, when: {ip: 10.0.0.0/8}}\n"
                                    "  - {name: home, algorithm: gcra, rate: 2/s, when: {ip: {cidr: 10.0.0.0/8}}}\n"
                                    "  - {name: path, algorithm: gcra, rate: 2/s, when: {path: /v1/8}}\n")
        note = "office compares with the text 10.0.0.0/8 itself; for the addresses in it write {cidr: 10.0.0.0/8}"
        self.assertEqual(self.summary(path), f"l.yaml: ok, 3 limits\nnote: {note}\n")
        self.assertIn(f'],"notes":["{note}"]}}', self.prints("config", "check", "--json", path))

    def test_what_keeps_a_region_from_scaling_is_noted(self):
        shared = "  - {name: all, rate: 9/s}\n"
        keyed = "  - {name: org, key: org, rate: 9/s, shard_by: org}\n"
        other = "  - {name: user, key: user, rate: 9/s, shard_by: {attribute: org, with: org}}\n"
        self.assertIn('note: org and user differ in the "with" of shard_by',
                      self.prints("config", "check", self.write("l.yaml", "limits:\n" + keyed + other)))
        self.assertNotIn("note", self.prints("config", "check", self.write("l.yaml", "limits:\n" + shared + keyed)))

    def test_what_differs_behind_a_gateway_is_noted(self):
        api, grpc = 'listen: {api: "127.0.0.1:7403"}\n', 'listen: {grpc: "127.0.0.1:7404"}\n'
        penalty = ("limits: [{name: a, key: ip, rate: 9/s, "
                   "penalty: {%s within: 1m, steps: [{after: 3, do: block, for: 1m}]}}]")
        breaker = "signals: {pay: {errors: [5xx], above: 50%, min_requests: 9, window: 9s, cool_down: 9s}}\nlimits: []"
        slots = "limits: [{name: a, slots: 2}]"
        leaky = "limits: [{name: a, algorithm: leaky_bucket, rate: 10/s, burst: %d}]"
        for limits, doors, note in [
            (penalty % "on_status: [401],", api, "the on_status of a needs reports"),
            (penalty % "", api, None),
            (breaker, grpc, "the breaker pay needs reports"),
            (slots, api, "a has slots, but requests through forward auth hold none"),
            (slots, api + "api: {hold_slots: true}\n", "only the Lua module and Kong release"),
            (slots, grpc, "a has slots, but Envoy"),
            (leaky % 52, api, "a can delay a request for longer than api.max_delay"),
            (leaky % 51, api, None),
            (leaky % 2, grpc, "Envoy delays no request"),
        ]:
            self.write("l.yaml", limits)
            with_doors, without = (self.prints("config", "check", self.write("n.yaml", f"{NODE}{more}limits: l.yaml"))
                                   for more in (doors, ""))
            self.assertNotIn("note", without)
            self.assertEqual(with_doors.count("note: "), 1 if note else 0, with_doors)
            self.assertIn(note or "ok", with_doors)

    def test_what_is_hardly_meant_is_noted(self):
        os.chmod(os.path.join(self.folder, self.write("s", "s" * 32)), 0o600)
        path = self.write("n.yaml", NODE + 'listen: {gossip: "tcp://0.0.0.0:7401"}\ncluster: {secret_file: s}\n')
        note = "nodes on other machines cannot reach this one at 0.0.0.0 or ::; give its addresses in advertise"
        self.assertEqual(self.prints("config", "check", path),
                         f"n.yaml: ok, node eu-1 in region eu\nnote: {note}\n")
        self.assertIn(f',"limits":0,"notes":["{note}"]}}', self.prints("config", "check", "--json", path))

    def test_mistakes_name_the_file_they_are_in(self):
        self.write("bad.yaml", "limits: 3\n")
        for message, text in [
            ('node needs "name" (n.yaml:1:7)', "node: {}\n"),
            ("limits must be a list, not a single value (bad.yaml:1:9)", NODE + "limits: bad.yaml\n"),
            ("cannot open the file: No such file or directory (absent.yaml)", NODE + "limits: absent.yaml\n"),
            ('unknown key "colour" in a limits file; expected: attributes, lists, signals, rules, limits (n.yaml:1:1)',
             "colour: red\n"),
            ("the file is empty (n.yaml:1:1)", ""),
        ]:
            with self.subTest(text=text):
                path = self.write("n.yaml", text)
                self.assertEqual(self.fails(2, message, "config", "check", path), "")
                self.assertEqual(self.fails(2, message, "config", "check", "--json", path), "")

    def test_it_checks_one_file_that_is_there(self):
        for message, *arguments in [
            ("expected config check FILE (see headroom config --help)",),
            ("expected config check FILE (see headroom config --help)", "print", "f"),
            ("no file was given (see headroom config --help)", "check"),
            ("one file at a time (see headroom config --help)", "check", "a", "b"),
            ("cannot open the file: No such file or directory (absent)", "check", "absent"),
            ("the name of the file is empty (see headroom config --help)", "check", ""),
        ]:
            with self.subTest(arguments=arguments):
                self.fails(2, message, "config", *arguments)


if __name__ == "__main__":
    cli.main()
