"""Sells credits on top of the monthly allowance of limits.yaml.

The database has each buyer's credits. Headroom has one override for each: the allowance plus those credits. Every
command first commits to the database, and then sets the override from it. So after a crash or an error, run the same
command again; a repeat changes nothing.

It calls `headroom`, which needs the role `admin`. Name the nodes of any one region in HEADROOM_NODE or
HEADROOM_PROFILE. There is one database for all regions."""
import argparse
import contextlib
import csv
import dataclasses
import datetime
import io
import json
import os
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

# As in limits.yaml, whose months are those of UTC.
LIMIT, KEY, ALLOWANCE = "paid", "org", 1000

# After a month's end, the time within which all regions have reported their usage.
REPORTS_S = 60

# Between the reading of the nodes' clock and that of the usage.
CLOCKS_APART_S_MAX = 600

TABLES = """
CREATE TABLE IF NOT EXISTS accounts (customer TEXT PRIMARY KEY, month TEXT, credits INTEGER, debt INTEGER);
CREATE TABLE IF NOT EXISTS payments (id TEXT PRIMARY KEY, customer TEXT, credits INTEGER);
"""


@dataclasses.dataclass
class Account:
    customer: str
    month: str  # the first one that is not closed, such as 2026-01
    credits: int = 0
    debt: int = 0  # what earlier months have used beyond their allowance and all credits

    def override(self) -> dict[str, Any]:
        amount = max(ALLOWANCE + self.credits - self.debt, 0)
        note = self.customer.encode()[:64].decode(errors="ignore")
        return {"limit": LIMIT, "attributes": {KEY: self.customer}, "amount": amount, "note": note}

    def close_month(self, used: int) -> None:
        """The allowance pays first, then the credits. The rest counts against the next month."""
        beyond = max(used + self.debt - ALLOWANCE, 0)
        paid = min(beyond, self.credits)
        self.credits -= paid
        self.debt = beyond - paid
        self.month = month_after(self.month)


# --- months ---

def month_at(seconds: float) -> str:
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime("%Y-%m")


def start_of(month: str) -> float:
    return datetime.datetime.strptime(month, "%Y-%m").replace(tzinfo=datetime.UTC).timestamp()


def month_after(month: str) -> str:
    return month_at(start_of(month) + 32 * 86400)


# --- Headroom ---

def headroom(*arguments: str, text: str = "") -> str:
    """Exit status 1 of `usage` says only that some rows have no exact figure."""
    done = subprocess.run(["headroom", *arguments], input=text, capture_output=True, encoding="utf-8", check=False)
    if done.returncode not in (0, 1):
        sys.exit(done.stderr.strip() or f"headroom has ended with status {done.returncode}")
    return done.stdout


def set_overrides(accounts: list[Account]) -> None:
    headroom("override", "import", "-", text="".join(json.dumps(account.override()) + "\n" for account in accounts))


def read_clock(account: Account) -> float:
    """The nodes' time, which decides when a month ends. They stamp it on an override."""
    set_overrides([account])
    override = json.loads(headroom("override", "get", LIMIT, f"{KEY}={account.customer}", "--json"))
    return float(override["set_at_ms"]) / 1000


def read_usage(accounts: list[Account]) -> dict[str, Any]:
    keys = io.StringIO()
    writer = csv.writer(keys, quoting=csv.QUOTE_ALL)
    writer.writerow([KEY])
    for account in accounts:
        escape = "'" if account.customer.startswith("'") else ""  # `usage` removes one, as spreadsheets do
        writer.writerow([escape + account.customer])
    lines = headroom("usage", "--keys", "-", "--limits", LIMIT, "--previous", "--json", text=keys.getvalue())
    return {row["attributes"].get(KEY): row for row in map(json.loads, filter(None, lines.split("\n")))}


# --- the database ---

@contextlib.contextmanager
def transaction(database: sqlite3.Connection) -> Iterator[None]:
    """Excludes all other commands. Overrides are set within one, so that an older amount never replaces a newer."""
    with database:
        database.execute("BEGIN IMMEDIATE")
        yield


def find(database: sqlite3.Connection, customer: str) -> Account | None:
    row = database.execute("SELECT * FROM accounts WHERE customer = ?", [customer]).fetchone()
    return Account(*row) if row else None


def find_all(database: sqlite3.Connection) -> list[Account]:
    return [Account(*row) for row in database.execute("SELECT * FROM accounts ORDER BY customer")]


def save(database: sqlite3.Connection, account: Account) -> None:
    database.execute("INSERT OR REPLACE INTO accounts VALUES (?, ?, ?, ?)", dataclasses.astuple(account))


