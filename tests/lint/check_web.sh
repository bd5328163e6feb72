#!/bin/sh
# check_web.sh: eslint and tsc on the dashboard's JavaScript. Both are installed into the user's cache, as pinned in
# tests/lint/web/package-lock.json.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"
pinned=tests/lint/web
tools=build/lint-web

command -v npm >/dev/null || {
    echo "check_web.sh needs npm: install Node.js 26 or later" >&2
    exit 1
}
modules=$("$(sh tests/python.sh)" -B tests/lint/fetch.py npm lint-web $pinned)
rm -rf $tools
mkdir -p $tools
ln -s "$modules" $tools/node_modules
cp $pinned/eslint.config.mjs $tools # its imports are looked up from where it lies

status=0
$tools/node_modules/.bin/eslint --config $tools/eslint.config.mjs --max-warnings 0 node/door/web || status=1
$tools/node_modules/.bin/tsc --project node/door/web/jsconfig.json || status=1
exit $status
