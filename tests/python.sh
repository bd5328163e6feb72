#!/bin/sh
# python.sh [PYTHON]: prints the path of a Python that can run the tests: this one, or the first such on PATH. The very
# first on PATH may be a version manager's, which does not see the system's packages.
set -euf
probe='import sys, jsonschema, msgpack, yaml
assert sys.version_info >= (3, 11)
print(sys.executable)'

IFS=:
for python in ${1:-$(echo "$PATH:" | sed 's,:,/python3:,g')}; do
    if "$python" -c "$probe" 2>/dev/null; then
        exit 0
    fi
done
echo "The tests need Python 3.11 with jsonschema, msgpack and yaml${1:+, which $1 is not}." \
    'Run: sh deploy/install-packages.sh test' >&2
exit 1
