# The library `openapi`: openapi.json as the array hr_openapi.
set(embed "${PROJECT_SOURCE_DIR}/cmake/embed.cmake")
add_custom_command(OUTPUT openapi.c
  COMMAND "${CMAKE_COMMAND}" -DNAME=hr_openapi "-DFROM=${CMAKE_CURRENT_SOURCE_DIR}/openapi.json" -DTO=openapi.c
          -P "${embed}"
  DEPENDS openapi.json "${embed}"
  VERBATIM)
add_library(openapi STATIC openapi.c)
set_target_properties(openapi PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
