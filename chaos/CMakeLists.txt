# The simulator, its checkers and reports; and what breaks real processes (docs/CHAOS.md).
headroom_layer(chaos
  SOURCES
    bounds.c check.c clock.c cmd_links_uv.c cmd_list.c cmd_report.c cmd_run.c cmd_sim.c dice.c disk.c limits_builtin.c
    load.c model.c net.c node.c page.c place.c platter.c proxy_uv.c queue.c report_html.c results_jansson.c routes.c
    run.c run_clock.c run_disk.c run_html.c run_load_uv.c run_net.c run_report.c run_verdict.c scenario.c
    scenario_builtin.c schedule.c shrink.c sim.c sim_client.c sim_faults.c sim_text.c sim_watch.c syncs.c universe.c
  USES hr_command jansson)

headroom_program(headroom-chaos SOURCES chaos_main.c USES hr_chaos)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/headroom-chaos.bash"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/bash-completion/completions" RENAME headroom-chaos)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/_headroom-chaos"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/zsh/site-functions")
install(FILES "${PROJECT_SOURCE_DIR}/docs/man/headroom-chaos.1" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1")

add_subdirectory(cap_sim)

if(BUILD_TESTING)
  add_test(NAME chaos/smoke
    COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/smoke.sh" "$<TARGET_FILE:headroom-chaos>" 4)
  set_tests_properties(chaos/smoke PROPERTIES LABELS sim TIMEOUT 900)
endif()
