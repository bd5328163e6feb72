"""The scenario `flood`, also with a user's limits, and with nodes of release 0.3.0.

Each script is run as: python3 test_SUBJECT.py BUILD [UNITTEST-ARGUMENT...]"""
import json
import shutil
import sys
import unittest

from test_masked import RELEASED, Case, checks, violated


class Flood(Case):
    def flood(self, options, status):
        return json.loads(self.prints(f"run flood --lasts 12s --json {options}", status))

    def assert_withstood(self, run):
        gaps = "\n".join(run["not_checked"])
        self.assertNotIn("no overload", gaps)
        self.assertIn("spent", checks(run))
        self.assertNotEqual("served" in checks(run), "served was missed, but is not judged" in gaps)

    def test_spent_keys_stay_spent_and_other_customers_are_served(self):
        self.assert_withstood(self.flood("", 0))

    def test_the_flood_spends_nothing_of_a_limit_for_all(self):
        self.write("all.yaml", "limits: [{name: for-all, quota: 50k/year}]\n")
        requests = ({"at_us": i * 10_000, "attributes": {"a": "b"}} for i in range(1200))
        self.write("one.jsonl", "".join(json.dumps(request) + "\n" for request in requests))
        run = self.flood("--limits all.yaml --requests one.jsonl", 0)
        self.assert_withstood(run)
        self.assertGreater(run["phases"][-1]["admitted"], 0)

    def test_the_release_admits_spent_keys(self):
        self.chaos = shutil.copy(self.chaos, self.folder)
        (self.folder / "headroomd").symlink_to(RELEASED / "level-five" / "headroomd")
        self.assertIn("spent", violated(self.flood("", 1)))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0]] + sys.argv[2:])
