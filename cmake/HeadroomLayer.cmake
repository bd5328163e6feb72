# headroom_layer(NAME [PURE] [FOLDERS folder...] [SOURCES file...] [USES layer-or-library...])
#
# Declares one folder of the table in docs/internals/architecture.md as the static library hr_NAME. USES names the
# layers below it and outside libraries; a layer that is not declared yet is an error, so circles cannot be built. A
# PURE layer is listed in HEADROOM_PURE_LAYERS: tests/lint/check_purity.sh holds its symbols against a deny-list.
# FOLDERS adds every C file of those folders except *_main.c.
function(headroom_layer name)
  cmake_parse_arguments(arg "PURE" "" "FOLDERS;SOURCES;USES" ${ARGN})
  foreach(folder IN LISTS arg_FOLDERS)
    cmake_path(ABSOLUTE_PATH folder NORMALIZE)
    file(GLOB found CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" "${folder}/*.c")
    list(FILTER found EXCLUDE REGEX "_main[.]c$")
    list(APPEND arg_SOURCES ${found})
  endforeach()
  add_library(hr_${name} STATIC ${arg_SOURCES})
  target_link_libraries(hr_${name} PUBLIC headroom_options)
  foreach(used IN LISTS arg_USES)
    if(used MATCHES "^hr_" AND NOT TARGET ${used})
      message(FATAL_ERROR "layer ${name} uses ${used}, which is not below it")
    endif()
    target_link_libraries(hr_${name} PUBLIC ${used})
  endforeach()
  if(arg_PURE)
    set_property(GLOBAL APPEND PROPERTY HEADROOM_PURE_LAYERS hr_${name})
  endif()
endfunction()

# headroom_write_pure_layers(): the paths of all pure libraries, one a line, in BUILD/pure_layers.txt.
function(headroom_write_pure_layers)
  get_property(layers GLOBAL PROPERTY HEADROOM_PURE_LAYERS)
  list(TRANSFORM layers REPLACE "(.+)" "$<TARGET_FILE:\\1>\n")
  list(JOIN layers "" paths)
  file(GENERATE OUTPUT "${PROJECT_BINARY_DIR}/pure_layers.txt" CONTENT "${paths}")
endfunction()

# headroom_embed(TARGET NAME FILE): adds a file's bytes to the target as the C array NAME, of length NAME_bytes.
function(headroom_embed target name file)
  cmake_path(ABSOLUTE_PATH file NORMALIZE)
  file(CONFIGURE OUTPUT ${name}.c @ONLY CONTENT [[
/* ccache's direct mode does not see the embedded file. The word __TIME__ turns that mode off. */
#include <stddef.h>
const unsigned char @name@[] = {
#embed "@file@"
};
const size_t @name@_bytes = sizeof(@name@);
]])
  target_sources(${target} PRIVATE "${CMAKE_CURRENT_BINARY_DIR}/${name}.c")
  set_source_files_properties("${CMAKE_CURRENT_BINARY_DIR}/${name}.c" PROPERTIES OBJECT_DEPENDS "${file}")
endfunction()

# headroom_program(NAME SOURCES file... USES layer...): a program that is installed.
function(headroom_program name)
  cmake_parse_arguments(arg "" "" "SOURCES;USES" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE headroom_options headroom_static ${arg_USES})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}" HEADROOM_LTO ON)
  install(TARGETS ${name} RUNTIME DESTINATION "${CMAKE_INSTALL_BINDIR}")
endfunction()

# headroom_tests(FOLDER [HEAVY] USES layer...): each test_*.c below tests/FOLDER is one ctest entry. The files are
# linked into one program: unit/base/test_ring.c runs as `unit_base unit/base/ring`. A file that defines a global
# function, such as a replacement for malloc, would affect the others. It gets a program of its own, as does one whose
# main takes arguments. The folder's target builds those too. HEAVY labels the tests heavy, and keeps their program out
# of the target `units`.
function(headroom_tests folder)
  cmake_parse_arguments(arg "HEAVY" "" "USES" ${ARGN})
  set(root "${PROJECT_SOURCE_DIR}/tests")
  string(REPLACE "/" "_" program "${folder}")
  string(REGEX REPLACE "/.*" "" labels "${folder}")
  add_executable(${program} "${CMAKE_CURRENT_BINARY_DIR}/${program}.c")
  target_link_libraries(${program} PRIVATE ${arg_USES} headroom_cmocka)
  if(arg_HEAVY)
    list(APPEND labels heavy)
  elseif(labels STREQUAL "unit")
    add_dependencies(units ${program})
  endif()

  file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE "${root}" "${root}/${folder}/test_*.c")
  foreach(source IN LISTS sources)
    string(REGEX REPLACE "/test_(.*)[.]c$" "/\\1" name "${source}")
    string(REPLACE "/" "_" symbol "${name}")
    file(STRINGS "${root}/${source}" globals REGEX "^[a-z][a-zA-Z0-9_ *]*[(]")
    list(FILTER globals EXCLUDE REGEX "^(static[ _]|typedef |int main[(]void[)])")
    if(globals)
      add_executable(${symbol} "${root}/${source}")
      target_link_libraries(${symbol} PRIVATE ${arg_USES} headroom_cmocka)
      add_dependencies(${program} ${symbol})
      set(command ${symbol})
    else()
      target_sources(${program} PRIVATE "${root}/${source}")
      set_source_files_properties("${root}/${source}" PROPERTIES
        COMPILE_DEFINITIONS main=${symbol} COMPILE_OPTIONS "-include;tests/lib/test_main.h")
      string(APPEND prototypes "int ${symbol}(void);\n")
      string(APPEND rows "    {\"${name}\", ${symbol}},\n")
      set(command ${program} ${name})
    endif()
    headroom_test(${name} ${command} LABELS ${labels})
    set_tests_properties(${name} PROPERTIES WORKING_DIRECTORY "${PROJECT_SOURCE_DIR}")
  endforeach()
  configure_file("${PROJECT_SOURCE_DIR}/cmake/test_program.c.in" ${program}.c @ONLY)
endfunction()

# headroom_fuzzers(USES layer...): each tests/fuzz/fuzz_NAME.c is a program with its seeds in tests/fuzz/corpus/NAME.
# With HEADROOM_FUZZ it is linked to libFuzzer (tests/fuzz/run.sh runs them all), else to a small main that feeds it the
# seeds once, as a test. The target `fuzzers` builds all.
function(headroom_fuzzers)
  cmake_parse_arguments(arg "" "" "USES" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/tests/fuzz/fuzz_*.c")
  add_custom_target(fuzzers)
  foreach(source IN LISTS sources)
    get_filename_component(target "${source}" NAME_WE)
    string(REGEX REPLACE "^fuzz_" "" subject "${target}")
    add_executable(${target} "${source}")
    add_dependencies(fuzzers ${target})
    target_link_libraries(${target} PRIVATE headroom_options ${arg_USES})
    if(HEADROOM_FUZZ)
      target_link_options(${target} PRIVATE -fsanitize=fuzzer)
    else()
      target_sources(${target} PRIVATE "${PROJECT_SOURCE_DIR}/tests/lib/corpus_main.c")
      headroom_test(corpus/${subject} ${target} "${PROJECT_SOURCE_DIR}/tests/fuzz/corpus/${subject}" LABELS corpus)
    endif()
  endforeach()
endfunction()
