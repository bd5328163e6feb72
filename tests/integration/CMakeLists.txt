# Drivers with real sockets on loopback.
headroom_tests(integration USES hr_command)
get_directory_property(tests TESTS)
set_tests_properties(${tests} PROPERTIES TIMEOUT 120)
target_link_options(integration_accept_uv PRIVATE -Wl,--wrap=calloc)
