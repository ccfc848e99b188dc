set(newer_tools "Install it, or run tools/toolchain as root, which installs it from conda-forge. Then delete the build directory.")
if(CMAKE_VERSION VERSION_LESS 4.4)
  message(FATAL_ERROR "Shoal needs CMake 4.4 or later, and this is ${CMAKE_VERSION}. ${newer_tools}")
endif()
cmake_minimum_required(VERSION 4.4)
project(shoal VERSION 0.6.0 LANGUAGES CXX)  # the number of the release; tools/version adds the commit
# In another project (FetchContent, add_subdirectory) it is the library shoal::shoal and nothing else: only what that needs is
# looked for and built, and flags are the other project's.

# tests/platforms/arm64.sh has only Debian's older cross-compiler.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
  message(FATAL_ERROR "Shoal needs GCC 16 or later, and ${CMAKE_CXX_COMPILER} is ${CMAKE_CXX_COMPILER_VERSION}. ${newer_tools}")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(SHOAL_SANITIZER "" CACHE STRING "address, thread or empty")
option(SHOAL_UNITY "Compile sources several at a time: half the time for a whole build" OFF)
option(SHOAL_WERROR "Warnings are errors: for developers, as each compiler has new ones" OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
  set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
  if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo)
  endif()
  # Line tables are enough for stack traces and profiles, and halve the size of the objects.
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")

  if(NOT DEFINED CACHE{CCACHE})  # finding it later would compile everything again
    find_program(CCACHE ccache)
  endif()
  if(CCACHE)
    set(CMAKE_CXX_COMPILER_LAUNCHER ${PROJECT_SOURCE_DIR}/tools/cached-compile ${PROJECT_SOURCE_DIR} ${CCACHE})
    add_compile_options(-fpch-preprocess)
  endif()
  # A compiler takes up to 1.5 GB.
  cmake_host_system_information(RESULT memory QUERY TOTAL_PHYSICAL_MEMORY)
  math(EXPR compilers "1 + ${memory} / 2000")
  set_property(GLOBAL PROPERTY JOB_POOLS compile=${compilers})
  set(CMAKE_JOB_POOL_COMPILE compile)
  find_program(MOLD mold)
  if(MOLD AND NOT CMAKE_CROSSCOMPILING)
    add_link_options(-fuse-ld=mold)
  endif()

  # Else g++ inlines no ordinary function of the libraries that libshoal is made of, since they are built with -fPIC.
  add_compile_options(-fno-semantic-interposition)

  add_compile_options(-Wall -Wextra -Wno-missing-field-initializers $<$<BOOL:${SHOAL_WERROR}>:-Werror>)
  if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
    # Switched off below are warnings of g++'s own; libstdc++ 12's stable_sort calls what it deprecates.
    add_compile_options(-Wno-unknown-warning-option -Wno-deprecated-declarations)
  else()
    add_compile_options(-Wno-maybe-uninitialized)  # it suspects results that wait in a coroutine's frame
  endif()
  if(SHOAL_SANITIZER STREQUAL "address")
    # Without what ASan finds itself, and what g++ spends most of its time on in coroutines.
    add_compile_options(-fsanitize=address,undefined -fno-sanitize=null,object-size,vptr -fno-sanitize-recover=undefined -fno-omit-frame-pointer)
    add_link_options(-fsanitize=address,undefined)
  elseif(SHOAL_SANITIZER STREQUAL "thread")
    add_compile_options(-fsanitize=thread -Wno-tsan)
    add_link_options(-fsanitize=thread)
  endif()
else()
  set(SHOAL_UNITY ON)
endif()
if(SHOAL_UNITY)
  add_compile_options(-Wno-subobject-linkage)  # g++ takes an included source for a header
endif()
if(SHOAL_SANITIZER)
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O1 -g1")  # builds in half the time
endif()
include_directories(${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR})

# shoal_precompile(TARGET HEADER...): what nearly all its sources include is compiled once, which takes more than half off a
# build. g++ then warns of what the standard library itself does with short strings.
function(shoal_precompile target)
  target_precompile_headers(${target} PRIVATE ${ARGN})
  shoal_quiet_precompiled(${target})
