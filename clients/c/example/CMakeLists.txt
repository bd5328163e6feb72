# Users of the Debian package build this with the CMake of their system.
cmake_minimum_required(VERSION 3.16)
project(example C)

find_package(headroom 0.1 REQUIRED)
add_executable(example example.c)
target_link_libraries(example PRIVATE headroom::headroom)
