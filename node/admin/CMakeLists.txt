# What operators ask for: limits, status, members, metrics and the dashboard.
headroom_layer(node_admin
  FOLDERS . dashboard drift explain limits lists metrics overrides status
  USES hr_node_worker)
set_source_files_properties(metrics/metrics_page.c status/status.c dashboard/overview.c
  PROPERTIES COMPILE_DEFINITIONS HEADROOM_VERSION="${HEADROOM_BUILD}")
