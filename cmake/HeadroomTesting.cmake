# Tests are built where cmocka and Python are installed, unless -DBUILD_TESTING=ON or OFF decides. The automatic choice
# is not cached, so configuring again after installing them turns the tests on.
if(NOT DEFINED BUILD_TESTING)
  find_path(CMOCKA_INCLUDE_DIR cmocka.h)
  if(NOT CMOCKA_INCLUDE_DIR)
    message(STATUS "Tests are not built: they need cmocka (sh deploy/install-packages.sh test)")
    set(BUILD_TESTING OFF)
  endif()
endif()
if(BUILD_TESTING OR NOT DEFINED BUILD_TESTING)
  execute_process(COMMAND sh "${PROJECT_SOURCE_DIR}/tests/python.sh" ${Python3_EXECUTABLE}
                  OUTPUT_VARIABLE Python3_EXECUTABLE OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_VARIABLE python_problem)
  if(NOT Python3_EXECUTABLE AND BUILD_TESTING)
    message(FATAL_ERROR "${python_problem}")
  elseif(NOT Python3_EXECUTABLE)
    message(STATUS "Tests are not built. ${python_problem}")
    set(BUILD_TESTING OFF)
  endif()
endif()
include(CTest)

# headroom_label(LABELS test...): adds labels to tests of the current folder.
# docs/internals/testing.md says what each one means.
function(headroom_label labels)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS ${labels})
  if(labels MATCHES "quiet|long")
    set_tests_properties(${ARGN} PROPERTIES RUN_SERIAL ON)
  endif()
  if(labels MATCHES "long|sim|heavy|lint") # the last three may have to wait for idle time
    set_tests_properties(${ARGN} PROPERTIES TIMEOUT 3000)
  elseif(labels MATCHES "slow")
    set_tests_properties(${ARGN} PROPERTIES TIMEOUT 1800)
  endif()
endfunction()

# headroom_test(NAME PROGRAM [argument...] [LABELS label...] [WITHOUT case...]): registers a test.
# PROGRAM is a target, or a Python or shell script, which exit status 77 skips. WITHOUT leaves out unittest cases.
function(headroom_test name program)
  cmake_parse_arguments(arg "" "" "LABELS;WITHOUT" ${ARGN})
  cmake_path(ABSOLUTE_PATH program NORMALIZE OUTPUT_VARIABLE script)
  if(TARGET "${program}")
    set(command "$<TARGET_FILE:${program}>")
  elseif(program MATCHES "[.]sh$")
    set(command sh "${script}")
  elseif(arg_WITHOUT)
    list(JOIN arg_WITHOUT "," cases)
    set(command "${Python3_EXECUTABLE}" -B "${PROJECT_SOURCE_DIR}/tests/rest.py" ${cases} "${script}")
  else()
    set(command "${Python3_EXECUTABLE}" -B "${script}")
  endif()

  add_test(NAME ${name} COMMAND bash "${PROJECT_SOURCE_DIR}/tests/timed.sh" ${command} ${arg_UNPARSED_ARGUMENTS})
  set_tests_properties(${name} PROPERTIES TIMEOUT 600 ENVIRONMENT_MODIFICATION
    "UBSAN_OPTIONS=path_list_prepend:print_stacktrace=1;ASAN_OPTIONS=path_list_prepend:detect_stack_use_after_return=1")
  if(NOT TARGET "${program}")
    set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77)
  endif()
  headroom_label("${arg_LABELS}" ${name})
endfunction()

# headroom_divide(SUBJECT part...): before headroom_scripts(), gives parts of test_SUBJECT.py tests of their own. The
# part `OtherWays` runs that class as SUBJECT_other_ways; `name=Class,Class.method` runs these as SUBJECT_name. The test
# SUBJECT runs all other cases.
function(headroom_divide subject)
  set_property(DIRECTORY APPEND PROPERTY parts_of_${subject} ${ARGN})
endfunction()

# headroom_scripts(PREFIX [label...] [ARGUMENTS argument...] [EXCEPT subject...]): each test_SUBJECT.py of the current
# folder is the test PREFIX/SUBJECT. By default its argument is the folder of the programs.
function(headroom_scripts prefix)
  cmake_parse_arguments(arg "" "" "ARGUMENTS;EXCEPT" ${ARGN})
  if(NOT arg_ARGUMENTS)
    set(arg_ARGUMENTS "${PROJECT_BINARY_DIR}")
  endif()
  file(GLOB subjects CONFIGURE_DEPENDS test_*.py)
  list(TRANSFORM subjects REPLACE ".*/test_(.*)[.]py$" "\\1")
  list(REMOVE_ITEM subjects ${arg_EXCEPT})

  foreach(subject IN LISTS subjects)
    set(command test_${subject}.py ${arg_ARGUMENTS})
    set(elsewhere "")
    get_directory_property(parts parts_of_${subject})
    foreach(part IN LISTS parts)
      string(REGEX REPLACE "=.*" "" name ${part})
      string(REGEX REPLACE "([a-z])([A-Z])" "\\1_\\2" name ${name})
      string(TOLOWER ${name} name)
      string(REGEX REPLACE ".*=" "" cases ${part})
      string(REPLACE "," ";" cases ${cases})
      headroom_test(${prefix}/${subject}_${name} ${command} ${cases} LABELS ${arg_UNPARSED_ARGUMENTS})
      list(APPEND elsewhere ${cases})
    endforeach()
    headroom_test(${prefix}/${subject} ${command} LABELS ${arg_UNPARSED_ARGUMENTS} WITHOUT ${elsewhere})
  endforeach()
endfunction()

# headroom_import_region(): the tests of the current folder so far may import the modules of tests/system/region.
function(headroom_import_region)
  get_directory_property(tests TESTS)
  set_property(TEST ${tests} APPEND PROPERTY ENVIRONMENT "PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/system/region")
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
