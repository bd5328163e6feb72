"""The key under which programs.fetched keeps what was built from this checkout."""
import hashlib
import os
import pathlib

BUILT = {"node_modules", "__pycache__", "target", "dist"}


def files_of(top):
    if top.is_file():
        yield top
    for folder, subfolders, names in os.walk(top):
        subfolders[:] = sorted(set(subfolders) - BUILT)
        yield from (pathlib.Path(folder, name) for name in sorted(names))


def digest(*paths):
    """Of these files and folders. It does not depend on where the checkout is."""
    total = hashlib.sha256()
    for top in paths:
        assert top.exists(), top
        for file in files_of(top):
            total.update(bytes(file.relative_to(top)) + hashlib.sha256(file.read_bytes()).digest())
    return total.hexdigest()
