"""headroom_scripts() and headroom_divide() on a planted script: each of its cases runs exactly once."""
import pathlib
import re
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPT = """
import unittest
class OtherWays(unittest.TestCase):
    def test_a(self): pass
    def test_b(self): pass
class Heir(OtherWays): pass
class New(unittest.TestCase):
    def test_c(self): self.assertTrue({passes})
unittest.main()
"""


class Divide(unittest.TestCase):
    def ctest(self, parts, passes=True):
        """The cases that have run, and whether each test has passed."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "tests").symlink_to(ROOT / "tests")
        (folder / "test_it.py").write_text(SCRIPT.format(passes=passes))
        (folder / "CMakeLists.txt").write_text(f"""
            cmake_minimum_required(VERSION 4.4)
            project(planted NONE)
            include("{ROOT}/cmake/HeadroomTesting.cmake")
            headroom_divide(it {parts})
            headroom_scripts(p ARGUMENTS -v)""")
        subprocess.run(["cmake", "-G", "Ninja", "-DBUILD_TESTING=ON", "."], cwd=folder, check=True)
        printed = subprocess.run(["ctest", "-V"], cwd=folder, capture_output=True, text=True, check=False).stdout
        return (sorted(re.findall(r"\(__main__\.(\S+)\) \.\.\.", printed)),
                {name: "Passed" in result for name, result in re.findall(r"Test +#\d+: (\S+)(.*)", printed)})

    def test_the_rest_has_each_case_that_no_part_names(self):
        cases = ["Heir.test_a", "Heir.test_b", "New.test_c", "OtherWays.test_a", "OtherWays.test_b"]
        for passes in True, False:
            self.assertEqual(self.ctest("OtherWays one=Heir.test_a", passes),
                             (cases, {"p/it_other_ways": True, "p/it_one": True, "p/it": passes}))

    def test_a_test_without_cases_fails(self):
        self.assertEqual(self.ctest("all=OtherWays,Heir,New Gone")[1],
                         {"p/it_all": True, "p/it_gone": False, "p/it": False})


if __name__ == "__main__":
    unittest.main()
