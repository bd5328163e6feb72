#!/bin/sh
# release.sh [FOLDER]: writes the files of a release into FOLDER (build/dist), which must be new or empty: the tarball
# and the Debian package of the static programs, the Python wheel, the npm tarball, the jar, the Helm chart, and
# SHA256SUMS. It installs missing packages. It needs Python 3.15, npm, Maven and helm, and publishes nothing.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)

fail() {
    echo "release.sh: $1" >&2
    exit 1
}

case ${1:-} in
-h | --help) exec sed -n '2,4s/^# //p' "$0" ;;
-*) fail "unknown option $1" ;;
esac
mkdir -p "${1:-$root/build/dist}"
out=$(CDPATH='' cd -- "${1:-$root/build/dist}" && pwd)
[ -z "$(ls -A "$out")" ] || fail "$out is not empty"
cd "$root"

python=$(sh tests/python.sh)
missing=
for tool in npm mvn helm; do
    command -v $tool >/dev/null || missing="$missing $tool"
done
[ -z "$missing" ] || fail "install these first:$missing"

version=$(sed -n 's/^project(headroom VERSION \([0-9.]*\) .*/\1/p' CMakeLists.txt)
for file in clients/python/pyproject.toml clients/node/package.json deploy/helm/headroom/Chart.yaml; do
    grep -Eq "^ *\"?version\"?( =|:) \"?$version\"?,?\$" $file || fail "$file does not have the version $version"
done
grep -qxF "  <version>$version</version>" clients/java/pom.xml ||
    fail "clients/java/pom.xml does not have the version $version"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/files"

echo "[1/5] the tarball and the package of $version"
sh deploy/install-packages.sh build package
bash tests/quiet.sh cmake --preset static
bash tests/quiet.sh --progress cmake --build --preset static --target tarball
bash tests/quiet.sh cmake --build --preset static --target deb
cp build/static/headroom-*.tar.gz* build/static/headroom_*.deb "$work/files"

echo '[2/5] the wheel'
"$python" -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$work/files" ./clients/python

echo '[3/5] the npm tarball'
tar -c -C clients --exclude node_modules --exclude dist node | tar -x -C "$work"
(cd "$work/node" && npm ci --loglevel error --no-audit --no-fund && npm pack --silent --pack-destination ../files)

echo '[4/5] the jar'
mvn --batch-mode --quiet --file clients/java/pom.xml -Dheadroom.target="$work/java" -Dmaven.test.skip package
cp "$work/java/headroom-client-$version.jar" "$work/files"

echo '[5/5] the chart'
helm package deploy/helm/headroom --destination "$work/files" >/dev/null

(cd "$work/files" && sha256sum -- *) >"$work/SHA256SUMS"
cp "$work/files"/* "$work/SHA256SUMS" "$out"
echo "In $out:"
ls "$out"
