# libheadroom, the C client. It uses nothing else of the project. The command and the tests link the same objects
# statically, as hr_libheadroom.
find_package(OpenSSL 3 REQUIRED)
find_package(Threads REQUIRED)
find_library(MSGPACK_LIBRARY NAMES msgpack-c msgpackc REQUIRED)
set(libraries "${MSGPACK_LIBRARY}" OpenSSL::SSL sodium Threads::Threads)
if(HEADROOM_STATIC) # by name, so that a program takes the archives and libheadroom the shared libraries
  string(REGEX REPLACE ".*/lib(.*)[.](so|a)$" "\\1" msgpack "${MSGPACK_LIBRARY}")
  set(libraries ${msgpack} ssl crypto sodium Threads::Threads)
endif()

headroom_layer(libheadroom FOLDERS . USES ${libraries})
set_target_properties(hr_libheadroom PROPERTIES POSITION_INDEPENDENT_CODE ON)

# nodelete: a lookup's thread may outlive its client, so dlclose must leave the code in place.
add_library(libheadroom SHARED $<TARGET_OBJECTS:hr_libheadroom>)
target_link_libraries(libheadroom PRIVATE headroom_options ${libraries})
target_link_options(libheadroom PRIVATE
  "LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/exports.map" "LINKER:-z,nodelete")
target_include_directories(libheadroom INTERFACE
  "$<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}>" "$<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>")
set_target_properties(libheadroom PROPERTIES
  OUTPUT_NAME headroom EXPORT_NAME headroom VERSION ${PROJECT_VERSION} SOVERSION 0 LINKER_LANGUAGE C
  LINK_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/exports.map" LIBRARY_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}")

# Both package files hold only relative paths, so an installed tree can be moved.
file(RELATIVE_PATH pc_to_prefix "${CMAKE_INSTALL_FULL_LIBDIR}/pkgconfig" "${CMAKE_INSTALL_PREFIX}")
file(RELATIVE_PATH prefix_to_include "${CMAKE_INSTALL_PREFIX}" "${CMAKE_INSTALL_FULL_INCLUDEDIR}")
string(REGEX REPLACE "/$" "" pc_to_prefix "${pc_to_prefix}")
configure_file(headroom.pc.in headroom.pc @ONLY)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(headroom-config-version.cmake COMPATIBILITY SameMajorVersion)

set(package_dir "${CMAKE_INSTALL_LIBDIR}/cmake/headroom")
install(TARGETS libheadroom EXPORT headroom LIBRARY DESTINATION "${CMAKE_INSTALL_LIBDIR}" COMPONENT libheadroom)
install(FILES headroom.h DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}" COMPONENT libheadroom)
install(EXPORT headroom NAMESPACE headroom:: FILE headroom-config.cmake DESTINATION "${package_dir}"
        COMPONENT libheadroom)
install(FILES "${CMAKE_CURRENT_BINARY_DIR}/headroom-config-version.cmake" DESTINATION "${package_dir}"
        COMPONENT libheadroom)
install(FILES "${CMAKE_CURRENT_BINARY_DIR}/headroom.pc" DESTINATION "${CMAKE_INSTALL_LIBDIR}/pkgconfig"
        COMPONENT libheadroom)
install(DIRECTORY example/ DESTINATION "${CMAKE_INSTALL_DOCDIR}/examples/c" COMPONENT libheadroom)
