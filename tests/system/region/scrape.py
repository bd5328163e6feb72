"""Reads a node's /metrics."""
import re

SAMPLE = re.compile(r"headroom_(\w+)(?:\{(.*)\})? (\S+)")
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')


def text(node):
    page = node.fetch("/metrics")
    assert page.status == 200, (page.status, page.text)
    return page.text


def unescape(value):
    return re.sub(r"\\(.)", lambda match: "\n" if match[1] == "n" else match[1], value)


class Samples:
    """One scrape of each of some nodes. Names are without "headroom_"."""

    def __init__(self, nodes):
        lines = [line for node in nodes for line in text(node).split("\n") if line.startswith("headroom_")]
        self.all = [(name, {label: unescape(value) for label, value in LABEL.findall(labels or "")}, float(number))
                    for name, labels, number in (SAMPLE.fullmatch(line).groups() for line in lines)]

    def find(self, name, **labels):
        """The labels and the value of each sample that has these."""
        return [(has, value) for its, has, value in self.all if its == name and labels.items() <= has.items()]

    def sum(self, name, **labels):
        found = self.find(name, **labels)
        assert found, f"there is no headroom_{name} with {labels}"
        return sum(value for _, value in found)
