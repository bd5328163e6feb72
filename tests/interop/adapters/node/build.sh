#!/bin/sh
# build.sh OUT: builds a copy of the Node client in OUT, with the adapter of clients/conformance/README.md inside it.
set -eu
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
client=$here/../../../../clients/node
cd "${1:?usage: build.sh OUT}"
cp -R "$client/src" "$client/package.json" "$client/package-lock.json" "$client/tsconfig.json" "$here/adapter.mjs" .
npm ci --prefer-offline --no-audit --no-fund --loglevel=error >&2
chmod +x adapter.mjs
ln -s adapter.mjs adapter
