add_library(tallymesh_storage STATIC
  record.cpp
  compact_row.cpp
  compressed.cpp
  environment.cpp
  rewrite.cpp
  journal.cpp
  journaled.cpp
  vote_log.cpp
  batch_store.cpp
  ledger_append.cpp
  ledger_erase.cpp
  ledger_log.cpp
  ledger_read.cpp
  snapshot.cpp
  store_dump.cpp
  write_log.cpp
)
tallymesh_target(tallymesh_storage)
target_link_libraries(tallymesh_storage
  PUBLIC tallymesh_messages
  PRIVATE lmdb::lmdb PkgConfig::xxhash PkgConfig::lz4 cereal::cereal Threads::Threads)
