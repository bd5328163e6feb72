# Clusters from `headroom init` keep their global limits while a region or a link between regions fails.
function(add_outages_test name case)
  headroom_test(outages/${name} test_outages.py $<TARGET_FILE:headroom> "${PROJECT_SOURCE_DIR}" ${case} LABELS region)
  set(tests "${PROJECT_SOURCE_DIR}/tests")
  set_tests_properties(outages/${name} PROPERTIES ENVIRONMENT "PYTHONPATH=${tests}/system/cli:${tests}/lib/py")
endfunction()
add_outages_test(slow_link SlowLink)
add_outages_test(clock_step ClockStep)
add_outages_test(moving_customers MovingCustomers)
