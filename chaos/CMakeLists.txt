# The network, clocks and disks under every simulator.
headroom_layer(world FOLDERS world USES hr_storage)

# The simulator, its checkers and reports; and what breaks real processes (docs/guides/chaos.md).
headroom_layer(chaos
  FOLDERS check cmd live load rehearse report sim sim/cluster sim/faults sim/judges sim/plan sim/probes sim/state
  USES hr_world hr_command jansson)

headroom_program(headroom-chaos SOURCES chaos_main.c USES hr_chaos)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/headroom-chaos.bash"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/bash-completion/completions" RENAME headroom-chaos)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/_headroom-chaos"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/zsh/site-functions")
install(FILES "${PROJECT_SOURCE_DIR}/docs/man/headroom-chaos.1" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1")

add_subdirectory(strict_sim)

if(BUILD_TESTING)
  set(chaos "$<TARGET_FILE:headroom-chaos>")
  headroom_test(chaos/fallback scripts/fallback.sh ${chaos} 3 LABELS sim)
  headroom_test(chaos/hot scripts/hot.sh ${chaos} 2 LABELS sim)
  headroom_test(chaos/incidents scripts/incidents.sh ${chaos} LABELS sim)
  headroom_test(chaos/operator scripts/operator.sh ${chaos} LABELS sim)
  headroom_test(chaos/every_fault scripts/every_fault.sh ${chaos} LABELS sim)
  headroom_test(chaos/scaling scripts/scaling.py ${chaos} LABELS sim slow)
  foreach(quarter RANGE 1 4)
    headroom_test(chaos/smoke_${quarter} scripts/smoke.sh ${chaos} ${quarter} 4 LABELS sim)
  endforeach()
endif()
