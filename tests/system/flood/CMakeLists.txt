# Real nodes under floods of keys, ids and rates.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(flood "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_flood.py" "$<TARGET_FILE_DIR:headroomd>")
add_test(NAME flood/small COMMAND ${flood} Keys Ids Throttle)
add_test(NAME flood/full_size COMMAND ${flood} FullSize)
add_test(NAME flood/fallback COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_fallback.py"
                                     "$<TARGET_FILE_DIR:headroomd>")
add_test(NAME flood/overload COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_overload.py"
                                     "$<TARGET_FILE_DIR:headroomd>")
set_tests_properties(flood/overload PROPERTIES LABELS region TIMEOUT 300)
set_tests_properties(flood/small flood/fallback PROPERTIES LABELS region TIMEOUT 600)
set_tests_properties(flood/full_size PROPERTIES LABELS long TIMEOUT 900 PROCESSORS 2)

function(add_full_memory_test name part)
  add_test(NAME flood/${name} COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/test_full_memory.py"
                                      "$<TARGET_FILE_DIR:headroomd>" ${part})
  set_tests_properties(flood/${name} PROPERTIES LABELS region TIMEOUT 600)
endfunction()
add_full_memory_test(returning_keys ReturningKeys)
add_full_memory_test(scan Scan)
add_full_memory_test(strict_caps StrictCaps)
add_full_memory_test(full_of_caps FullOfCaps)
add_full_memory_test(strict_caps_released Released)
set_tests_properties(flood/strict_caps_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)
headroom_label(slow flood/full_of_caps flood/strict_caps_released)
