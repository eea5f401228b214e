# The built-in contracts are compiled in byte for byte.
foreach(path mesh/lifecycle settlement/settlement distribution erasure reconciliation encryption audit)
  cmake_path(GET path FILENAME name)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS builtin/${path}.lua)
  file(READ builtin/${path}.lua ${name}_lua)
endforeach()
configure_file(builtin/sources.cpp.in builtin/sources.cpp @ONLY)

# Folders from the lowest layer to the highest; README.md says what each holds.
add_library(tallymesh_contracts STATIC
  model/contract.cpp
  model/contract_set.cpp
  model/mesh_facts.cpp model/scopes.cpp
  model/table_change.cpp
  rows/canonical.cpp
  rows/dates.cpp
  rows/given.cpp
  rows/index_change.cpp
  rows/memory_source.cpp
  rows/overlay.cpp
  rows/row.cpp
  rows/row_view.cpp
  encryption/arguments.cpp
  encryption/cipher.cpp
  comparison/comparison.cpp
  comparison/set_sketch.cpp
  lua/arena.cpp
  lua/host.cpp
  lua/library.cpp
  lua/library_decimals.cpp
  lua/library_strings.cpp
  lua/library_tables.cpp
  lua/loading/code_check.cpp
  lua/loading/code_digest.cpp
  lua/loading/constructors.cpp
  lua/loading/explain_access.cpp
  lua/loading/parser.cpp
  lua/loading/source_map.cpp
  lua/pattern.cpp
  lua/program.cpp
  lua/program_context.cpp
  lua/program_tests.cpp
  lua/program_values.cpp
  lua/sandbox.cpp
  lua/vm_version.cpp
  execution/activation.cpp
  execution/builtin_rows.cpp
  execution/change_steps.cpp
  execution/conversion.cpp
  execution/engine.cpp
  execution/erased_rows.cpp
  execution/floors.cpp
  execution/members.cpp
  execution/row_keys.cpp
  execution/rules_in_force.cpp
  execution/test_runner.cpp
  execution/transaction.cpp
  execution/transaction_changes.cpp
  execution/transaction_host.cpp
  builtin/audit.cpp
  builtin/builtins.cpp
  builtin/copies.cpp
  builtin/copy_reports.cpp
  builtin/distribution.cpp
  builtin/encryption.cpp
  builtin/erasure.cpp
  builtin/erasure_places.cpp
  builtin/mesh/accounts.cpp
  builtin/mesh/checkpoints.cpp
  builtin/mesh/lifecycle.cpp
  builtin/mesh/membership.cpp
  builtin/mesh/invalid_rows.cpp
  builtin/mesh/parties.cpp
  builtin/mesh/retention.cpp
  builtin/open_transactions.cpp
  builtin/reconciliation.cpp
  builtin/settlement/netting.cpp
  builtin/settlement/settlement.cpp
  builtin/settlement/settlement_book.cpp
  builtin/settlement/settlement_periods.cpp
  builtin/settlement/zero_sum.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/builtin/sources.cpp
)
tallymesh_target(tallymesh_contracts)
tallymesh_split_unity(tallymesh_contracts "^lua/" "^builtin/")
tallymesh_replaceable(execution/members.cpp)
target_link_libraries(tallymesh_contracts PUBLIC tallymesh_messages PRIVATE lua::cxx PkgConfig::sodium)

# What clients may read, and their operations and rows in JSON.
add_library(tallymesh_json STATIC access/key_ranges.cpp access/principal.cpp access/read_rights.cpp json/json_in.cpp)
tallymesh_target(tallymesh_json)
target_link_libraries(tallymesh_json PUBLIC tallymesh_contracts tallymesh_text PRIVATE Boost::json)
