# Benchmarks print ratios to something measured in the same run; nothing here is a test of time. They are built on
# demand: cmake --build --preset release --target benchmarks
set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL ON)
add_custom_target(benchmarks DEPENDS
  bench_limiter bench_lists bench_overrides bench_gossip bench_shard bench_restore count_save count_uv echo_uv
  load callers hang_syncs headroomd headroom headroom-chaos)

add_executable(bench_limiter bench_limiter.c)
target_link_libraries(bench_limiter PRIVATE headroom_options hr_limiter)
set_target_properties(bench_limiter PROPERTIES HEADROOM_LTO ON)

add_executable(bench_lists bench_lists.c)
target_link_libraries(bench_lists PRIVATE headroom_options hr_command)
set_target_properties(bench_lists PROPERTIES HEADROOM_LTO ON)

add_executable(bench_overrides bench_overrides.c)
target_link_libraries(bench_overrides PRIVATE headroom_options hr_limiter)
set_target_properties(bench_overrides PROPERTIES HEADROOM_LTO ON)

# What a bare server on the same library can do: the node's speed is measured against it.
add_executable(echo_uv echo_uv.c)
target_link_libraries(echo_uv PRIVATE headroom_options uv)

# One client for all servers that are compared, whatever they speak.
add_library(bench_codec STATIC codec.c)
target_link_libraries(bench_codec PUBLIC headroom_options hr_rpc)
add_executable(load load.c)
target_link_libraries(load PRIVATE bench_codec hr_command)
set_target_properties(load PROPERTIES HEADROOM_LTO ON)

# The same for callers that send one request at a time, to nodes through libheadroom.
add_executable(callers callers.c connection_openssl.c)
target_link_libraries(callers PRIVATE bench_codec hr_libheadroom hr_node_text ssl crypto)

# Instructions of a check, and of a counter that is saved, kept as figures: bench/count.sh.
add_executable(count_uv count_uv.c)
target_link_libraries(count_uv PRIVATE headroom_options hr_command)
set_target_properties(count_uv PROPERTIES HEADROOM_LTO ON)
add_executable(count_save count_save.c)
target_link_libraries(count_save PRIVATE headroom_options hr_limiter)
set_target_properties(count_save PROPERTIES HEADROOM_LTO ON)

# Membership among many nodes, under virtual time. The network is for the tests of gossip/, too.
add_library(gossip_net STATIC gossip_net.c)
target_link_libraries(gossip_net PUBLIC headroom_options hr_gossip hr_world)
add_executable(bench_gossip bench_gossip.c)
target_link_libraries(bench_gossip PRIVATE gossip_net)

# A request through a shard, without sockets, for each durability.
add_executable(bench_shard bench_shard.c)
target_link_libraries(bench_shard PRIVATE headroom_options hr_node_core)
set_target_properties(bench_shard PROPERTIES HEADROOM_LTO ON)

# A node's start with a full store.
add_executable(bench_restore bench_restore.c)
target_link_libraries(bench_restore PRIVATE headroom_options hr_node_core hr_storage_drivers)
set_target_properties(bench_restore PROPERTIES HEADROOM_LTO ON)
