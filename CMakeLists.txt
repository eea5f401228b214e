cmake_minimum_required(VERSION 3.25...4.4)
project(tallymesh VERSION 0.9.0 LANGUAGES C CXX)

set(TALLYMESH_SANITIZE "" CACHE STRING "Sanitizers to compile with, as -fsanitize takes them")
set(TALLYMESH_HOT_LIBRARIES "" CACHE STRING "Libraries that get -O1 in a build without optimisation")
option(TALLYMESH_FUZZ "Build the libFuzzer targets (needs clang)" OFF)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # there are none, and the scan would end the unity build
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/tools/cmake)

find_program(TALLYMESH_CCACHE ccache)
if(TALLYMESH_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  # Without these settings, ccache preprocesses each new file twice, and skips those with a precompiled header.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros ${TALLYMESH_CCACHE})
endif()

include(Dependencies)
include(Target)

enable_testing()
add_subdirectory(messages)
add_subdirectory(contracts)
add_subdirectory(configs)
add_subdirectory(storage)
add_subdirectory(actors)
add_subdirectory(tools)
add_subdirectory(tests)
tallymesh_share_precompiled_header()
