# The command from outside. Each script is one test: python3 SCRIPT HEADROOM SOURCE_DIR.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(subject IN ITEMS config usage daemon replay logs policy tables client completion readme guides local init
                         status runbook introduction notify reload_all)
  add_test(NAME cli/${subject}
           COMMAND "${Python3_EXECUTABLE}" "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py"
                   $<TARGET_FILE:headroom> "${PROJECT_SOURCE_DIR}")
endforeach()
# These start whole clusters, as those of tests/system/region do.
set_tests_properties(cli/readme cli/reload_all PROPERTIES LABELS region TIMEOUT 300 PROCESSORS 2)
set_tests_properties(cli/local cli/init cli/status cli/runbook PROPERTIES LABELS "region;slow" TIMEOUT 300 PROCESSORS 2)

# Every commit is tested with one real cluster each of `init` and `status`.
function(add_cluster_case subject case)
  add_test(NAME cli/${subject}_case
           COMMAND "${Python3_EXECUTABLE}" "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py"
                   $<TARGET_FILE:headroom> "${PROJECT_SOURCE_DIR}" Cluster.${case})
  set_tests_properties(cli/${subject}_case PROPERTIES LABELS region TIMEOUT 300 PROCESSORS 2)
endfunction()
add_cluster_case(init test_two_regions_of_three_start_in_any_order)
add_cluster_case(status test_a_new_cluster_is_healthy_and_the_manual_has_its_keys)
