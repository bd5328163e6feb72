#!/usr/bin/env bash
# check_tidy.sh BUILD BASE: clang-tidy on the C files that differ from the commit BASE, and for each such header on one
# file that includes it. If BASE names no commit, or has another .clang-tidy, on all files.
set -euo pipefail
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)"
build=${1:?usage: check_tidy.sh BUILD BASE} base=$2

repository() { git --git-dir=.git "$@"; }

changed_sources() {
    {
        repository diff --name-only --diff-filter=d "$base" -- '*.c' '*.h'
        repository ls-files --others --exclude-standard '*.c' '*.h'
    } | while read -r file; do
        if [ -e "${file%.[ch]}.c" ]; then
            echo "${file%.[ch]}.c"
        else
            { repository grep --untracked -lF "#include \"$file\"" -- '*.c' || true; } | sed -n 1p
        fi
    done | sort -u
}

if commit=$(repository rev-parse --quiet --short --verify "$base^{commit}") &&
    repository diff --quiet "$base" -- '*.clang-tidy'; then
    sources=$(changed_sources)
    echo "Left out: clang-tidy on all but the $(wc -w <<<"$sources") C files that have changed since $commit"
else
    sources=$(sh tests/lint/files.sh '*.c')
    echo "$base names no commit, or has another .clang-tidy, so all C files are checked"
fi

for file in $sources; do
    case $file in
    tests/proof/*) ;; # what is only proved is not compiled
    # The analyzer walks every path, which takes nearly all of the time: it is for the product alone.
    tests/* | chaos/* | bench/*) printf '%s\0' '-clang-analyzer-*' "$file" ;;
    *) printf '%s\0' '' "$file" ;;
    esac
done | xargs -0 -r -n 2 -P "$(nproc)" sh tests/lint/tidy.sh "$build"
