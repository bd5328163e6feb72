"""Each client's calls to a region of three nodes, which are killed and paused.

    python3 test_failover.py BUILD [--only NAME]... [UNITTEST_ARGUMENT...]"""
import scenarios
import suite


class Three(scenarios.Scenarios):
    REGION = "three"


if __name__ == "__main__":
    suite.main()
