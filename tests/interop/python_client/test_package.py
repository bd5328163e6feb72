"""The installed package, outside the checkout: its README's examples, and its two names."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

import initialized
from support import BUILD, EXAMPLES_LACK, ROOT, NodeCase, code_of

INSTALLS = os.environ["HEADROOM_INSTALLS"].split(os.pathsep)  # from a wheel, and from a git URL
OLD_PICKLE = (b"\x80\x04\x95k\x00\x00\x00\x00\x00\x00\x00\x8c\x12headroom._decision\x94\x8c\x08Decision\x93)"
              b"\x81](\x88G\x00\x00\x00\x00\x00\x00\x00\x00G\x00\x00\x00\x00\x00\x00"
              b"\x00\x00NN\x89h\x00\x8c\x05Limit\x93)\x81](\x8c\x01a\x88\x8c\x07enforce"
              b"K\x05K\x04K\x00K\x01NNN\x89eb\x85NN\x89Neb.")


class Package(NodeCase):
    LIMITS = (ROOT / "docs/examples/llm-gateway/limits.yaml").read_text().replace("100k/day", "100k/year")
    OMIT = EXAMPLES_LACK

    def run_python(self, install, code):
        return subprocess.run([sys.executable, "-B", "-c", code], cwd=self.folder,
                              env={"PYTHONPATH": str(install), "HEADROOMD": f"{BUILD}/headroomd"}, check=True,
                              stdout=subprocess.PIPE, text=True).stdout

    def test_the_readme(self):
        self.enterContext(initialized.running(BUILD, self.LIMITS, self.folder))
        code = re.sub(r"10\.0\.0\.\d:7400", self.address, code_of("clients/python/README.md"))
        for number, install in enumerate(INSTALLS):
            output = self.run_python(install, code.replace('"acme"', f'"org{number}"') + "print(decision.node)")
            self.assertEqual(output, "slots lost: False\n100\nn1\n")
            usage = self.node.ask("usage", attributes={"org": f"org{number}"})
            self.assertEqual([row["used"] for row in usage["limits"]], [1300])

    def test_both_names_are_one_package(self):
        for first in "headroom", "headroom.asgi", "headroom_client", "headroom_client.asgi":
            self.run_python(INSTALLS[0], f"""import {first}
import headroom.asgi, headroom_client.asgi
from headroom.asgi import RateLimitMiddleware
assert headroom is headroom_client and RateLimitMiddleware is headroom_client.asgi.RateLimitMiddleware""")

    def test_attributes_can_be_a_base_class(self):
        self.assertEqual(self.run_python(INSTALLS[0], """import collections.abc, headroom
class Mine(headroom.Attributes): pass
print(issubclass(Mine, collections.abc.Mapping))"""), "True\n")

    def test_a_decision_that_version_0_1_has_pickled(self):
        self.assertEqual(self.run_python(INSTALLS[0], f"""import pickle
decision = pickle.loads({OLD_PICKLE!r})
import headroom
print(type(decision) is headroom.Decision, decision.remembered, decision.limits[0].name, decision.limits[0].hidden)
"""), "True False a False\n")

    def test_another_project_keeps_its_package_named_headroom(self):
        site = pathlib.Path(shutil.copytree(INSTALLS[0], self.folder / "site"))
        (site / "headroom").mkdir()
        (site / "headroom" / "__init__.py").write_text("whose = 'theirs'")
        self.assertEqual(self.run_python(site, f"""import headroom, headroom_client.asgi
print(headroom.whose, headroom_client.Client("{self.address}").check({{"k": 1}}).node)"""), "theirs n1\n")
