"""A cluster from `headroom init`, for the first example of each client's README."""
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "system" / "region"))
import cluster


@contextlib.contextmanager
def running(build: str | pathlib.Path, limits: str, application: pathlib.Path) -> Iterator[None]:
    """Runs one node, of whose files only the limits are changed. The application's folder gets the profile `check`."""
    headroom = pathlib.Path(build, "headroom")
    with tempfile.TemporaryDirectory() as folder:
        prod = pathlib.Path(folder, "prod")
        node = prod / "nodes" / "eu-1"
        subprocess.run([headroom, "init", prod, f"eu={cluster.own_host()}:{cluster.PORT_FIRST}", "--data", "data"],
                       check=True, capture_output=True)
        (node / "limits.yaml").write_text(limits)
        shutil.copytree(prod / "clients" / "eu" / "check", application / "check", dirs_exist_ok=True)

        def is_ready() -> bool:
            assert process.poll() is None, (node / "log").read_text()
            status = subprocess.run([headroom, "status", "--json", "--profile", node / "client"], check=False,
                                    capture_output=True)
            return bool(json.loads(status.stdout or "{}").get("ready"))

        with ((node / "log").open("w") as log,
              subprocess.Popen([f"{headroom}d", "--config", node / "node.yaml"], stdout=log, stderr=log) as process):
            try:
                cluster.until("the node is ready", is_ready)
                yield
            finally:
                process.kill()
