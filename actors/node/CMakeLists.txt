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
  ../maintenance/anchoring.cpp
  ../maintenance/certifying.cpp
  ../maintenance/checkpointing.cpp
  ../maintenance/advance_changes.cpp
  ../maintenance/voiding_tokens.cpp
  ../maintenance/confirm_deliveries.cpp
  ../maintenance/converting.cpp
  ../maintenance/duties.cpp
  ../maintenance/erasing.cpp
  ../maintenance/keeping_keys.cpp
  ../maintenance/retiring.cpp
  ../maintenance/taking_part.cpp
  ../maintenance/verify_proposals.cpp
)
tallymesh_target(tallymesh_node)
tallymesh_split_unity(tallymesh_node "introspector|maintenance")
target_precompile_headers(tallymesh_node REUSE_FROM tallymesh_runtime)
target_link_libraries(tallymesh_node
  PUBLIC tallymesh_verification tallymesh_gateway_actors tallymesh_peer_link
  PRIVATE spdlog::spdlog Boost::json)
