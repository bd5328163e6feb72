# The command from outside. Every commit is tested with one real cluster each of `init` and `status`.
headroom_divide(init case=Cluster.test_two_regions_of_three_start_in_any_order)
headroom_divide(status case=Cluster.test_a_new_cluster_is_healthy_and_the_manual_has_its_keys)
headroom_divide(observed Flooded)
headroom_divide(readme Rehearsal)
headroom_scripts(cli ARGUMENTS $<TARGET_FILE:headroom> "${PROJECT_SOURCE_DIR}")
headroom_label(region cli/init_case cli/readme cli/reload_all cli/rpc_example cli/status_case)
headroom_label("region;quiet" cli/stalls)
headroom_label("region;slow" cli/init cli/local cli/readme_rehearsal cli/runbook cli/status)
headroom_label(region cli/observed)
headroom_label("region;slow" cli/observed_flooded)

add_executable(print_recipe print_recipe.c)
target_link_libraries(print_recipe PRIVATE hr_command)
