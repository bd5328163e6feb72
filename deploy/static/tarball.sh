#!/bin/sh
# tarball.sh CMAKE NAME: the target `tarball`. Run in a static build's folder, it writes NAME.tar.gz and its checksum.
set -eu
cmake=$1 name=$2
umask 022
rm -rf tarball headroom-*.tar.gz headroom-*.tar.gz.sha256
# All but the C client, which is a shared library.
"$cmake" --install . --strip --component Unspecified --prefix "$PWD/tarball/$name" >/dev/null

# For machines that have no time zones: start.c.
zones=tarball/$name/share/headroom/zoneinfo
cp -RP /usr/share/zoneinfo/. "$zones"
rm -rf "$zones/posix" "$zones/right" "$zones/localtime"

sh "$(dirname -- "$0")/../notices.sh" . /usr/share/zoneinfo >"tarball/$name/share/headroom/THIRD-PARTY-NOTICES"

(cd "tarball/$name" && find . -type f -exec sha256sum {} + | sort -k 2) >tarball/SHA256SUMS
mv tarball/SHA256SUMS "tarball/$name/share/headroom"
tar -czf "$name.tar.gz" --owner=0 --group=0 --numeric-owner --sort=name -C tarball "$name"
sha256sum "$name.tar.gz" >"$name.tar.gz.sha256"
echo "$PWD/$name.tar.gz"
