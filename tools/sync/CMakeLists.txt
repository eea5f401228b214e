add_subdirectory(machines)

add_library(tallymesh_sync_dialects STATIC
  dialects/cascades.cpp dialects/dialect.cpp dialects/field_types.cpp dialects/mysql.cpp dialects/postgresql.cpp dialects/sqlite.cpp)
tallymesh_target(tallymesh_sync_dialects)
target_link_libraries(tallymesh_sync_dialects PUBLIC tallymesh_contracts tallymesh_database tallymesh_sync_machines)

# Plans, and carries out the effects of the machines.
add_library(tallymesh_sync STATIC
  adoption/contract_text.cpp
  adoption/next_version.cpp
  adoption/table_drafts.cpp
  binding.cpp
  chain.cpp
  columns.cpp
  created_tables.cpp
  formats.cpp
  inbox/applier_driver.cpp
  inbox/comparison.cpp
  inbox/keyless.cpp
  inbox/mirror_writer.cpp
  inbox/repair.cpp
  inbox/replica.cpp
  inbox/row_writer.cpp
  inbox/undo.cpp
  local_database.cpp
  outbox/decisions.cpp
  outbox/entries.cpp
  outbox/maintenance.cpp
  outbox/sender_driver.cpp
  outbox/snapshot_load.cpp
  plan.cpp
  settings.cpp
)
tallymesh_target(tallymesh_sync)
tallymesh_replaceable(formats.cpp)
target_link_libraries(tallymesh_sync PUBLIC tallymesh_tables tallymesh_sync_dialects)

# The target of files.
add_library(tallymesh_sync_files STATIC
  files/data_file.cpp files/exporter.cpp files/leased_store.cpp files/schema.cpp files/table_writer.cpp)
tallymesh_target(tallymesh_sync_files)
target_link_libraries(tallymesh_sync_files PUBLIC tallymesh_sync tallymesh_objects PRIVATE ZLIB::ZLIB)

tallymesh_subprogram(sync SOURCES
  commands/adoption.cpp
  commands/commands.cpp
  commands/common.cpp
  commands/file_target.cpp
  commands/main.cpp
  commands/origin.cpp
  commands/process.cpp
  commands/screens.cpp
  commands/status.cpp
  LINK tallymesh_sync_files Threads::Threads)
tallymesh_allocator(tally_sync)
