# The console in a real browser; see README.md.
foreach(name console console_audit console_compare console_jobs console_login console_sums)
  string(REPLACE console_ "" script ${name})
  add_test(NAME ${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${script}_test.py $<TARGET_FILE_DIR:tallyd>)
  set_tests_properties(${name} PROPERTIES LABELS console TIMEOUT 900)
endforeach()
add_custom_target(tests_console)
add_dependencies(tests_console tally tallyd client_modules)
