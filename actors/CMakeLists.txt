# The pure machines: neither CAF nor LMDB, so that the simulator links what the node runs.
add_library(tallymesh_machines STATIC
  machines/background/machine.cpp
  machines/consensus/describe.cpp
  machines/consensus/leaders.cpp
  machines/consensus/machine.cpp
  machines/consensus/observers.cpp
  machines/consensus/pace.cpp
  machines/consensus/reads.cpp
  machines/contract_executor/execution_fetch.cpp
  machines/contract_executor/fetch_window.cpp
  machines/contract_executor/machine.cpp
  machines/contract_executor/named_row.cpp
  machines/health/copy_reporter.cpp
  machines/history/download.cpp
  machines/history/holdings.cpp
  machines/history/verifiers.cpp
  machines/mempool/courier.cpp
  machines/mempool/describe.cpp
  machines/mempool/fetcher.cpp
  machines/mempool/lane.cpp
  machines/mempool/machine.cpp
  machines/mempool/quota_tracker.cpp
  machines/mempool/submissions.cpp
  machines/recovery/plan.cpp
  machines/quotas/budget.cpp
  machines/quotas/scheduler.cpp
  machines/maintenance/machine.cpp
)
tallymesh_target(tallymesh_machines)
# Numbers of peers are used as indexes, so bounds are checked in releases, too.
target_compile_options(tallymesh_machines PRIVATE -D_GLIBCXX_ASSERTIONS)
target_link_libraries(tallymesh_machines PUBLIC tallymesh_messages tallymesh_contracts)
# The diagnosis of `why`, for the node and the shell.
add_library(tallymesh_health STATIC machines/health/diagnosis.cpp machines/health/finding.cpp)
tallymesh_target(tallymesh_health)
target_link_libraries(tallymesh_health PUBLIC tallymesh_text)
# The executor's tables over the ledger, without CAF.
add_library(tallymesh_ledger_tables STATIC runtime/tables/copy_overview.cpp runtime/tables/encryption_keys.cpp
  runtime/tables/erasure_reader.cpp runtime/tables/ledger_tables.cpp)
tallymesh_target(tallymesh_ledger_tables)
target_link_libraries(tallymesh_ledger_tables PUBLIC tallymesh_machines tallymesh_storage)
# What a node finds in a proposed contract, without CAF.
add_library(tallymesh_verification STATIC
  maintenance/proposals/begun_verifications.cpp
  maintenance/proposals/candidates.cpp
  maintenance/proposals/past_tables.cpp
  maintenance/proposals/replay.cpp
  maintenance/proposals/verification.cpp
)
tallymesh_target(tallymesh_verification)
target_link_libraries(tallymesh_verification PUBLIC tallymesh_ledger_tables)
# The audit log, without CAF.
add_library(tallymesh_audit STATIC audit/log.cpp audit/syslog.cpp)
tallymesh_target(tallymesh_audit)
target_link_libraries(tallymesh_audit PUBLIC tallymesh_audit_files)
add_subdirectory(runtime)
add_subdirectory(peer_link)
add_subdirectory(gateway)
add_subdirectory(node)
