# Tests are built where their packages are installed, unless -DBUILD_TESTING=ON or OFF decides. The automatic choice is
# not cached, so configuring again after installing the packages turns the tests on.
if(NOT DEFINED BUILD_TESTING)
  find_path(CMOCKA_INCLUDE_DIR cmocka.h)
  find_package(Python3 3.11 QUIET COMPONENTS Interpreter)
  if(NOT CMOCKA_INCLUDE_DIR OR NOT Python3_FOUND)
    message(STATUS "Tests are not built: they need cmocka and Python (sh deploy/install-packages.sh test)")
    set(BUILD_TESTING OFF)
  endif()
endif()
include(CTest)

# headroom_label(LABEL test...): adds a label to tests of the current folder.
# docs/internals/testing.md says what each one means.
function(headroom_label label)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS ${label})
endfunction()

# headroom_add_programs(TARGET FOLDER): makes TARGET build the programs, objects and shared libraries that `all`
# builds in FOLDER and below, except those of headroom_tests() and headroom_fuzzers().
function(headroom_add_programs target folder)
  get_directory_property(candidates DIRECTORY "${folder}" BUILDSYSTEM_TARGETS)
  list(FILTER candidates EXCLUDE REGEX "^(unit_|integration|fuzz_)")
  foreach(candidate IN LISTS candidates)
    get_target_property(type ${candidate} TYPE)
    if(type MATCHES "^(EXECUTABLE|SHARED_LIBRARY|MODULE_LIBRARY|OBJECT_LIBRARY)$")
      add_dependencies(${target} ${candidate})
    endif()
  endforeach()

  get_directory_property(children DIRECTORY "${folder}" SUBDIRECTORIES)
  foreach(child IN LISTS children)
    get_directory_property(is_excluded DIRECTORY "${child}" EXCLUDE_FROM_ALL)
    if(NOT is_excluded)
      headroom_add_programs(${target} "${child}")
    endif()
  endforeach()
endfunction()
