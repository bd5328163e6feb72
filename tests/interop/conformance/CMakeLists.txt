# The suite of clients/conformance/. The first of these tests to run builds the adapters.
headroom_divide(calls busy=One.test_a_busy_process_does_not_fail_open)
headroom_scripts(conformance interop)
# A client discounts the time in which its own process computes, but not that of other processes.
headroom_label(quiet conformance/calls_busy)

add_executable(conformance_adapter ../adapters/c/adapter_jansson.c)
target_link_libraries(conformance_adapter PRIVATE headroom_options libheadroom jansson)
