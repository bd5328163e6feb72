"""Posts each threshold entry of the decision log to a webhook, once:

    headroom audit --node 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400 --follow --json --warnings --all-regions |
        python3 notify.py URL sent.db

With several nodes in --node, the stream goes on while one of them is down.

The receiver learns the customer from `org`. The log has that value in clear only if the node files say
`safe_attributes: [org]`. If the value must stay out of the log, notify from the client library's hook instead, which
gets the request's attributes and the decision's `warning_percent`.

Only a 2xx answer is a success; a redirect is not followed. After any other outcome the notice is reported on standard
error, and stays in the table `unsent` of sent.db. It is tried again after growing pauses and at each start, while the
other notices go on, so notices can arrive out of order. To give one up, answer it with 2xx. At the end of its input,
the script exits with 1 if a notice is unsent.

sent.db also keeps the ids that were posted, so this script and the command may be restarted at any time. If the script
dies between a post and its record, it repeats that one post, with the same Idempotency-Key."""
import http.client
import json
import os
import select
import sqlite3
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

CUSTOMER = "org"
TIMEOUT_S = 10
PAUSE_S_MIN, PAUSE_S_MAX = 1, 600

# `due` is a time of time.monotonic(), and 0 for a notice that this run has not tried yet.
TABLES = """
CREATE TABLE IF NOT EXISTS sent (id TEXT PRIMARY KEY);
CREATE TABLE IF NOT EXISTS unsent (id TEXT PRIMARY KEY, body TEXT NOT NULL, error TEXT, pause REAL, due REAL);
CREATE INDEX IF NOT EXISTS unsent_by_due ON unsent (due);
UPDATE unsent SET pause = 0, due = 0;
"""


class NoRedirects(urllib.request.HTTPRedirectHandler):
    """urllib would follow with a GET without the notice, and report that as a success."""

    def redirect_request(self, *_: Any, **__: Any) -> None:
        return None


OPENER = urllib.request.build_opener(NoRedirects)


def post(url: str, key: str, body: str) -> str | None:
    """Returns what went wrong, or None if the receiver has accepted the notice."""
    request = urllib.request.Request(url, body.encode(), {"Content-Type": "application/json", "Idempotency-Key": key})
    try:
        with OPENER.open(request, timeout=TIMEOUT_S):
            return None
    except urllib.error.HTTPError as refusal:
        with refusal:
            location = refusal.headers.get("Location")
            return f"status {refusal.code}" + (f", redirected to {location!r}" if location else "")
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def record(database: sqlite3.Connection, line: bytes) -> None:
    """Adds the notice of one line of the log to `unsent`, unless it is known."""
    entry = json.loads(line)
    if entry["event"] == "lost":
        print(f"node {entry['node']} has lost {entry['missing']} entries of any kind", file=sys.stderr)
    if entry["event"] != "threshold" or database.execute("SELECT 1 FROM sent WHERE id = ?", [entry["id"]]).fetchone():
        return
    notice = {"id": entry["id"], "customer": entry["attributes"].get(CUSTOMER), "limit": entry["name"],
              "percent": entry["percent"], "amount": entry["limit"]}
    if "left" in entry:
        notice["left"] = entry["left"]
    with database:
        database.execute("INSERT OR IGNORE INTO unsent VALUES (?, ?, NULL, 0, 0)", [entry["id"], json.dumps(notice)])


def post_next(database: sqlite3.Connection, url: str, now: float) -> bool:
    """Tries one notice that is due, a new one first. False if none is due."""
    row = database.execute("SELECT id, body, pause FROM unsent WHERE due <= ? ORDER BY due, rowid LIMIT 1",
                           [now]).fetchone()
    if row is None:
        return False
    key, body, pause = row
    error = post(url, key, body)
    with database:
        if error is None:
            database.execute("INSERT OR IGNORE INTO sent VALUES (?)", [key])
            database.execute("DELETE FROM unsent WHERE id = ?", [key])
        else:
            pause = min(max(2 * pause, PAUSE_S_MIN), PAUSE_S_MAX)
            database.execute("UPDATE unsent SET error = ?, pause = ?, due = ? WHERE id = ?",
                             [error, pause, time.monotonic() + pause, key])
    if error is not None:
        print(f"cannot post {body}: {error}; it is kept", file=sys.stderr)
    return True


def await_input(database: sqlite3.Connection) -> bool:
    """Waits for input, or until a notice is due. True if there is input, or its end."""
    (due,) = database.execute("SELECT min(due) FROM unsent").fetchone()
    timeout = None if due is None else max(due - time.monotonic(), 0)
    return bool(select.select([sys.stdin], [], [], timeout)[0])


def main(url: str, path: str) -> int:
    database = sqlite3.connect(path)
    database.executescript(TABLES)
    partial = b""
    while True:
        if await_input(database):
            data = os.read(sys.stdin.fileno(), 65536)  # unbuffered, since select does not see into a buffer
            if not data:
                break
            *lines, partial = (partial + data).split(b"\n")
            for line in filter(bytes.strip, lines):
                record(database, line)
        post_next(database, url, time.monotonic())

    try:
        if partial.strip():
            record(database, partial)
    except ValueError:
        print("the input ends within an entry, which is left out", file=sys.stderr)
    ended_at = time.monotonic()
    while post_next(database, url, ended_at):
        pass
    (unsent,) = database.execute("SELECT count(*) FROM unsent").fetchone()
    if unsent:
        print(f"unsent notices in {path}: {unsent}", file=sys.stderr)
    return 1 if unsent else 0


if __name__ == "__main__":
    if len(sys.argv) != 3 or urllib.parse.urlsplit(sys.argv[1]).scheme not in ("http", "https"):
        sys.exit("usage: notify.py URL DATABASE\nThe URL begins with http:// or https://.")
    sys.exit(main(sys.argv[1], sys.argv[2]))
