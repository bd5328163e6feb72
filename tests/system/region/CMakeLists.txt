# Regions of real nodes: on loopback, and for `wan` over links that act on packets, as root.
headroom_divide(caps rate=Caps.test_a_rate_is_held_wherever_the_load_comes_from,Loads)
headroom_divide(changes Reserved Periodic)
headroom_divide(dead_link three_nodes=ThreeNodesEach Cleartext OtherFaults Released figures=Figures,--strict)
headroom_divide(notices Balances)
headroom_divide(replacement OtherWays)
headroom_divide(returns RunTimeChanges)
headroom_divide(usage_faults Network Reserved Settling Starved)
headroom_divide(wan Reports Released Reboots FullSize Sustained)
headroom_scripts(region region EXCEPT overload)

headroom_label(slow region/journal region/memory region/strangers region/replacement_other_ways region/wan_released
               region/dead_link_cleartext region/dead_link_other_faults region/dead_link_released)
set_tests_properties(region/dead_link_released PROPERTIES FIXTURES_REQUIRED released_0.3.0)
set_tests_properties(region/wan_released PROPERTIES FIXTURES_REQUIRED released)

# A node that another test starves may rightly mark figures that these expect to be exact.
headroom_label(quiet region/accuracy)
headroom_label("quiet;slow" region/usage_faults_starved)
# A reserved charge rightly fails if other tests keep the disk busy for half a second.
headroom_label(quiet region/usage_faults_settling)
# Nine nodes gossip through one proxy. If that is short of processor time, the regions lose contact.
headroom_label("quiet;slow" region/dead_link_three_nodes)

# Full-length loads (--long), and the stated failover times (--strict).
headroom_label(long region/dead_link_figures region/wan_full_size region/wan_sustained)
foreach(subject IN ITEMS caps overload spent)
  headroom_test(region/${subject}_long test_${subject}.py "${PROJECT_BINARY_DIR}" --long LABELS long)
endforeach()
foreach(subject IN ITEMS changes fallback)
  headroom_test(region/${subject}_strict test_${subject}.py "${PROJECT_BINARY_DIR}" --strict LABELS long)
endforeach()

# A clean stop and a join with a million loose counters degrade no answer. It needs the target `benchmarks`.
headroom_test(region/loose_join "${PROJECT_SOURCE_DIR}/bench/stalls.py" "${PROJECT_BINARY_DIR}" loose LABELS long)
