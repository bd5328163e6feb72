# Real nodes that die: killed under load and started again, on a disk that is full, and in a storm of everything.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(durability IN ITEMS reserved periodic)
  add_test(NAME crash/kill9_${durability}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/kill9.py" "$<TARGET_FILE_DIR:headroomd>"
                   --durability ${durability} --rounds 50)
endforeach()
add_test(NAME crash/disk_full
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/disk_full.py" "$<TARGET_FILE_DIR:headroomd>")
add_test(NAME crash/limits_kept
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/limits_kept.py" "$<TARGET_FILE_DIR:headroomd>")
add_test(NAME crash/storm
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/storm.py" "$<TARGET_FILE_DIR:headroomd>")
set_tests_properties(crash/kill9_reserved crash/kill9_periodic crash/disk_full crash/limits_kept crash/storm
                     PROPERTIES LABELS crash TIMEOUT 300)
set_tests_properties(crash/disk_full PROPERTIES SKIP_REGULAR_EXPRESSION "^skipped: ")
