add_library(tallymesh_messages STATIC
  base/bytes.cpp
  base/digest.cpp
  base/json_keys.cpp
  base/keys.cpp
  base/result.cpp
  base/unicode.cpp
  batch.cpp
  block.cpp
  consistency.cpp
  epoch.cpp
  erasure.cpp
  introspection.cpp
  operation.cpp
  receipt.cpp
  signed_item.cpp
  statement.cpp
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
