# A real node with several workers.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(workers IN ITEMS 2 4)
  add_test(NAME workers/${workers}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/workers.py" "$<TARGET_FILE_DIR:headroomd>"
                   --workers ${workers})
endforeach()
add_test(NAME workers/kill9
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/../crash/kill9.py"
                 "$<TARGET_FILE_DIR:headroomd>" --durability reserved --rounds 20 --workers 2)
add_test(NAME workers/caps
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/caps.py" "$<TARGET_FILE_DIR:headroomd>")
set_tests_properties(workers/2 workers/4 workers/kill9 workers/caps PROPERTIES LABELS workers TIMEOUT 300)
headroom_label(slow workers/4)
