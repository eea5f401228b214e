# The voting rules as a model that spin explores. Needs spin and a C compiler at test time.
function(tallymesh_model name)
  add_test(NAME ${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check.sh ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS model TIMEOUT ${timeout_s})
  extended(${name})
endfunction()

tallymesh_model(model_voting)
# With one of these left out an assertion must fail; check.sh fails if none does.
foreach(rule S7_3 S7_4 S7_5 S8 S9)
  tallymesh_model(model_voting_without_${rule} NO_${rule})
endforeach()
