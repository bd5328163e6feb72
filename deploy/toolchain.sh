#!/bin/sh
# toolchain.sh [--python]: installs GCC 16 and CMake 4.4 from conda-forge, for a system whose own are too old. With
# --python it adds Python 3.15, for the tests. They go to /opt/headroom-toolchain, and their commands to /usr/local/bin.
# It needs root, and micromamba on PATH.
set -eu
prefix=/opt/headroom-toolchain
bin=/usr/local/bin

fail() {
    echo "toolchain.sh: $1" >&2
    exit 1
}

# create NAME PACKAGE: each has a folder of its own, or the linker would find CMake's copies of libuv and OpenSSL.
create() {
    micromamba create --yes --quiet --prefix "$prefix/$1" --override-channels --channel conda-forge "$2"
}

[ $# -eq 0 ] || [ "$*" = --python ] || fail 'usage: toolchain.sh [--python]'
command -v micromamba >/dev/null || fail 'install micromamba first'
for name in gcc cmake cpack ctest ${1:+python3.15}; do
    [ ! -e "$bin/$name" ] || fail "$bin/$name exists already; remove it to have it replaced"
done

case $(uname -m) in
x86_64) platform=linux-64 ;;
*) platform=linux-$(uname -m) ;;
esac
create gcc "gcc_impl_$platform=16"
create cmake cmake=4.4
[ $# -eq 0 ] || create python python=3.15

# This GCC writes its own folder into every program as a search path. A static program crashes with one, and only the
# sanitizers need it.
sed -i 's/%{!static:-rpath /%{fsanitize*:-rpath /' "$prefix"/gcc/lib/gcc/*/*/specs
# --sysroot makes it use the system's headers and libraries.
printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' "$prefix/gcc/bin/$(uname -m)-conda-linux-gnu-gcc" >"$bin/gcc"
chmod 755 "$bin/gcc"
ln -s "$prefix/cmake/bin/cmake" "$prefix/cmake/bin/cpack" "$prefix/cmake/bin/ctest" "$bin"
[ $# -eq 0 ] || ln -s "$prefix/python/bin/python3.15" "$bin"
