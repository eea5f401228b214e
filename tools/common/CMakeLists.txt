# What all parts of `tally` share.
add_library(tallymesh_common STATIC
  contract/contract_files.cpp
  contract/differences.cpp
  contract/encrypted_fields.cpp
  contract/proposals.cpp
  contract/steps.cpp
  decryption.cpp
  membership/directory.cpp
  membership/invitation.cpp
  membership/overview.cpp
  mesh.cpp
  operations.cpp
  processes.cpp
  program.cpp
  table_view.cpp
)
tallymesh_target(tallymesh_common)
target_link_libraries(tallymesh_common
  PUBLIC tallymesh_client tallymesh_command_line tallymesh_json tallymesh_text Boost::json
  PRIVATE fmt::fmt Threads::Threads)
