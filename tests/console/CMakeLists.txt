# The console in a real browser; see README.md.
add_test(NAME console COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/console_test.py $<TARGET_FILE_DIR:tallyd>)
set_tests_properties(console PROPERTIES LABELS console TIMEOUT 600)
add_test(NAME console_sums COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sums_test.py $<TARGET_FILE_DIR:tallyd>)
set_tests_properties(console_sums PROPERTIES LABELS console TIMEOUT 600)
add_custom_target(tests_console)
add_dependencies(tests_console tally tallyd)
