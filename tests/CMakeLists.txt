headroom_fuzzers(USES hr_chaos hr_command hr_region hr_gossip hr_storage hr_rpc)
target_link_libraries(fuzz_msgpack PRIVATE "${MSGPACK_LIBRARY}")
if(HEADROOM_FUZZ)
  return() # this build is for the fuzzers alone
endif()

# A store without a disk, for all tests below.
add_library(storage_memory STATIC lib/storage_memory.c)
target_link_libraries(storage_memory PUBLIC hr_storage)
link_libraries(storage_memory)

# A folder for a test's own files.
add_library(temp_dir STATIC lib/temp_dir.c)
target_link_libraries(temp_dir PUBLIC headroom_options headroom_cmocka)

# A wall clock that tests step. Without headroom_options: a preload must not need a sanitizer.
add_library(step_clock MODULE lib/step_clock.c)
target_compile_definitions(step_clock PRIVATE _GNU_SOURCE)
target_include_directories(step_clock PRIVATE "${PROJECT_SOURCE_DIR}")
set_target_properties(step_clock PROPERTIES LINK_LIBRARIES "")

# What several tests of the limiter share.
add_library(limiter_fixture STATIC lib/history.c lib/limiter_fixture.c)
target_link_libraries(limiter_fixture PUBLIC hr_limiter headroom_cmocka)

# Several routers on one virtual network.
add_library(route_sim STATIC lib/route_sim.c)
target_link_libraries(route_sim PUBLIC hr_region hr_world headroom_cmocka)

# The tenure of several nodes of a region under virtual time.
add_library(region_sim STATIC lib/region_sim.c)
target_link_libraries(region_sim PUBLIC hr_region hr_world limiter_fixture)

# Whole cores on one virtual network.
add_library(core_cluster STATIC lib/cluster.c)
target_link_libraries(core_cluster PUBLIC hr_node_core headroom_cmocka)

add_custom_target(units) # the unit tests that tests/run.sh runs
headroom_tests(unit/clients USES hr_libheadroom)
headroom_tests(unit/base USES hr_base)
headroom_tests(unit/limiter USES limiter_fixture)
headroom_tests(unit/rpc USES hr_rpc)
add_subdirectory(unit/storage)
add_subdirectory(unit/gossip)
headroom_tests(unit/region USES route_sim region_sim limiter_fixture)
headroom_tests(unit/node USES core_cluster hr_command limiter_fixture temp_dir)
headroom_tests(unit/cli USES hr_command temp_dir)
headroom_tests(unit/chaos HEAVY USES hr_chaos) # the simulator is slow to compile with sanitizers
headroom_label(chaos unit/chaos/live/proxy_uv) # it holds real delays, so it must not run at idle priority
headroom_tests(unit/bench USES bench_codec)

# These try many schedules.
set(heavy unit/region/ownership/ownership unit/region/routing/router unit/node/core/caps unit/node/core/cap_customers
          unit/node/core/cap_reboots unit/node/core/cap_regions unit/node/core/cap_timeline unit/node/core/worker_pool
          unit/node/core/backup unit/node/core/dead_link unit/node/core/hot_counters unit/node/core/idle
          unit/node/core/leave_pace unit/node/core/region_stop unit/node/shard/shard unit/region/transfer/arrivals)
headroom_label(heavy ${heavy})
add_custom_target(heavy_units) # the programs of all tests labelled heavy
add_dependencies(heavy_units unit_chaos unit_node unit_region unit_storage_lmdb_torture_lmdb)
# The slowest start first, so that a parallel run does not end on one of them.
set_tests_properties(unit/limiter/persist/save PROPERTIES COST 100 TIMEOUT 1200)

# The golden vectors once more, from an encoder that shares nothing with rpc/.
headroom_test(golden/rpc golden/rpc/write.py --check)

file(GLOB systems CONFIGURE_DEPENDS system/*/CMakeLists.txt)
list(TRANSFORM systems REPLACE "/CMakeLists.txt$" "")
foreach(folder IN LISTS systems ITEMS cases integration interop lint model)
  add_subdirectory("${folder}")
endforeach()

add_custom_target(test_programs) # what the tests need that are not cmocka's or a fuzz target's
headroom_add_programs(test_programs "${PROJECT_SOURCE_DIR}")
