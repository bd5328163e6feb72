# The HTTP, gRPC and Redis doors of real nodes, with TLS and tokens.
headroom_scripts(doors doors)

# 1,000 clients. One thread plays them all, and must end each handshake within the node's 10 s.
add_test(NAME doors/tls_long
         COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_tls.py" "${PROJECT_BINARY_DIR}" --long
                 -k crowd_of_handshakes)
set_tests_properties(doors/tls_long PROPERTIES LABELS long RUN_SERIAL ON)
