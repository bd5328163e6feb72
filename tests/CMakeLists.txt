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

# These try many schedules. The slowest start first, so that a parallel run does not end on one of them.
set(heavy unit/region/ownership/ownership unit/region/routing/router unit/node/core/caps unit/node/core/cap_customers
          unit/node/core/cap_reboots unit/node/core/cap_regions unit/node/core/cap_timeline unit/node/core/worker_pool)
headroom_label(heavy ${heavy})
add_custom_target(heavy_units) # the programs of all tests labelled heavy
add_dependencies(heavy_units unit_chaos unit_node unit_region unit_storage_lmdb_torture_lmdb)
set_tests_properties(${heavy} unit/limiter/persist/save unit/node/shard/shard PROPERTIES COST 100 TIMEOUT 1200)

# The golden vectors once more, from an encoder that shares nothing with rpc/.
find_package(Python3 3.11 REQUIRED COMPONENTS Interpreter)
add_test(NAME golden/rpc
  COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/golden/rpc/write.py" --check)

# headroom_scripts(PREFIX LABEL): each test_NAME.py of the current folder is the test PREFIX/NAME, run with the folder
# of the programs as its argument. Exit status 77 skips it.
function(headroom_scripts prefix label)
  file(GLOB scripts CONFIGURE_DEPENDS test_*.py)
  foreach(script IN LISTS scripts)
    string(REGEX REPLACE ".*/test_(.*)[.]py$" "${prefix}/\\1" name "${script}")
    add_test(NAME ${name} COMMAND Python3::Interpreter -B "${script}" "${PROJECT_BINARY_DIR}")
    set_tests_properties(${name} PROPERTIES LABELS ${label} SKIP_RETURN_CODE 77)
  endforeach()
endfunction()

add_subdirectory(system/caps)
add_subdirectory(cases)
add_subdirectory(system/chaos)
add_subdirectory(system/cli)
add_subdirectory(system/client)
add_subdirectory(system/crash)
add_subdirectory(system/doors)
add_subdirectory(system/flood)
add_subdirectory(system/environment)
add_subdirectory(integration)
add_subdirectory(interop)
add_subdirectory(model)
add_subdirectory(system/operations)
add_subdirectory(system/policy)
add_subdirectory(system/region)
add_subdirectory(system/upgrade)
add_subdirectory(system/workers)

add_custom_target(test_programs) # what the tests need that are not cmocka's or a fuzz target's
headroom_add_programs(test_programs "${PROJECT_SOURCE_DIR}")

# The rules on the source itself. A sanitizer's own calls hide in the symbols, so purity is held in plain builds only.
headroom_lint(planted test_lint.sh)
headroom_lint(layers check_layers.sh "${PROJECT_SOURCE_DIR}")
headroom_lint(banned check_banned.sh "${PROJECT_SOURCE_DIR}")
headroom_lint(ages check_ages.sh "${PROJECT_SOURCE_DIR}")
headroom_lint(selections check_selections.sh "${PROJECT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}")
headroom_lint(selections_planted test_selections.sh)
add_test(NAME lint/cycles
  COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/lint/check_cycles.py" "${PROJECT_BINARY_DIR}")
add_test(NAME lint/links
  COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/lint/check_links.py" "${PROJECT_SOURCE_DIR}")
add_test(NAME lint/skips COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/lint/test_skips.py")
set_tests_properties(lint/cycles lint/links lint/skips PROPERTIES LABELS lint)
if(NOT HEADROOM_SANITIZE)
  headroom_lint(purity check_purity.sh "${PROJECT_BINARY_DIR}")
endif()
