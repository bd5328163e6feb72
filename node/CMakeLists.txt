# Lowest first, as at the root: each may use those above it in this list.
add_subdirectory(metrics)
add_subdirectory(shard)
add_subdirectory(core)
add_subdirectory(text)
add_subdirectory(config)
add_subdirectory(audit)
add_subdirectory(net)
add_subdirectory(door)
add_subdirectory(worker)
add_subdirectory(admin)
add_subdirectory(daemon)

install(FILES "${PROJECT_SOURCE_DIR}/docs/man/headroom.1" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1")
install(FILES "${PROJECT_SOURCE_DIR}/docs/man/headroomd.8" DESTINATION "${CMAKE_INSTALL_MANDIR}/man8")
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/headroom.bash"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/bash-completion/completions" RENAME headroom)
install(FILES "${PROJECT_SOURCE_DIR}/deploy/completions/_headroom"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/zsh/site-functions")
