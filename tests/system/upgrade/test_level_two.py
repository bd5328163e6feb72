"""Stores of release 71c0c58 open whole."""
import case
import level_two
import state
import stores


class LevelTwo(case.Case):
    def open_stores(self, name, **changes):
        world = self.enterContext(level_two.make_world(case.OPTIONS.build, name, **changes))
        created = stores.unpack(world, name)
        self.enterContext(stores.clock_at(case.OPTIONS.build, created["ended_s"]))
        node = stores.start(world)
        level_two.verify(self, world, created, crashed=name.endswith("crashed"))
        state.verify_leases(self, node, created)
        return world

    def test_the_store_of_a_crashed_node(self):
        self.open_stores("71c0c58-crashed", workers=1)

    def test_the_stores_of_two_regions(self):
        state.verify_global(self, stores.first_nodes(self.open_stores("71c0c58-regions")))


if __name__ == "__main__":
    case.main()
