# Text for people: addresses, times, values, log lines, error messages and command lines.
headroom_layer(node_text
  FOLDERS .
  USES hr_node_core)
set_source_files_properties(cmd.c PROPERTIES COMPILE_DEFINITIONS HEADROOM_VERSION="${HEADROOM_BUILD}")
