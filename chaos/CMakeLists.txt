# The network, clocks and disks under every simulator.
headroom_layer(world FOLDERS world USES hr_storage)

# The simulator, its checkers and reports; and what breaks real processes (docs/guides/chaos.md).
headroom_layer(chaos
  FOLDERS check cmd live load report sim
  USES hr_world hr_command jansson)

headroom_program(headroom-chaos SOURCES chaos_main.c USES hr_chaos)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/headroom-chaos.bash"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/bash-completion/completions" RENAME headroom-chaos)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/_headroom-chaos"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/zsh/site-functions")
install(FILES "${PROJECT_SOURCE_DIR}/docs/man/headroom-chaos.1" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1")

add_subdirectory(strict_sim)

if(BUILD_TESTING)
  add_test(NAME chaos/fallback
    COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/scripts/fallback.sh" "$<TARGET_FILE:headroom-chaos>" 3)
  set_tests_properties(chaos/fallback PROPERTIES LABELS sim TIMEOUT 900)
  add_test(NAME chaos/hot COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/scripts/hot.sh" "$<TARGET_FILE:headroom-chaos>" 2)
  set_tests_properties(chaos/hot PROPERTIES LABELS sim TIMEOUT 900)
  add_test(NAME chaos/incidents
    COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/scripts/incidents.sh" "$<TARGET_FILE:headroom-chaos>")
  set_tests_properties(chaos/incidents PROPERTIES LABELS sim TIMEOUT 900)
  add_test(NAME chaos/operator
    COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/scripts/operator.sh" "$<TARGET_FILE:headroom-chaos>")
  set_tests_properties(chaos/operator PROPERTIES LABELS sim TIMEOUT 900)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  add_test(NAME chaos/scaling
    COMMAND Python3::Interpreter "${CMAKE_CURRENT_SOURCE_DIR}/scripts/scaling.py" "$<TARGET_FILE:headroom-chaos>")
  set_tests_properties(chaos/scaling PROPERTIES LABELS "sim;slow" TIMEOUT 1800)

  # The rows share the seeds that once found a fault. chaos/smoke adds new ones, and checks that every fault has struck.
  set(smoke sh "${CMAKE_CURRENT_SOURCE_DIR}/scripts/smoke.sh")
  set(notes "${CMAKE_CURRENT_BINARY_DIR}/smoke")
  set(rows 8)
  foreach(row RANGE 1 ${rows})
    add_test(NAME chaos/smoke_${row} COMMAND ${smoke} --row ${row} ${rows} "${notes}" "$<TARGET_FILE:headroom-chaos>")
    set_tests_properties(chaos/smoke_${row} PROPERTIES LABELS sim TIMEOUT 3000 FIXTURES_SETUP smoke_rows)
  endforeach()
  add_test(NAME chaos/smoke COMMAND ${smoke} --after-rows "${notes}" "$<TARGET_FILE:headroom-chaos>" 4)
  set_tests_properties(chaos/smoke PROPERTIES LABELS sim TIMEOUT 3000 FIXTURES_REQUIRED smoke_rows)
endif()
