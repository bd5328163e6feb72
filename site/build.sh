#!/bin/sh
# site/build.sh: builds the manual as a static site in build/site. Open its index.html, or copy the folder to any web
# server. The build fails on a broken link or anchor, on a page that mkdocs.yml's navigation lacks, and on anything that
# a browser would load from another host. It needs Python 3.15 with venv, and installs MkDocs into the user's cache.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)"
tools=$("$(sh tests/python.sh)" -B tests/lint/fetch.py pip site site/requirements.txt)

NO_MKDOCS_2_WARNING=1 "$tools/python" -B -m mkdocs build --config-file site/mkdocs.yml
echo "The site is in build/site: open build/site/index.html"
