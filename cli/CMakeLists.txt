# The commands. headroom-chaos and the tests use their parts too.
headroom_layer(command
  FOLDERS . audit backup client config init load local replay usage
  USES hr_node hr_libheadroom crypto csv jansson m z)

headroom_program(headroom SOURCES headroom_main.c USES hr_command ncursesw)
