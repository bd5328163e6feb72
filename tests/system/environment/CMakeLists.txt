# Real nodes against their surroundings: the host, connections, DNS and tzdata.
add_library(hang_syncs MODULE hang_syncs.c) # without headroom_options: a preload must not need a sanitizer
target_compile_definitions(hang_syncs PRIVATE _GNU_SOURCE)

headroom_divide(gossip LongNames Direct)
headroom_scripts(environment region)
headroom_label(slow environment/zones)
set_tests_properties(environment/zones PROPERTIES FIXTURES_REQUIRED released)
set_tests_properties(environment/gossip_long_names environment/gossip_direct
                     PROPERTIES FIXTURES_REQUIRED released_0.3.0)

# A dead flow is replaced within 10 s, which needs the machine to itself.
headroom_test(environment/connections_strict test_connections.py "${PROJECT_BINARY_DIR}"
              --strict -k dies_without_a_reset LABELS long)
headroom_import_region()

foreach(scenario IN ITEMS aborted-connections changed-addresses failing-dns staggered-reboot hanging-disk bad-links)
  headroom_test(environment/${scenario} headroom-chaos run ${scenario} LABELS long)
  set_tests_properties(environment/${scenario} PROPERTIES SKIP_REGULAR_EXPRESSION "needs root")
endforeach()
