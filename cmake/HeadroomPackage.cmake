# The documentation, the service, and a package for Debian: cd build/release && cpack -G DEB

install(DIRECTORY "${PROJECT_SOURCE_DIR}/docs/" DESTINATION "${CMAKE_INSTALL_DOCDIR}" PATTERN man EXCLUDE)
install(DIRECTORY "${PROJECT_SOURCE_DIR}/deploy/monitoring" DESTINATION "${CMAKE_INSTALL_DATADIR}/headroom")
install(FILES "${PROJECT_SOURCE_DIR}/deploy/systemd/headroomd.service" DESTINATION lib/systemd/system)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/systemd/headroom.conf" DESTINATION lib/sysusers.d)

set(CPACK_PACKAGE_NAME headroom)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "rate limiter for APIs that run in several regions")
set(CPACK_PACKAGE_CONTACT "the authors of Headroom")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS tzdata)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    "${PROJECT_SOURCE_DIR}/deploy/debian/postinst" "${PROJECT_SOURCE_DIR}/deploy/debian/triggers")
set(CPACK_PROJECT_CONFIG_FILE "${PROJECT_SOURCE_DIR}/deploy/debian/release.cmake")
include(CPack)
