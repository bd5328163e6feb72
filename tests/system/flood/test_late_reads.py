"""A standalone node that reads its requests late reports an overload. Run as region/case.py describes."""
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "region"))
import case
import cluster
import rpc
import scrape

LIMITS = case.limits_file("name: plenty, key: [api_key], rate: 1000/s")
REQUESTS = {"rpc": rpc.pack([0, 1, "check", [case.check({"api_key": "a"})]]),
            "api": b"GET /v1/auth HTTP/1.1\r\nHost: node\r\nX-Headroom-Token: %s\r\nX-Api-Key: a\r\n\r\n"
                   % cluster.credentials.TOKENS["check"].encode()}


def is_overloaded(node: cluster.Node) -> bool:
    return any(problem["kind"] == "overloaded" for problem in node.ask("status")["problems"])


class LateReads(case.Case):
    def check_door(self, door: str) -> cluster.Node:
        def ask_late(seconds: float) -> None:
            node.pause()
            connection.sendall(REQUESTS[door])
            time.sleep(seconds)
            node.resume()
            self.assertRegex(connection.recv(65536), b"allowed|^HTTP/1.1 200")

        node = self.region(LIMITS, size=1).nodes[0]
        node.write(standalone=True)
        node.start()
        cluster.until("the node is ready", lambda: node.ask("status")["ready"])
        connection = self.enterContext(node.client().socket if door == "rpc" else node.connect(door))

        ask_late(1.5)
        self.assertFalse(is_overloaded(node), "one pause is no overload")
        for _ in range(12):
            ask_late(0.15)
        self.assertTrue(is_overloaded(node))
        samples = scrape.Samples([node])
        self.assertEqual((samples.sum("problems", kind="overloaded"), samples.sum("overload_refusals_total")), (1, 0))
        return node

    def test_late_rpc_requests_are_an_overload(self) -> None:
        self.check_door("rpc")

    def test_late_http_requests_are_an_overload_that_ends(self) -> None:
        node = self.check_door("api")
        cluster.until("the problem ends", lambda: not is_overloaded(node))


if __name__ == "__main__":
    case.main()
