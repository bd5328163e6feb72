# headroom-chaos from outside, mostly with real processes under faults.
headroom_divide(masked Released)
headroom_divide(own_limits Real manual=Docs.test_the_manual readme=Docs.test_the_man_page_and_the_readme)
headroom_scripts(chaos chaos slow EXCEPT rehearse report transfers usage verdicts)
set_tests_properties(chaos/flood chaos/masked_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)

# The simulator's report, in a browser where there is one.
headroom_test(chaos/report test_report.py $<TARGET_FILE:headroom-chaos> "${CMAKE_CURRENT_BINARY_DIR}/report"
              LABELS chaos slow)

# Usage, lists and sums; no process but its own.
headroom_test(chaos/usage test_usage.py "${PROJECT_BINARY_DIR}")

# What a verdict says.
headroom_test(chaos/verdicts test_verdicts.py "${PROJECT_BINARY_DIR}" Simulated LABELS sim)
headroom_test(chaos/verdicts_real test_verdicts.py "${PROJECT_BINARY_DIR}" Real LABELS chaos slow)

# A copy of a folder of `headroom init`.
headroom_test(chaos/rehearse test_rehearse.py "${PROJECT_BINARY_DIR}" Small LABELS chaos)
headroom_test(chaos/rehearse_large test_rehearse.py "${PROJECT_BINARY_DIR}" Large LABELS chaos slow)
set_tests_properties(chaos/rehearse_large PROPERTIES RUN_SERIAL ON TIMEOUT 900)

# Stored counts in the simulator, under faults inside transfers.
headroom_test(chaos/transfers test_transfers.py "${PROJECT_BINARY_DIR}" LABELS sim)

# Many customers against a central limiter, a starved region, masked faults and a flood, at full length.
foreach(scenario customers customers-strict customers-crash starvation dead-link clock-skew flood)
  headroom_test(chaos/full_${scenario} headroom-chaos run ${scenario} LABELS long)
endforeach()
