# The actors of a node, around the machines.
add_library(tallymesh_node STATIC
  supervision.cpp
  supervisor.cpp
  ../archive/archiver.cpp
  ../archive/server.cpp
  ../consensus/actor.cpp
  ../contract_executor/actor.cpp
  ../contract_executor/erased_blocks.cpp
  ../contract_executor/erasure_index.cpp
  ../contract_executor/execution_reader.cpp
  ../disk_monitor/actor.cpp
  ../history/actor.cpp
  ../history/joiner.cpp
  ../history/ordered_erasures.cpp
  ../history/restorer.cpp
  ../history/server.cpp
  ../introspector/actions.cpp
  ../introspector/actor.cpp
  ../introspector/answers.cpp
  ../introspector/questions.cpp
  ../introspector/sessions.cpp
  ../introspector/streams.cpp
  ../ledger_writer/actor.cpp
  ../ledger_writer/block_feed.cpp
  ../mempool/actor.cpp
  ../maintenance/actor.cpp
  ../maintenance/attestations/anchoring.cpp
  ../maintenance/attestations/certifying.cpp
  ../maintenance/attestations/confirm_deliveries.cpp
  ../maintenance/attestations/expire_transactions.cpp
  ../maintenance/attestations/report_copies.cpp
  ../maintenance/tasks.cpp
  ../maintenance/keys/keeping_keys.cpp
  ../maintenance/keys/taking_part.cpp
  ../maintenance/keys/voiding_tokens.cpp
  ../maintenance/proposals/advance_changes.cpp
  ../maintenance/proposals/verify_proposals.cpp
  ../maintenance/stores/background.cpp
  ../maintenance/stores/checkpointing.cpp
  ../maintenance/stores/erasure_confirmations.cpp
  ../maintenance/stores/erasure_round.cpp
  ../maintenance/stores/retiring.cpp
)
tallymesh_target(tallymesh_node)
tallymesh_split_unity(tallymesh_node "introspector|maintenance")
tallymesh_reuse_headers(tallymesh_node tallymesh_runtime)
target_link_libraries(tallymesh_node
  PUBLIC tallymesh_verification tallymesh_gateway_actors tallymesh_peer_link
  PRIVATE spdlog::spdlog Boost::json)
