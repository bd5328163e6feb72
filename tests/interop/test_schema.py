"""docs/limits.schema.json in a real validator: it and `headroom config check` accept and refuse the same files.

    python3 test_schema.py BUILD"""
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

import jsonschema
import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
HEADROOM = pathlib.Path(sys.argv[1]).resolve() / "headroom"
SCHEMA = json.loads((ROOT / "docs/limits.schema.json").read_text())
VALIDATOR = jsonschema.Draft7Validator(SCHEMA)

RATES = ["100/min", "100/minute", "100/second", "100/hour", "1000/day", "100 per minute", "5 per 15 minutes", "100/10s",
         "10r/s", "1 per 1h30m", "0.5/s", "1.5k/s", "10K/s", "10MB/s", "1_000/s", "0/s"]
GOOD_LIMITS = [f"rate: {rate}" for rate in RATES] + [
    "quota: 1/d, warn_left: 0", "quota: 1/d, warn_left: [0, 1k], warn_in_shadow: true",
    "quota: 1/d, warn_in_shadow: false",
    "quota: 1/d", "slots: 2k", "rate: 1/s, key: userId, algorithm: Token-Bucket, description: why",
    "rate: 1/s, when: {a: {not: [1, true, {not: x}, {cidr: '::/0'}, {above: -0.5, at_most: 2k}]}}"]
BAD_LIMITS = [
    "key: ip", "rate: 5", "rate: '1,5/s'", "rate: 100/M", "quota: 1/m", "rate: 1/s, quota: 1/d", "rate: 1/s, brust: 2",
    "slots: 1, burst: 2", "slots: 1, ttl: 60", "rate: 1/s, algorithm: leaky", "rate: 1/s, key: []",
    "rate: 1/s, key: [a, a]", "rate: 1/s, when: {}", "rate: 1/s, when: {a: }", "rate: 1/s, when: {a: [[b]]}",
    "rate: 1/s, when: {a: {cidr: 10.0.0.1}}", "rate: 1/s, when: {a: {above: high}}", "rate: 1/s, cost: -1",
    "rate: 1/s, cost: {max: 1}", "rate: 1/s, overrides: [{scale: 5%}]", "rate: 1/s, overrides: [{when: {a: b}}]",
    "rate: 1/s, warn_at: 0.8", "rate: 1/s, penalty: {steps: [{after: 1, do: ban, for: 1s}]}", "rate: 1/s, cap: loose",
    "quota: 1/month, anchor_day: 32", "quota: 1/d, warn_left: 10%", "quota: 1/d, warn_left: [-1]",
    "quota: 1/d, warn_left: [5, 5]", "quota: 1/d, warn_left: 5, warn_at: 80%", "quota: 1/d, warn_in_shadow: true"]
BAD_SECTIONS = [
    "limit: []", "attributes: {ip: {v6_prefix: 64}}", "attributes: {c: {geoip: c.mmdb}}", "lists: {a: {value: []}}",
    "lists: {a b: []}", "signals: {a: {errors: [6000]}}", "signals: {a: {ttl: 1s}}", "rules: [{name: a}]",
    "rules: [{name: a, action: block}]"]

# A place in a file for a key that does not belong there, and the schema of that place.
PLACES = {
    "zz: 1": None,
    "attributes: {a: {zz: 1}}": "attribute",
    "signals: {a: {zz: 1}}": "signal",
    "rules: [{zz: 1}]": "rule",
    "limits: [{zz: 1}]": "limit",
    "limits: [{name: a, rate: 1/s, overrides: [{zz: 1}]}]": "override",
    "limits: [{name: a, rate: 1/s, penalty: {zz: 1}}]": "penalty",
    "limits: [{name: a, rate: 1/s, penalty: {steps: [{zz: 1}]}}]": "step",
}


def complaint(text):
    """What `config check` has against a file; empty if nothing."""
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write(text)
        file.flush()
        done = subprocess.run([HEADROOM, "config", "check", file.name], capture_output=True, text=True, check=False)
    assert done.returncode in (0, 2), done
    return done.stderr


def file_of(keys):
    return f"limits: [{{name: per_user, {keys}}}]\n"


class Schema(unittest.TestCase):
    def test_it_is_a_schema(self):
        jsonschema.Draft7Validator.check_schema(SCHEMA)

    def test_the_examples_are_valid(self):
        paths = [*ROOT.glob("docs/examples/*/limits.yaml"), ROOT / "tests/fuzz/corpus/limits/policy.yaml"]
        self.assertGreater(len(paths), 6)
        for path in paths:
            with self.subTest(path=path):
                VALIDATOR.validate(yaml.safe_load(path.read_text()))

    def test_both_accept_what_people_type(self):
        for text in map(file_of, GOOD_LIMITS):
            with self.subTest(text=text):
                self.assertEqual(complaint(text), "")
                VALIDATOR.validate(yaml.safe_load(text))

    def test_both_refuse_mistakes(self):
        for text in [*map(file_of, BAD_LIMITS), *(f"{section}\nlimits: []\n" for section in BAD_SECTIONS)]:
            with self.subTest(text=text):
                self.assertNotEqual(complaint(text), "")
                self.assertFalse(VALIDATOR.is_valid(yaml.safe_load(text)))

    def test_both_know_the_same_keys(self):
        for text, name in PLACES.items():
            with self.subTest(text=text):
                keys = re.search(r"expected: (.*) \(", complaint(text))[1].split(", ")
                self.assertEqual(keys, list((SCHEMA["definitions"][name] if name else SCHEMA)["properties"]))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
