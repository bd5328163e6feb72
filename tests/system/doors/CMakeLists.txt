# The HTTP, gRPC and Redis doors of real nodes, with TLS and tokens.
headroom_scripts(doors doors)
