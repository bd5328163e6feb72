"""Each client's calls to one node, over a network that fails.

    python3 test_calls.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import scenarios
import suite


class One(scenarios.Scenarios):
    REGION = "one"


class Secured(scenarios.Scenarios):
    REGION = "secured"


if __name__ == "__main__":
    suite.main()
