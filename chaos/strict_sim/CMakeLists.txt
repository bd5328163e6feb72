# The global caps in virtual time: figures, fault schedules, and whether a broken rule would be noticed. Mutants are a
# build of the same sources with the rules that are broken on purpose; the product's library has none of them.
set(sources cap_audit.c cap_load.c cap_main.c cap_rest.c cap_table.c cap_world.c)

add_executable(cap_sim ${sources})
target_link_libraries(cap_sim PRIVATE headroom_options hr_world hr_region m)

list(TRANSFORM sources PREPEND "${CMAKE_CURRENT_SOURCE_DIR}/")
file(GLOB rules CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/region/global/strict/*.c")
add_executable(cap_sim_mutants ${sources} ${rules})
target_compile_definitions(cap_sim_mutants PRIVATE HEADROOM_MUTANTS)
target_link_libraries(cap_sim_mutants PRIVATE headroom_options hr_world hr_gossip hr_storage hr_limiter m)

if(BUILD_TESTING)
  add_test(NAME cap_sim/table COMMAND cap_sim quick)
  add_test(NAME cap_sim/chaos COMMAND cap_sim chaos 400)
  add_test(NAME cap_sim/mutants COMMAND cap_sim_mutants mutants 400)
  set_tests_properties(cap_sim/table cap_sim/chaos cap_sim/mutants PROPERTIES LABELS sim)
endif()
