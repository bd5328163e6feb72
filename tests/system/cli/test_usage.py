"""Help, versions and wrong usage."""

import os
import subprocess

import cli

COMMANDS = ["audit", "bench", "charge", "check", "config", "explain", "incidents", "limits", "lists", "local",
            "members", "peek", "refund", "release", "renew", "replay", "report", "reset", "signals", "status", "test",
            "token", "top"]


class Usage(cli.Case):
    def test_help_names_every_command(self):
        text = self.prints("--help")
        for command in COMMANDS:
            self.assertRegex(text, rf"(?m)^  {command} +\w")

    def test_every_command_has_help(self):
        for command in COMMANDS:
            self.assertTrue(self.prints(command, "--help").startswith(f"usage: headroom {command}"))

    def test_the_version_is_the_projects(self):
        self.assertRegex(self.prints("--version"), r"^headroom \d+\.\d+\.\d+(\+[0-9a-f]+)?\n$")

    def test_wrong_usage_is_one_line_and_status_2(self):
        for message, *arguments in [
            ("no command was given (see headroom --help)",),
            ("unknown command frobnicate (see headroom --help)", "frobnicate"),
            ("unknown option --limits (see headroom --help)", "--limits"),
            ("the command goes first, before options such as --profile (see headroom --help)",
             "--profile", "p", "status"),
            ("--limits FILE is missing (see headroom replay --help)", "replay"),
            ("unknown option --bogus (see headroom replay --help)", "replay", "--bogus"),
            ("unknown option -x (see headroom replay --help)", "replay", "-x"),
            ("option --limits needs a value (see headroom replay --help)", "replay", "--limits"),
            ("option --summary=1 takes no value (see headroom replay --help)", "replay", "--summary=1"),
            ("one requests file at a time, not also b (see headroom replay --help)",
             "replay", "--limits", "l", "a", "b"),
            ("no cases file was given (see headroom test --help)", "test"),
            ("unknown option --bogus (see headroom test --help)", "test", "--bogus", "x"),
        ]:
            with self.subTest(arguments=arguments):
                self.assertEqual(self.fails(2, message, *arguments), "")

    def test_a_mistyped_command_or_option_gets_a_suggestion(self):
        for message, *arguments in [
            ("unknown command repaly; did you mean replay? (see headroom --help)", "repaly"),
            ("unknown command STATUS; did you mean status? (see headroom --help)", "STATUS"),
            ("unknown command member; did you mean members? (see headroom --help)", "help", "member"),
            ("unknown command conf; did you mean config? (see headroom --help)", "conf"),
            ("unknown command hlep; did you mean help? (see headroom --help)", "hlep"),
            ("unknown command ls (see headroom --help)", "ls"),
            (f"unknown command {'s' * 200} (see headroom --help)", "s" * 200),
            ("unknown option --cots=2; did you mean --cost? (see headroom check --help)", "check", "--cots=2"),
            ("unknown option --max_wait; did you mean --max-wait? (see headroom check --help)", "check", "--max_wait"),
            ("unknown subcommand lsit; did you mean list? (see headroom limits --help)", "limits", "lsit"),
            ("unknown subcommand chek; did you mean check? (see headroom config --help)", "config", "chek", "f"),
        ]:
            with self.subTest(arguments=arguments):
                self.fails(2, message, *arguments)

    def test_a_mistyped_key_or_value_gets_a_suggestion(self):
        for message, text in [
            ('unknown key "brust" in a limit; did you mean burst? (f:1:20)', "limits: [{name: a, brust: 1}]"),
            ('unknown key "lisen" in a node file; did you mean listen? (f:2:1)', "node: {}\nlisen: {}"),
            ('mode must be one of enforce, shadow, not "shadw"; did you mean shadow? (f:1:37)',
             "limits: [{name: a, rate: 1/s, mode: shadw}]"),
            ('unknown key "descriptor" in a file; did you mean descriptors? (f:2:1)', "domain: d\ndescriptor: []"),
        ]:
            with self.subTest(text=text):
                self.fails(2, message, "config", "check", self.write("f", text))
        self.fails(2, 'unknown key "atributes"; did you mean attributes? (r:1)', "replay", "--limits",
                   self.write("f", "limits: []"), self.write("r", '{"at_us": 0, "atributes": {}}'))

    def test_help_and_version_have_their_ordinary_spellings(self):
        for program, command in [("headroom", "limits"), ("headroom-chaos", "run"), ("headroomd", None)]:
            def output(*arguments, program=program):
                path = os.path.join(os.path.dirname(cli.HEADROOM), program)
                return subprocess.run([path, *arguments], capture_output=True, check=True, text=True).stdout

            with self.subTest(program=program):
                self.assertTrue(output("--help").startswith(f"usage: {program} "))
                self.assertEqual({output("-h"), output("help")}, {output("--help")})
                self.assertEqual(output("version"), output("--version"))
                if command:
                    self.assertEqual({output("help", command), output(command, "-h")}, {output(command, "--help")})
        self.assertEqual(self.prints("limits", "help"), self.prints("limits", "--help"))

    def test_connection_options_take_two_lines_after_a_commands_own(self):
        self.assertIn("  --version        print the version\n\n"
                      "Connection options, which `headroom help connection` explains:\n"
                      "  --node --profile --timeout --token --tls --tls-ca --tls-cert --tls-key\n\nExit status",
                      self.prints("help", "check"))
        self.assertRegex(self.prints("help", "connection"), r"\n  --tls-ca FILE +use TLS")

    def test_counters_is_a_number_in_range(self):
        for value in ["0", "-1", "1.5", "1k", "", " 1", "1000000001", "99999999999999999999"]:
            with self.subTest(value=value):
                self.fails(2, "--counters must be a whole number from 1 to 1000000000 (see headroom replay --help)",
                           "replay", "--limits", "x", "--counters", value)

    def test_a_control_byte_in_a_name_stays_on_one_line(self):
        self.fails(2, "unknown command a?b (see headroom --help)", "a\nb")

    def test_output_that_cannot_be_written_is_an_error(self):
        with open("/dev/full", "w") as full:
            result = self.run_headroom("--help", stdout=full)
        self.assertEqual(result.returncode, 2)
        self.assertEqual(result.stderr, b"headroom: cannot write the output (standard output)\n")
        with open("/dev/full", "w") as full:
            node = subprocess.run([os.path.join(os.path.dirname(cli.HEADROOM), "headroomd"), "--version"], stdout=full,
                                  stderr=subprocess.PIPE, check=False)
        self.assertEqual((node.returncode, node.stderr), (2, b"headroomd: cannot write the output (standard output)\n"))


if __name__ == "__main__":
    cli.main()
