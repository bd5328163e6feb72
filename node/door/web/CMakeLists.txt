# The library `web_files`: each file of the dashboard as an array, and the table of them that files.h declares.
set(type.html "text/html; charset=utf-8")
set(type.css "text/css; charset=utf-8")
set(type.js "text/javascript; charset=utf-8")
set(type.svg "image/svg+xml")
file(GLOB names CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" *.html *.css *.js *.svg)

add_library(web_files STATIC "${CMAKE_CURRENT_BINARY_DIR}/files.c")
target_include_directories(web_files PRIVATE "${PROJECT_SOURCE_DIR}")
set_target_properties(web_files PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
set(declarations "")
set(rows "")
foreach(name IN LISTS names)
  string(MAKE_C_IDENTIFIER "hr_web_${name}" array)
  cmake_path(GET name EXTENSION extension)
  headroom_embed(web_files ${array} ${name})
  string(APPEND declarations "extern const unsigned char ${array}[];\nextern const size_t ${array}_bytes;\n")
  string(APPEND rows "    {\"${name}\", \"${type${extension}}\", ${array}, &${array}_bytes},\n")
endforeach()
file(CONFIGURE OUTPUT files.c @ONLY CONTENT [[
#include "node/door/web/files.h"
@declarations@
const struct hr_web_file hr_web_files[] = {
@rows@    {NULL, NULL, NULL, NULL},
};
]])
