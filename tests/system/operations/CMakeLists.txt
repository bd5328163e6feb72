# The procedures of docs/operate/runbook, as printed, on real nodes under load.
headroom_scripts(operations region)
# No node may be taken for dead, as one is that gets no processor time for a second.
set_tests_properties(operations/cluster_tls PROPERTIES RUN_SERIAL ON)

# In the single-owner layout too. The role is that of the node that returns last, or that survives.
foreach(subject IN ITEMS reboot disasters)
  foreach(role IN ITEMS owner standby voter)
    add_test(NAME operations/${subject}_single_${role}
             COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/test_${subject}.py" "${PROJECT_BINARY_DIR}"
                     --single-owner ${role})
    set_tests_properties(operations/${subject}_single_${role} PROPERTIES LABELS "region;slow")
  endforeach()
endforeach()
