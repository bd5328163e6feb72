"""What a crash costs the customers of `reserved` quotas who are not busy: at most 1 %, and nothing once idle.

    python3 idle_crash.py BUILD"""
import sys
import tempfile
import time

from node import Node

QUOTAS = (10, 100, 1000)
LIMITS = "limits:\n" + "".join(f"  - {{name: q{quota}, key: [q{quota}], quota: {quota}/year, durability: reserved}}\n"
                               for quota in QUOTAS)


def spend(node, customer, amounts):
    client = node.client()
    for quota, amount in amounts.items():
        for _ in range(amount):
            assert client.ask("check", attributes={f"q{quota}": customer})["allowed"]


def verify(node, customer, amounts, per_cent):
    for quota, amount in amounts.items():
        left = node.client().ask("check", attributes={f"q{quota}": customer}, peek=True)["limits"][0]["remaining"]
        assert amount <= quota - left <= amount + quota * per_cent // 100, f"{amount} of {quota} spent, {left} left"


def main():
    burst, once = {quota: quota // 2 for quota in QUOTAS}, dict.fromkeys(QUOTAS, 1)
    with tempfile.TemporaryDirectory() as folder:
        node = Node(sys.argv[1], folder, LIMITS)
        try:
            node.start()
            spend(node, "burst", burst)
            time.sleep(30)  # a counter keeps its units for 15 s, and the sweep passes every 10 s
            spend(node, "once", once)
            node.kill()
            node.start()
            verify(node, "burst", burst, 0)
            verify(node, "once", once, 1)
        finally:
            node.kill()


if __name__ == "__main__":
    main()
