headroom_layer(limiter PURE
  FOLDERS . adjust algorithm calendar decide fallback hot loose memory override persist policy regional signal strict
  USES hr_base utf8proc)

# All algorithms implement the same signatures, and none needs every parameter.
file(GLOB algorithms CONFIGURE_DEPENDS algorithm/*.c)
set_source_files_properties(${algorithms} PROPERTIES COMPILE_OPTIONS -Wno-unused-parameter)
