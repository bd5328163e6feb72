"""Posts each threshold entry of the decision log to a webhook, once:

    headroom audit --node 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400 --follow --json --warnings --all-regions |
        python3 notify.py URL sent.db

With several nodes in --node, the stream goes on while one of them is down.

The receiver learns the customer from `org`. The log has that value in clear only if the node files say
`safe_attributes: [org]`. If the value must stay out of the log, notify from the client library's hook instead, which
gets the request's attributes and the decision's `warning_percent`.

sent.db keeps the ids that were posted, so this script and the command may be restarted at any time. If the script dies
between a post and its record, it repeats that one post, with the same Idempotency-Key."""
import http.client
import json
import sqlite3
import sys
import time
import urllib.request
from typing import Any

CUSTOMER = "org"


def post(url: str, entry: dict[str, Any]) -> None:
    """Tries until the receiver accepts. Later entries wait in the nodes' logs meanwhile."""
    notice = {"id": entry["id"], "customer": entry["attributes"].get(CUSTOMER), "limit": entry["name"],
              "percent": entry["percent"], "amount": entry["limit"]}
    headers = {"Content-Type": "application/json", "Idempotency-Key": entry["id"]}
    pause = 0.25
    while True:
        try:
            with urllib.request.urlopen(urllib.request.Request(url, json.dumps(notice).encode(), headers), timeout=10):
                return
        except (OSError, http.client.HTTPException) as error:
            print(f"cannot post {entry['id']}: {error}", file=sys.stderr)
        time.sleep(pause)
        pause = min(2 * pause, 60)


def main(url: str, path: str) -> None:
    sent = sqlite3.connect(path, isolation_level=None)
    sent.execute("CREATE TABLE IF NOT EXISTS sent (id TEXT PRIMARY KEY)")
    for line in sys.stdin:
        entry = json.loads(line)
        if entry["event"] == "lost":
            print(f"node {entry['node']} has lost {entry['missing']} entries of any kind", file=sys.stderr)
        if entry["event"] != "threshold" or sent.execute("SELECT 1 FROM sent WHERE id = ?", [entry["id"]]).fetchone():
            continue
        post(url, entry)
        sent.execute("INSERT INTO sent VALUES (?)", [entry["id"]])


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: notify.py URL DATABASE")
    main(sys.argv[1], sys.argv[2])
