#!/bin/sh
# check_banned.sh ROOT: the habits that a compiler does not check.
#
#   in C      no banned call, no // comment, no function over 70 lines, no __int128 outside base/u128.h; in a folder
#             that is declared PURE no floating point; no retired word in a name or comment; no assignment that
#             hides an `if`; no hr_ tag that names two types
#   in code   no line over 120 columns
#   anywhere  no note of unfinished work, no path of one machine
#
# Prints FILE:LINE: WHAT for each violation and exits 1 if there is one.
set -eu
lint=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
cd "${1:?usage: check_banned.sh ROOT}"
export LC_ALL=C.UTF-8

# Each has a bounded, reentrant or exact replacement: snprintf, memcpy, strtok_r, strtoull, hr_rng, a `now` parameter.
banned='strcpy|strcat|sprintf|vsprintf|strncpy|strtok|gets|atoi|rand|time|localtime|gmtime|alloca|nng_clock'

# Words that the glossary of docs/internals/architecture.md replaces. The second list has ordinary meanings too, so
# it is banned only in the folders of the protocols. Released names keep these words, in strings and in `backquotes`.
retired='tenure|charter|seat|lineage|pulse|stake|crew|errand|takings|stencil|image|spot|lane|(?<!half.)life|lives'
retired="$retired|fact|units.ahead|giver|parcel|zombie|relief|bereft|restless|pricer|virgin"
retired_in_protocols='letter|lead|home|(?<!-)way|word|settle|price|course|peace'
protocols='^(gossip|region|limiter/(hot|strict)|node/(core|shard|worker))/'

# In halves, so that these lines are no findings themselves.
unfinished='TO''DO|FIX''ME|XX''X'
machine='(^|[^A-Za-z0-9_.}-])/(ho''me|ro''ot|wo''rk|Us''ers)(/|$)'

# find_files TEST...: the project's files that pass find's tests; not seeds of fuzzers, nor what was built.
find_files() {
    find . \( -name .git -o -path ./build -o -name '.*_cache' -o -name corpus -o -name node_modules \
        -o -type d -exec test -e '{}/CMakeCache.txt' \; \) -prune \
        -o -type f \( "$@" \) -print | sed 's|^\./||' | sort
}

# grep_files WHAT GREP-ARGUMENT...: reports each line, of the files named on standard input, that grep finds.
grep_files() {
    what=$1
    shift
    xargs grep -HnI "$@" /dev/null | sed -E "s/^([^:]*:[0-9]+):.*/\\1: $what/" || true
}

# grep_words WORDS: reports these words and their plurals, also as parts of a name.
grep_words() {
    quoted='"(\\.|[^"\\])*"|`[^`]*`'
    grep_files 'a retired word: see the glossary' -iP "($quoted)(*SKIP)(*FAIL)|(?<![a-z])($1)s?(?![a-z])"
}

is_pure() {
    folder=${1%/*}
    while [ ! -f "$folder/CMakeLists.txt" ] && [ "$folder" != "${folder%/*}" ]; do
        folder=${folder%/*}
    done
    layer=$(echo "$folder" | tr / _)
    [ -f "$folder/CMakeLists.txt" ] && grep -qE "headroom_layer\\($layer PURE" "$folder/CMakeLists.txt"
}

check_c_file() {
    pure=0
    if is_pure "$1"; then
        pure=1
    fi
    awk -f "$lint/code.awk" "$1" | awk -v file="$1" -v pure=$pure -v banned="$banned" '
        function report(at, what) {
            printf "%s:%d: %s\n", file, at, what
        }

        # True for `x = condition ? y : x;` and `x = condition ? x : y;`, also as a branch of a longer chain.
        function hides_if(text, at, target, depth, c, part, is_branch) {
            sub(/^ *#define +[A-Za-z0-9_]+([(][^)]*[)])?/, "", text)
            if (!(at = index(text, " = "))) {
                return 0
            }
            target = substr(text, 1, at)
            text = substr(text, at + 3)
            gsub(/ /, "", target)
            gsub(/ /, "", text)
            for (at = 1; at <= length(text); at++) {
                c = substr(text, at, 1)
                depth += (c ~ /[[({]/) - (c ~ /[])}]/)
                if (depth > 0 || c !~ /[?:;]/) {
                    part = part c
                    continue
                }
                if (is_branch && c != "?" && part == target) {
                    return 1
                }
                is_branch = c != ";"
                part = ""
            }
            return 0
        }

        { code = " " $0 }
        {
            statement = statement code
            sub(/\\$/, "", statement)
        }
        /; *\\?$/ && index(statement, "?") && hides_if(statement) {
            report(NR, "an assignment that keeps the old value in one branch: write `if`")
        }
        /[;{}] *\\?$|^ *(case .*|[a-z_]+): *$|^#.*[^\\]$/ { statement = "" }
        match(code, "[^A-Za-z0-9_](" banned ")[ ]*[(]") {
            call = substr(code, RSTART + 1, RLENGTH - 1)
            sub("[ ]*[(]$", "", call)
            report(NR, "banned call of " call)
        }
        code ~ "//" { report(NR, "a // comment") }
        pure && code ~ "[^A-Za-z0-9_](float|double)[^A-Za-z0-9_]" { report(NR, "floating point in a pure folder") }
        code ~ "__int128" && file != "base/u128.h" { report(NR, "__int128 outside base/u128.h") }
        /^\{/ { begin = NR }
        /^\}/ && begin {
            if (NR - begin + 1 > 70) {
                report(begin, "a function of " NR - begin + 1 " lines, 70 at most")
            }
            begin = 0
        }
    '
}

# Reports each definition of an hr_ tag, in the files named on standard input, that is not its first.
find_repeated_tags() {
    xargs grep -HnoE '(struct|union|enum) hr_[a-z0-9_]+ [{]' /dev/null | awk -F '[: ]' '
        $4 in first { printf "%s:%d: the tag %s also names a type in %s\n", $1, $2, $4, first[$4] }
        !($4 in first) { first[$4] = $1 }
    '
}

find_violations() {
    find_files -name '*.[ch]' | while read -r file; do
        check_c_file "$file"
    done
    find_files -name '*.[ch]' | find_repeated_tags
    find_files -name '*.[ch]' | grep_words "$retired"
    find_files -name '*.[ch]' | grep -E "$protocols" | grep_words "$retired_in_protocols"
    find_files -name '*.[ch]' -o -name '*.sh' -o -name '*.awk' -o -name '*.py' -o -name '*.cmake' \
        -o -name CMakeLists.txt -o -path './.ci/*' |
        grep_files 'over 120 columns' -E '^.{121}'
    find_files -name '*' | grep_files 'a note of unfinished work' -wE "$unfinished"
    find_files -name '*' | grep_files 'a path of one machine' -E "$machine"
}

violations=$(find_violations)
if [ -n "$violations" ]; then
    printf '%s\n' "$violations"
    exit 1
fi
