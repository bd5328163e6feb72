"""Where the middleware finds an attribute: in a header, the query, a cookie or a bearer token. The values must equal
forward auth's (node/door/common/source.c), byte for byte."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple
from urllib.parse import unquote_to_bytes

from . import _normalize
from ._errors import InvalidArgument

type Spec = str | Mapping[str, str | bool]
type Specs = Spec | Sequence[Spec] | None

DECODED_BYTES_MAX = 8192
REQUEST_LINE = ("method", "path", "host")
CONFLICTS = {
    "header": "a header has several values, or is misspelt",
    "query": "a query parameter has several values",
    "cookie": "a cookie has several values",
    "bearer": "a header has several bearer tokens",
}
_BLANKS = b" \t"
_BEARER = re.compile(rb"bearer[ \t]+(.*)", re.IGNORECASE | re.DOTALL)
_COOKIE_ESCAPE = re.compile(rb"\\([0-3][0-7]{2})|\\(.)|%([0-9A-Fa-f]{2})", re.DOTALL)


class Source(NamedTuple):
    kind: str
    name: bytes  # A header's is in lower case.


def parse(attribute: str, specs: Specs) -> list[Source]:
    """An attribute's sources, from the forms that `api.attributes` has in a node file."""
    listed = [specs] if isinstance(specs, str | Mapping) else specs or ()
    sources = [_parse_one(attribute, spec) for spec in listed if spec != ""]
    if attribute in ("ip", *REQUEST_LINE) and [source.kind for source in sources] not in ([], ["header"]):
        raise ValueError(f"{attribute} is read from one header, which the gateway sets")
    return sources


def _parse_one(attribute: str, spec: Spec) -> Source:
    match list(spec.items()) if isinstance(spec, Mapping) else [("header", spec)]:
        case [("header", str(name))] if name:
            return Source("header", name.lower().encode("ascii"))
        case [("query" | "cookie" as kind, str(name))] if name:
            return Source(kind, name.encode())
        case [("bearer", True)]:
            return Source("bearer", b"authorization")
    raise ValueError(f"a source of {attribute!r} must be a header's name, {{'query': NAME}}, {{'cookie': NAME}} or "
                     f"{{'bearer': True}}, not {spec!r}")


def first_value(scope: Mapping[str, Any], attribute: str, sources: Sequence[Source]) -> bytes | None:
    """The value of the first source that is present. Two different values in any source are an error."""
    values = [_only_value(scope, attribute, source) for source in sources]
    return next(filter(None, values), None)


def header_values(scope: Mapping[str, Any], header: bytes,
                  spelling: Callable[[bytes], bytes] = bytes.lower) -> list[bytes]:
    """A header's values that are not empty."""
    wanted, values = spelling(header), []
    for name, line in scope["headers"]:
        if len(name) == len(wanted) and spelling(name) == wanted and (value := line.strip(_BLANKS)):
            values.append(value)
    return values


def _only_value(scope: Mapping[str, Any], attribute: str, source: Source) -> bytes | None:
    """A gateway that removes a client's X-Plan leaves its X_Plan, so only an API key may be spelt otherwise."""
    values = set(filter(None, _all_values(scope, attribute, source)))
    is_misspelt = (source.kind == "header" and values and attribute != "api_key"
                   and not header_values(scope, source.name))
    if len(values) > 1 or is_misspelt:
        raise InvalidArgument("INVALID_ARGUMENT", f'{CONFLICTS[source.kind]}: "{source.name.decode()}"')
    if not values:
        return None
    return values.pop()[:DECODED_BYTES_MAX if source.kind in ("query", "cookie") else None]


def _all_values(scope: Mapping[str, Any], attribute: str, source: Source) -> Iterator[bytes]:
    if source.kind == "header":
        spelling = bytes.lower if attribute in REQUEST_LINE else _normalize.merged_name
        yield from header_values(scope, source.name, spelling)
    elif source.kind == "bearer":
        yield from (found[1] for line in header_values(scope, source.name) if (found := _BEARER.match(line)))
    elif source.kind == "query":
        pairs = (pair.partition(b"=") for pair in scope.get("query_string", b"").split(b"&"))
        yield from (_form_decoded(value) for name, _, value in pairs if _form_decoded(name) == source.name)
    else:
        pairs = (pair.partition(b"=") for line in header_values(scope, b"cookie") for pair in line.split(b";"))
        yield from (_cookie_decoded(value.strip(_BLANKS)) for name, _, value in pairs
                    if name.strip(_BLANKS) == source.name)


def _form_decoded(text: bytes) -> bytes:
    return unquote_to_bytes(text.replace(b"+", b" "))


def _cookie_decoded(text: bytes) -> bytes:
    def byte(escape: re.Match[bytes]) -> bytes:
        octal, literal, digits = escape.groups()
        return literal or bytes([int(octal, 8) if octal else int(digits, 16)])

    is_quoted = len(text) >= 2 and text[:1] == text[-1:] == b'"'
    return _COOKIE_ESCAPE.sub(byte, text[1:-1]) if is_quoted else unquote_to_bytes(text)
