# Read by cpack, at each run. Of two packages of one version the one of the later commit is the newer: else apt would
# keep the older. Outside a clone there is no telling.
file(REAL_PATH "${CMAKE_CURRENT_LIST_DIR}/../.." source)
execute_process(COMMAND "${CMAKE_COMMAND}" -E env TZ=UTC git -c "safe.directory=${source}" -C "${source}" log -1
                        "--date=format-local:%Y%m%d.%H%M%S" "--format=%cd.%h"
                OUTPUT_VARIABLE release OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(release)
  set(CPACK_DEBIAN_PACKAGE_RELEASE "${release}")
endif()
