#!/usr/bin/env bash
# quiet.sh [--progress] COMMAND...: runs cmake or ctest without its progress lines. Errors, the output of failed tests,
# the summary and the exit status remain. --progress prints a line for each tenth of the work, and for each 20 s.
set -euo pipefail

progress() {
    local line tenths shown=0 shown_at=0
    while IFS= read -r line || [ -n "$line" ]; do
        if [[ $line =~ ^(\[| *)([0-9]+)/([0-9]+)(\]\ [^R]|\ Test\ ) ]]; then
            tenths=$((10 * BASH_REMATCH[2] / BASH_REMATCH[3]))
            if ((tenths != shown || SECONDS >= shown_at + 20)); then
                echo "  ${BASH_REMATCH[2]} of ${BASH_REMATCH[3]}, after $SECONDS s"
                shown=$tenths shown_at=$SECONDS
            fi
        fi
        printf '%s\n' "$line"
    done
}

filter='cat'
if [ "$1" = --progress ]; then
    filter=progress
    shift
fi
"$@" 2>&1 | "$filter" | sed -uE '
    /^\[[0-9]+\/[0-9]+\] /d
    /^(-- |Preset CMake variables:|  [A-Z_]+(:[A-Z]+)?="|ninja: no work to do|Test project |$)/d
    /^Internal ctest changing into directory: /d
    /^ +Start +[0-9]+: /d
    /^ *[0-9]+\/[0-9]+ Test +#[0-9]+: .* Passed +[0-9.]+ sec$/d'
