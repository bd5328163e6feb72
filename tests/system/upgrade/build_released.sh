#!/bin/sh
# build_released.sh FOLDER: builds the released version's headroomd there, from this repository's history.
set -eu
commit=73447fd
root=$(CDPATH='' cd -- "$(dirname -- "$0")/../../.." && pwd)
folder=${1:?usage: build_released.sh FOLDER}

if [ -n "${HEADROOM_RELEASED_BUILD:-}" ]; then
    exit 0
fi
mkdir -p "$folder/$commit"
if ! git -c safe.directory="$root" -C "$root" archive "$commit" >"$folder/source.tar"; then
    echo "commit $commit is missing: run git fetch --unshallow, or set HEADROOM_RELEASED_BUILD" >&2
    exit 1
fi
tar -x -f "$folder/source.tar" -C "$folder/$commit"
rm "$folder/source.tar"
cmake -S "$folder/$commit" -B "$folder" -G Ninja -DBUILD_TESTING=OFF -DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_FLAGS_DEBUG=-Og
cmake --build "$folder" --parallel "$(nproc)" --target headroomd
