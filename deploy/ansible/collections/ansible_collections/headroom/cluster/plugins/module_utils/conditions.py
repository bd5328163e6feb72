"""Hides the values in conditions that may identify a customer, such as API keys."""
import re

PUBLIC_ATTRIBUTES = ("method", "path", "route", "plan")
PUBLIC_OPERATORS = ("in", "above", "at_least", "below", "at_most")  # they take a list's name or a threshold
CONDITIONS = ("when", "retry_when")
TOKEN = re.compile(r'(?P<text>"(?:\\.|[^"\\])*"|[^\s{}\[\],:]+)(?P<colon>:)?|.')


def is_public(keys: list[str], safe_attributes: list[str]) -> bool:
    """`keys` lead to a value, from the outermost map inwards."""
    for depth, key in enumerate(keys[:-1]):
        if key in CONDITIONS:
            attribute, *operators = keys[depth + 1:]
            return (attribute in (*PUBLIC_ATTRIBUTES, *safe_attributes) or
                    any(operator in PUBLIC_OPERATORS for operator in operators))
    return True


def redact(lines: list[str], safe_attributes: list[str]) -> list[str]:
    """Takes the lines of `headroom limits diff`. Equal values get the same number, so that a change shows."""
    numbers: dict[str, int] = {}

    def redact_line(line: str) -> str:
        shown, keys = "", [""]
        for token in TOKEN.finditer(line):
            piece = token[0]
            if piece == "{":
                keys.append("")
            elif piece == "}" and len(keys) > 1:
                keys.pop()
            elif token["colon"]:
                is_limit_name = len(keys) == 1 and not line.startswith(" ")
                keys[-1] = "" if is_limit_name else token["text"].strip('"')
            elif token["text"] and not is_public(keys, safe_attributes):
                piece = f"<hidden {numbers.setdefault(piece, len(numbers) + 1)}>"
            shown += piece
        return shown

    return [redact_line(line) for line in lines]
