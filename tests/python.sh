#!/bin/sh
# python.sh [PYTHON]: prints the path of the Python that runs the tests. That is a virtual environment in the user's
# cache, with the packages of requirements.txt. It is made from PYTHON, or else from the Python 3.15 or later on PATH.
set -eu
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)

[ $# -gt 0 ] || set -- python3 python3.15
for python; do
    if "$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
        folder=$("$python" -B "$here/lint/fetch.py" pip tests "$here/requirements.txt")
        echo "$folder/python3"
        exit 0
    fi
done
echo "The tests need Python 3.15 or later, and did not find it as: $*. See docs/operate/platforms.md." >&2
exit 1
