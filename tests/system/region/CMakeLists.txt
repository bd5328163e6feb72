# A region of real nodes on loopback. Each script is one test: python3 SCRIPT BUILD; some seconds for each of its cases.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(subject IN ITEMS accuracy alike caps clocks counting changes fallback journal layout memory retries returns
                         credits first_use idle notices spent start strangers usage_faults workers)
  add_test(NAME region/${subject}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py"
                   "$<TARGET_FILE_DIR:headroomd>")
  set_tests_properties(region/${subject} PROPERTIES LABELS region TIMEOUT 600 PROCESSORS 2)
endforeach()
# These mostly wait: two of them may run at a time.
set_tests_properties(region/caps region/clocks region/fallback region/memory region/retries region/returns
                     region/journal region/layout region/start region/strangers region/first_use region/idle
                     PROPERTIES PROCESSORS 1)
add_test(NAME region/usage_starved
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_usage_faults.py"
                 "$<TARGET_FILE_DIR:headroomd>" Starved)
set_tests_properties(region/usage_starved PROPERTIES LABELS region TIMEOUT 600)
# A node that another test starves may rightly mark figures that these expect to be exact.
set_tests_properties(region/accuracy region/usage_starved PROPERTIES RUN_SERIAL ON)
# The slowest start first, so that a parallel run does not end on one of them.
set_tests_properties(region/caps region/changes region/usage_faults PROPERTIES COST 100)
headroom_label(slow region/journal region/memory region/strangers)

# A node is lost for good.
function(add_replacement_test name part labels)
  add_test(NAME region/replacement${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_replacement.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${part})
  set_tests_properties(region/replacement${name} PROPERTIES LABELS "${labels}" TIMEOUT 600)
endfunction()
add_replacement_test("" Replacement region)
add_replacement_test(_other_ways OtherWays "region;slow")

# One link between regions is dead.
function(add_dead_link_test name part labels)
  add_test(NAME region/dead_link${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_dead_link.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${part} ${ARGN})
  set_tests_properties(region/dead_link${name} PROPERTIES LABELS "${labels}" TIMEOUT 600)
endfunction()
add_dead_link_test("" EightRegions region)
add_dead_link_test(_three_nodes ThreeNodesEach "region;slow")
add_dead_link_test(_tls Tls "region;slow")
add_dead_link_test(_other_faults OtherFaults "region;slow")
add_dead_link_test(_released Released "region;slow")
add_dead_link_test(_figures Figures long --strict)
set_tests_properties(region/dead_link_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)
# Nine nodes gossip through one proxy. If that is short of processor time, the regions lose contact.
set_tests_properties(region/dead_link_three_nodes region/dead_link_figures PROPERTIES RUN_SERIAL ON)

# Over links that act on packets, as root.
foreach(part IN ITEMS Links Reports Released Reboots)
  string(TOLOWER "${part}" name)
  add_test(NAME region/wan_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_wan.py" "$<TARGET_FILE_DIR:headroomd>"
                   ${part})
  set_tests_properties(region/wan_${name} PROPERTIES LABELS region TIMEOUT 600 SKIP_RETURN_CODE 77)
endforeach()
set_tests_properties(region/wan_released PROPERTIES FIXTURES_REQUIRED released)
headroom_label(slow region/wan_released)

# Each of these needs the machine to itself: full-length loads (--long), or the stated failover times (--strict).
function(add_serial_test name subject option)
  add_test(NAME region/${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${option})
  set_tests_properties(region/${name} PROPERTIES LABELS long TIMEOUT 600 RUN_SERIAL ON)
endfunction()
add_serial_test(overload overload --long)
add_serial_test(spent_long spent --long)
set_tests_properties(region/spent_long PROPERTIES TIMEOUT 2400)
add_serial_test(caps_long caps --long)
add_serial_test(changes_strict changes --strict)
add_serial_test(fallback_strict fallback --strict)
add_serial_test(wan_full_size wan FullSize)
set_tests_properties(region/wan_full_size PROPERTIES TIMEOUT 2400 SKIP_RETURN_CODE 77)
add_serial_test(wan_sustained wan Sustained)
set_tests_properties(region/wan_sustained PROPERTIES SKIP_RETURN_CODE 77)

# A clean stop and a join with a million loose counters degrade no answer. It needs the target `benchmarks`.
add_test(NAME region/loose_join
         COMMAND "${Python3_EXECUTABLE}" -B "${PROJECT_SOURCE_DIR}/bench/stalls.py" "${PROJECT_BINARY_DIR}" loose)
set_tests_properties(region/loose_join PROPERTIES LABELS long TIMEOUT 600 RUN_SERIAL ON)
