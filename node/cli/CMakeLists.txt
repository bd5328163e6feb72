# The commands. headroom-chaos and the tests use their parts too.
headroom_layer(command
  FOLDERS . audit client config load local replay
  USES hr_node hr_libheadroom jansson m)
set_source_files_properties(cmd.c PROPERTIES COMPILE_DEFINITIONS HEADROOM_VERSION="${HEADROOM_BUILD}")

headroom_program(headroomd SOURCES headroomd_main.c USES hr_command)
headroom_program(headroom SOURCES headroom_main.c USES hr_command ncursesw)
