# The library `llhttp`. Debian 13 has it as libllhttp-dev.
find_library(LLHTTP_LIBRARY llhttp)
if(LLHTTP_LIBRARY)
  find_path(LLHTTP_INCLUDE_DIR llhttp.h REQUIRED)
  add_library(llhttp INTERFACE)
  target_include_directories(llhttp SYSTEM INTERFACE "${LLHTTP_INCLUDE_DIR}")
  target_link_libraries(llhttp INTERFACE "${LLHTTP_LIBRARY}")
  return()
endif()

# Debian 12 only has its C source, in node-llhttp. Strict, and without our warnings: it is generated.
find_path(LLHTTP_SOURCE_DIR llhttp.c PATHS /usr/local/share /usr/share PATH_SUFFIXES llhttp REQUIRED)
find_path(LLHTTP_INCLUDE_DIR llhttp.h PATHS /usr/local/share/include /usr/share/include PATH_SUFFIXES llhttp REQUIRED)
add_library(llhttp STATIC
  "${LLHTTP_SOURCE_DIR}/api.c" "${LLHTTP_SOURCE_DIR}/http.c" "${LLHTTP_SOURCE_DIR}/llhttp.c")
target_compile_definitions(llhttp PRIVATE LLHTTP_STRICT_MODE=1)
target_include_directories(llhttp SYSTEM PUBLIC "${LLHTTP_INCLUDE_DIR}")
if(HEADROOM_SANITIZE)
  target_compile_options(llhttp PRIVATE -fsanitize=${HEADROOM_SANITIZE} -fno-sanitize-recover=all)
endif()
if(HEADROOM_FUZZ)
  target_compile_options(llhttp PRIVATE -fsanitize=fuzzer-no-link)
endif()
