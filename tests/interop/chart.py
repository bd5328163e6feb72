"""The Helm chart in deploy/helm, rendered by the real helm."""
import json
import os
import pathlib
import subprocess
import tempfile

import programs
import yaml

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
CHART = ROOT / "deploy" / "helm" / "headroom"


class Helm:
    """Reads no configuration of the user's: it reaches only the cluster of `kubeconfig`."""

    def __init__(self, kubeconfig=os.devnull):
        self.program = programs.conda("kubernetes-helm", "4.2.0", "helm")
        self.kubeconfig = kubeconfig

    def run(self, *arguments, values=None, limits="limits: []"):
        """`limits` is for values that have none; None leaves it out."""
        values = ({} if limits is None else {"limits": limits}) | (values or {})
        with tempfile.TemporaryDirectory() as home:
            return subprocess.run([self.program, *arguments, CHART, "--values", "-"], input=json.dumps(values),
                                  env={"HOME": home, "KUBECONFIG": str(self.kubeconfig)}, capture_output=True,
                                  text=True, check=False)

    def render(self, release, values):
        """The objects by (kind, name)."""
        done = self.run("template", release, "--namespace", "limits", values=values)
        assert done.returncode == 0, done.stderr
        return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(done.stdout) if item}
