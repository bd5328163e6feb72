#!/bin/sh
# notices.sh BUILD [FOLDER...]: prints the copyright and licence texts of the third-party files that the programs in
# BUILD were compiled or linked from, and of the files in each FOLDER, which are shipped beside them. The texts are
# those of this machine's Debian packages. For files that belong neither to a package nor to GCC,
# HEADROOM_OTHER_NOTICES must name a file to append.
set -eu
export LC_ALL=C
root=$(CDPATH='' cd -P -- "$(dirname -- "$0")/.." && pwd)
other=${HEADROOM_OTHER_NOTICES:-}

fail() {
    echo "notices.sh: $1" >&2
    exit 1
}

heading() {
    printf '\n======== %s ========\n\n' "$1"
}

# The linker's maps name libraries and start-up objects. Ninja knows the headers and sources, which are all there is of
# a library that is compiled in. With -n it writes nothing, so a build may be running.
inputs() {
    cat headroom*.map | tr -s ' ()\t' '\n' | grep '^/'
    "$(cache_value CMAKE_MAKE_PROGRAM)" -n -t deps >"$work/deps"
    awk '/^[^ ]/ { is_shipped = $0 !~ /^(tests|bench)\// } is_shipped && sub(/^ +\//, "/")' "$work/deps"
}

# Copies the paths of those files that exist outside the source and the build, with links resolved.
third_party() {
    sort -u | xargs -r -d '\n' realpath -m -- | sort -u | while IFS= read -r file; do
        case $file in
        "$root"/* | "$build"/*) ;;
        *) [ ! -f "$file" ] || echo "$file" ;;
        esac
    done
}

# cache_value NAME: of the build's CMake cache.
cache_value() {
    sed -n "s/^$1:[A-Z]*=//p" CMakeCache.txt
}

# Writes the packages that own the files, and the files that none owns. dpkg may know /usr/lib as /lib.
find_owners() {
    sed 'p; s,^/usr/,/,' "$work/files" | xargs -d '\n' dpkg-query --search 2>/dev/null >"$work/owned" || true
    sed -n '/diversion /!s,: /.*,,p' "$work/owned" | tr -s ', ' '\n' | sort -u >"$work/packages"
    sed 's,^[^/]*,,; p; s,^,/usr,' "$work/owned" | sort -u | comm -23 "$work/files" - >"$work/unowned"
}

# A GCC that no package has installed. Its headers and start-up objects are in the folder of libgcc.a, and its other
# runtime libraries are known by their names.
print_compiler() {
    compiler=$(cache_value CMAKE_C_COMPILER)
    libgcc=$(realpath -- "$("$compiler" -print-libgcc-file-name)")
    folder=${libgcc%/*}/ awk 'index($0, ENVIRON["folder"]) != 1 && !/\/lib(atomic|gcc)[._][^\/]*$/' \
        "$work/unowned" >"$work/rest"
    if "$compiler" --version | grep -q 'Free Software Foundation' && ! cmp -s "$work/rest" "$work/unowned"; then
        mv "$work/rest" "$work/unowned"
        heading gcc
        "$compiler" --version
        echo 'Its headers and runtime libraries are under the GPL, /usr/share/common-licenses/GPL-3, with the'
        echo 'GCC Runtime Library Exception, version 3.1.'
    fi
}

# Packages of one source often share their text, which is printed once.
print_copyrights() {
    while read -r package; do
        file=/usr/share/doc/${package%:*}/copyright
        [ -s "$file" ] || fail "$file is missing: reinstall ${package%:*} without excluding that path"
        echo "${package%:*}" >>"$work/text-$(sha256sum <"$file" | cut -c 1-16)"
    done <"$work/packages"
    for sharing in "$work"/text-*; do
        paste -s -d ' ' "$sharing"
    done | sort | while read -r packages; do
        heading "$packages"
        cat "/usr/share/doc/${packages%% *}/copyright"
    done
}

# A copyright file refers to the common licences by their path.
print_licences() {
    for file in /usr/share/common-licenses/*; do
        if grep -Eq "common-licenses/${file##*/}([^-A-Za-z0-9]|\$)" "$work/copyrights"; then
            heading "$file"
            cat "$file"
        fi
    done
}

print_packages() {
    { inputs && { [ $# -eq 0 ] || find "$@" -type f; }; } >"$work/inputs"
    third_party <"$work/inputs" >"$work/files"
    find_owners
    print_compiler >"$work/copyrights"
    if [ -s "$work/unowned" ] && [ -z "$other" ]; then
        fail "no package owns these files. Put their notices into a file, and name it in HEADROOM_OTHER_NOTICES:
$(head -n 20 "$work/unowned")"
    fi
    print_copyrights >>"$work/copyrights"
    heading 'Packages, and their source packages'
    # shellcheck disable=SC2016 # the fields are dpkg's
    xargs dpkg-query --show -f '${Package} ${Version}, from ${source:Package} ${source:Version}\n' <"$work/packages"
    cat "$work/copyrights"
    print_licences
}

[ $# -gt 0 ] || fail 'usage: notices.sh BUILD [FOLDER...]'
[ -s "$1/headroomd.map" ] || fail "$1 has no headroomd.map: build the programs there first, with Ninja"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ -n "$other" ]; then
    cat -- "$other" >"$work/other" || fail 'HEADROOM_OTHER_NOTICES names no readable file'
fi
cd -P -- "$1"
build=$PWD
shift

cat <<END
Third-party notices

Headroom's programs were compiled or linked with files of the packages below, or are shipped with them. Each text
covers a whole package, of which the programs may use only a part. None of them is a licence for Headroom itself.
END
if command -v dpkg-query >/dev/null; then
    print_packages "$@"
elif [ -z "$other" ]; then
    fail 'this machine has no dpkg. Put the notices of all libraries into a file, and name it in HEADROOM_OTHER_NOTICES'
fi
if [ -n "$other" ]; then
    heading 'Other libraries'
    cat "$work/other"
fi
