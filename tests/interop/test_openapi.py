"""schemathesis, with all its checks, against a node and the OpenAPI description that it serves.

    python3 test_openapi.py BUILD [OPTION...]    options for `schemathesis run` replace the short, repeatable run"""
import hashlib
import secrets
import subprocess
import sys
import tempfile

import gateway
import programs

LIMITS = """lists: {blocked: {values: [a]}}
signals: {cpu: {gauge: true}}
limits:
  - {name: per-key, key: [api_key], rate: 5/h}
  - {name: jobs, key: [api_key], slots: 3}
"""


def main(build, *options):
    program = programs.pypi(build, "schemathesis", gateway.HERE / "schemathesis.txt") / "schemathesis"
    token = secrets.token_hex(16)
    with (tempfile.TemporaryDirectory() as folder,
          gateway.Region(build, folder, LIMITS, "auth: {tokens_file: tokens}\n", size=1) as region):
        node = region.nodes[0]
        with open(f"{folder}/tokens", "w", encoding="ascii") as file:
            file.write(f"admin test {hashlib.sha256(token.encode()).hexdigest()}\n")
        node.start()
        gateway.cluster.until("the node is ready", lambda: gateway.is_ready(node))
        status = subprocess.run(
            [program, "--no-color", "--config-file", gateway.HERE / "schemathesis.toml", "run",
             f"http://{node.api}/openapi.json", "--checks", "all", "-H", f"Authorization: Bearer {token}",
             "-H", f"X-Headroom-Token: {token}", *(options or ["--generation-deterministic", "--max-examples", "10"])],
            cwd=folder, check=False,
            env={"HOME": folder, "SCHEMATHESIS_HOOKS": str(gateway.HERE / "schemathesis_hooks.py"),
                 "PYTHONDONTWRITEBYTECODE": "1"}).returncode
        node.stop()
    sys.exit(status)


if __name__ == "__main__":
    main(*sys.argv[1:])
