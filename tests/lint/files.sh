#!/bin/sh
# files.sh LS-FILES-ARGUMENT...: the files below the working directory that .gitignore does not name. It asks an empty
# repository, so it also works in a tree that is no clone.
set -eu
empty=$(mktemp -d)
trap 'rm -rf "$empty"' EXIT
git init --quiet --bare "$empty"
git --git-dir="$empty" --work-tree=. ls-files --others --exclude-standard "$@"
