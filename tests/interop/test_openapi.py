"""schemathesis, with all its checks, against a node and the OpenAPI description that it serves.

    python3 test_openapi.py BUILD [OPTION...]    options for `schemathesis run` replace the short, repeatable run"""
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
    program = programs.pypi("schemathesis", gateway.HERE / "schemathesis.txt") / "schemathesis"
    with tempfile.TemporaryDirectory() as folder, gateway.Region(build, folder, LIMITS, size=1) as region:
        node = region.start().nodes[0]
        token = node.token()
        status = subprocess.run(
            [program, "--no-color", "--config-file", gateway.HERE / "schemathesis.toml", "run",
             f"https://{node.api}/openapi.json", "--tls-verify", gateway.credentials.ca(),
             "--checks", "all", "-H", f"Authorization: Bearer {token}",
             "-H", f"X-Headroom-Token: {token}", *(options or ["--generation-deterministic", "--max-examples", "10"])],
            cwd=folder, check=False,
            env={"HOME": folder, "SCHEMATHESIS_HOOKS": str(gateway.HERE / "schemathesis_hooks.py"),
                 "PYTHONDONTWRITEBYTECODE": "1"}).returncode
        node.stop()
    sys.exit(status)


if __name__ == "__main__":
    main(*sys.argv[1:])
