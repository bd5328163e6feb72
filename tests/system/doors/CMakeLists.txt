# The HTTP, gRPC and Redis doors of real nodes, with TLS and tokens.
headroom_divide(no_outage shared_caps=NoOutage.test_exhausted_shared_caps)
headroom_scripts(doors doors)
# If an owner and its standby are both late, another limit than the spent one denies.
headroom_label(quiet doors/no_outage_shared_caps)

# 1,000 clients. One thread plays them all, and must end each handshake within the node's 10 s.
headroom_test(doors/tls_long test_tls.py "${PROJECT_BINARY_DIR}" --long -k crowd_of_handshakes LABELS long)
