# From the releases to this version: their stores, and a running cluster.
add_library(shift_clock MODULE shift_clock.c) # without headroom_options: a preload must not need a sanitizer
target_compile_definitions(shift_clock PRIVATE _GNU_SOURCE)

# The fixture `released` is all releases. Tests that need 0.1.0 are slow.
foreach(version IN ITEMS 0.1.0 0.2.0 0.3.0)
  add_test(NAME upgrade/build_${version}
           COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh" "${PROJECT_BINARY_DIR}/../released" ${version})
  set_tests_properties(upgrade/build_${version} PROPERTIES
                       LABELS region FIXTURES_SETUP "released;released_${version}" RUN_SERIAL ON)
endforeach()

foreach(subject IN ITEMS drift journal layout level_five level_five_stores level_four level_three level_two
                         lost_and_lifted no_limits start stores too_old)
  add_test(NAME upgrade/${subject}
           COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py" "${PROJECT_BINARY_DIR}")
  set_tests_properties(upgrade/${subject} PROPERTIES
                       LABELS region TIMEOUT 300 ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../region")
endforeach()
set_tests_properties(upgrade/layout upgrade/level_three upgrade/level_four PROPERTIES FIXTURES_REQUIRED released_0.2.0)
set_tests_properties(upgrade/journal upgrade/no_limits upgrade/start PROPERTIES FIXTURES_REQUIRED released_0.2.0)
set_tests_properties(upgrade/drift upgrade/level_five upgrade/level_five_stores upgrade/lost_and_lifted
                     PROPERTIES FIXTURES_REQUIRED released_0.3.0)
set_tests_properties(upgrade/too_old PROPERTIES FIXTURES_REQUIRED released)
headroom_label(slow upgrade/build_0.1.0 upgrade/lost_and_lifted upgrade/no_limits upgrade/too_old)
