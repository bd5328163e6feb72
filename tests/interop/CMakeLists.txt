# Clients of others against a node, each in its own tool chain; those that are not there are skipped.
add_test(NAME interop/clients COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/run.sh" "${PROJECT_BINARY_DIR}")
set_tests_properties(interop/clients PROPERTIES LABELS interop TIMEOUT 600 PROCESSORS 1 SKIP_RETURN_CODE 77)

find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME interop/promtool
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/promtool.py" "${PROJECT_BINARY_DIR}")
set_tests_properties(interop/promtool PROPERTIES LABELS interop TIMEOUT 300 SKIP_RETURN_CODE 77)

add_subdirectory(conformance)

# Real gateways and third-party clients at the front doors.
headroom_scripts(interop interop)

# Every commit is tested with the project's own clients, the demo, the install guide, and the cases at the end of this
# file. All other tests here are slow.
get_directory_property(others TESTS)
list(REMOVE_ITEM others interop/c_package interop/go_client interop/node_client interop/python_client)
list(REMOVE_ITEM others interop/java_client interop/demo interop/install interop/packaging interop/scripts)
list(REMOVE_ITEM others interop/java_web interop/paid_api interop/playbook_folder)
headroom_label(slow ${others})
# Each of these compiles the programs.
headroom_label(long interop/from_source interop/image interop/old_tools interop/playbook interop/release)
if(HEADROOM_SANITIZE) # such a build is not for packaging
  set_tests_properties(interop/install interop/first_applications interop/playbook PROPERTIES DISABLED ON)
endif()

# add_cases(NAME SUBJECT case...): some cases of test_SUBJECT.py as the test interop/NAME.
function(add_cases name subject)
  add_test(NAME interop/${name}
           COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py" "${PROJECT_BINARY_DIR}"
                   ${ARGN})
  set_tests_properties(interop/${name} PROPERTIES LABELS interop SKIP_RETURN_CODE 77)
endfunction()
add_cases(caddy gateways # without its cases that wait for timeouts
          Caddy.test_limit Caddy.test_evasion Caddy.test_headers Caddy.test_odd_requests_are_refused
          Caddy.test_broken_bodies_are_no_outage Caddy.test_odd_heads_are_no_outage
          Caddy.test_failing_application_is_no_outage Caddy.test_own_authentication_holds
          Caddy.test_authentication_after_the_check_holds Caddy.test_missing_token)
add_cases(nginx_case gateways Nginx.test_limit NginxFlood)
add_cases(refusals_case refusals Nginx)
add_cases(ext_authz_case ext_authz Istio.test_limit EnvoyGateway.test_limit)
add_cases(envoy_case envoy Envoy.test_two_regions)
add_cases(dashboard_case dashboard Dashboard.test_one_node_shows_its_whole_region)

# The benchmark of floods runs, with nginx and Redis. It needs the target `benchmarks`.
add_test(NAME interop/flood_benchmark
         COMMAND Python3::Interpreter -B "${PROJECT_SOURCE_DIR}/bench/flood.py" "${PROJECT_BINARY_DIR}" --smoke)
set_tests_properties(interop/flood_benchmark PROPERTIES LABELS interop TIMEOUT 600 SKIP_RETURN_CODE 77)
