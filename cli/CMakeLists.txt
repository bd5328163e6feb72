# The commands. headroom-chaos and the tests use their parts too.
add_subdirectory(gateway/templates)
headroom_layer(command
  FOLDERS . audit backup client config gateway init load local replay usage
  USES hr_node hr_libheadroom crypto csv gateway_templates jansson m z)

headroom_program(headroom SOURCES headroom_main.c USES hr_command ncursesw)
