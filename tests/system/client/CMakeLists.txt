# libheadroom, through two small applications.
find_package(Threads REQUIRED)
add_executable(client_shell shell.c resolver.c)
target_link_libraries(client_shell PRIVATE hr_libheadroom)
target_link_options(client_shell PRIVATE LINKER:--wrap=getaddrinfo)
add_executable(client_load load.c)
target_link_libraries(client_load PRIVATE headroom_options libheadroom Threads::Threads)

# Built here for the warnings and the static analysis; tests/interop/test_c_package.py builds it as a user would.
add_executable(client_example "${PROJECT_SOURCE_DIR}/clients/c/example/example.c")
target_link_libraries(client_example PRIVATE headroom_options libheadroom)

headroom_scripts(client doors)
headroom_label(region client/cluster client/direct)
# After a crash, a standby that another test starves is late too, and the check is then denied.
headroom_label(quiet client/cluster)
