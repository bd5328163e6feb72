# What the tests of this folder share: a network of nodes under virtual time, which the benchmark has, too.
headroom_tests(unit/gossip USES gossip_net hr_gossip_drivers temp_dir)
set_tests_properties(unit/gossip/transport/gossip_nng
  PROPERTIES ENVIRONMENT "LSAN_OPTIONS=print_suppressions=0:suppressions=${PROJECT_SOURCE_DIR}/tests/lib/nng.supp;\
TSAN_OPTIONS=print_suppressions=0:suppressions=${PROJECT_SOURCE_DIR}/tests/lib/nng.tsan")
# nng 1.5.2 may wait for ever when its sockets are closed; nodes leave that to the end of the process.
set_tests_properties(unit/gossip/transport/gossip_nng PROPERTIES TIMEOUT 100 COST 100)
