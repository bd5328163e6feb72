#!/bin/sh
# build_released.sh FOLDER: builds the headroomd of each release from this repository's history: that of 73447fd there,
# that of 71c0c58 in FOLDER/level-two, of 0a5154af in FOLDER/level-three, and of 9243b2af in FOLDER/level-four.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/../../.." && pwd)
folder=${1:?usage: build_released.sh FOLDER}

# build COMMIT FOLDER [FURTHER-TARGET]
build() {
    mkdir -p "$2/$1"
    if ! git -c safe.directory="$root" -C "$root" archive "$1" >"$2/source.tar"; then
        echo "commit $1 is missing: run git fetch --unshallow, or set HEADROOM_RELEASED_BUILD" >&2
        exit 1
    fi
    tar -x -f "$2/source.tar" -C "$2/$1"
    rm "$2/source.tar"
    cmake -S "$2/$1" -B "$2" -G Ninja -DBUILD_TESTING=OFF -DCMAKE_BUILD_TYPE=Debug -DCMAKE_C_FLAGS_DEBUG=-Og
    cmake --build "$2" --parallel "$(nproc)" --target headroomd ${3:+"$3"}
}

if [ -z "${HEADROOM_RELEASED_BUILD:-}" ]; then
    build 73447fd "$folder"
    build 71c0c58 "$folder/level-two"
    build 0a5154af "$folder/level-three" headroom # the first release with backups
    build 9243b2af "$folder/level-four" headroom
fi
