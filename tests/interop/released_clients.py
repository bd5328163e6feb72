"""The tests of each released client, from the repository's history, against today's client and node. They include that
release's examples and conformance suite. Exactly those in released/CLIENT.txt must fail. A test file of the C
or Python client that several releases have in common runs once.

    python3 released_clients.py BUILD [c|python|go|node]..."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import programs

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
RELEASES = "71c0c58", "0a5154af", "9243b2af", "8bbea850", "88b2cbce"
BUILT = "node_modules", "dist", "__pycache__"
RESULTS = {}  # by identity()


def run(folder, *command, **environment):
    done = subprocess.run(command, cwd=folder, env={**os.environ, **environment}, check=False, text=True,
                          errors="replace", stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def replace(tree, folder, keeps=()):
    """Puts today's folder into the release's tree, but for the files that match these patterns."""
    def is_kept(file):
        return any(map(file.match, keeps))

    for file in list((tree / folder).rglob("*")):
        if file.is_file() and not is_kept(file):
            file.unlink()
    shutil.copytree(ROOT / folder, tree / folder, dirs_exist_ok=True, ignore=lambda parent, names: [
        name for name in names if name in BUILT or is_kept(pathlib.Path(parent, name))])


def unittest_result(name, status, output):
    """As from each runner: its name, exit status and output, the number of tests, and the names of the failed ones."""
    failed = re.findall(r"^(?:FAIL|ERROR): \S+ \(([\w.]+)\)", output, re.MULTILINE)
    count = sum(map(int, re.findall(r"^Ran (\d+) test", output, re.MULTILINE)))
    return name, status, output, count, {test.replace("__main__", name) for test in failed}


def identity(file):
    """Equal for test files of two releases that have the same text, and the same beside them but for other tests. One
    that may read its release's pages or examples is like no other."""
    text = file.read_text()
    if re.search(r"docs|README|examples", text):
        return file
    used = [other for other in sorted(file.parent.glob("*.py"))
            if other == file or other.stem in text or not other.name.startswith("test_")]
    return file.name, *(other.read_text() for other in used)


def run_once(file, *arguments, **environment):
    if (key := identity(file)) not in RESULTS:
        RESULTS[key] = run(*arguments, **environment)
    return RESULTS[key]


def c(tree, build):
    """The tests drive libheadroom through the small applications of today's build."""
    for file in sorted(tree.glob("tests/system/client/test_*.py")):
        yield unittest_result(file.stem, *run_once(file, tree, sys.executable, "-B", file, build))


def python(tree, build):
    replace(tree, "clients/python/src")
    program = programs.pypi("python-client", HERE / "python_client" / "requirements.txt") / "python"
    source, tests = tree / "clients/python/src", tree / "tests/interop/python_client"
    path = os.pathsep.join(map(str, [source, tests.parent, tree / "tests/system/region"]))
    for file in sorted(tests.glob("test_*.py")):
        status, output = run_once(file, tests, program, "-B", "-m", "unittest", file.stem, PYTHONPATH=path,
                                  HEADROOM_BUILD=str(build), HEADROOM_INSTALLS=str(source))
        yield unittest_result(file.stem, status, output)


def go(tree, build):
    replace(tree, "clients/go", ["*_test.go", "nodetest/*"])
    for name in "go.mod", "go.sum":  # They name the modules that the client consists of today.
        shutil.copy(HERE / "adapters/go" / name, tree / "tests/interop/adapters/go")
    for module in sorted(file.parent for file in (tree / "clients/go").rglob("go.mod")):
        if any(module.rglob("*_test.go")):
            status, output = run(module, "go", "test", "-json", "./...", HEADROOMD=str(build / "headroomd"))
            events = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
            ends = [(event["Package"].rpartition("/")[2], event["Test"].partition("/")[0], event["Action"])
                    for event in events if "Test" in event and event["Action"] in ("pass", "fail", "skip")]
            failed = {f"{package}.{test}" for package, test, action in ends if action != "pass"}
            failed |= {event["ImportPath"].split()[0] for event in events if event["Action"] == "build-fail"}
            yield module.name, status, "".join(event.get("Output", "") for event in events) or output, len(ends), failed


def node(tree, build):
    replace(tree, "clients/node", ["test/*"])
    folder = tree / "clients/node"
    programs.run(["npm", "ci", "--prefer-offline", "--no-audit", "--no-fund"], cwd=folder)
    for file in sorted(folder.glob("test/*.test.mjs")):
        status, output = run(folder, "node", "--test", "--test-reporter=tap", file, HEADROOMD=str(build / "headroomd"))
        ends = re.findall(r"^ *(ok|not ok) \d+ - (.*)", output, re.MULTILINE)
        yield file.name, status, output, len(ends), {name for end, name in ends if end != "ok"}


def conformance(tree, build, client):
    """In a build folder of its own, since the release's adapters are not today's."""
    (tree / "build").mkdir()
    for name in "headroomd", "tests":  # CMake builds the adapter of the C client.
        (tree / "build" / name).symlink_to(build / name)
    for file in sorted(tree.glob("tests/interop/conformance/test_*.py")):
        yield unittest_result(file.stem, *run(tree, sys.executable, "-B", file, "build", "--only", client))


def passes(build, client, commit):
    with tempfile.TemporaryDirectory() as folder:
        tree = pathlib.Path(folder)
        programs.run(["git", "-c", f"safe.directory={ROOT}", "archive", "--output", tree / "tar", commit], cwd=ROOT)
        programs.run(["tar", "-x", "-f", "tar"], cwd=tree)
        if not (tree / "clients" / client).exists():
            return True
        results = [*CLIENTS[client](tree, build), *conformance(tree, build, client)]
    listed = HERE / "released" / f"{client}.txt"
    expected = set(re.findall(rf"^{commit} (.*?)  # .", listed.read_text() if listed.exists() else "", re.MULTILINE))
    failures, problems = set(), []
    for name, status, output, count, failed in results:
        failures |= failed
        if failed - expected or not count or (status and not failed):
            print(output)
            problems += [f"{test} fails" for test in sorted(failed - expected)] or [f"{name} has not run to its end"]
    problems += [f"{test} is listed, but does not fail" for test in sorted(expected - failures)]
    print(f"{client} {commit}: {sum(result[3] for result in results)} tests, {len(failures & expected)} fail as listed",
          *problems, sep="\n  ", flush=True)
    return not problems


CLIENTS = {"c": c, "python": python, "go": go, "node": node}

if __name__ == "__main__":
    BUILD = pathlib.Path(sys.argv[1]).resolve()
    sys.exit(not all([passes(BUILD, client, commit) for client in sys.argv[2:] or CLIENTS for commit in RELEASES]))
