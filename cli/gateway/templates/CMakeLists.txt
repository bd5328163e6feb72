# The library `gateway_templates`: each template as an array, so that the command needs no installed file.
file(GLOB templates CONFIGURE_DEPENDS *.in)

add_library(gateway_templates STATIC)
set_target_properties(gateway_templates PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
foreach(path IN LISTS templates ITEMS "${PROJECT_SOURCE_DIR}/deploy/gateways/lua/haproxy.lua")
  cmake_path(GET path FILENAME name)
  string(TOLOWER "hr_${name}" array)
  string(MAKE_C_IDENTIFIER "${array}" array)
  headroom_embed(gateway_templates ${array} "${path}")
endforeach()
