"""A machine that lacks some programs."""
import os
import pathlib
import re

APT = r"apt.*|dpkg.*|sudo"


def path_without(folder, pattern, **added):
    """Fills a new folder with links to the system's programs, except those that match. Returns it, for PATH."""
    folder = pathlib.Path(folder)
    folder.mkdir()
    found = {program.name: program for one in ("/sbin", "/bin", "/usr/sbin", "/usr/bin")
             for program in pathlib.Path(one).iterdir() if not re.fullmatch(pattern, program.name)}
    for name, program in (found | added).items():
        os.symlink(program, folder / name)
    return str(folder)
