# Installs all documents under the same relative paths as in the repository, so that their links work.
foreach(folder configs/demo configs/examples configs/monitoring contracts/library actors/gateway/console/pictures)
  install(DIRECTORY ${CMAKE_SOURCE_DIR}/${folder}/ DESTINATION share/doc/tallymesh/${folder})
endforeach()
install(FILES ${CMAKE_SOURCE_DIR}/tools/lab/bench/results.svg
  DESTINATION share/doc/tallymesh/tools/lab/bench)
install(CODE "set(source_directory [[${CMAKE_SOURCE_DIR}]])
  set(work_directory [[${CMAKE_CURRENT_BINARY_DIR}/documents]])
  include([[${CMAKE_CURRENT_LIST_DIR}/install_markdown.cmake]])")
# The sources of the client libraries, which the tutorial uses.
install(FILES ${CMAKE_SOURCE_DIR}/tools/client/java/pom.xml DESTINATION share/doc/tallymesh/tools/client/java)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/tools/client/java/src DESTINATION share/doc/tallymesh/tools/client/java)
install(FILES ${CMAKE_SOURCE_DIR}/tools/client/python/pyproject.toml DESTINATION share/doc/tallymesh/tools/client/python)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/tools/client/python/tallymesh DESTINATION share/doc/tallymesh/tools/client/python
  PATTERN __pycache__ EXCLUDE)
