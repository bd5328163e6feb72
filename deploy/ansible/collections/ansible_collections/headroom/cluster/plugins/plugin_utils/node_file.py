"""Node files as settings: nested dicts and lists, whose scalars are texts or None.

A node gives each scalar its meaning itself, so YAML's rules for numbers and booleans must not be applied here."""
import json
import posixpath
import re
from typing import Any

import yaml

from ..module_utils.common import Failure

Settings = dict[str, Any]

NULLS = ("", "~", "null", "Null", "NULL")
DEPTH_MAX = 16  # as in a node; it also ends an alias that contains itself

# In {name: ${NAME}} YAML would take the reference's braces for a map, so two private characters stand in for them.
REFERENCE = re.compile(r"\$\{([^{}\"'\r\n]*)\}")
BRACES = str.maketrans("\ue000\ue001", "{}")


def parse(text: str, path: str) -> Settings:
    def fail(what: str, mark: Any) -> Failure:
        return Failure(f"{what} ({path}:{mark.line + 1}:{mark.column + 1})")

    def convert(node: Any, depth: int) -> Any:
        if depth > DEPTH_MAX:
            raise fail("this is nested too deeply", node.start_mark)
        if isinstance(node, yaml.ScalarNode):
            return None if not node.style and node.value in NULLS else node.value.translate(BRACES)
        if isinstance(node, yaml.SequenceNode):
            return [convert(item, depth + 1) for item in node.value]
        own: Settings = {}
        for key, value in node.value:
            if not isinstance(key, yaml.ScalarNode):
                raise fail("a key must be a text", key.start_mark)
            if key.value in own:
                raise fail(f'the key "{key.value}" is given twice', key.start_mark)
            own[key.value] = convert(value, depth + 1)
        included = own.pop("<<", [])
        for other in included if isinstance(included, list) else [included]:
            if not isinstance(other, dict):
                raise fail("<< takes a map, or a list of maps", node.start_mark)
            own = other | own
        return {key.translate(BRACES): value for key, value in own.items()}

    try:
        root = yaml.compose(REFERENCE.sub("$\ue000\\1\ue001", text), yaml.BaseLoader)
    except yaml.MarkedYAMLError as error:
        raise fail(f"invalid YAML: {error.problem}", error.problem_mark) from None
    except yaml.YAMLError:
        raise Failure(f"the file has a control character; save it as UTF-8 text ({path})") from None
    settings = convert(root, 0) if root is not None else None
    if settings is not None and not isinstance(settings, dict):
        raise fail("expected keys of a node file", root.start_mark)
    return settings or {}


def merge(own: Settings, shared: Settings) -> Settings:
    """Shared keys replace the node's own. Maps are merged key by key, except `regions`, so that one can be removed."""
    merged = dict(own)
    for key, value in shared.items():
        if key != "regions" and isinstance(value, dict) and isinstance(own.get(key), dict):
            merged[key] = merge(own[key], value)
        else:
            merged[key] = value
    return merged


def flow(value: Any) -> str:
    """A value as YAML on one line."""
    if value is None:
        return "null"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{flow(key)}: {flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(flow, value)) + "]"
    is_plain = re.fullmatch(r"[\w/][\w./-]*", value, re.ASCII) and value not in NULLS
    return value if is_plain else json.dumps(value, ensure_ascii=False)


def dump(settings: Settings, indent: str = "") -> str:
    return "".join(f"{indent}{flow(key)}:\n{dump(value, indent + '  ')}" if isinstance(value, dict) and value
                   else f"{indent}{flow(key)}: {flow(value)}\n" for key, value in settings.items())


def flatten(settings: Settings, prefix: str = "") -> dict[str, Any]:
    """Each value by its whole key, such as api.attributes.user."""
    flat: dict[str, Any] = {}
    for key, value in settings.items():
        flat |= flatten(value, f"{prefix}{key}.") if isinstance(value, dict) and value else {prefix + key: value}
    return flat


def differences(old: Settings, new: Settings) -> list[str]:
    before, after = flatten(old), flatten(new)
    return [f"{sign} {key}: {flow(value)}" for sign, one, other in (("-", before, after), ("+", after, before))
            for key, value in one.items() if key not in other or other[key] != value]


def paths(settings: Settings, keys: str) -> list[str]:
    """The files that are named by the keys that match this regular expression."""
    values = [value for key, value in flatten(settings).items() if re.fullmatch(keys, key)]
    items = [item for value in values for item in (value if isinstance(value, list) else [value])]
    return [posixpath.normpath(item) for item in items if isinstance(item, str)]


def path(settings: Settings, key: str) -> str:
    return next(iter(paths(settings, re.escape(key))), "")


def weights(settings: Settings) -> dict[str, str]:
    """The weight of each region, with a node's defaults."""
    regions = settings.get("regions")
    if not isinstance(regions, dict):
        return {str(flatten(settings).get("node.region")): "1"}
    flat = flatten(regions)
    return {name: str(flat.get(f"{name}.weight") or "1") for name in regions}


def credentials(settings: Settings) -> list[str]:
    return paths(settings, r"cluster\.(secret_file|auth_key_files|tls\.(ca|certificate|key))|auth\.tokens_file|"
                           r"tls\.\w+\.(certificate|key|client_ca)")