endfunction()
function(shoal_quiet_precompiled target)
  target_compile_options(${target} PRIVATE -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endfunction()

# For sources that are less optimized than their precompiled header: -O2 implies these, and g++ refuses the header without them.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64 AND NOT SHOAL_SANITIZER
   AND CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo)
  set(SHOAL_LIKE_PRECOMPILED -munroll-only-small-loops -mvzeroupper -mstv)
endif()

find_package(Threads REQUIRED)
# Since version 22 only its own configuration knows what it needs of Abseil; Debian's has none.
find_package(Protobuf CONFIG QUIET)
if(NOT Protobuf_FOUND)
  find_package(Protobuf REQUIRED)
endif()
if(Protobuf_VERSION VERSION_LESS 4)  # later sources of protoc have too many names in common
  set(SHOAL_JOINED_PROTO shoal_proto)
endif()
find_package(OpenSSL 3 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal)
find_package(fmt REQUIRED)
find_package(spdlog REQUIRED)

include(tools/unity.cmake)

if(NOT PROJECT_IS_TOP_LEVEL)
  add_subdirectory(common)
  add_subdirectory(client)
  shoal_unity(WHOLE ${SHOAL_JOINED_PROTO} shoal_common shoal_client shoal_api)
  return()
endif()

pkg_check_modules(FUSE3 REQUIRED IMPORTED_TARGET fuse3)
if(FUSE3_VERSION VERSION_LESS 3.14)  # for fuse_session_custom_io
  unset(FUSE3_FOUND CACHE)  # so that the next run looks again
  message(FATAL_ERROR "Shoal needs libfuse 3.14 or later, and this system has ${FUSE3_VERSION}. Build on Debian 12, "
    "Ubuntu 24.04 or later; the portable archive then runs here. See docs/reference/platforms.md.")
endif()
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
find_package(leveldb REQUIRED)
find_package(CLI11 REQUIRED)
find_package(nlohmann_json REQUIRED)

include(CTest)
add_subdirectory(common)
add_subdirectory(metaserver)
add_subdirectory(chunkserver)
add_subdirectory(client)
add_subdirectory(fuse)
add_subdirectory(tools)
# No byte of a file passes through these on a server or in a mount, and with -O1 they are built sooner.
set(less_optimized $<$<CONFIG:RelWithDebInfo>:-O1>)
foreach(target shoal shoal_files shoal_daemon shoal_report shoal_web shoal_standby_etcd shoal-etcd)
  target_compile_options(${target} PRIVATE ${less_optimized})
endforeach()
file(GLOB background metaserver/backup/*.cc metaserver/balance/*.cc metaserver/check/*.cc metaserver/control/*.cc
  metaserver/policy/*.cc metaserver/survey/*.cc metaserver/transfers/*.cc)
list(FILTER background EXCLUDE REGEX "/(transfers/repair[a-z_]*|balance/mover)\\.cc$")  # these run for each small replica
set_source_files_properties(${background} TARGET_DIRECTORY shoal_metaserver PROPERTIES
  COMPILE_OPTIONS "${less_optimized};${SHOAL_LIKE_PRECOMPILED}")
# These catch nothing, and are built sooner without the code for unwinding. They may not include nlohmann/json.hpp, CLI11 or Asio:
# the linker could give other sources a copy of an inline function that aborts instead of throwing.
foreach(target shoal_proto shoal_metaserver shoal_planner shoal_scheduler shoal_chunkserver shoal_fuse)
  target_compile_options(${target} PRIVATE -fno-exceptions)
endforeach()
set_source_files_properties(metaserver/standby/etcd_relay.cc
  TARGET_DIRECTORY shoal_metaserver PROPERTIES COMPILE_OPTIONS -fexceptions SKIP_PRECOMPILE_HEADERS ON)
shoal_unity(WHOLE ${SHOAL_JOINED_PROTO} shoal_common shoal_daemon shoal_planner shoal_scheduler shoal_metaserver shoal_chunkserver
  shoal_client shoal_api shoal_fuse shoal_report shoal_files shoal)
if(BUILD_TESTING)
  add_subdirectory(tests)
endif()
