add_library(tallymesh_configs STATIC
  document.cpp
  genesis.cpp
  mapping/answer_template.cpp
  mapping/field_rule.cpp
  mapping/file_form.cpp
  mapping/mapping.cpp
  mapping/message_mapping.cpp
  mapping/read_rules.cpp
  mapping/times.cpp
  network.cpp
  node_config.cpp
  reconcile_config.cpp
  tokens.cpp
  xml_config.cpp
)
tallymesh_warm_target(tallymesh_configs)
target_link_libraries(tallymesh_configs
  PUBLIC tallymesh_messages tallymesh_text
  PRIVATE tomlplusplus::tomlplusplus cereal::cereal Boost::json PkgConfig::sodium cctz::cctz)
