"""The Python client, as users get it: installed from a wheel and from a git URL. The tests in python_client/ then run
against the installed wheel.

    python3 test_python_client.py BUILD [Patient | Timed | test_MODULE[.CLASS[.TEST]]...]"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

import programs
import sources

TESTS = pathlib.Path(__file__).resolve().parent / "python_client"
PACKAGE = TESTS.parents[2] / "clients" / "python"
BUILD = sys.argv.pop(1)
TIMED = ["test_busy", "test_faults", "test_direct", "test_direct_setups"]
APART = ["test_admission",  # It mostly waits, beside the rest.
         "test_frameworks", "test_django", "test_guides", "test_refusals"]  # They have Django settings of their own.
REST = [file.stem for file in sorted(TESTS.glob("test_*.py")) if file.stem not in TIMED + APART]
OFFLINE = ["--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir"]


def run(*command):
    subprocess.run(command, check=True, env={**os.environ, "PIP_DISABLE_PIP_VERSION_CHECK": "1"})


def files_of(folder):
    return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("*")
            if file.is_file() and not re.search(r"__pycache__|\.dist-info", str(file))}


def install(python, folder):
    """Installs into the subfolders wheel and git. The repository is a copy, so uncommitted changes count."""
    repository = folder / "repository"
    shutil.copytree(PACKAGE, repository / "clients" / "python", ignore=shutil.ignore_patterns("__pycache__"))
    git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.com"]
    run(*git, "init", "--quiet")
    run(*git, "add", ".")
    run(*git, "commit", "--quiet", "--no-gpg-sign", "--message", "test")
    pip = [python, "-m", "pip"]
    run(*pip, "wheel", *OFFLINE, "--wheel-dir", folder, repository / "clients" / "python")
    run(*pip, "install", *OFFLINE, "--target", folder / "wheel", *folder.glob("*.whl"))
    run(*pip, "install", *OFFLINE, "--target", folder / "git", f"git+file://{repository}#subdirectory=clients/python")
    files = files_of(PACKAGE / "src")
    assert pathlib.Path("headroom_client/py.typed") in files
    assert files_of(folder / "wheel") == files_of(folder / "git") == files
    assert "Requires-Dist: msgpack" in next(folder.glob("wheel/*.dist-info/METADATA")).read_text()


def failed(*groups):
    """Runs each group of tests in a process of its own, side by side. Returns those that have failed."""
    python = programs.pypi("python-client", TESTS / "requirements.txt") / "python"
    folder = programs.fetched("python-installs", f"{python} {sources.digest(PACKAGE, pathlib.Path(__file__))}",
                              lambda folder: install(python, folder))
    installs = [str(folder / "wheel"), str(folder / "git")]
    path = [installs[0], TESTS.parent, TESTS.parents[1] / "system" / "region", TESTS.parents[1] / "lib" / "py"]
    environment = {"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(map(str, path)),
                   "HEADROOM_BUILD": os.path.abspath(BUILD), "OTEL_SDK_DISABLED": "true",
                   "HEADROOM_INSTALLS": os.pathsep.join(installs),
                   **{name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}}
    runs = [subprocess.Popen([python, "-B", "-m", "unittest", *names], cwd=TESTS, env=environment)
            for names in groups]
    return [names for names, process in zip(groups, runs) if process.wait()]


class Patient(unittest.TestCase):
    def test_all(self):
        self.assertEqual(failed(REST, *([name] for name in APART)), [])


class Timed(unittest.TestCase):
    """These depend on the deadlines of clients and nodes, so they need quiet cores."""

    def test_all(self):
        self.assertEqual(failed(*([name] for name in TIMED)), [])


if __name__ == "__main__":
    if any(argument.startswith("test_") for argument in sys.argv[1:]):
        sys.exit(bool(failed(sys.argv[1:])))
    unittest.main()
