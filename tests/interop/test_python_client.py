"""The Python client, as users get it: installed from a wheel and from a git URL. The tests in python_client/ then run
against the installed wheel.

    python3 test_python_client.py BUILD [UNITTEST_ARGUMENT...]"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import programs

TESTS = pathlib.Path(__file__).resolve().parent / "python_client"
PACKAGE = TESTS.parents[2] / "clients" / "python"
APART = ["test_faults", "test_direct", "test_direct_setups", "test_admission",  # They mostly wait, beside the rest.
         "test_frameworks", "test_django", "test_guides", "test_refusals"]  # They have Django settings of their own.
GROUPS = [*([name] for name in APART),
          [file.stem for file in sorted(TESTS.glob("test_*.py")) if file.stem not in APART]]
OFFLINE = ["--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir"]


def run(*command):
    subprocess.run(command, check=True, env={**os.environ, "PIP_DISABLE_PIP_VERSION_CHECK": "1"})


def files_of(folder):
    return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("*")
            if file.is_file() and not re.search(r"__pycache__|\.dist-info", str(file))}


def install(python, folder):
    """The folders installed from a wheel and by git URL. The repository is a copy, so uncommitted changes count."""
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
    sources = files_of(PACKAGE / "src")
    assert pathlib.Path("headroom_client/py.typed") in sources
    assert files_of(folder / "wheel") == files_of(folder / "git") == sources
    assert "Requires-Dist: msgpack" in next(folder.glob("wheel/*.dist-info/METADATA")).read_text()
    return [str(folder / "wheel"), str(folder / "git")]


def main(build, *arguments):
    python = programs.pypi(build, "python-client", TESTS / "requirements.txt") / "python"
    with tempfile.TemporaryDirectory() as folder:
        installs = install(python, pathlib.Path(folder))
        path = [installs[0], TESTS.parent, TESTS.parents[1] / "system" / "region"]
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(map(str, path)),
                       "HEADROOM_BUILD": os.path.abspath(build), "OTEL_SDK_DISABLED": "true",
                       "HEADROOM_INSTALLS": os.pathsep.join(installs),
                       **{name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}}
        runs = [subprocess.Popen([python, "-B", "-m", "unittest", *names], cwd=TESTS, env=environment)
                for names in ([arguments] if arguments else GROUPS)]
        sys.exit(any([run.wait() for run in runs]))


if __name__ == "__main__":
    main(*sys.argv[1:])
