# What every target is compiled with. Warnings are errors only with HEADROOM_WERROR, which the presets take from the
# environment and CI sets: a newer compiler's warning must not stop a user's build.

option(HEADROOM_WERROR "Treat warnings as errors" OFF)
option(HEADROOM_ASSERTS "Check hr_assert() and assert(); implied by defects, fuzzing and sanitizers" OFF)
option(HEADROOM_DEFECTS "Build in the deliberate defects of base/defect_list.h, for the simulator to find" OFF)
option(HEADROOM_FUZZ "Build the libFuzzer targets (clang only)" OFF)
set(HEADROOM_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them: address,undefined or thread")

if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "Headroom needs GCC 16 or later, but ${CMAKE_C_COMPILER} is ${CMAKE_C_COMPILER_VERSION}. Put a "
                      "newer gcc first on PATH, and delete ${PROJECT_BINARY_DIR}. See docs/operate/platforms.md.")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
if(HEADROOM_FUZZ AND NOT CMAKE_C_COMPILER_ID STREQUAL "Clang")
  message(FATAL_ERROR "HEADROOM_FUZZ needs clang: libFuzzer is a part of it")
endif()

add_library(headroom_options INTERFACE)
target_include_directories(headroom_options INTERFACE "${PROJECT_SOURCE_DIR}")
target_compile_definitions(headroom_options INTERFACE _GNU_SOURCE)
target_compile_options(headroom_options INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Wstrict-prototypes -Wmissing-prototypes
  -Wold-style-definition -Wcast-align -Wcast-qual -Wpointer-arith -Wwrite-strings -Wundef -Wvla -Wformat=2
  -Wswitch-enum -Wimplicit-fallthrough -Wdouble-promotion -Wnull-dereference -fno-common
  -fstack-protector-strong)
# A release by gcc 12.2 told other regions of the window 0 of a quota instead of this minute's: what it concludes from
# types about who reads a union, across files, is wrong. A check costs no more without it (bench/count.sh).
target_compile_options(headroom_options INTERFACE -fno-strict-aliasing)
if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
  target_compile_options(headroom_options INTERFACE -Wlogical-op -Wduplicated-cond -Wduplicated-branches)
  # Otherwise an initializer such as {0} clears only a union's first member, and a larger member starts undefined.
  target_compile_options(headroom_options INTERFACE -fzero-init-padding-bits=unions)
endif()
if(HEADROOM_ASSERTS OR HEADROOM_DEFECTS OR HEADROOM_FUZZ OR HEADROOM_SANITIZE)
  target_compile_definitions(headroom_options INTERFACE HEADROOM_ASSERTS)
  target_compile_options(headroom_options INTERFACE -UNDEBUG)
endif()
if(HEADROOM_DEFECTS)
  target_compile_definitions(headroom_options INTERFACE HEADROOM_DEFECTS)
endif()
if(HEADROOM_WERROR)
  target_compile_options(headroom_options INTERFACE -Werror)
endif()
if(HEADROOM_SANITIZE)
  set(flags -fsanitize=${HEADROOM_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  target_compile_options(headroom_options INTERFACE ${flags})
  target_link_options(headroom_options INTERFACE ${flags})
  if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
    # Instrumented code hides value ranges from this warning, which then reports what cannot happen.
    target_compile_options(headroom_options INTERFACE -Wno-format-truncation)
  endif()
endif()
if(HEADROOM_FUZZ)
  target_compile_options(headroom_options INTERFACE -fsanitize=fuzzer-no-link)
endif()

# A decision runs through many small functions of many files: a release is optimized across them. gcc's objects hold
# plain code as well, which is what tests are linked from, quickly, and what tests/lint/check_purity.sh reads.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_C_COMPILER_ID STREQUAL "GNU" AND NOT HEADROOM_SANITIZE)
  target_compile_options(headroom_options INTERFACE -flto=auto -ffat-lto-objects)
  # Not to copy two words, as of an identity, that were just written one by one as if they were one of 16 bytes: such a
  # load waits until both are in the cache. It cost a decision some 7 ns of 60.
  target_compile_options(headroom_options INTERFACE -fno-tree-slp-vectorize)
  # Merging the copies of a header's inline function makes it an alias, which HR_FLAT (base/inline.h) does not inline.
  target_compile_options(headroom_options INTERFACE -fno-ipa-icf)
  target_link_options(headroom_options INTERFACE $<IF:$<BOOL:$<TARGET_PROPERTY:HEADROOM_LTO>>,-flto=auto,-fno-lto>)
endif()

# For tests. cmocka's assertions do not tell a compiler that they do not return.
add_library(headroom_cmocka INTERFACE)
target_link_libraries(headroom_cmocka INTERFACE headroom_options cmocka)
target_compile_options(headroom_cmocka INTERFACE -Wno-null-dereference)
