#!/usr/bin/env bash
# quiet.sh COMMAND...: runs cmake or ctest without its progress lines. Errors, the output of failed tests, the summary
# and the exit status remain.
set -euo pipefail
"$@" 2>&1 | sed -uE '
    /^\[[0-9]+\/[0-9]+\] /d
    /^(-- |Preset CMake variables:|  [A-Z_]+(:[A-Z]+)?="|ninja: no work to do|Test project |$)/d
    /^ +Start +[0-9]+: /d
    /^ *[0-9]+\/[0-9]+ Test +#[0-9]+: .* Passed +[0-9.]+ sec$/d'
