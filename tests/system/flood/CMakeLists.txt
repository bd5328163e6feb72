# Real nodes under floods of keys, ids and rates.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(flood "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_flood.py" "$<TARGET_FILE_DIR:headroomd>")
add_test(NAME flood/small COMMAND ${flood} Keys Ids Throttle)
add_test(NAME flood/full_size COMMAND ${flood} FullSize)
add_test(NAME flood/fallback COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_fallback.py"
                                     "$<TARGET_FILE_DIR:headroomd>")
set_tests_properties(flood/small flood/fallback PROPERTIES LABELS region TIMEOUT 600)
set_tests_properties(flood/full_size PROPERTIES LABELS long TIMEOUT 900 PROCESSORS 2)
