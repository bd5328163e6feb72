"""headroom gateway: its files and its errors. tests/interop/test_gateway_command.py runs the files."""
import os
import pathlib
import re
import shutil
import subprocess

import cli
import made_cluster
import yaml

KINDS = "nginx", "envoy", "traefik", "caddy", "haproxy"
USUAL = "prod", "--region", "eu", "--app", "127.0.0.1:8080", "--out", "gw"


class Gateway(made_cluster.Case):
    def setUp(self) -> None:
        super().setUp()
        self.prints("init", "prod", "eu=10.0.1.1,eu2.example:8400,fd00::3", "us=10.0.2.1")

    def generate(self, kind: str, *options: str) -> str:
        """The text of all files."""
        shutil.rmtree(self.path("gw"), ignore_errors=True)
        self.prints("gateway", kind, *USUAL, *options)
        return "".join(self.read("gw", name) for name in sorted(os.listdir(self.path("gw"))))

    def refuses(self, cause: str, *arguments: str) -> None:
        result = self.run_headroom("gateway", *arguments)
        self.assertRegex(result.stderr.decode(), rf"^headroom: .*{re.escape(cause)}.*\n$", arguments)
        self.assertEqual((result.returncode, os.path.exists(self.path("gw"))), (2, False))

    def test_the_recipes_come_from_the_same_templates(self) -> None:
        program = pathlib.Path(cli.HEADROOM).parent / "tests/system/cli/print_recipe"
        for name in "nginx.conf", "Caddyfile", "haproxy.cfg", "traefik.yaml", "traefik-dynamic.yaml":
            self.assertEqual(subprocess.check_output([program, name], text=True),
                             pathlib.Path(cli.SOURCE, "deploy/gateways", name).read_text(),
                             "see docs/internals/hacking.md")

    def test_the_files_are_private_and_have_one_region_and_the_check_token(self) -> None:
        self.addCleanup(os.umask, os.umask(0))
        self.prints("init", "prod", "--add", "eu=10.0.1.4")
        token = self.read("prod/clients/eu/check/token").strip()
        for kind in KINDS:
            text = self.generate(kind)
            self.assertEqual(re.findall(r"hr_\w+", text), [token])
            for host, port in ("10.0.1.1", 7403), ("eu2.example", 8403), ("fd00::3", 7403), ("10.0.1.4", 7403):
                self.assertRegex(text, rf'{host}(\]?:|", port_value: ){port}')
            self.assertNotIn("10.0.2.1", text)
            self.assertRegex("".join(re.findall(r"# (BEGIN|END) Headroom", text)), "^(BEGINEND)+$")
            self.assertEqual(os.stat(self.path("gw")).st_mode & 0o777, 0o700)
            for file in pathlib.Path(self.path("gw")).iterdir():
                self.assertEqual(file.stat().st_mode & 0o777, 0o644 if file.name == "ca.pem" else 0o600)
                if file.suffix == ".yaml":
                    self.assertIsInstance(yaml.safe_load(file.read_text()), dict)

    def test_nothing_is_overwritten(self) -> None:
        os.mkdir(self.path("gw"))
        self.write("gw/nginx.conf", "mine")
        self.fails(2, "this exists and is not an empty folder; give --out a new one (gw)", "gateway", "nginx", *USUAL)
        self.assertEqual((os.listdir(self.path("gw")), self.read("gw/nginx.conf")), (["nginx.conf"], "mine"))

    def test_options_have_their_usual_spellings(self) -> None:
        for option, value, expected in [
            ("--app", "http://shop.example/", "http://shop.example:80;"), ("--app", "3000", "http://127.0.0.1:3000;"),
            ("--app", "http://localhost:81", "http://127.0.0.1:81;"), ("--app", "[::1]:81", "http://[::1]:81;"),
            ("--listen", ":80", "listen 0.0.0.0:80;"), ("--listen", "[::]:80", "listen [::]:80;"),
            ("--capacity", "16000", "headroom_callers 250;"), ("--region", "US", "10.0.2.1:7403"),
            ("--app", "28000", "listen 127.0.0.1:28001;"),
        ]:
            self.assertIn(expected, self.generate("NGINX", option, value))

    def test_gateways_on_one_machine_get_different_inner_addresses(self) -> None:
        public = "8000", "18000", "10.0.0.1:8000", "10.0.0.2:8000", "[::]:8000", "127.0.0.2:8000"
        inner = {re.findall(r"lua.headroom (\S+)", self.generate("haproxy", "--listen", one))[0] for one in public}
        self.assertEqual(len(inner), len(public))

    def test_the_printed_command_quotes_the_folder(self) -> None:
        name = "-it's $a folder"
        change = re.findall(r"  (cd .*) && ", self.prints("gateway", "caddy", *USUAL, f"--out={name}"))[0]
        self.assertEqual(subprocess.check_output(["sh", "-c", f"{change} && ls Caddyfile"], cwd=self.folder),
                         b"Caddyfile\n")

    def test_wrong_usage_writes_nothing(self) -> None:
        self.refuses('must be nginx, envoy, traefik, caddy or haproxy, not "kong"', "kong", *USUAL)
        self.refuses("expected a gateway and the folder", *USUAL)
        self.refuses("expected the folder that init wrote", "nginx", "other", *USUAL[1:])
        self.refuses("--region must name the gateway's region: eu, us", "nginx", "prod", *USUAL[3:])
        self.refuses('no nodes in the region "ap", only in: eu, us', "nginx", *USUAL, "--region", "ap")
        self.refuses("give the gateway another with --listen", "nginx", *USUAL, "--listen", "8080")
        for option, value in ("--fail", "maybe"), ("--capacity", "0"), ("--app", "0.0.0.0:1"), ("--listen", "a:1"):
            self.refuses(f"{option} must", "nginx", *USUAL, option, value)
        for value in ("", "a", "a:0", "a:65536", "https://a", "http://a/b", "a:1; return 200", "a\nb:1", "$host:1",
                      '"a":1', "{a}:1", "unix:1", "http://" + "a" * 1000):
            for option in "--app", "--listen":
                self.refuses(f"{option} must", "nginx", *USUAL, option, value)

    def test_shared_settings_are_merged_into_each_nodes_own(self) -> None:
        self.replace("prod/nodes/eu-2/node.yaml", "\nlimits:", "\napi: {attributes: {a: X-A, b: X-Old}}\nlimits:")
        self.write("prod/shared/node.yaml", "api: {max_delay: 20s, attributes: {b: X-B}}\nlisten: {api: '[::]:9000'}")
        text = self.generate("haproxy")
        for part in " x-api-key,x-b,x-a\n", "timeout server 21s", "TIMEOUT_MS 147000", "eu2.example:9000":
            self.assertIn(part, text)

    def test_a_folder_that_would_not_limit_is_refused(self) -> None:
        self.prints("init", "other", "eu=a")
        token, ca, shared = "prod/clients/eu/check/token", "prod/clients/eu/check/ca.pem", "prod/shared/node.yaml"
        for file, text, cause in [
            (token, self.read("prod/clients/eu/admin/token"), "must have the role check"),
            (token, self.read("other/clients/eu/check/token"), "not in the nodes' tokens file"),
            (token, 'a";b', "may have only letters"),
            (ca, self.read("other/ca/ca.pem"), "does not verify this certificate"),
            (ca, self.read(ca).replace("\n", '\n"{{', 1), "not a certificate"),
            ("prod/nodes/eu-3/node.pem", self.read(ca), "as headroom.internal: hostname mismatch"),
            (shared, "tls: {api: {client_ca: ca.pem}}", "without client_ca"),
            (shared, "listen: {api: '127.0.0.1:7403'}", "needs listen.api"),
            (shared, "api: {attributes: {user: 'a$b#'}}", "the headers of api.attributes"),
            (shared, "api: {max_delay: soon}", f"({shared})"),
        ]:
            before = self.read(file)
            self.write(file, text)
            self.refuses(cause, "nginx", *USUAL)
            self.write(file, before)


if __name__ == "__main__":
    cli.main()
