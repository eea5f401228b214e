# The commands and links in the Markdown files.
foreach(check links security translation readme tutorial)
  add_test(NAME documents_${check} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/documents_test.py $<TARGET_FILE_DIR:tallyd> ${check})
  set_tests_properties(documents_${check} PROPERTIES LABELS documents TIMEOUT ${timeout_s})
endforeach()
foreach(guide sync data operations contracts api)
  string(TOUPPER ${guide} name)
  add_test(NAME documents_${guide} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/documents_test.py $<TARGET_FILE_DIR:tallyd> ${name}.md)
  set_tests_properties(documents_${guide} PROPERTIES LABELS documents TIMEOUT ${timeout_s})
  extended(documents_${guide})
endforeach()
add_test(NAME documents_advice COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/advice_test.py)
set_tests_properties(documents_advice PROPERTIES LABELS documents TIMEOUT ${timeout_s})
extended(documents_tutorial) # it has a client in Java
