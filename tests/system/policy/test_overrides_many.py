"""100,000 run-time overrides across a crash, a wiped region, pages and a backup."""
import json
import os
import shutil

from test_overrides import FILE, case, prints, regions, until_all, until_counted


class Many(case.Case):
    def test_a_hundred_thousand(self):
        world = regions.World(case.OPTIONS.build, self.folder, FILE, ("eu", "us"), 1)
        self.enterContext(world).start()
        eu, us = world.nodes("eu") + world.nodes("us")
        us.kill()
        shutil.rmtree(us.data)
        for first in range(0, 100_000, 1000):
            eu.ask("overrides.set_many", items=[
                {"limit": "daily", "attributes": {"user": i}, "amount": 11 + i, "note": f"n{i}"}
                for i in range(first, first + 1000)])
        eu.kill()
        until_counted([eu.start(), us.start()], 100_000)
        listed = [json.loads(line) for line in prints(us, "override", "list", "--json").splitlines()]
        self.assertEqual(sorted((one["amount"], one["note"]) for one in listed),
                         [(11 + i, f"n{i}") for i in range(100_000)])
        backup = os.path.join(self.folder, "us.backup")
        prints(us, "backup", backup)
        for node in (eu, us):
            node.kill()
            shutil.rmtree(node.data)
        world.start()
        prints(us, "restore", backup)
        until_counted([us, eu], 100_000)
        for i in self.dice.sample(range(100_000), 20):
            until_all([eu, us], 11 + i, user=i)


if __name__ == "__main__":
    case.main()
