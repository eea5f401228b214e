add_library(tallymesh_storage STATIC
  format.cpp
  record.cpp
  ledger/compact_row.cpp
  ledger/compressed.cpp
  lmdb/conversion.cpp
  lmdb/environment.cpp
  lmdb/key_filter.cpp
  lmdb/rewrite.cpp
  lmdb/journal.cpp
  lmdb/journaled.cpp
  archive/archive.cpp
  archive/archiver.cpp
  archive/restoring.cpp
  archive/segment.cpp
  archive/segment_draft.cpp
  vote_log.cpp
  batch_store.cpp
  checkpoints/checkpoint_loader.cpp
  checkpoints/checkpoint_store.cpp
  ledger/ledger_append.cpp
  ledger/ledger_authors.cpp
  ledger/ledger_erase.cpp
  ledger/ledger_log.cpp
  ledger/ledger_read.cpp
  ledger/retired_keys.cpp
  runs/keyspace.cpp
  runs/run.cpp
  snapshot.cpp
  lmdb/store_dump.cpp
  lmdb/write_log.cpp
)
tallymesh_target(tallymesh_storage)
tallymesh_replaceable(format.cpp)
target_link_libraries(tallymesh_storage
  PUBLIC tallymesh_messages
  PRIVATE tallymesh_objects lmdb::lmdb PkgConfig::sodium PkgConfig::xxhash PkgConfig::lz4 cereal::cereal Threads::Threads)
