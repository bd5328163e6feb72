"""Passes of checks, recorded in the user's cache by a hash of their inputs.

    passes.py RUN begin                  notes the state of the work tree; do this before anything is built from it
    passes.py RUN once CHECK COMMAND...  runs the command, unless the check has passed with these inputs
    passes.py RUN run CHECK COMMAND...   runs it in any case

RUN is the folder of one run, in which steps.sh writes two files. `inputs` has lines "REGEX PATH...": the first whose
regex matches a check's name gives its inputs, and a check without one is never recorded. `always` has the regexes of
checks that run in spite of a record. A PATH is a file, a folder or a glob; !PATH excludes."""
import fnmatch
import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "headroom/passes"
# How a check is built and started is an input of each.
COMMON = [".ci", "!.ci/weights.tsv", "CMakeLists.txt", "CMakePresets.json", "cmake", "deploy/packages.txt",
          "tests/rest.py", "tests/timed.sh"]
SETTINGS = re.compile(r"CFLAGS$|LDFLAGS$|\w+SAN_OPTIONS$|HEADROOM_(?!SLOTS$|RECORDINGS$|TEST_TIMES$)")
TOOLS = "id -u; uname -m; cat /etc/os-release; gcc --version; go version; node --version; java --version"
# Whatever tests/skips.awk or ctest may take for a skip, and Go's.
SKIP = re.compile(rb"^skipped\b|skipped[= ]['\"\d]|\[ +SKIPPED|--- SKIP|needs root")


def has_path(paths: list[str], file: str) -> bool:
    def matches(path: str) -> bool:
        return file.startswith(f"{path}/") or fnmatch.fnmatchcase(file, path)

    return any(map(matches, paths)) and not any(matches(path[1:]) for path in paths if path.startswith("!"))


def change_times() -> dict[str, int]:
    """Of each file that git does not ignore, committed or not. Empty without git."""
    try:
        listed = subprocess.run(["git", "--git-dir=.git", "ls-files", "-z", "--cached", "--others",
                                 "--exclude-standard"], cwd=ROOT, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return {}
    return {file: (ROOT / file).stat().st_ctime_ns
            for file in sorted(os.fsdecode(listed).split("\0")) if (ROOT / file).is_file()}


def begin(folder: pathlib.Path) -> None:
    times = change_times()
    contents = {file: [hashlib.sha256((ROOT / file).read_bytes()).hexdigest(), os.access(ROOT / file, os.X_OK)]
                for file in times}
    machine = [sys.version, subprocess.run(["sh", "-c", TOOLS], capture_output=True, text=True, check=False).stdout,
               sorted(item for item in os.environ.items() if SETTINGS.match(item[0]))]
    (folder / "began.json").write_text(json.dumps({"times": times, "contents": contents, "machine": machine}))


class Passes:
    """The records that hold for the work tree at this moment."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.began = json.loads((folder / "began.json").read_text())
        self.changed = {file for file, _ in change_times().items() ^ self.began["times"].items()}
        self.rules = [line.split() for line in (folder / "inputs").read_text().splitlines()]
        self.always = (folder / "always").read_text().split()
        self.digests: dict[str, str] = {}

    def record_of(self, check: str) -> pathlib.Path | None:
        """The file that stands for a pass. None if the inputs are unknown, or were touched since the run began."""
        rule = next((rule for rule in self.rules if re.search(rule[0], check)), None)
        if rule is None or not self.began["contents"]:
            return None
        regex, *paths = *rule, *COMMON
        if any(has_path(paths, file) for file in self.changed):
            return None
        if regex not in self.digests:
            contents = [item for item in self.began["contents"].items() if has_path(paths, item[0])]
            self.digests[regex] = hashlib.sha256(json.dumps([self.began["machine"], contents]).encode()).hexdigest()
        return CACHE / hashlib.sha256(f"{check} {self.digests[regex]}".encode()).hexdigest()

    def leave_out(self, check: str) -> bool:
        """Whether the check need not run. If so, it is noted for the summary."""
        record = self.record_of(check)
        if record is None or not record.exists() or any(re.search(regex, check) for regex in self.always):
            return False
        with open(self.folder / "left_out", "a", encoding="utf-8") as notes:
            print(check, file=notes)
        return True


def run(folder: pathlib.Path, check: str, command: list[str]) -> int:
    """Returns the command's exit status. Only a pass without a skip leaves a record, also if there was one before."""
    if record := Passes(folder).record_of(check):
        record.unlink(missing_ok=True)

    has_skipped = False
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        for line in process.stdout or ():
            has_skipped |= SKIP.search(line) is not None
            sys.stdout.buffer.write(line)
            sys.stdout.buffer.flush()

    if process.returncode == 0 and not has_skipped and (record := Passes(folder).record_of(check)):
        CACHE.mkdir(parents=True, exist_ok=True)
        record.write_text(f"{check}\n")
    return process.returncode


def main(folder: pathlib.Path, arguments: list[str]) -> int:
    match arguments:
        case ["begin"]:
            begin(folder)
            return 0
        case ["once", check, *_] if Passes(folder).leave_out(check):
            return 0
        case ["once" | "run", check, *command]:
            return run(folder, check, command)
    sys.exit(__doc__)


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]), sys.argv[2:]))
