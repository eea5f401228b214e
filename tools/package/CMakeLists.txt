# The Debian package: `cmake --build build/release --target deb` writes build/release/tallymesh_*.deb.
add_custom_target(deb COMMAND ${CMAKE_CPACK_COMMAND} -G DEB WORKING_DIRECTORY ${CMAKE_BINARY_DIR} VERBATIM)
add_dependencies(deb tally tallyd tally_lab)

# What tools/release packs.
add_executable(launcher EXCLUDE_FROM_ALL release/launcher.cpp)
tallymesh_target(launcher)
target_link_options(launcher PRIVATE -static-pie -s -Wl,--gc-sections)
set_target_properties(launcher PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
add_custom_target(release_programs)
add_dependencies(release_programs tally tallyd tally_lab launcher)

set(native_programs ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
if(CMAKE_CROSSCOMPILING)
  set(native_programs ${CMAKE_SOURCE_DIR}/build/release/bin)
endif()
install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/write_documentation
  ${native_programs} ${CMAKE_CURRENT_BINARY_DIR})")
# The programs look for each other and for their libraries in their own directory.
set(installed tally tallyd tally_admin tally_job tally_lab tally_sync tallymesh_faults_preload tallymesh_sync_counter)
install(TARGETS ${installed} DESTINATION lib/tallymesh)
# A g++ that is not the system's own has a newer runtime than the hosts of the package, so the programs bring it along.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND NOT CMAKE_CROSSCOMPILING)
  foreach(library libstdc++.so.6 libgcc_s.so.1)
    execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=${library}
      OUTPUT_VARIABLE found OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
    file(REAL_PATH ${found} found)
    if(NOT found MATCHES "^(/usr)?/lib(64)?/")
      set(copy ${CMAKE_CURRENT_BINARY_DIR}/${library})
      execute_process(COMMAND ${CMAKE_STRIP} --strip-unneeded -o ${copy} ${found} COMMAND_ERROR_IS_FATAL ANY)
      install(FILES ${copy} DESTINATION lib/tallymesh)
      # The build gets the same path. Otherwise CMake pads it with empty entries, which make the loader search the working directory.
      set_target_properties(${installed} PROPERTIES INSTALL_RPATH $ORIGIN BUILD_WITH_INSTALL_RPATH ON)
    endif()
  endforeach()
endif()
foreach(program tally tallyd)
  file(CREATE_LINK ../lib/tallymesh/${program} ${CMAKE_CURRENT_BINARY_DIR}/${program} SYMBOLIC)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${program} DESTINATION bin)
endforeach()
install(DIRECTORY ${CMAKE_SOURCE_DIR}/tests/faults DESTINATION share/tallymesh FILES_MATCHING PATTERN *.fault)
# For business_a.fault; in the repository, it is a link.
install(FILES ${CMAKE_SOURCE_DIR}/contracts/library/orders.lua DESTINATION share/tallymesh/faults)
install(FILES tallyd@.service tally-sync@.service tally-reconcile@.service tally-reconcile@.timer
  DESTINATION lib/systemd/system)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tally.1.gz DESTINATION share/man/man1)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tallyd.8.gz DESTINATION share/man/man8)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tally.bash DESTINATION share/bash-completion/completions RENAME tally)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tally.zsh DESTINATION share/zsh/vendor-completions RENAME _tally)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/contracts/library/ DESTINATION share/tallymesh/contracts)
include(documents.cmake)
install(FILES copyright ${CMAKE_CURRENT_BINARY_DIR}/changelog.gz DESTINATION share/doc/tallymesh)
# Libraries that are compiled into tallyd.
install(FILES ${CMAKE_SOURCE_DIR}/actors/gateway/console/web/vendor/LICENSE.preact
  ${CMAKE_SOURCE_DIR}/actors/gateway/console/web/vendor/LICENSE.uplot
  ${CMAKE_SOURCE_DIR}/actors/gateway/console/web/vendor/LICENSE.htm DESTINATION share/doc/tallymesh)

set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
  OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_CONTACT "Tallymesh maintainers <maintainers@tallymesh.example>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Replicated database for organisations that do not fully trust each other")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "Each organisation runs a node with a complete copy of the data. The nodes agree
on one order of all changes by Byzantine fault tolerant consensus.

This package has the node, the command-line client, and the fault scripts.")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "passwd, tzdata")
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/postinst ${CMAKE_CURRENT_SOURCE_DIR}/prerm
  ${CMAKE_CURRENT_SOURCE_DIR}/postrm)
include(CPack)

add_test(NAME package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_test ${CMAKE_BINARY_DIR})
set_tests_properties(package PROPERTIES LABELS "end_to_end;extended" TIMEOUT 900 SKIP_RETURN_CODE 77)
