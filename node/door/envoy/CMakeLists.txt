# The library `envoy_proto`: what protoc-c makes of proto/. It is generated, so it is built without our warnings.
find_program(PROTOC_C protoc-c REQUIRED)
set(served envoy/descriptor envoy/header envoy/service envoy/unit google/protobuf/duration google/protobuf/struct
           google/protobuf/wrappers grpc/health grpc/reflection)
set(generated "${PROJECT_BINARY_DIR}/generated")

# protobuf-c ends a string at its first NUL. Bytes are the same on the wire and keep their length, so the code is made
# from copies that say bytes. Reflection serves the originals.
foreach(name IN LISTS served ITEMS schema)
  set(original "${CMAKE_CURRENT_SOURCE_DIR}/proto/${name}.proto")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${original}")
  file(READ "${original}" text)
  string(REPLACE "  string " "  bytes " text "${text}")
  file(CONFIGURE OUTPUT "${generated}/${name}.proto" CONTENT "${text}" @ONLY)
  list(APPEND originals "${original}")
  list(APPEND copies "${generated}/${name}.proto")
  list(APPEND code "${generated}/${name}.pb-c.c" "${generated}/${name}.pb-c.h")
endforeach()
add_custom_command(OUTPUT ${code}
  COMMAND "${PROTOC_C}" "--proto_path=${generated}" "--c_out=${generated}" ${copies}
  DEPENDS ${copies}
  VERBATIM)

list(TRANSFORM served APPEND .proto)
add_custom_command(OUTPUT "${generated}/schema_set.bin"
  COMMAND "${PROTOC_C}" --proto_path=. "--descriptor_set_out=${generated}/schema_set.bin" ${served}
  WORKING_DIRECTORY "${CMAKE_CURRENT_SOURCE_DIR}/proto"
  DEPENDS ${originals}
  VERBATIM)

add_library(envoy_proto STATIC ${code})
headroom_embed(envoy_proto hr_grpc_schema "${generated}/schema_set.bin")
set_target_properties(envoy_proto PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
target_include_directories(envoy_proto SYSTEM PUBLIC "${generated}")
target_link_libraries(envoy_proto PUBLIC protobuf-c)
