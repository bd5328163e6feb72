# The suite of clients/conformance/. The first of these tests to run builds the adapters.
headroom_scripts(conformance interop)

add_executable(conformance_adapter ../adapters/c/adapter_jansson.c)
target_link_libraries(conformance_adapter PRIVATE headroom_options libheadroom jansson)
