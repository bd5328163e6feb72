"""The tests of test_level_five_stores.py for release 88b2cbce."""
import case
import test_level_five_stores
from releases import released


class LevelSixStores(test_level_five_stores.LevelFiveStores):
    release = staticmethod(lambda: released("level-six"))


if __name__ == "__main__":
    case.main()
