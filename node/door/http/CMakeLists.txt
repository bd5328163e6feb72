# The library `openapi`: openapi.json as the array hr_openapi.
add_library(openapi STATIC)
headroom_embed(openapi hr_openapi openapi.json)
set_target_properties(openapi PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
