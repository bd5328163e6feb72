# Strict caps in virtual time: the published figures, and random fault schedules.
add_executable(strict_sim audit.c load.c main.c rest.c table.c world.c)
target_link_libraries(strict_sim PRIVATE headroom_options hr_world hr_region m)

if(BUILD_TESTING)
  headroom_test(strict_sim/table strict_sim quick LABELS sim)
  headroom_test(strict_sim/chaos strict_sim chaos 400 LABELS sim)
endif()
