"""A wall clock that a test steps while its processes run. Unlike `chaos.clock`, it also reaches their libraries.

    clock = wall_clock.WallClock(build, folder)
    node.environment = clock.environment    # before it starts; several nodes may share a clock
    clock.set(-3600)

It preloads ../step_clock.c, the target `step_clock`. The machine's clock is not touched."""
import os
import struct
import tempfile


class WallClock:
    def __init__(self, build, folder, offset_s=0):
        library = os.path.join(os.path.abspath(build), "tests", "libstep_clock.so")
        assert os.path.exists(library), f"{library} is missing: build the target step_clock"
        descriptor, self.path = tempfile.mkstemp(dir=folder, suffix=".clock")
        os.close(descriptor)
        self.set(offset_s)
        self.environment = {"LD_PRELOAD": library, "STEP_CLOCK_FILE": self.path,
                            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    def set(self, offset_s):
        """From now on the clock is so many whole seconds ahead of the machine's, or behind it."""
        with open(self.path, "r+b", buffering=0) as file:  # not truncated: the processes have it mapped
            file.write(struct.pack("q", offset_s))
