"""Waits until nodes that nobody asks have stopped writing and reporting."""
import time

import scrape

WINDOW_S = 5
PATIENCE_S = 120
# By how much a metric of an idle node may grow in one window. Every node stores the record of its run every 5 s.
COMMITS = {"store_commit_duration_seconds_count": 2}
COMMITS_AND_REPORTS = {**COMMITS, "loose_reports_sent_total": 0}


def read(nodes, names):
    samples = {node: scrape.Samples([node]) for node in nodes}
    return {(node, name): samples[node].sum(name) for node in nodes for name in names}


def endless_work(nodes, allowed):
    """Empty once all nodes were idle in the same window. Otherwise a line for each excess of the last window."""
    end = time.monotonic() + PATIENCE_S
    after = read(nodes, allowed)
    while True:
        time.sleep(WINDOW_S)
        before, after = after, read(nodes, allowed)
        excess = [f"{node.region} {node.name} is not idle: {name} grew by {count - before[node, name]:.0f} "
                  f"in {WINDOW_S} s"
                  for (node, name), count in after.items() if count - before[node, name] > allowed[name]]
        if not excess or time.monotonic() >= end:
            return excess
