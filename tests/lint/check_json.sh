#!/bin/sh
# check_json.sh ROOT: JSON is written by rpc/msgpack/json_writer.h, not by hand.
#
# Prints each line on which a call that prints, puts, packs or writes has a quoted key and its colon in a literal, and
# exits 1 if there is one. Constants, such as help texts and patterns to search for, are not affected.
set -eu
cd "${1:?usage: check_json.sh ROOT}"

# local_plan.c writes YAML with quoted keys.
find . -name '*.[ch]' | grep -E '^\./(base|bench|chaos|cli|gossip|limiter|node|region|rpc|storage)/' |
    grep -vx ./cli/local/local_plan.c | cut -c3- | sort | {
    # shellcheck disable=SC2016 # the program is awk's
    xargs awk '
        FNR == 1 { in_call = 0 }
        /(print|put|PUT|pack|write)[A-Za-z_]*\(/ { in_call = 1 }
        in_call && /\\"[^ \\]*\\":|"\\":/ {
            printf "%s:%d: JSON by hand; use rpc/msgpack/json_writer.h\n", FILENAME, FNR
            found = 1
        }
        /[;{]( *\/\*.*)?$/ { in_call = 0 }
        END { exit found }
    ' || exit 1
}
