#!/bin/sh
# check_clients.sh: gofmt, go vet and staticcheck on the Go client; tsc --strict and eslint on the Node client. Their
# tests, adapters and benchmarks are checked too, as is the linearizability test. The Node client is checked in a copy,
# build/lint-node.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"
staticcheck=honnef.co/go/tools/cmd/staticcheck@v0.8.2
copy=build/lint-node
status=0

for tool in go gofmt npm; do
    command -v $tool >/dev/null || {
        echo "check_clients.sh needs $tool: install Go 1.27 and Node.js 26, or later" >&2
        exit 1
    }
done

if gofmt -l clients/go tests/interop/adapters/go bench/middleware_go tests/linearizability | grep .; then
    echo "these files need gofmt"
    status=1
fi
for module in clients/go clients/go/headroomgrpc clients/go/headroomecho clients/go/examples/opentelemetry \
    clients/go/examples/routes tests/interop/adapters/go bench/middleware_go tests/linearizability; do
    go vet -C $module ./... || status=1
    go run -C $module $staticcheck ./... || status=1
done

modules=$("$(sh tests/python.sh)" -B tests/lint/fetch.py npm lint-node clients/node)
rm -rf $copy
mkdir -p $copy
ln -s "$modules" $copy/node_modules
tar -C clients/node --exclude node_modules --exclude dist -cf - . | tar -C $copy -xf -
cp tests/interop/adapters/node/adapter.mjs bench/middleware_node/app.mjs $copy
(cd $copy && node_modules/.bin/tsc --strict) || status=1
(cd $copy && node_modules/.bin/eslint --max-warnings 0 .) || status=1
exit $status
