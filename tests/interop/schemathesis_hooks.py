"""The one rule of a check that JSON Schema cannot state: no name is in both attributes and invalid_attributes."""
import schemathesis


def has_name_in_both(check):
    if not isinstance(check, dict):
        return False
    valid, invalid = check.get("attributes"), check.get("invalid_attributes")
    return isinstance(valid, dict) and isinstance(invalid, dict) and bool(valid.keys() & invalid.keys())


@schemathesis.hook
def filter_case(_context, case):
    batch = case.body.get("requests") if isinstance(case.body, dict) else None
    return not any(map(has_name_in_both, batch if isinstance(batch, list) else [case.body]))
