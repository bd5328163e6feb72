"""A machine that lacks some programs."""
import os
import pathlib
import re

APT = r"apt.*|dpkg.*|sudo"


def path_without(folder, pattern, **added):
    """Fills a new folder with links to the programs on PATH, except those that match. Returns it, for PATH."""
    folder = pathlib.Path(folder)
    folder.mkdir()
    found = {program.name: program for one in reversed(os.get_exec_path()) if os.path.isabs(one)
             for program in pathlib.Path(one).glob("*") if not re.fullmatch(pattern, program.name)}
    for name, program in (found | added).items():
        os.symlink(program, folder / name)
    return str(folder)
