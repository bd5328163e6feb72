"""A machine's /etc/headroom, and the record there by which one run finishes what another has begun."""
import contextlib
import dataclasses
import grp
import io
import json
import os
import pathlib
import shutil
import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from typing import IO

from .common import files_in

ETC = pathlib.Path("/etc/headroom")
RECORD = ETC / ".playbook.json"
GROUP = "headroom"


@dataclasses.dataclass
class Record:
    """A debt, such as a reload, is recorded before the change that causes it, and cleared after it is paid."""

    files: list[str] = dataclasses.field(default_factory=list)  # the folder's; only these are ever removed
    package: str = ""  # the digest of the one that was installed last
    is_reloaded: bool = False  # the node has read the files as they are
    is_restarting: bool = False
    invocation: str = ""  # systemd's id of one run of the node,
    node_file: str = ""  # and the text that it started with

    @classmethod
    def load(cls) -> "Record":
        known = {field.name for field in dataclasses.fields(cls)}
        stored = json.loads(RECORD.read_bytes()) if RECORD.exists() else {}
        return cls(**{name: value for name, value in stored.items() if name in known})

    def save(self) -> None:
        replace(ETC, {RECORD.name: io.BytesIO(json.dumps(dataclasses.asdict(self)).encode())})


def let_service_read(path: pathlib.Path) -> None:
    os.chown(path, 0, grp.getgrnam(GROUP).gr_gid)
    path.chmod(0o750 if path.is_dir() else 0o640)


def make_folder(path: pathlib.Path) -> None:
    if not path.is_dir():
        make_folder(path.parent)
        path.mkdir()
        let_service_read(path)


def sync(path: pathlib.Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def replace(folder: pathlib.Path, contents: dict[str, IO[bytes]]) -> None:
    """Writes all files beside the old ones, and only then renames them. So a full disk changes none of them, and a
    node that watches its files finds a certificate and its key changed together."""
    drafts = folder / ".playbook-drafts"
    shutil.rmtree(drafts, ignore_errors=True)
    drafts.mkdir(0o700)
    try:
        for number, content in enumerate(contents.values()):
            with open(drafts / str(number), "wb") as draft:
                shutil.copyfileobj(content, draft)
            let_service_read(drafts / str(number))
            sync(drafts / str(number))
        for number, name in enumerate(contents):
            make_folder((folder / name).parent)
            os.replace(drafts / str(number), folder / name)
        for parent in {(folder / name).parent for name in contents}:
            sync(parent)
    finally:
        shutil.rmtree(drafts)


def unpack(archive: str, names: Iterable[str], folder: pathlib.Path) -> None:
    if names := list(names):
        with tarfile.open(archive) as tar:
            replace(folder, {name: content for name in names if (content := tar.extractfile(name))})


@contextlib.contextmanager
def draft(archive: str, written: list[str], removed: list[str]) -> Iterator[pathlib.Path]:
    """A temporary folder that looks as /etc/headroom would after this change."""
    with tempfile.TemporaryDirectory(prefix="headroom-") as temporary:
        folder = pathlib.Path(temporary)
        let_service_read(folder)
        for name, path in files_in(ETC).items():
            if name not in removed:
                make_folder((folder / name).parent)
                (folder / name).symlink_to(path)
        unpack(archive, written, folder)
        yield folder
