# What the tests of this folder share: a network of nodes under virtual time, which the benchmark has, too.
headroom_tests(unit/gossip USES gossip_net hr_gossip_drivers temp_dir)
set_tests_properties(unit/gossip/transport/gossip_nng
  PROPERTIES ENVIRONMENT "LSAN_OPTIONS=print_suppressions=0:suppressions=${PROJECT_SOURCE_DIR}/tests/lib/nng.supp;\
TSAN_OPTIONS=print_suppressions=0:suppressions=${PROJECT_SOURCE_DIR}/tests/lib/nng.tsan")
# nng 1.5.2 may wait for ever when its sockets are closed; nodes leave that to the end of the process.
set_tests_properties(unit/gossip/transport/gossip_nng PROPERTIES TIMEOUT 100 COST 100)

add_executable(unit_gossip_clock_steps transport/clock_steps.c "${PROJECT_SOURCE_DIR}/tests/lib/step_clock.c")
target_link_libraries(unit_gossip_clock_steps PRIVATE hr_gossip_drivers headroom_cmocka)
add_dependencies(unit_gossip unit_gossip_clock_steps)
headroom_test(unit/gossip/transport/clock_steps unit_gossip_clock_steps LABELS unit)
get_test_property(unit/gossip/transport/gossip_nng ENVIRONMENT suppressions)
set_tests_properties(unit/gossip/transport/clock_steps PROPERTIES TIMEOUT 100 ENVIRONMENT "${suppressions}")
