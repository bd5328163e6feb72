# Real nodes under floods of keys, ids and rates.
headroom_divide(flood Ids Throttle FullSize)
headroom_divide(full_memory Scan StrictCaps FullOfCaps Released)
headroom_scripts(flood region)
headroom_label(slow flood/full_memory_full_of_caps flood/full_memory_released)
headroom_label(long flood/flood_full_size)
set_tests_properties(flood/full_memory_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)
