add_subdirectory(machines)

file(GLOB_RECURSE sql_files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/sql CONFIGURE_DEPENDS sql/*.sql)
list(TRANSFORM sql_files PREPEND sql/ OUTPUT_VARIABLE sql_paths)
add_custom_command(OUTPUT sql_files.cpp
  COMMAND ${CMAKE_COMMAND} -D FOLDER=${CMAKE_CURRENT_SOURCE_DIR}/sql -D "FILES=${sql_files}"
    -P ${CMAKE_CURRENT_SOURCE_DIR}/dialects/embed_sql.cmake
  DEPENDS dialects/embed_sql.cmake ${sql_paths} VERBATIM)
add_library(tallymesh_sync_sql STATIC ${CMAKE_CURRENT_BINARY_DIR}/sql_files.cpp)
tallymesh_target(tallymesh_sync_sql)

add_library(tallymesh_sync_dialects STATIC
  dialects/cascades.cpp
  dialects/dialect.cpp
  dialects/field_types.cpp
  dialects/mysql.cpp
  dialects/postgresql.cpp
  dialects/results.cpp
  dialects/sql_library.cpp
  dialects/sqlite.cpp
)
tallymesh_target(tallymesh_sync_dialects)
target_link_libraries(tallymesh_sync_dialects
  PUBLIC tallymesh_contracts tallymesh_database tallymesh_sync_machines PRIVATE tallymesh_sync_sql)

# The state of tables, and the planner.
add_library(tallymesh_sync_planning STATIC
  model/binding.cpp
  model/columns.cpp
  model/placeholder.cpp
  model/settings.cpp
  model/state.cpp
  model/table_diff.cpp
  model/table_state.cpp
  planning/column_fit.cpp
  planning/column_plans.cpp
  planning/created_tables.cpp
  planning/formats.cpp
  planning/plan.cpp
  planning/plan_builder.cpp
  planning/planner.cpp
  planning/publications.cpp
  planning/table_plans.cpp
)
tallymesh_target(tallymesh_sync_planning)
tallymesh_replaceable(planning/formats.cpp)
target_link_libraries(tallymesh_sync_planning PUBLIC tallymesh_tables tallymesh_sync_dialects)

# Debezium's format, and Kafka.
add_library(tallymesh_sync_debezium STATIC debezium/columns.cpp debezium/decoder.cpp debezium/encoder.cpp
  debezium/large_values.cpp debezium/merger.cpp debezium/progress.cpp debezium/recent_effects.cpp debezium/repeats.cpp)
tallymesh_target(tallymesh_sync_debezium)
target_link_libraries(tallymesh_sync_debezium PUBLIC tallymesh_sync_planning spdlog::spdlog)
add_library(tallymesh_sync_kafka STATIC kafka/client.cpp kafka/topic_catalog.cpp kafka/topic_samples.cpp)
tallymesh_target(tallymesh_sync_kafka)
target_link_libraries(tallymesh_sync_kafka PUBLIC tallymesh_sync_debezium PRIVATE PkgConfig::rdkafka)

# Carries out plans and decisions, and has the target of tables.
add_library(tallymesh_sync STATIC
  adoption/contract_text.cpp
  adoption/generators.cpp
  adoption/next_version.cpp
  adoption/table_drafts.cpp
  chain.cpp
  chain_reports.cpp
  copy_registration.cpp
  erasure/erased_rows.cpp
  feed.cpp
  local_database.cpp
  operation_text.cpp
  outbox/corrections.cpp
  outbox/decisions.cpp
  outbox/declared_keys.cpp
  outbox/dependents.cpp
  outbox/entries.cpp
  outbox/erasing.cpp
  outbox/maintenance.cpp
  outbox/split_transactions.cpp
  statement_watch.cpp
  survey.cpp
  targets/tables/acknowledger.cpp
  targets/tables/applier_driver.cpp
  targets/tables/chain_changes.cpp
  targets/tables/comparison.cpp
  targets/tables/keyless.cpp
  targets/tables/loads.cpp
  targets/tables/mirror_writer.cpp
  targets/tables/releases.cpp
  targets/tables/replica.cpp
  targets/tables/row_sets.cpp
  targets/tables/row_writer.cpp
  targets/tables/undo.cpp
)
tallymesh_target(tallymesh_sync)
target_link_libraries(tallymesh_sync PUBLIC tallymesh_sync_kafka Threads::Threads)

# The sources, what sends their transactions, and what verifies their tables.
add_library(tallymesh_sync_sources STATIC
  sources/changes.cpp
  sources/held_store.cpp
  sources/log/backlog.cpp
  sources/log/change_reader.cpp
  sources/log/log_source.cpp
  sources/log/slot.cpp
  sources/log/snapshot.cpp
  sources/outbox/outbox_source.cpp
  sources/outbox/sender_driver.cpp
  sources/outbox/truncate_watch.cpp
  sources/repairs.cpp
  sources/sources.cpp
  sources/spool.cpp
  sources/stream.cpp
  sources/stream_position.cpp
  sources/stream_sender.cpp
  sources/topics/deferred_keys.cpp
  sources/topics/event_changes.cpp
  sources/topics/positions.cpp
  sources/topics/topic_source.cpp
  verification/column_identity.cpp
  verification/eraser.cpp
  verification/repair.cpp
  verification/verification.cpp
)
tallymesh_target(tallymesh_sync_sources)
target_link_libraries(tallymesh_sync_sources PUBLIC tallymesh_sync)

# The target of files.
add_library(tallymesh_sync_files STATIC
  targets/files/data_file.cpp
  targets/files/exporter.cpp
  targets/files/leased_store.cpp
  targets/files/table_writer.cpp
  targets/schema.cpp
)
tallymesh_target(tallymesh_sync_files)
target_link_libraries(tallymesh_sync_files PUBLIC tallymesh_sync tallymesh_objects PRIVATE ZLIB::ZLIB)

tallymesh_subprogram(sync SOURCES
  commands/adoption.cpp
  commands/commands.cpp
  commands/common.cpp
  commands/file_target.cpp
  commands/main.cpp
  commands/own_account.cpp
  commands/process/console_entries.cpp
  commands/process/origin.cpp
  commands/process/process.cpp
  commands/process/process_lock.cpp
  commands/process/supervision.cpp
  commands/status/held_decisions.cpp
  commands/status/screens.cpp
  commands/status/status.cpp
  commands/status/table_conditions.cpp
  commands/switch_over.cpp
  commands/topic_target.cpp
  commands/trial.cpp
  targets/topics/publisher.cpp
  LINK tallymesh_sync_files tallymesh_sync_sources Threads::Threads)
tallymesh_allocator(tally_sync)
