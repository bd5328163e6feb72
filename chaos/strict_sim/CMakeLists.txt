# Strict caps in virtual time: the published figures, and random fault schedules.
add_executable(strict_sim audit.c load.c main.c rest.c table.c world.c)
target_link_libraries(strict_sim PRIVATE headroom_options hr_world hr_region m)

if(BUILD_TESTING)
  add_test(NAME strict_sim/table COMMAND strict_sim quick)
  add_test(NAME strict_sim/chaos COMMAND strict_sim chaos 400)
  set_tests_properties(strict_sim/table strict_sim/chaos PROPERTIES LABELS sim)
endif()
