cmake_minimum_required(VERSION 4.4)
project(headroom VERSION 0.5.0 LANGUAGES C)

list(APPEND CMAKE_MODULE_PATH "${CMAKE_CURRENT_SOURCE_DIR}/cmake")
include(GNUInstallDirs)
include(HeadroomTesting) # BUILD_TESTING
include(HeadroomOptions) # standard, warnings, sanitizers
include(HeadroomVersion) # HEADROOM_BUILD
include(HeadroomStatic)  # HEADROOM_STATIC
include(HeadroomLlhttp)  # the library llhttp
include(HeadroomLayer)   # headroom_layer(), headroom_embed(), headroom_program(), headroom_tests(), headroom_fuzzers()

# Lowest first: a folder may use only itself and those above it in this list (docs/internals/architecture.md).
add_subdirectory(clients/c)
add_subdirectory(base)
add_subdirectory(limiter)
add_subdirectory(rpc)
add_subdirectory(storage)
add_subdirectory(gossip)
add_subdirectory(region)
add_subdirectory(node)
add_subdirectory(cli)
add_subdirectory(chaos)
add_subdirectory(bench)
if(BUILD_TESTING)
  add_subdirectory(tests)
endif()

headroom_write_pure_layers() # for tests/lint/check_purity.sh
include(HeadroomPackage)
