add_library(tallymesh_configs STATIC
  document.cpp
  genesis.cpp
  login_config.cpp
  mapping/answer_template.cpp
  mapping/field_rule.cpp
  mapping/file_form.cpp
  mapping/mapping.cpp
  mapping/message_mapping.cpp
  mapping/read_rules.cpp
  mapping/times.cpp
  network.cpp
  node_config.cpp
  tokens.cpp
  xml_config.cpp
)
tallymesh_target(tallymesh_configs)
target_link_libraries(tallymesh_configs
  PUBLIC tallymesh_messages tallymesh_text
  PRIVATE tomlplusplus::tomlplusplus cereal::cereal Boost::json PkgConfig::sodium cctz::cctz)

# Applies mappings to XML messages of other systems.
add_library(tallymesh_xml STATIC xml/documents.cpp xml/elements.cpp xml/exchange.cpp xml/verdict.cpp)
tallymesh_target(tallymesh_xml)
target_link_libraries(tallymesh_xml PUBLIC tallymesh_json tallymesh_configs PRIVATE Boost::json)
