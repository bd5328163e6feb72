# Global caps over regions of real nodes that are far apart.
headroom_divide(partitions Presumed)
headroom_divide(region_clocks Larger Released)
headroom_divide(rollouts Released Scopes Missing Corrected ClockStep Bursts)
headroom_scripts(caps region EXCEPT congestion)
headroom_label(slow caps/region_clocks_larger caps/region_clocks_released)
set_tests_properties(caps/region_clocks_released caps/rollouts_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)

headroom_test(caps/phases phases.py "${PROJECT_BINARY_DIR}" --short LABELS region slow)
headroom_test(caps/loose_accuracy loose_accuracy.py "${PROJECT_BINARY_DIR}" LABELS long)

# A limit for each of many customers, through a rolling restart and a crash.
set(customers customers.py "${PROJECT_BINARY_DIR}")
headroom_test(caps/customers ${customers} --cap strict --customers 20000 --workers 2 LABELS region slow)
foreach(cap IN ITEMS strict loose)
  headroom_test(caps/customers-${cap}-1m ${customers} --cap ${cap} --customers 1000000 --counters 2M LABELS long)
  headroom_test(caps/customers-${cap}-defaults ${customers} --cap ${cap} --customers 500000 --defaults LABELS long)
endforeach()

# Loose caps on a link that cannot carry all their reports, as root.
headroom_test(caps/congestion_short test_congestion.py "${PROJECT_BINARY_DIR}" short LABELS region quiet slow)
foreach(trial IN ITEMS lossy_triple narrow_triple)
  headroom_test(caps/congestion_${trial} test_congestion.py "${PROJECT_BINARY_DIR}" ${trial} LABELS long)
endforeach()
