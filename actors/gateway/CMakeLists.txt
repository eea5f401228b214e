# openapi.json is compiled in, so that a node describes the interface it really has.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS rest/openapi.json)
file(READ rest/openapi.json TALLYMESH_OPENAPI)
configure_file(rest/openapi_text.cpp.in openapi_text.cpp @ONLY)
# So are the comments of requests and responses.
include(routing/api_comments.cmake)
add_subdirectory(console)

# The typed interface.
add_library(tallymesh_api STATIC
  scheduling/callback.cpp
  scheduling/work_queue.cpp
  backend/audit_trail.cpp
  backend/comparison_registry.cpp
  backend/cursor.cpp
  backend/display_names.cpp
  backend/executed_operations.cpp
  backend/sync_memory.cpp
  backend/unwrapped_keys.cpp
  queries/changes.cpp
  queries/context.cpp
  queries/deliveries.cpp
  queries/discrepancies.cpp
  queries/dry_run.cpp
  queries/proofs.cpp
  queries/table_versions.cpp
  queries/tables/row_scan.cpp
  queries/tables/rows.cpp
  queries/tables/search.cpp
  queries/tables/selection.cpp
  queries/tables/whole_tables.cpp
  encryption/author_keys.cpp
  encryption/key_management.cpp
  encryption/encryptor.cpp
  events/event_reader.cpp
  events/event_source.cpp
  api/encrypting.cpp
  api/json_forms.cpp
  api/load_history.cpp
  api/node_api.cpp
  api/submissions.cpp
  api/subscriptions.cpp
)
tallymesh_target(tallymesh_api)
target_link_libraries(tallymesh_api
  PUBLIC tallymesh_audit tallymesh_json tallymesh_configs tallymesh_ledger_tables
  PRIVATE Boost::json PkgConfig::sodium spdlog::spdlog)

# What uses sockets: the HTTP server, logins and webhooks.
add_library(tallymesh_http_server STATIC
  http/connection.cpp
  http/connection_list.cpp
  http/content.cpp
  http/http_front.cpp
  http/request_parser.cpp
  login/id_token.cpp
  login/passwords.cpp
  login/provider.cpp
  login/token_history.cpp
  login/totp.cpp
  webhooks/message.cpp
  webhooks/requests.cpp
  webhooks/sender.cpp
  webhooks/target.cpp
  webhooks/webhook.cpp
  webhooks/webhooks.cpp
)
tallymesh_target(tallymesh_http_server)
target_link_libraries(tallymesh_http_server
  PUBLIC tallymesh_api tallymesh_http
  PRIVATE Boost::url cereal::cereal OpenSSL::SSL PkgConfig::sodium spdlog::spdlog ZLIB::ZLIB
          Boost::json PkgConfig::jwt PkgConfig::oath PkgConfig::qrcodegen)

# The route table and its adapters.
add_library(tallymesh_gateway STATIC
  routing/auditing.cpp
  routing/route.cpp
  routing/router.cpp
  routing/schemas.cpp
  rest/accounts.cpp
  rest/audit.cpp
  rest/chain.cpp
  rest/contracts.cpp
  rest/copies.cpp
  rest/deliveries.cpp
  rest/discrepancies.cpp
  rest/encryption.cpp
  rest/erasures.cpp
  rest/events.cpp
  rest/forms.cpp
  rest/import.cpp
  rest/mesh.cpp
  rest/metrics.cpp
  rest/monitoring.cpp
  rest/openapi.cpp
  rest/operations.cpp
  rest/parties.cpp
  rest/proofs.cpp
  rest/syncs.cpp
  rest/tables.cpp
  soap/adapter.cpp
  soap/answers.cpp
  soap/message.cpp
  soap/published_contracts.cpp
  soap/schema_values.cpp
  soap/translation.cpp
  soap/wsdl.cpp
  xml/adapter.cpp
  console/administration.cpp
  console/browsers.cpp
  console/files.cpp
  console/headers.cpp
  console/health.cpp
  console/jobs.cpp
  console/logins.cpp
  console/sessions.cpp
  dispatcher.cpp
  routes.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/api_comments.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/openapi_text.cpp
)
tallymesh_target(tallymesh_gateway)
target_link_libraries(tallymesh_gateway
  PUBLIC tallymesh_http_server tallymesh_xml
  PRIVATE tallymesh_console_files tallymesh_health Boost::json PkgConfig::sodium)

add_library(tallymesh_gateway_actors STATIC
  actors/assembly.cpp
  actors/audit.cpp
  actors/child_specs.cpp
  actors/jobs.cpp
  actors/live_tokens.cpp
  actors/server.cpp
  actors/waiting.cpp
  actors/webhooks.cpp
  actors/worker.cpp
  jobs/job_runner.cpp
)
tallymesh_target(tallymesh_gateway_actors)
tallymesh_reuse_headers(tallymesh_gateway_actors tallymesh_runtime)
target_link_libraries(tallymesh_gateway_actors
  PUBLIC tallymesh_gateway tallymesh_runtime PRIVATE PkgConfig::sodium spdlog::spdlog)
