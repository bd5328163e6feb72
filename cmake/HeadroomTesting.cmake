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
