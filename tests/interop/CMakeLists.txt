add_subdirectory(conformance)

# Clients of others against a node, each in its own tool chain; those that are not there are skipped.
headroom_test(interop/clients run.sh "${PROJECT_BINARY_DIR}" LABELS interop)
headroom_test(interop/promtool promtool.py "${PROJECT_BINARY_DIR}" LABELS interop)
# The benchmark of floods runs, with nginx and Redis. It needs the target `benchmarks`.
headroom_test(interop/flood_benchmark "${PROJECT_SOURCE_DIR}/bench/flood.py" "${PROJECT_BINARY_DIR}" --smoke
              LABELS interop)
headroom_test(interop/refusals_benchmark "${PROJECT_SOURCE_DIR}/bench/refusals.py" "${PROJECT_BINARY_DIR}" --smoke
              LABELS interop)
headroom_test(interop/wakeups_benchmark "${PROJECT_SOURCE_DIR}/bench/wakeups.py" "${PROJECT_BINARY_DIR}" --smoke
              --beside "${PROJECT_BINARY_DIR}" LABELS interop)
headroom_test(interop/loose_reload_benchmark "${PROJECT_SOURCE_DIR}/bench/loose_reload.py" "${PROJECT_BINARY_DIR}"
              --smoke LABELS interop)
headroom_test(interop/tls_benchmark "${PROJECT_SOURCE_DIR}/bench/tls.py" "${PROJECT_BINARY_DIR}" --smoke LABELS interop)
headroom_test(interop/main_use_benchmark "${PROJECT_SOURCE_DIR}/bench/main_use.py" "${PROJECT_BINARY_DIR}" --smoke
              LABELS interop)

# Real gateways and third-party clients at the front doors. These cases of Caddy wait for no timeout.
string(JOIN , caddy Caddy.test_limit Caddy.test_evasion Caddy.test_headers Caddy.test_odd_requests_are_refused
       Caddy.test_broken_bodies_are_no_outage Caddy.test_odd_heads_are_no_outage
       Caddy.test_failing_application_is_no_outage Caddy.test_own_authentication_holds
       Caddy.test_authentication_after_the_check_holds Caddy.test_missing_token)
headroom_divide(gateways caddy_case=${caddy} nginx_case=Nginx.test_limit,NginxFlood
                NginxLua CaddyCurrent HAProxy Traefik)
headroom_divide(gateway_command case=Common)
headroom_divide(dashboard case=Dashboard.test_one_node_shows_its_whole_region Support)
headroom_divide(envoy case=Envoy.test_two_regions)
headroom_divide(ext_authz case=Istio.test_limit,EnvoyGateway.test_limit)
headroom_divide(java_client boot4_case=Project.test_the_same_classes_on_spring_boot_4)
headroom_divide(python_client Timed)
headroom_divide(refusals case=Nginx)
headroom_scripts(interop interop)

# .ci/run has the project's own clients, the demo, the install guide, and the parts named `case`. All others are slow.
get_directory_property(others TESTS)
list(FILTER others EXCLUDE REGEX "_case$|/(c_package|(go|java|node|python)_client(_timed)?|java_web|paid_api)$")
list(FILTER others EXCLUDE REGEX "/(demo|flood_benchmark|install|packaging|playbook_folder|scripts)$")
headroom_label(slow ${others})
headroom_label(quiet interop/python_client_timed)
# Each of these compiles the programs.
headroom_label(long interop/from_source interop/image interop/old_tools interop/playbook interop/release)

# Each of these replaces the build's package. A build with sanitizers is not for packaging.
set(installing interop/install interop/first_applications interop/playbook)
set_tests_properties(${installing} PROPERTIES RESOURCE_LOCK package)
if(HEADROOM_SANITIZE)
  set_tests_properties(${installing} PROPERTIES DISABLED ON)
endif()
