# Real nodes that die: killed under load and started again, on a disk that is full, and in a storm of everything.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(durability IN ITEMS reserved periodic)
  add_test(NAME crash/kill9_${durability}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/kill9.py" "$<TARGET_FILE_DIR:headroomd>"
                   --durability ${durability} --rounds 50)
endforeach()
foreach(name IN ITEMS disk_full idle_crash limits_kept storm unwritable)
  add_test(NAME crash/${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${name}.py" "$<TARGET_FILE_DIR:headroomd>")
endforeach()
set_tests_properties(crash/kill9_reserved crash/kill9_periodic crash/disk_full crash/idle_crash crash/limits_kept
                     crash/storm crash/unwritable PROPERTIES LABELS crash TIMEOUT 300)
set_tests_properties(crash/disk_full PROPERTIES SKIP_REGULAR_EXPRESSION "^skipped: ")
foreach(part IN ITEMS HandOver NewerCopy)
  string(TOLOWER "${part}" name)
  add_test(NAME crash/failing_store_${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/failing_store.py"
                   "$<TARGET_FILE_DIR:headroomd>" ${part})
  set_tests_properties(crash/failing_store_${name} PROPERTIES LABELS crash TIMEOUT 300
                       ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../region")
endforeach()
foreach(name IN ITEMS damaged_record idle_region)
  add_test(NAME crash/${name}
           COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${name}.py" "$<TARGET_FILE_DIR:headroomd>")
  set_tests_properties(crash/${name} PROPERTIES LABELS crash TIMEOUT 300
                       ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../region")
endforeach()
