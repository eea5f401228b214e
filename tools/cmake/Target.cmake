find_program(TALLYMESH_MOLD mold)

# Part of every precompiled header. g++ builds what is shipped, and does without it.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(TALLYMESH_COMMON_HEADERS ${CMAKE_CURRENT_LIST_DIR}/precompiled.hpp)
endif()

# What every target of ours is compiled with. Optimisation, hardening and -Werror come from the preset, or
# from the packager.
function(tallymesh_target name)
  target_include_directories(${name} PUBLIC ${CMAKE_SOURCE_DIR})
  target_compile_options(${name} PRIVATE -Wall -Wextra -Wpedantic -Wshadow
    -Wnon-virtual-dtor -Woverloaded-virtual -Wno-missing-field-initializers -fno-plt -pipe
    -fsigned-char) # as on x86, so that all processors compute the same
  set_property(GLOBAL APPEND PROPERTY tallymesh_targets ${name})
  # Tests spend their time in these libraries. For the rest, optimising takes longer than it saves.
  string(REGEX REPLACE ^tallymesh_ "" library ${name})
  if(library IN_LIST TALLYMESH_HOT_LIBRARIES)
    target_compile_options(${name} PRIVATE -O1)
  endif()
  if(TALLYMESH_MOLD)
    target_link_options(${name} PRIVATE -fuse-ld=mold)
  endif()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # g++ 12 warns falsely inside std::string::insert (GCC bug 105651), and of anonymous namespaces
    # in the included files of a unity build.
    target_compile_options(${name} PRIVATE -Wno-restrict -Wno-subobject-linkage)
    # The compiler collects its garbage less often.
    target_compile_options(${name} PRIVATE --param=ggc-min-heapsize=1048576)
  else()
    # ccache can then reuse a precompiled header after a checkout.
    target_compile_options(${name} PRIVATE "SHELL:-Xclang -fno-pch-timestamp")
  endif()
  if(TALLYMESH_SANITIZE)
    target_compile_options(${name} PUBLIC -fsanitize=${TALLYMESH_SANITIZE}
      -fno-sanitize-recover=all -fno-omit-frame-pointer)
    target_link_options(${name} PUBLIC -fsanitize=${TALLYMESH_SANITIZE})
    target_compile_definitions(${name} PRIVATE TALLYMESH_SANITIZED)
  endif()
  if(TALLYMESH_SANITIZE MATCHES thread)
    # Otherwise CAF would call our instrumented copies of its inline functions before the annotations.
    target_compile_options(${name} PRIVATE -fvisibility-inlines-hidden)
  endif()
  if(TALLYMESH_FUZZ)
    target_compile_options(${name} PRIVATE -fsanitize=fuzzer-no-link)
  endif()
endfunction()

# Uses the precompiled header of the target OWNER, unless the build has none.
function(tallymesh_reuse_headers name owner)
  if(NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    target_precompile_headers(${name} REUSE_FROM ${owner})
  endif()
endfunction()

# Gives TALLYMESH_COMMON_HEADERS to each target that has no precompiled header of its own. This saves about 4 s for each
# file. A precompiled header only fits targets with the same options, so there is one for each set of them.
function(tallymesh_share_precompiled_header)
  if(NOT TALLYMESH_COMMON_HEADERS OR CMAKE_DISABLE_PRECOMPILE_HEADERS)
    return()
  endif()
  set(empty ${CMAKE_BINARY_DIR}/empty.cpp)
  file(CONFIGURE OUTPUT ${empty} CONTENT "")
  get_property(targets GLOBAL PROPERTY tallymesh_targets)
  foreach(target IN LISTS targets)
    get_target_property(type ${target} TYPE)
    get_target_property(own ${target} PRECOMPILE_HEADERS)
    get_target_property(reused ${target} PRECOMPILE_HEADERS_REUSE_FROM)
    if(own OR reused OR type STREQUAL MODULE_LIBRARY)
      continue()
    endif()
    get_target_property(options ${target} COMPILE_OPTIONS)
    list(FILTER options INCLUDE REGEX "^-O|^-D|^-fno-sanitize=")
    string(MAKE_C_IDENTIFIER "precompiled${options}" shared)
    if(NOT TARGET ${shared})
      add_library(${shared} STATIC EXCLUDE_FROM_ALL ${empty})
      tallymesh_target(${shared})
      target_compile_options(${shared} PRIVATE ${options})
      target_link_libraries(${shared} PRIVATE Boost::json)
      target_precompile_headers(${shared} PRIVATE ${TALLYMESH_COMMON_HEADERS})
    endif()
    target_precompile_headers(${target} REUSE_FROM ${shared})
  endforeach()
endfunction()

# Splits the unity file of a large target: one part for the sources whose path matches each REGEX, and one for the others.
function(tallymesh_split_unity name)
  get_target_property(sources ${name} SOURCES)
  set_target_properties(${name} PROPERTIES UNITY_BUILD_MODE GROUP)
  set_source_files_properties(${sources} PROPERTIES UNITY_GROUP part_0)
  foreach(regex IN LISTS ARGN)
    list(FIND ARGV "${regex}" group)
    set(matching ${sources})
    list(FILTER matching INCLUDE REGEX "${regex}")
    set_source_files_properties(${matching} PROPERTIES UNITY_GROUP part_${group})
  endforeach()
endfunction()

# Compiles sources on their own, so that tests/upgrade can link programs with another version of them.
function(tallymesh_replaceable)
  set_source_files_properties(${ARGN} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endfunction()

# A program that asks for memory as a node does: with jemalloc, which costs a node a tenth less processor
# time than the C library's malloc (actors/runtime/README.md). Sanitizers bring their own.
function(tallymesh_allocator name)
  if(NOT TALLYMESH_SANITIZE)
    target_link_libraries(${name} PRIVATE PkgConfig::jemalloc)
  endif()
endfunction()

# Test cases are compiled without optimisation, which takes half the time; what they test has its own
# flags. The files of one executable are compiled together, so each has a namespace of its own.
function(tallymesh_test_code name)
  tallymesh_target(${name})
  target_compile_options(${name} PRIVATE -O0 -U_FORTIFY_SOURCE
    $<$<BOOL:${TALLYMESH_FUZZ}>:-fno-sanitize=fuzzer-no-link>)
  if(NOT name STREQUAL tallymesh_test_main)
    tallymesh_reuse_headers(${name} tallymesh_test_main)
  endif()
endfunction()

# A test executable of Boost.Test cases, registered with CTest under its own name and LABEL. SANITIZE adds the label
# sanitize: `tools/test asan` runs these again under the address and undefined-behaviour sanitizers, so it is for tests
# that stay quick there.
#   tallymesh_test(unit_codec LABEL unit SOURCES codec_test.cpp LINK tallymesh_messages)
function(tallymesh_test name)
  cmake_parse_arguments(arg "SANITIZE" "LABEL" "SOURCES;LINK" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  tallymesh_test_code(${name})
  target_link_libraries(${name} PRIVATE ${arg_LINK} tallymesh_test_main)
  # After a crash, the log names the last case that has begun.
  add_test(NAME ${name} COMMAND ${name} --log_level=test_suite --color_output=no)
  set(labels ${arg_LABEL})
  if(arg_SANITIZE)
    list(APPEND labels sanitize)
  endif()
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout_s})
endfunction()
