# Real nodes against their surroundings: the host, connections, DNS and tzdata. Each script is one test.
add_library(hang_syncs MODULE hang_syncs.c) # without headroom_options: a preload must not need a sanitizer
target_compile_definitions(hang_syncs PRIVATE _GNU_SOURCE)

foreach(subject IN ITEMS host connections names zones)
  add_test(NAME environment/${subject}
           COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py" "${PROJECT_BINARY_DIR}")
  set_tests_properties(environment/${subject} PROPERTIES LABELS region TIMEOUT 300 SKIP_RETURN_CODE 77
                       ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../region")
endforeach()
set_tests_properties(environment/zones PROPERTIES FIXTURES_REQUIRED released)
headroom_label(slow environment/zones)

foreach(case IN ITEMS Renewal LongNames Direct)
  string(TOLOWER ${case} name)
  add_test(NAME environment/gossip_${name}
           COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_gossip.py" "${PROJECT_BINARY_DIR}" ${case})
  set_tests_properties(environment/gossip_${name} PROPERTIES LABELS region TIMEOUT 300)
endforeach()
set_tests_properties(environment/gossip_longnames environment/gossip_direct PROPERTIES FIXTURES_REQUIRED released_0.3.0)

# A dead flow is replaced within 10 s, which needs the machine to itself.
add_test(NAME environment/connections_strict
         COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_connections.py" "${PROJECT_BINARY_DIR}"
                 --strict -k dies_without_a_reset)
set_tests_properties(environment/connections_strict PROPERTIES LABELS long TIMEOUT 300 RUN_SERIAL ON
                     ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../region")

foreach(scenario IN ITEMS aborted-connections changed-addresses failing-dns staggered-reboot hanging-disk bad-links)
  add_test(NAME environment/${scenario} COMMAND headroom-chaos run ${scenario})
  set_tests_properties(environment/${scenario} PROPERTIES LABELS long TIMEOUT 300 SKIP_REGULAR_EXPRESSION "needs root")
endforeach()
