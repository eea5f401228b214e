add_library(tallymesh_messages STATIC
  base/bytes.cpp
  base/child_process.cpp
  base/digest.cpp
  base/json_keys.cpp
  base/keys.cpp
  base/result.cpp
  base/unicode.cpp
  encoding/encoded_map.cpp
  encoding/value.cpp
  history/history.cpp
  introspection/introspection.cpp
  proofs/block_tree.cpp
  proofs/merkle.cpp
  proofs/proof_file.cpp
  proofs/signed_head.cpp
  protocol/batch.cpp
  protocol/block.cpp
  protocol/epoch.cpp
  protocol/operation.cpp
  protocol/release.cpp
  protocol/row_set.cpp
  protocol/signed_item.cpp
  protocol/statement.cpp
  protocol/wire.cpp
  results/action_result.cpp
  results/consistency.cpp
  results/erasure.cpp
  results/receipt.cpp
  results/table_page.cpp
)
tallymesh_target(tallymesh_messages)
tallymesh_replaceable(protocol/release.cpp)
set_source_files_properties(protocol/release.cpp PROPERTIES COMPILE_DEFINITIONS TALLYMESH_RELEASE="${PROJECT_VERSION}")
target_link_libraries(tallymesh_messages PUBLIC Boost::headers PRIVATE OpenSSL::Crypto PkgConfig::sodium cereal::cereal)

# Text from outside: other encodings, XML, and the JSON of the REST interface.
add_library(tallymesh_text STATIC api/json.cpp api/operations.cpp
  text/converter.cpp text/csv.cpp text/duration.cpp text/encoding.cpp
  text/json_fields.cpp text/json_out.cpp text/percent.cpp text/text_stream.cpp text/xml.cpp text/xml_out.cpp text/xml_parser.cpp)
tallymesh_target(tallymesh_text)
target_link_libraries(tallymesh_text PUBLIC tallymesh_messages Boost::json PRIVATE PkgConfig::expat)

# The files of an audit log.
add_library(tallymesh_audit_files STATIC audit/files.cpp)
tallymesh_target(tallymesh_audit_files)
target_link_libraries(tallymesh_audit_files PUBLIC tallymesh_text)

# Files in a directory or an S3 bucket.
add_library(tallymesh_objects STATIC objects/bucket.cpp objects/directory.cpp objects/object_store.cpp)
tallymesh_target(tallymesh_objects)
target_link_libraries(tallymesh_objects PUBLIC tallymesh_messages PRIVATE tallymesh_text PkgConfig::curl PkgConfig::sodium)

# Connections with or without TLS, and the client's side of HTTP.
add_library(tallymesh_http STATIC http/client_connection.cpp http/transport.cpp)
tallymesh_target(tallymesh_http)
target_link_libraries(tallymesh_http PUBLIC tallymesh_messages PRIVATE OpenSSL::SSL OpenSSL::Crypto Threads::Threads)
if(TALLYMESH_SANITIZE MATCHES thread)
  # The thread sanitizer does not know Asio's memory fences; its locks order the same things.
  target_compile_definitions(tallymesh_http PUBLIC BOOST_ASIO_DISABLE_FENCED_BLOCK)
endif()
