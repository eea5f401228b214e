# The console in a real browser; see README.md.
function(console_test name script)
  add_test(NAME ${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${script}_test.py $<TARGET_FILE_DIR:tallyd> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS console TIMEOUT ${timeout_s} COST 100) # long tests start first
endfunction()

console_test(console console)
set_tests_properties(console PROPERTIES COST 200)
foreach(script audit business clerk compare contracts forget jobs parties sums)
  console_test(console_${script} ${script})
endforeach()
test_size(level1_systems 1 1 10)
test_size(provinces 2 2 31)
console_test(console_copies copies --level1 ${level1_systems} --provinces ${provinces})
if(DEFINED ENV{TALLYMESH_FULL_TESTS})
  run_alone(console_copies) # 42 nodes
endif()
console_test(console_decisions decisions Conflicts PausedDeletes Proposals)
console_test(console_rare_conflicts decisions RareConflicts)
extended(console_rare_conflicts)
console_test(console_login login Passwords)
console_test(console_login_provider login Provider)
extended(console_login_provider)
