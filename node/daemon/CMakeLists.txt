# The core's drivers, and all else that headroomd does.
headroom_layer(node
  SOURCES
    answer_box.c caps_status.c catalog.c clock.c cluster_log.c connection_in_uv.c connection_out_uv.c connection_uv.c
    control.c core_config.c crew_uv.c daemon_uv.c down_time.c http_llhttp.c http_session.c http_uv.c inbox_uv.c
    layout.c lease_order.c life.c listener.c log_fd.c peer_uv.c region_status.c reload_uv.c restore.c secret.c
    secret_mark.c secret_sodium.c self.c temp_folder.c worker_uv.c worker_ways_uv.c
  USES hr_node_core hr_node_text hr_storage_drivers hr_gossip_drivers llhttp uv)
set_source_files_properties(control.c PROPERTIES COMPILE_DEFINITIONS HEADROOM_VERSION="${HEADROOM_BUILD}")
