#!/bin/sh
# Proves that check_json.sh reports JSON that is written by hand, and nothing else.
set -eu
lint=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
mkdir "$tree/cli"

cat >"$tree/cli/a.c" <<'C'
(void)puts("no JSON");
static const char help[] = "as {\"node\":NAME}";
C
"$lint/check_json.sh" "$tree"

cat >>"$tree/cli/a.c" <<'C'
(void)fputs(is_first ? "{\"node\":" : ",{\"node\":", out);
(void)fprintf(out,
              "\"%s\": %u", name, count);
HR_HTTP_PUT(text, "\":");
C
if out=$("$lint/check_json.sh" "$tree") || [ "$(echo "$out" | cut -d: -f2 | paste -sd,)" != 3,5,6 ]; then
    echo "FAILED: wanted the lines 3, 5 and 6, got: $out"
    exit 1
fi
