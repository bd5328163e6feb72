# Run by cpack when the package's files are in place. The notices are not with the manual, which small systems leave
# out.
set(notices "${CPACK_TEMPORARY_DIRECTORY}/usr/share/headroom/THIRD-PARTY-NOTICES")
execute_process(COMMAND sh "${CMAKE_CURRENT_LIST_DIR}/../notices.sh" "${CPACK_HEADROOM_BUILD}"
                OUTPUT_FILE "${notices}" COMMAND_ERROR_IS_FATAL ANY)
file(CHMOD "${notices}" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
