# The manual, the service, a package for Debian, which is the target `deb` (docs/operate/install.md), and in a static
# build the target `tarball` (docs/operate/platforms.md).

install(CODE "set(source [[${PROJECT_SOURCE_DIR}]])
              set(destination [[${CMAKE_INSTALL_DOCDIR}]])
              cmake_path(ABSOLUTE_PATH destination BASE_DIRECTORY \"\${CMAKE_INSTALL_PREFIX}\")")
install(SCRIPT "${CMAKE_CURRENT_LIST_DIR}/install_manual.cmake")
# These are read by programs, so they are not with the manual, which small systems leave out.
install(DIRECTORY deploy/ansible deploy/gateways deploy/monitoring deploy/sample
        DESTINATION "${CMAKE_INSTALL_DATADIR}/headroom" PATTERN README.md EXCLUDE PATTERN __pycache__ EXCLUDE)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/systemd/headroomd.service" DESTINATION lib/systemd/system)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/systemd/headroom.conf" DESTINATION lib/sysusers.d)

set(CPACK_PACKAGE_NAME headroom)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "rate limiter for APIs that run in several regions")
set(CPACK_PACKAGE_CONTACT "the authors of Headroom")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
if(HEADROOM_STATIC) # only the C client needs libraries
  set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "libmsgpackc2, libsodium23, libssl3")
else()
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
endif()
set(CPACK_DEBIAN_PACKAGE_DEPENDS "passwd, tzdata")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS ansible-core)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA postinst prerm postrm triggers)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND "${PROJECT_SOURCE_DIR}/deploy/debian/")
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS # whatever the builder's umask
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_PROJECT_CONFIG_FILE "${PROJECT_SOURCE_DIR}/deploy/debian/release.cmake")
set(CPACK_PRE_BUILD_SCRIPTS "${PROJECT_SOURCE_DIR}/deploy/debian/notices.cmake")
set(CPACK_HEADROOM_BUILD "${PROJECT_BINARY_DIR}")
include(CPack)

# Earlier packages are deleted, so that headroom_*.deb names one file.
add_custom_target(deb
  COMMAND sh -c "rm -f headroom_*.deb"
  COMMAND "${CMAKE_CPACK_COMMAND}" -G DEB
  WORKING_DIRECTORY "${PROJECT_BINARY_DIR}" VERBATIM)
add_dependencies(deb headroom headroomd headroom-chaos libheadroom)

if(HEADROOM_STATIC)
  add_custom_target(tarball
    COMMAND sh "${PROJECT_SOURCE_DIR}/deploy/static/tarball.sh" "${CMAKE_COMMAND}"
            "headroom-${PROJECT_VERSION}-linux-${CMAKE_SYSTEM_PROCESSOR}"
    WORKING_DIRECTORY "${PROJECT_BINARY_DIR}" VERBATIM)
  add_dependencies(tarball headroom headroomd headroom-chaos)
endif()
