"""Installs pinned tools into the user's cache, unless they are there, and prints their folder.

    python3 fetch.py pip NAME REQUIREMENTS...   the bin folder of a virtual environment
    python3 fetch.py debian NAME PACKAGE...     the root of these packages
    python3 fetch.py npm NAME FOLDER            the node_modules of that folder's package-lock.json"""
import contextlib
import pathlib
import shutil
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "interop"))
import programs


def pip(name: str, *requirements: str) -> pathlib.Path:
    return programs.pypi(name, *requirements)


def debian(name: str, *packages: str) -> pathlib.Path:
    return programs.debian(name, packages)


def npm(name: str, source: str) -> pathlib.Path:
    files = [pathlib.Path(source, file) for file in ("package.json", "package-lock.json")]

    def fetch(folder: pathlib.Path) -> None:
        folder.mkdir()
        for file in files:
            shutil.copy(file, folder)
        programs.run(["npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=folder)

    return programs.fetched(name, "".join(file.read_text() for file in files), fetch) / "node_modules"


if __name__ == "__main__":
    with contextlib.redirect_stdout(sys.stderr):
        tools = {"pip": pip, "debian": debian, "npm": npm}[sys.argv[1]](*sys.argv[2:])
    print(tools)
