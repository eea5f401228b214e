add_library(tallymesh_messages STATIC
  batch.cpp
  block.cpp
  bytes.cpp
  consistency.cpp
  digest.cpp
  epoch.cpp
  erasure.cpp
  introspection.cpp
  json_keys.cpp
  keys.cpp
  operation.cpp
  receipt.cpp
  result.cpp
  signed_item.cpp
  table_page.cpp
  value.cpp
  wire.cpp
)
tallymesh_target(tallymesh_messages)
target_link_libraries(tallymesh_messages PUBLIC Boost::headers PRIVATE OpenSSL::Crypto PkgConfig::sodium cereal::cereal)

# Text from outside: other encodings, and XML.
add_library(tallymesh_text STATIC text/converter.cpp text/csv.cpp text/duration.cpp text/encoding.cpp
  text/percent.cpp text/text_stream.cpp text/xml.cpp text/xml_out.cpp)
tallymesh_target(tallymesh_text)
target_link_libraries(tallymesh_text PUBLIC tallymesh_messages PRIVATE PkgConfig::expat)
