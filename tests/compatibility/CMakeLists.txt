# This build reads the files of all releases; see README.md.
add_test(NAME compatibility COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/compatibility_test.py $<TARGET_FILE_DIR:tallyd>)
set_tests_properties(compatibility PROPERTIES LABELS upgrade TIMEOUT ${timeout_s})
