# Global caps over regions of real nodes that are far apart: a minute, and by hand without --short some four.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME caps/phases
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/phases.py" "$<TARGET_FILE_DIR:headroomd>"
                 --short)
set_tests_properties(caps/phases PROPERTIES LABELS "region;slow" TIMEOUT 300 PROCESSORS 2)

add_test(NAME caps/loose
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_loose.py" "$<TARGET_FILE_DIR:headroomd>")
set_tests_properties(caps/loose PROPERTIES LABELS region TIMEOUT 600)
foreach(case IN ITEMS Honest Presumed)
  string(TOLOWER ${case} name)
  add_test(NAME caps/partitions_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_partitions.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${case})
  set_tests_properties(caps/partitions_${name} PROPERTIES LABELS region TIMEOUT 600)
endforeach()
foreach(case IN ITEMS Rates Released Scopes Missing Corrected ClockStep Bursts)
  string(TOLOWER ${case} name)
  add_test(NAME caps/rollouts_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_rollouts.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${case})
  set_tests_properties(caps/rollouts_${name} PROPERTIES LABELS region TIMEOUT 600)
endforeach()
set_tests_properties(caps/rollouts_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)
foreach(case IN ITEMS Steps Larger Released)
  string(TOLOWER ${case} name)
  add_test(NAME caps/clocks_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_region_clocks.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${case})
  set_tests_properties(caps/clocks_${name} PROPERTIES LABELS region TIMEOUT 600)
endforeach()
set_tests_properties(caps/clocks_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)
headroom_label(slow caps/clocks_larger caps/clocks_released)
add_test(NAME caps/loose_accuracy
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/loose_accuracy.py"
                 "$<TARGET_FILE_DIR:headroomd>")
set_tests_properties(caps/loose_accuracy PROPERTIES LABELS long TIMEOUT 1200 PROCESSORS 2)

# A limit for each of many customers, through a rolling restart and a crash.
function(add_customers_test name labels)
  add_test(NAME caps/${name} COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/customers.py"
                                     "$<TARGET_FILE_DIR:headroomd>" ${ARGN})
  set_tests_properties(caps/${name} PROPERTIES LABELS ${labels} TIMEOUT 900)
endfunction()
add_customers_test(customers region --cap strict --customers 20000 --workers 2)
headroom_label(slow caps/customers)
foreach(cap IN ITEMS strict loose)
  add_customers_test(customers-${cap}-500k long --cap ${cap} --customers 500000)
  add_customers_test(customers-${cap}-1m long --cap ${cap} --customers 1000000 --counters 2M)
  add_customers_test(customers-${cap}-defaults long --cap ${cap} --customers 500000 --defaults)
endforeach()

# Loose caps on a link that cannot carry all their reports, as root.
function(add_congestion_test trial)
  add_test(NAME caps/congestion_${trial}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_congestion.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${trial})
  set_tests_properties(caps/congestion_${trial} PROPERTIES SKIP_RETURN_CODE 77 RUN_SERIAL ON ${ARGN})
endfunction()
add_congestion_test(short LABELS region TIMEOUT 300)
foreach(trial IN ITEMS lossy lossy_triple narrow narrow_triple)
  add_congestion_test(${trial} LABELS long TIMEOUT 900)
endforeach()
