"""What THIRD-PARTY-NOTICES must hold. The libraries come from packages.txt, which deploy/notices.sh never reads."""
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATH = "share/headroom/THIRD-PARTY-NOTICES"


def sections(notices):
    """The text under each heading."""
    parts = re.split(r"\n======== (.*) ========\n\n", notices)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


def text_of(notices, pattern):
    """The copyright file of the package whose name matches, or None."""
    return next((text for heading, text in sections(notices).items()
                 if any(re.fullmatch(pattern, package) for package in heading.split())), None)


def check(case, prefix, *shipped, built_in="/"):
    """prefix: of an installed tree. shipped: the packages whose data it has. built_in: the root that built it."""
    case.assertEqual((prefix / PATH).stat().st_mode & 0o777, 0o644)
    notices = (prefix / PATH).read_text()
    build = (ROOT / "deploy/packages.txt").read_text().partition("[build]")[2].partition("\n\n")[0]
    build = build.replace("libmsgpack-dev", "libmsgpack(-c)?-dev")  # in Debian 13 the first only depends on the second
    libraries = re.findall(r"(?m)^(?:lib|zlib)\S+", build)
    case.assertGreater(len(libraries), 15)
    for package in *libraries, r"libgcc-\d+-dev|gcc", *shipped:
        case.assertRegex(text_of(notices, package) or "", r"(?i)copyright|public domain", package)
    case.assertIsNone(text_of(notices, "libcmocka-dev"))
    for name in "LGPL-2.1", "GPL-3", "Apache-2.0":
        licence = f"usr/share/common-licenses/{name}"
        case.assertEqual(sections(notices).get(f"/{licence}"), pathlib.Path(built_in, licence).read_text(), name)
