# openapi.json is compiled in, so that a node describes the interface it really has.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS api/openapi.json)
file(READ api/openapi.json TALLYMESH_OPENAPI)
configure_file(api/openapi.cpp.in openapi.cpp @ONLY)

# Operations in JSON, also for clients that sign them.
add_library(tallymesh_gateway_json STATIC json/json_in.cpp json/json_out.cpp)
tallymesh_target(tallymesh_gateway_json)
target_link_libraries(tallymesh_gateway_json PUBLIC tallymesh_contracts PRIVATE Boost::headers Boost::json)

# XML messages of other systems, also to try out a mapping.
add_library(tallymesh_gateway_xml STATIC xml/documents.cpp xml/elements.cpp xml/exchange.cpp
  xml/verdict.cpp)
tallymesh_warm_target(tallymesh_gateway_xml)
target_link_libraries(tallymesh_gateway_xml
  PUBLIC tallymesh_gateway_json tallymesh_configs tallymesh_text PRIVATE Boost::json)

# HTTP, also for clients.
add_library(tallymesh_http STATIC
  http/client_connection.cpp
  http/connection.cpp
  http/connection_list.cpp
  http/content.cpp
  http/http_front.cpp
  http/request_parser.cpp
  http/transport.cpp
  http/worker_pool.cpp
)
tallymesh_warm_target(tallymesh_http)
target_link_libraries(tallymesh_http
  PUBLIC tallymesh_gateway_json PRIVATE OpenSSL::SSL OpenSSL::Crypto spdlog::spdlog Threads::Threads ZLIB::ZLIB)

add_subdirectory(console)

add_library(tallymesh_gateway STATIC
  api/answers.cpp
  api/cursor.cpp
  api/description.cpp
  api/router.cpp
  console/browsers.cpp
  console/files.cpp
  console/headers.cpp
  console/health.cpp
  console/lateness.cpp
  console/search.cpp
  console/sessions.cpp
  events/event_reader.cpp
  events/event_source.cpp
  events/event_streams.cpp
  reads/access.cpp
  reads/accounts.cpp
  reads/call_names.cpp
  reads/chain.cpp
  reads/contracts.cpp
  reads/discrepancies.cpp
  reads/histories.cpp
  reads/records.cpp
  reads/selection.cpp
  reads/table_parts.cpp
  reads/visible_rows.cpp
  reads/whole_tables.cpp
  soap/answers.cpp
  soap/message.cpp
  soap/published_contracts.cpp
  soap/schema_values.cpp
  soap/to_rest.cpp
  soap/wsdl.cpp
  webhooks/message.cpp
  webhooks/requests.cpp
  webhooks/sender.cpp
  webhooks/target.cpp
  webhooks/webhook.cpp
  webhooks/webhooks.cpp
  deliveries.cpp
  live_tokens.cpp
  metrics.cpp
  ndjson_streams.cpp
  operations.cpp
  server.cpp
  service.cpp
  trial.cpp
  waiting_room.cpp
  workload.cpp
  xml_messages.cpp
  ${CMAKE_CURRENT_BINARY_DIR}/openapi.cpp
)
tallymesh_warm_target(tallymesh_gateway operations.cpp)
target_link_libraries(tallymesh_gateway
  PUBLIC tallymesh_http tallymesh_gateway_xml tallymesh_text tallymesh_configs tallymesh_storage
    tallymesh_ledger_tables
  PRIVATE tallymesh_console_files tallymesh_health Boost::headers Boost::json cereal::cereal PkgConfig::sodium spdlog::spdlog Threads::Threads)
if(TALLYMESH_SANITIZE MATCHES thread)
  # The thread sanitizer does not know Asio's memory fences; its locks order the same things.
  target_compile_definitions(tallymesh_http PUBLIC BOOST_ASIO_DISABLE_FENCED_BLOCK)
endif()
