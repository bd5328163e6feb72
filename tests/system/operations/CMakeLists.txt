# The procedures of docs/operate/runbook, as printed, on real nodes under load.
headroom_divide(loose_across Succession Return)
headroom_divide(regions_refused Weights)
headroom_divide(strict Loans)
headroom_scripts(operations region)
# No node may be taken for dead, as one is that gets no processor time for a second.
headroom_label(quiet operations/cluster_tls)

# In the single-owner layout too. The role is that of the node that returns last, or that survives.
foreach(subject IN ITEMS reboot disasters)
  foreach(role IN ITEMS owner standby voter)
    headroom_test(operations/${subject}_single_${role} test_${subject}.py "${PROJECT_BINARY_DIR}" --single-owner ${role}
                  LABELS region slow)
  endforeach()
endforeach()
