# What operators ask for: limits, status, members and metrics.
headroom_layer(node_admin
  FOLDERS .
  USES hr_node_worker)
set_source_files_properties(metrics_page.c status.c PROPERTIES COMPILE_DEFINITIONS HEADROOM_VERSION="${HEADROOM_BUILD}")
