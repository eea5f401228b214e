# Installs all documents under the same relative paths as in the repository, so that their links work.
foreach(folder configs/examples configs/monitoring contracts/library actors/gateway/console/pictures)
  install(DIRECTORY ${CMAKE_SOURCE_DIR}/${folder}/ DESTINATION share/doc/tallymesh/${folder})
endforeach()
install(FILES ${CMAKE_SOURCE_DIR}/tools/lab/bench/scaling.svg ${CMAKE_SOURCE_DIR}/tools/lab/bench/years.svg
  DESTINATION share/doc/tallymesh/tools/lab/bench)
install(CODE "set(source_directory [[${CMAKE_SOURCE_DIR}]])
  set(work_directory [[${CMAKE_CURRENT_BINARY_DIR}/documents]])
  include([[${CMAKE_CURRENT_LIST_DIR}/install_markdown.cmake]])")
