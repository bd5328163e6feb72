#!/bin/sh
# check_scripts.sh: shellcheck on shell scripts, ruff on Python, mypy on Python outside tests/, and ansible-lint on the
# playbook. It covers every file that unchecked.txt does not list. ruff and mypy are installed into the user's cache,
# as pinned in requirements.txt.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"

files() { sh tests/lint/files.sh "$@" | grep -vxFf tests/lint/unchecked.txt; }

# The Python client is checked against the types of the packages that it and its example import.
tools=$("$(sh tests/python.sh)" -B tests/lint/fetch.py pip linters tests/lint/requirements.txt \
    tests/interop/python_client/requirements.txt)

status=0
files '*.sh' '*.bash' .ci/run .ci/long | xargs -r shellcheck --external-sources || status=1
files '*.py' | xargs -r "$tools/ruff" check || status=1
# One at a time: they are separate programs, and two may have the same name.
files '*.py' ':!tests' ':!clients/python' ':!deploy/ansible' |
    xargs -r -n 1 "$tools/mypy" --config-file tests/lint/mypy.ini || status=1
"$tools/mypy" --strict --cache-dir build/mypy-client clients/python/src/headroom_client || status=1
PYTHONPATH=clients/python/src "$tools/mypy" --strict --cache-dir build/mypy-client clients/python/examples || status=1
MYPYPATH=deploy/ansible/collections \
    "$tools/mypy" --config-file tests/lint/mypy.ini --python-version 3.11 -p ansible_collections || status=1
ANSIBLE_COLLECTIONS_PATH=$PWD/deploy/ansible/collections \
    ansible-lint --offline --strict --profile production deploy/ansible/playbook.yaml </dev/null || status=1
exit $status
