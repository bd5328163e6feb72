"""Third-party programs for tests and benchmarks. They are unpacked into the user's cache and never installed, so this
needs no root and starts no service."""
import fcntl
import hashlib
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import time

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache").resolve() / "headroom/programs"
FETCH_S_MAX = 300
UNUSED_S_MAX = 7 * 24 * 3600


def skip(why):
    """A test cannot run here. In CI that is a failure, unless tests/skips.txt lists it."""
    print(f"skipped: {why}")
    sys.exit(77)


def run(command, **options):
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=FETCH_S_MAX, **options).stdout


def remove_unused(versions):
    for stamp in list(versions.glob("*/fetched.txt")):
        if time.time() - stamp.stat().st_mtime > UNUSED_S_MAX:
            stamp.unlink()
            shutil.rmtree(stamp.parent, ignore_errors=True)


def fetched(name, wanted, fetch):
    """A folder that fetch(folder) has filled. All builds and checkouts share it, so do not write to it. Each text
    `wanted` has its own, so that fetching one version leaves alone another that is in use."""
    system = platform.machine(), platform.libc_ver()
    folder = CACHE / name / hashlib.sha256(f"{system} {wanted}".encode()).hexdigest()[:16]
    folder.parent.mkdir(parents=True, exist_ok=True)
    stamp = folder / "fetched.txt"
    with open(folder.parent / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists():
            remove_unused(folder.parent)
            shutil.rmtree(folder, ignore_errors=True)
            try:
                fetch(folder)
            except (OSError, subprocess.SubprocessError) as problem:
                skip(f"{name} cannot be had: {problem}\n{getattr(problem, 'stderr', '')}")
        stamp.touch()
    return folder


def debian(name, packages):
    """The root of these packages and of what they need beyond this machine's. Run its programs with environment()."""
    def fetch(folder):
        (folder / "lists" / "partial").mkdir(parents=True)
        apt = ["apt-get", "-q", "-o", f"Dir::State::Lists={folder}/lists", "-o", f"Dir::Cache={folder}/lists",
               "-o", "APT::Sandbox::User=root"]
        run([*apt, "update"])
        plan = run([*apt, "--simulate", "--no-install-recommends", "install", *packages])
        run([*apt, "download", *{*packages, *re.findall(r"^Inst (\S+) \(", plan, re.MULTILINE)}], cwd=folder)
        for package in folder.glob("*.deb"):
            run(["dpkg-deb", "-x", package, folder])
            package.unlink()
        shutil.rmtree(folder / "lists")
    return fetched(name, " ".join(packages), fetch)


def environment(root):
    """Finds the libraries and Lua modules of a root, and names no proxy."""
    libraries = [folder for pattern in ("usr/lib/*-linux-gnu*", "lib/*-linux-gnu*", "usr/lib", "lib")
                 for folder in root.glob(pattern)]
    return {"PATH": os.defpath, "LD_LIBRARY_PATH": ":".join(map(str, libraries)),
            "LUA_PATH": f"{root}/usr/share/lua/5.1/?.lua;;"}


def conda(name, version, program=None):
    """A program of conda-forge, by micromamba. By default it has the package's name."""
    def fetch(folder):
        run(["micromamba", "create", "-y", "-q", "-p", folder, "--override-channels", "-c", "conda-forge",
             f"{name}={version}"])
    return fetched(name, version, fetch) / "bin" / (program or name)


def pypi(name, *requirements):
    """The bin folder of a virtual environment with the packages of requirements files."""
    def fetch(folder):
        run([sys.executable, "-m", "venv", folder])
        run([folder / "bin" / "pip", "install", "-q", "--no-deps", "--only-binary", ":all:",
             *(f"--requirement={file}" for file in requirements)])
    pinned = "".join(pathlib.Path(file).read_text(encoding="utf-8") for file in requirements)
    return fetched(name, f"{sys.base_prefix} {platform.python_version()} {pinned}", fetch) / "bin"
