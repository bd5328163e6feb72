#!/bin/sh
# build.sh OUT: builds the Go client's adapter for the conformance suite as OUT/adapter.
set -eu
out=$(CDPATH='' cd -- "${1:?usage: build.sh OUT}" && pwd)
go build -C "$(dirname -- "$0")" -buildvcs=false -o "$out/adapter" .
