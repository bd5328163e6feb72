# The library `headroom_static`, which each program links. With HEADROOM_STATIC it makes the program need no library at
# run time (docs/operate/platforms.md). The C client stays a shared library.
option(HEADROOM_STATIC "Link the programs statically" OFF)

add_library(static_start OBJECT "${PROJECT_SOURCE_DIR}/deploy/static/start.c")
target_link_libraries(static_start PRIVATE headroom_options)
add_library(headroom_static INTERFACE)
target_link_options(headroom_static INTERFACE "LINKER:-Map=$<TARGET_PROPERTY:NAME>.map") # for deploy/notices.sh
if(HEADROOM_STATIC)
  target_link_options(headroom_static INTERFACE -static-pie) # so that addresses are still randomized
  target_sources(headroom_static INTERFACE $<TARGET_OBJECTS:static_start>)

  # For the other libraries, the linker finds the archive by the same name.
  find_library(UV_ARCHIVE NAMES libuv.a libuv_a.a REQUIRED)
  add_library(uv INTERFACE)
  target_link_libraries(uv INTERFACE "${UV_ARCHIVE}")
  add_library(ncursesw INTERFACE)
  target_link_libraries(ncursesw INTERFACE -lncursesw -ltinfo)
endif()

# The image's health check.
add_executable(headroom-ready "${PROJECT_SOURCE_DIR}/deploy/docker/ready.c")
target_link_libraries(headroom-ready PRIVATE headroom_options headroom_static)
