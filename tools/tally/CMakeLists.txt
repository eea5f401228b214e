# What the commands are made of, apart from them so that tests can drive it.
add_library(tallymesh_tally STATIC
  certificates/consistency.cpp
  certificates/erasure.cpp
  certificates/parts.cpp
  certificates/receipt_verifier.cpp
  certificates/receipts.cpp
  certificates/signature_wait.cpp
  certificates/trust.cpp
  comparison.cpp
  deliveries/inbox_file.cpp
  deliveries/subscriber.cpp
)
tallymesh_target(tallymesh_tally)
target_link_libraries(tallymesh_tally
  PUBLIC tallymesh_tables PRIVATE PkgConfig::sodium Threads::Threads)

# One file for each group of commands.
add_executable(tally
  commands/admin/account.cpp
  commands/admin/console.cpp
  commands/admin/copy.cpp
  commands/admin/encryption.cpp
  commands/admin/status.cpp
  commands/audit/audit.cpp
  commands/audit/certificate.cpp
  commands/audit/compare.cpp
  commands/audit/discrepancies.cpp
  commands/audit/erasure_certificate.cpp
  commands/audit/proof.cpp
  commands/audit/reconcile.cpp
  commands/contract/contract.cpp
  commands/contract/files.cpp
  commands/contract/proposals.cpp
  commands/contract/queries.cpp
  commands/data/call.cpp
  commands/data/changes.cpp
  commands/data/deliveries.cpp
  commands/data/erase.cpp
  commands/data/explain.cpp
  commands/data/export.cpp
  commands/data/map.cpp
  commands/data/query.cpp
  commands/data/sql.cpp
  commands/data/store.cpp
  commands/data/take.cpp
  commands/data/xml.cpp
  commands/settle/queries.cpp
  commands/settle/settle.cpp
  main.cpp
)
tallymesh_target(tally)
tallymesh_split_unity(tally "commands/(data|settle)")
target_link_libraries(tally PRIVATE tallymesh_tally tallymesh_audit_files tallymesh_editor tallymesh_source_options tallymesh_sql tallymesh_xml)
add_dependencies(tally tally_admin tally_job tally_sync)
