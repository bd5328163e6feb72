# The HTTP, gRPC and Redis doors of real nodes, with TLS and tokens.
headroom_scripts(doors doors)

# 1,000 clients. One thread plays them all, and must end each handshake within the node's 10 s.
headroom_test(doors/tls_long test_tls.py "${PROJECT_BINARY_DIR}" --long -k crowd_of_handshakes LABELS long)
