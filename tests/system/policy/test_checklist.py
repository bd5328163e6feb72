"""Each command of docs/operate/checklist.md works on a real region, and takes its limit through the stages."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests" / "system" / "region"))
import case  # noqa: E402  its folder is known only now

KEYS = 200


class Checklist(case.Case):
    def enforced_keys(self, pool):
        answers = pool.ask_all([(0, "check", {"attributes": {"ip": f"192.0.2.{key}"}}) for key in range(KEYS)])
        return sum(answer["limits"][0]["mode"] == "enforce" for answer in answers)

    def test_the_commands_lead_from_shadow_to_canary_to_enforced_and_back(self):
        page = (ROOT / "docs/operate/checklist.md").read_text()
        limit = re.search(r"```yaml\n(.*?)```", page, re.DOTALL)
        node = self.region("limits: []\n", 1).start().nodes[0]
        pathlib.Path(self.folder, "per-address.yaml").write_text(limit[1])
        shutil.copy(node.file, pathlib.Path(self.folder, "node.yaml"))
        shutil.copy(ROOT / "docs" / "examples" / "login" / "access.log", self.folder)
        environment = {**os.environ, "PATH": f"{os.path.abspath(case.OPTIONS.build)}:{os.defpath}",
                       **node.variables()}
        pool, enforced = self.pool([node]), []
        for command in re.findall(r"^    (.+)$", page.replace(limit[0], ""), re.MULTILINE):
            done = subprocess.run(["sh", "-c", command], cwd=self.folder, env=environment, capture_output=True,
                                  text=True, check=False)
            print(f"$ {command}\n{done.stdout}{done.stderr}")
            self.assertEqual(done.returncode, 0, command)
            if command.startswith("headroom limits put"):
                enforced.append(self.enforced_keys(pool))
        shadow, canary, everyone, rolled_back = enforced
        self.assertEqual((shadow, everyone, rolled_back), (0, KEYS, 0))
        self.assertIn(canary, range(1, KEYS // 5))


if __name__ == "__main__":
    case.main()
