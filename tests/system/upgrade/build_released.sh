#!/bin/sh
# build_released.sh FOLDER VERSION: builds the releases of a version from this repository's history. For 0.1.0, 73447fd
# goes to FOLDER and 71c0c58 to FOLDER/level-two. For 0.2.0, 0a5154af goes to FOLDER/level-three and 9243b2af to
# FOLDER/level-four. For 0.3.0, 8bbea850 goes to FOLDER/level-five. For 0.4.0, 88b2cbce goes to FOLDER/level-six.
#
# The programs are kept in ~/.cache/headroom/released, by commit, system, compiler and the text of this script.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/../../.." && pwd)
folder=${1:?usage: build_released.sh FOLDER VERSION}
tools="$(uname -m) $("${CC:-cc}" --version) ${CFLAGS:-}"
key=$(echo "$tools" | cat - /etc/os-release "$0" | cksum | cut -d ' ' -f 1)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/headroom/released

# compile COMMIT FOLDER [FURTHER-TARGET]
compile() {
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

# build COMMIT FOLDER [FURTHER-TARGET]
build() {
    kept=$cache/$1-$key
    if [ ! -d "$kept" ]; then
        compile "$@"
        mkdir -p "$cache"
        partial=$(mktemp -d "$kept.XXXXXX")
        cp "$2/headroomd" ${3:+"$2/$3"} "$partial"
        mv -T "$partial" "$kept" || rm -r "$partial" # another checkout was first
        return
    fi
    mkdir -p "$2"
    cp -f "$kept"/* "$2"
}

[ -z "${HEADROOM_RELEASED_BUILD:-}" ] || exit 0
case ${2:-} in
0.1.0)
    build 73447fd "$folder"
    build 71c0c58 "$folder/level-two"
    ;;
0.2.0) # the first with backups, which the command makes
    build 0a5154af "$folder/level-three" headroom
    build 9243b2af "$folder/level-four" headroom
    ;;
0.3.0)
    build 8bbea850 "$folder/level-five" headroom
    ;;
0.4.0)
    build 88b2cbce "$folder/level-six" headroom
    ;;
*)
    echo "VERSION is 0.1.0, 0.2.0, 0.3.0 or 0.4.0" >&2
    exit 2
    ;;
esac
