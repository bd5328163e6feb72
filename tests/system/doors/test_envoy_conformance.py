"""The answers recorded from envoyproxy/ratelimit, over /json and over gRPC. They are in HEADROOM_RECORDINGS."""
import json
import os
import pathlib
import sys
import unittest

from envoy_nodes import build_folder, connect, post_json, running, timeless

BUILD = build_folder()
RECORDINGS = os.environ.get("HEADROOM_RECORDINGS")
GRPC_UNKNOWN = 2


class Conformance(unittest.TestCase):
    def each_case(self, check):
        cases = sorted(pathlib.Path(RECORDINGS, "envoy").iterdir())
        self.assertTrue(cases)
        for case in cases:
            files = {path.name: path.read_text(encoding="utf-8") for path in (case / "config").iterdir()}
            calls = [json.loads(line) for line in (case / "calls.jsonl").read_text(encoding="utf-8").splitlines()]
            self.assertTrue(calls, case)
            with self.subTest(case.name), running(BUILD, files) as doors:
                check(doors.nodes[0], calls)

    def test_json(self):
        def check(node, calls):
            for call in calls:
                status, response = post_json(node, call["request"])
                self.assertEqual((status, timeless(response)), (call["status"], call["response"]), call["request"])
        self.each_case(check)

    def test_grpc(self):
        def check(node, calls):
            with connect(node) as connection:
                for call in calls:
                    request = call["request"]
                    if call["status"] == 400 and request.get("domain") and request.get("descriptors"):
                        continue  # a fault that only JSON can have
                    self.assertEqual(timeless(connection.should_rate_limit(request)),
                                     call["response"] or GRPC_UNKNOWN, request)
        self.each_case(check)


if __name__ == "__main__":
    if not RECORDINGS:
        print("skipped: HEADROOM_RECORDINGS is not set")
        sys.exit(77)
    unittest.main()
