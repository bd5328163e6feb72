# Real processes under faults: python3 SCRIPT BUILD.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME chaos/run
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_run.py"
                 "$<TARGET_FILE_DIR:headroom-chaos>")
set_tests_properties(chaos/run PROPERTIES LABELS "chaos;slow" TIMEOUT 300)

# The simulator's report, in a browser where there is one.
add_test(NAME chaos/report
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_report.py"
                 "$<TARGET_FILE:headroom-chaos>" "${CMAKE_CURRENT_BINARY_DIR}/report")
set_tests_properties(chaos/report PROPERTIES LABELS "chaos;slow" TIMEOUT 300 SKIP_RETURN_CODE 77)

# Usage, lists and sums; no process but its own.
add_test(NAME chaos/usage
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_usage.py"
                 "$<TARGET_FILE_DIR:headroom-chaos>")

# A user's own limits and requests, and the examples of the docs.
foreach(part Simulated Real Docs.test_the_manual Docs.test_the_man_page_and_the_readme)
  string(REPLACE "Docs.test_the_" "" name "${part}")
  string(TOLOWER "${name}" name)
  add_test(NAME chaos/own_limits_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_own_limits.py"
                   "$<TARGET_FILE_DIR:headroom-chaos>" ${part})
  set_tests_properties(chaos/own_limits_${name} PROPERTIES LABELS "chaos;slow" TIMEOUT 450)
endforeach()

# A dead link and a region's wrong clocks, where they are not masked. The manual has the runs that pass.
foreach(part Shapes Released)
  string(TOLOWER "${part}" name)
  add_test(NAME chaos/masked_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_masked.py"
                   "$<TARGET_FILE_DIR:headroom-chaos>" ${part})
  set_tests_properties(chaos/masked_${name} PROPERTIES LABELS "chaos;slow" TIMEOUT 300)
endforeach()
set_tests_properties(chaos/masked_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)

# A flood, with today's nodes and with those of a release that does not withstand it.
add_test(NAME chaos/flood_short
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_flood.py"
                 "$<TARGET_FILE_DIR:headroom-chaos>")
set_tests_properties(chaos/flood_short PROPERTIES LABELS "chaos;slow" TIMEOUT 450 PROCESSORS 2
                     FIXTURES_REQUIRED released_0.3.0)

# Many customers against a central limiter, a starved region, masked faults and a flood, at full length.
foreach(scenario customers customers-strict customers-crash starvation dead-link clock-skew flood)
  add_test(NAME chaos/${scenario} COMMAND headroom-chaos run ${scenario})
  set_tests_properties(chaos/${scenario} PROPERTIES LABELS long TIMEOUT 300)
endforeach()
