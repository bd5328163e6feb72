"""check_job_states.py finds each kind of planted difference between the router's table and its page."""
import unittest

from check_job_states import faults

TABLE = "[HR_JOB_A] = TO(B) | TO(C),\n[HR_JOB_B] = TO(A) |\n TO(C),\n[HR_JOB_C] = TO(A),\n"
PAGE = """```text
A <--> B
|      |
|<-----|
A, B --> C --> A
```
| `A` | |
| `B` | |
| `C` | |
"""


class Planted(unittest.TestCase):
    def test_the_same_moves_pass(self):
        self.assertEqual(faults(TABLE, PAGE), [])

    def test_a_move_that_is_not_drawn(self):
        self.assertEqual(faults(TABLE.replace("= TO(A),", "= TO(A) | TO(B),"), PAGE), ["the diagram lacks C --> B"])

    def test_an_arrow_that_is_not_allowed(self):
        self.assertEqual(faults(TABLE.replace("TO(B) | ", ""), PAGE), ["A --> B is not allowed"])

    def test_a_broken_line(self):
        self.assertEqual(faults(TABLE, PAGE.replace("|      |", "|")), ["nothing --> A is not allowed"])

    def test_a_renamed_state(self):
        self.assertEqual(faults(TABLE, PAGE.replace("`C`", "`D`")), ["C is not described", "D is no state"])


if __name__ == "__main__":
    unittest.main()
