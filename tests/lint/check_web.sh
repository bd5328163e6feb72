#!/bin/sh
# check_web.sh: eslint and tsc on the dashboard's JavaScript. Both are installed into build/lint-web, as pinned in
# tests/lint/web/package-lock.json.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"
pinned=tests/lint/web
tools=build/lint-web

command -v npm >/dev/null || sh deploy/install-packages.sh web
if ! cmp -s $pinned/package-lock.json $tools/installed.json; then
    mkdir -p $tools
    cp $pinned/package.json $pinned/package-lock.json $tools
    (cd $tools && npm ci --silent --ignore-scripts --no-audit --no-fund)
    cp $pinned/package-lock.json $tools/installed.json
fi
cp $pinned/eslint.config.mjs $tools # its imports are looked up from where it lies

status=0
$tools/node_modules/.bin/eslint --config $tools/eslint.config.mjs --max-warnings 0 node/door/web || status=1
$tools/node_modules/.bin/tsc --project node/door/web/jsconfig.json || status=1
exit $status
