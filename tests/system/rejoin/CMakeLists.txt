# The nodes of `headroom init` join their region in spite of ordinary obstacles, or say what keeps them out.
foreach(name cut_handshakes full_node ipv6_names old_limits)
  headroom_test(rejoin/${name} test_${name}.py $<TARGET_FILE:headroom> "${PROJECT_SOURCE_DIR}" LABELS region)
  set_tests_properties(rejoin/${name} PROPERTIES ENVIRONMENT
                       "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../cli:${PROJECT_SOURCE_DIR}/tests/lib/py")
endforeach()
