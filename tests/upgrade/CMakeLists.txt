# Upgrades from this build to a later release, which a patch makes; see README.md.
if(TALLYMESH_SANITIZE OR NOT TALLYMESH_MOLD)
  return()
endif()
find_program(TALLYMESH_PATCH patch REQUIRED)

set(patch ${CMAKE_CURRENT_SOURCE_DIR}/next_release.patch)
set(next ${CMAKE_CURRENT_BINARY_DIR}/next)
set(sources messages/protocol/release.cpp contracts/execution/members.cpp storage/format.cpp
  actors/peer_link/link_reports.cpp tools/sync/planning/formats.cpp)
list(TRANSFORM sources PREPEND ${CMAKE_SOURCE_DIR}/ OUTPUT_VARIABLE originals)
list(TRANSFORM sources PREPEND ${CMAKE_CURRENT_BINARY_DIR}/ OUTPUT_VARIABLE patched)
add_custom_command(OUTPUT ${patched}
  COMMAND cp --parents ${sources} ${CMAKE_CURRENT_BINARY_DIR}
  COMMAND ${TALLYMESH_PATCH} --batch --silent --fuzz=0 --no-backup-if-mismatch -p1 -d ${CMAKE_CURRENT_BINARY_DIR} -i ${patch}
  WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} DEPENDS ${originals} ${patch} COMMENT "Applying next_release.patch" VERBATIM)

# mold takes each object that a program needs from the first library that has it.
add_library(tallymesh_next STATIC ${patched})
tallymesh_target(tallymesh_next)
set_target_properties(tallymesh_next PROPERTIES UNITY_BUILD OFF)
target_compile_options(tallymesh_next PRIVATE -O0 -U_FORTIFY_SOURCE)
target_compile_definitions(tallymesh_next PRIVATE TALLYMESH_RELEASE="${PROJECT_VERSION}+next"
  $<TARGET_PROPERTY:tallymesh_peer_link,COMPILE_DEFINITIONS>)
target_include_directories(tallymesh_next PRIVATE $<TARGET_PROPERTY:tallymesh_sync,INCLUDE_DIRECTORIES>)

foreach(program tally tally_admin tally_job tally_sync tallyd)
  string(REPLACE _ - file ${program})
  get_target_property(libraries ${program} LINK_LIBRARIES)
  add_executable(next_${program} $<TARGET_OBJECTS:${program}>)
  tallymesh_target(next_${program})
  set_target_properties(next_${program} PROPERTIES OUTPUT_NAME ${file} RUNTIME_OUTPUT_DIRECTORY ${next} LINKER_LANGUAGE CXX)
  target_link_libraries(next_${program} PRIVATE tallymesh_next ${libraries})
  add_dependencies(extended_tests next_${program})
endforeach()
set_target_properties(next_tally_job PROPERTIES TALLYMESH_OWN_CHANNEL ON)

# The release after that one has no link protocol in common with this build.
set(after_next ${CMAKE_CURRENT_BINARY_DIR}/after_next)
add_custom_command(OUTPUT after_next_release.cpp
  COMMAND sed "s/oldest_protocol = 1, .newest = 2/oldest_protocol = 2, .newest = 3/" messages/protocol/release.cpp > after_next_release.cpp
  DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/messages/protocol/release.cpp VERBATIM)
# It leaves out release.cpp of tallymesh_next. mold would take that object for its inline functions, and find this_release twice.
add_library(tallymesh_after_next STATIC EXCLUDE_FROM_ALL after_next_release.cpp
  $<FILTER:$<TARGET_OBJECTS:tallymesh_next>,EXCLUDE,/release[.]cpp>)
tallymesh_target(tallymesh_after_next)
set_target_properties(tallymesh_after_next PROPERTIES UNITY_BUILD OFF)
target_compile_definitions(tallymesh_after_next PRIVATE TALLYMESH_RELEASE="${PROJECT_VERSION}+after-next")
add_executable(after_next_tallyd $<TARGET_OBJECTS:tallyd>)
tallymesh_target(after_next_tallyd)
set_target_properties(after_next_tallyd PROPERTIES OUTPUT_NAME tallyd RUNTIME_OUTPUT_DIRECTORY ${after_next} LINKER_LANGUAGE CXX)
get_target_property(libraries tallyd LINK_LIBRARIES)
target_link_libraries(after_next_tallyd PRIVATE tallymesh_after_next ${libraries})

test_size(limit "" "" --max-wait-ms=3000) # a loaded machine only reports the time
add_test(NAME upgrade_rolling COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/rolling_test.py $<TARGET_FILE_DIR:tallyd> ${limit})
foreach(script new_vm sync_tables)
  add_test(NAME upgrade_${script} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${script} $<TARGET_FILE_DIR:tallyd> ${next})
endforeach()
add_test(NAME upgrade_advice COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/advice $<TARGET_FILE_DIR:tallyd> ${next} ${after_next})
set_tests_properties(upgrade_rolling upgrade_advice upgrade_new_vm upgrade_sync_tables PROPERTIES LABELS upgrade TIMEOUT ${timeout_s} ENVIRONMENT NEXT_RELEASE=${next})
extended(after_next_tallyd upgrade_advice upgrade_rolling upgrade_sync_tables)
