"""A new user's path through the manual: two regions from the playbook, an Express application in one and a Django
application in the other, and the scenarios dead-link and clock-skew on the same limits.

    python3 test_first_applications.py BUILD"""
import os
import pathlib
import re
import shutil
import subprocess
import sys

import install_guide
import machines

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "conformance"))
import suite
from suite import cluster

GUIDE = (suite.ROOT / "docs/guides/clients.md").read_text().split("## Connect to your cluster")[1]
QUOTA = 20
OWN_LIMIT = f"  - {{name: yearly, key: api_key, quota: {QUOTA}/year, scope: global, cap: loose}}"
EXPRESS, DJANGO = 3000, 8000  # ports


def example(language):
    return re.search(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)[1]


class FirstApplications(install_guide.Case):
    build = suite.BUILD.resolve()

    @classmethod
    def setUpClass(cls):
        """The adapters' folders have each client and its frameworks."""
        cls.node_client, cls.python_client = (suite.adapter(name).parent.resolve() for name in ("node", "python"))
        super().setUpClass()

    def new_project(self, region):
        project = self.folder / f"application-{region}"
        shutil.copytree(self.workstation.root / f"root/prod/clients/{region}/check", project / "check")
        return project

    def serve(self, project, *command, **environment):
        """On the workstation's network."""
        server = self.enterContext(subprocess.Popen(["ip", "netns", "exec", self.workstation.name, *command],
                                                    cwd=project, env=os.environ | environment))
        self.addCleanup(server.kill)

    def start_express(self, project):
        modules = project / "node_modules"
        modules.mkdir()
        (modules / "headroom-client").symlink_to(self.node_client)
        (modules / "express").symlink_to(self.node_client / "node_modules/express")
        (project / "app.mjs").write_text(f"""
            import express from "express";
            const app = express();
            {example("js")}
            app.get("/", (request, response) => response.send("ok"));
            app.listen({EXPRESS}, "127.0.0.1");""")
        self.serve(project, "node", "app.mjs")

    def start_django(self, project):
        python = self.python_client / "venv/bin/python"
        machines.run([python, "-m", "django", "startproject", "shop", project])
        with open(project / "shop/settings.py", "a", encoding="utf-8") as settings:
            settings.write(example("python"))
        self.serve(project, python, "manage.py", "runserver", "--noreload", f"127.0.0.1:{DJANGO}",
                   PYTHONPATH=str(self.python_client))

    def ask(self, port, key):
        """The head of the response."""
        return self.workstation.run(f"curl -s -D - -o /dev/null -H 'X-Api-Key: {key}' 127.0.0.1:{port}", status=None)

    def assert_one_quota(self, key, first, second, second_region):
        self.assertEqual([self.ask(first, key).split()[1] for _ in range(QUOTA + 1)], ["200"] * QUOTA + ["429"])
        peek = f'headroom peek --profile prod/clients/{second_region}/check api_key={key} || echo "status $?"'
        cluster.until("the other region knows", lambda: self.workstation.run(peek).endswith("status 1\n"))
        self.assertEqual(self.ask(second, key).split()[1], "429")

    def test_both_applications_share_one_quota_and_the_scenarios_pass(self):
        self.workstation, _ = self.boot_cluster(install_guide.NODES)
        playbook = self.guide.take("Run the playbook")
        self.workstation.run(self.guide.take("Write the cluster's files") + playbook)
        self.workstation.run(f"echo '{OWN_LIMIT}' >>prod/shared/limits.yaml\n{playbook}")

        self.start_express(self.new_project("eu"))
        self.start_django(self.new_project("us"))
        for port in EXPRESS, DJANGO:
            cluster.until(f"port {port} is limited", lambda port=port: "RateLimit:" in self.ask(port, "first"))
        self.assert_one_quota("ann", EXPRESS, DJANGO, "us")
        self.assert_one_quota("bob", DJANGO, EXPRESS, "eu")

        for scenario in "dead-link", "clock-skew":
            printed = self.workstation.run(f"headroom-chaos run {scenario} --limits prod/shared/limits.yaml")
            print(printed)
            self.assertRegex(printed, r"(?m)^counted .* held$")


if __name__ == "__main__":
    suite.main()
