# Global caps over regions of real nodes that are far apart: a minute, and by hand without --short some four.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME caps/phases
         COMMAND "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/phases.py" "$<TARGET_FILE_DIR:headroomd>"
                 --short)
set_tests_properties(caps/phases PROPERTIES LABELS region TIMEOUT 300 PROCESSORS 2)
