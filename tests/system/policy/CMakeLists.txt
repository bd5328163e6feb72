# The policy language on real nodes: alone, with several workers, in a region and over regions.
headroom_scripts(policy region)
headroom_label(slow policy/allowance policy/lifted_bans policy/metrics)

add_test(NAME policy/signals_strict
         COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_signals.py" "${PROJECT_BINARY_DIR}" --strict)
set_tests_properties(policy/signals_strict PROPERTIES LABELS long RUN_SERIAL ON)
