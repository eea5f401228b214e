# The commands and links in the Markdown files.
foreach(check links security translation readme tutorial)
  add_test(NAME documents_${check} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/documents_test.py $<TARGET_FILE_DIR:tallyd> ${check})
  set_tests_properties(documents_${check} PROPERTIES LABELS documents TIMEOUT ${timeout_s})
endforeach()
extended(documents_tutorial) # it has a client in Java
