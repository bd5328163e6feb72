# A region of real nodes on loopback. Each script is one test: python3 SCRIPT BUILD; some seconds for each of its cases.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(subject IN ITEMS alike caps counting changes fallback memory start strangers workers)
  add_test(NAME region/${subject}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py"
                   "$<TARGET_FILE_DIR:headroomd>")
  set_tests_properties(region/${subject} PROPERTIES LABELS region TIMEOUT 600 PROCESSORS 2)
endforeach()
# These mostly wait: two of them may run at a time.
set_tests_properties(region/caps region/fallback region/memory region/start region/strangers PROPERTIES PROCESSORS 1)
add_test(NAME region/overload
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_overload.py"
                 "$<TARGET_FILE_DIR:headroomd>" --long)
set_tests_properties(region/overload PROPERTIES LABELS long TIMEOUT 600 RUN_SERIAL ON)
