# From the releases to this version: their stores, and a running cluster.
add_library(shift_clock MODULE shift_clock.c) # without headroom_options: a preload must not need a sanitizer
target_compile_definitions(shift_clock PRIVATE _GNU_SOURCE)

# The fixture `released` is all releases. Tests that need 0.1.0 are slow.
foreach(version IN ITEMS 0.1.0 0.2.0 0.3.0 0.4.0)
  headroom_test(upgrade/build_${version} build_released.sh "${PROJECT_BINARY_DIR}/../released" ${version} LABELS region)
  set_tests_properties(upgrade/build_${version} PROPERTIES FIXTURES_SETUP "released;released_${version}")
endforeach()

headroom_scripts(upgrade region)
headroom_import_region()
set_tests_properties(upgrade/journal upgrade/layout upgrade/level_three upgrade/level_four upgrade/no_limits
                     upgrade/start PROPERTIES FIXTURES_REQUIRED released_0.2.0)
set_tests_properties(upgrade/drift upgrade/level_five upgrade/level_five_stores upgrade/lost_and_lifted
                     PROPERTIES FIXTURES_REQUIRED released_0.3.0)
get_directory_property(level_six TESTS)
list(FILTER level_six INCLUDE REGEX level_six)
set_property(TEST ${level_six} PROPERTY FIXTURES_REQUIRED released_0.4.0)
set_tests_properties(upgrade/too_old PROPERTIES FIXTURES_REQUIRED released)
headroom_label(slow upgrade/build_0.1.0 upgrade/lost_and_lifted upgrade/no_limits upgrade/too_old)
# Two regions of an earlier release, with TLS, may never settle on busy cores.
headroom_label(quiet upgrade/level_six upgrade/no_limits upgrade/too_old)
# It requires unmarked figures, and a node that falls silent makes recent resets `brief`.
headroom_label(quiet upgrade/level_six_rollback)
