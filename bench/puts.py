"""How the cost of one `limits.put` grows with the number of limits. One client puts a limit for each of 4,000 tenants,
each in a call of its own, and then puts some again. Prints the node's processor time for each thousand, which
leaves out the waits for the disk.

    python3 bench/puts.py BUILD"""
import importlib
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "system" / "region"))
cluster = importlib.import_module("cluster")  # the tests', which a type checker would take for bench/cluster.py

BATCH = 1000
BATCHES = 4
# What the published figures were measured with.
SETTINGS = {"omit": cluster.ALL_SECURITY, "doors": ["rpc"], "deadline": "20ms"}


def cpu_s(pid: int) -> float:
    tasks = pathlib.Path(f"/proc/{pid}/task").iterdir()
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks) / 1e9


def main() -> None:
    with (tempfile.TemporaryDirectory() as folder,
          cluster.Cluster(sys.argv[1], folder, "limits: []", size=1, **SETTINGS) as region):
        node = region.start().nodes[0]
        client = node.client()

        def put(batch: int, quota: str) -> float:
            before = cpu_s(node.process.pid)
            for i in range(batch * BATCH, (batch + 1) * BATCH):
                client.ask("limits.put", name=f"t{i}", key=["user"], when={"tenant": f"t{i}"}, quota=quota)
            return cpu_s(node.process.pid) - before

        costs = [put(batch, "100/month") for batch in range(BATCHES)]
        for batch, cost in enumerate(costs):
            print(f"new limits {batch * BATCH + 1} to {(batch + 1) * BATCH}: {cost:.2f} s")
        print(f"the last thousand cost {costs[-1] / costs[0]:.1f} times as much as the first")
        print(f"{BATCH} of them again: {put(0, '200/month'):.2f} s")


if __name__ == "__main__":
    main()