def publish(database: sqlite3.Connection, customer: str | None = None) -> None:
    """Sets the override of one customer, or of all."""
    with transaction(database):
        account = None if customer is None else find(database, customer)
        accounts = [account] if account else find_all(database)
        set_overrides(accounts)
    for account in accounts:
        print(f"{account.customer}: {account.override()['amount']} for {account.month}, "
              f"with credits {account.credits} and debt {account.debt}")


# --- the commands ---

def buy(database: sqlite3.Connection, customer: str, credits: int, payment: str) -> None:
    with transaction(database):
        known = database.execute("SELECT customer, credits FROM payments WHERE id = ?", [payment]).fetchone()
        if known is None:
            account = find(database, customer) or Account(customer, month_at(read_clock(Account(customer, ""))))
            account.credits += credits
            save(database, account)
            database.execute("INSERT INTO payments VALUES (?, ?, ?)", [payment, customer, credits])
        elif known != (customer, credits):
            sys.exit(f"the payment {payment} has already given {known[1]} credits to {known[0]}")
    publish(database, customer)


def close_account(account: Account, row: dict[str, Any] | None, now: float, accepted: list[str]) -> str | None:
    """Closes the account's month if it is over. Returns why that cannot be done, or None."""
    if row is None or "limits" not in row:
        return row["note"] if row else "`headroom usage` has no row for this key"
    usage = row["limits"][0]

    # The month is told by its end, in case it has turned since `now` was read.
    left_s = usage["reset_after_ms"] / 1000
    current = month_at(now + left_s - 14 * 86400)
    end = start_of(month_after(current))
    if abs(now + left_s - end) > CLOCKS_APART_S_MAX:
        return "the quota does not end with a month of UTC, or a node's clock is wrong"
    if account.month >= current:
        return None
    if month_after(account.month) != current:
        return "Headroom keeps only the last month; use `settle`"
    if end - left_s < start_of(current) + REPORTS_S:
        return "it has only just ended; run again in a minute"
    if row["accuracy"] not in accepted:
        return f"{row.get('note')}; run again, or use `settle`"
    account.close_month(usage["previous"])
    return None


def close(database: sqlite3.Connection, accepted: list[str]) -> None:
    problems = []
    with transaction(database):
        accounts = find_all(database)
        if not accounts:
            return
        now, rows = read_clock(accounts[0]), read_usage(accounts)
        for account in accounts:
            if problem := close_account(account, rows.get(account.customer), now, accepted):
                problems.append(f"{account.customer}: cannot close {account.month}: {problem}")
            save(database, account)
    publish(database)
    if problems:
        sys.exit("\n".join(problems))


def settle(database: sqlite3.Connection, customer: str, month: str, used: int) -> None:
    with transaction(database):
        account = find(database, customer)
        if account is None:
            sys.exit(f"{customer} has bought no credits")
        if month > account.month:
            sys.exit(f"{customer}: close {account.month} first")
        if month >= month_at(read_clock(account)):
            sys.exit(f"{month} is not over")
        if month == account.month:
            account.close_month(used)
            save(database, account)
    publish(database, customer)


def name(text: str) -> str:
    if not text:
        raise ValueError(text)
    return text


def count(text: str) -> int:
    if not 0 <= int(text) < 10**15:
        raise ValueError(text)
    return int(text)


def year_and_month(text: str) -> str:
    return month_at(start_of(text))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("database")
    commands = parser.add_subparsers(dest="command", required=True)
    buying = commands.add_parser("buy", help="add credits, once for each id of a payment")
    buying.add_argument("customer", type=name)
    buying.add_argument("credits", type=count)
    buying.add_argument("payment", type=name)
    closing = commands.add_parser("close", help="take what last month used beyond the allowance from the credits")
    closing.add_argument("--accept", choices=["exact", "brief"], default="exact", help="as for `headroom usage`")
    settling = commands.add_parser("settle", help="close one customer's month with a figure from your own records")
    settling.add_argument("customer")
    settling.add_argument("month", type=year_and_month, help="such as 2026-01")
    settling.add_argument("used", type=count)
    options = parser.parse_args()

    if options.command != "buy" and not os.path.exists(options.database):  # such as in a job's other working folder
        sys.exit(f"there is no database at {os.path.abspath(options.database)}; the first `buy` creates one")
    database = sqlite3.connect(options.database, timeout=60, isolation_level=None)
    database.executescript(TABLES)
    if options.command == "buy":
        buy(database, options.customer, options.credits, options.payment)
    elif options.command == "close":
        close(database, ["exact", options.accept])
    else:
        settle(database, options.customer, options.month, options.used)


if __name__ == "__main__":
    main()
