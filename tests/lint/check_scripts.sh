#!/bin/sh
# check_scripts.sh: shellcheck on shell scripts, ruff on Python, mypy on Python outside tests/, and ansible-lint on the
# playbook. It covers every file that unchecked.txt does not list. ruff and mypy are installed into build/lint-tools,
# as pinned in requirements.txt.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"
tools=build/lint-tools

files() {
    git -c safe.directory="$PWD" ls-files --cached --others --exclude-standard "$@" |
        grep -vxFf tests/lint/unchecked.txt
}

# The Python client is checked against the types of the packages that it and its example import.
client_needs=tests/interop/python_client/requirements.txt
if ! cat tests/lint/requirements.txt $client_needs | cmp -s - $tools/requirements.txt; then
    python3 -m venv --clear $tools
    $tools/bin/pip install --quiet -r tests/lint/requirements.txt -r $client_needs
    cat tests/lint/requirements.txt $client_needs >$tools/requirements.txt
fi

status=0
files '*.sh' '*.bash' .ci | xargs -r shellcheck --external-sources || status=1
files '*.py' | xargs -r $tools/bin/ruff check || status=1
# One at a time: they are separate programs, and two may have the same name.
files '*.py' ':!tests' ':!clients/python' ':!deploy/ansible' |
    xargs -r -n 1 $tools/bin/mypy --config-file tests/lint/mypy.ini || status=1
$tools/bin/mypy --strict --cache-dir build/mypy-client clients/python/src/headroom_client || status=1
PYTHONPATH=clients/python/src $tools/bin/mypy --strict --cache-dir build/mypy-client clients/python/examples || status=1
MYPYPATH=deploy/ansible/collections $tools/bin/mypy --config-file tests/lint/mypy.ini -p ansible_collections || status=1
ANSIBLE_COLLECTIONS_PATH=$PWD/deploy/ansible/collections \
    ansible-lint --offline --strict --profile production deploy/ansible/playbook.yaml </dev/null || status=1
exit $status
