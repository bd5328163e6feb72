#!/bin/sh
# install-packages.sh SECTION...: finds what is missing of these sections of packages.txt. With apt it installs that, as
# root or with sudo. Elsewhere it fails, and prints the command that does. If nothing is missing, it needs none of them.
set -eu
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)

has() {
    command -v "$1" >/dev/null
}

has_apt() {
    has apt-get && has dpkg-query
}

is_installed() {
    dpkg-query -W -f '${Status}' "$1" 2>/dev/null | grep -q ' installed$'
}

is_found() {
    case $1 in
    /*) [ -e "$1" ] ;;
    *.h) echo "#include <$1>" | gcc -E - >/dev/null 2>&1 || [ -e "/usr/include/$1" ] ;;
    *) has "$1" ;;
    esac
}

# The rows of what is missing, as: apt's name, dnf's, apk's.
missing_rows() {
    for section; do
        sed 's/#.*//' "$here/packages.txt" |
            awk -v wanted="[$section]" '/^\[/ { is_in = $1 == wanted; next } is_in && NF'
    done | while read -r package sign dnf apk; do
        [ -n "$sign" ] || has_apt || sign=$package
        is_installed "${package%|*}" || is_installed "${package#*|}" || is_found "${sign%|*}" ||
            is_found "${sign#*|}" || echo "$package ${dnf:-$package} ${apk:-$package}"
    done
}

# names COLUMN: of what is missing, each after a space.
names() {
    echo "$missing" | awk -v column="$1" '{ sub(/[|].*/, "", $column); printf " %s", $column }'
}

# With the command for this machine's package manager, or for each if it has none of them.
refuse() {
    if has dnf; then
        printf 'packages: missing:%s\nAs root, run:\n    dnf install%s\n' "$(names 2)" "$(names 2)"
    elif has apk; then
        printf 'packages: missing:%s\nAs root, run:\n    apk add%s\n' "$(names 3)" "$(names 3)"
    else
        printf 'packages: missing:%s\nAs root, run one of:\n' "$(names 1)"
        printf '    %s\n' "apt-get install$(names 1)" "dnf install$(names 2)" "apk add$(names 3)"
    fi >&2
    exit 1
}

as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    else
        sudo "$@"
    fi
}

# Copies apt's output to the log, and prints a line for each 10 packages that it downloads, unpacks or sets up.
progress() {
    count=0 last=
    while IFS= read -r line; do
        printf '%s\n' "$line" >>"$log"
        case $line in
        Get:*) kind=downloaded ;;
        'Unpacking '*) kind=unpacked ;;
        'Setting up '*) kind='set up' ;;
        *) continue ;;
        esac
        [ "$kind" = "$last" ] || count=0
        count=$((count + 1)) last=$kind
        [ $((count % 10)) -ne 0 ] || echo "packages: $count $kind"
    done
}

# A mirror or a network may fail for a moment.
apt() {
    for pause in 5 20 none; do
        : >"$log"
        {
            as_root env DEBIAN_FRONTEND=noninteractive LC_ALL=C apt-get -q -y -o Acquire::Retries=3 \
                -o DPkg::Lock::Timeout=300 "$@" 2>&1 && echo succeeded
        } | progress
        [ "$(tail -n 1 "$log")" != succeeded ] || return 0
        [ "$pause" != none ] || break
        echo "packages: apt-get $1 failed; trying again in $pause s"
        sleep "$pause"
    done
    tail -n 20 "$log" >&2
    exit 1
}

is_offered() {
    apt-cache show "$1" 2>/dev/null | grep -q '^Package:'
}

for section in "${@:-}"; do
    grep -qxF "[$section]" "$here/packages.txt" && continue
    echo "packages: name one or more sections of packages.txt, such as build, not \"$section\"" >&2
    exit 2
done
missing=$(missing_rows "$@")
if [ -z "$missing" ]; then
    echo 'packages: all are installed'
    exit 0
fi
has_apt || refuse
if [ "$(id -u)" -ne 0 ] && ! has sudo; then
    echo "packages: missing:$(names 1). Run this as root, or install sudo" >&2
    exit 1
fi

echo "packages: installing$(names 1)"
log=$(mktemp)
trap 'rm -f "$log"' EXIT
apt update
chosen='' unknown=''
for package in $(echo "$missing" | cut -d ' ' -f 1); do
    if is_offered "${package%|*}"; then
        chosen="$chosen ${package%|*}"
    elif is_offered "${package#*|}"; then
        chosen="$chosen ${package#*|}"
    else
        unknown="$unknown ${package%|*}"
    fi
done
# shellcheck disable=SC2086 # one word for each package
[ -z "$chosen" ] || apt install --no-install-recommends $chosen
if [ -n "$unknown" ]; then
    echo "packages: this release has no$unknown. Build that from its source, and install it in /usr/local" >&2
    exit 1
fi
