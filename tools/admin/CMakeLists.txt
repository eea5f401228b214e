# Apart from the commands, so that it can be fuzzed.
add_library(tallymesh_backup_encryption STATIC backup/encryption.cpp)
tallymesh_target(tallymesh_backup_encryption)
target_link_libraries(tallymesh_backup_encryption PUBLIC tallymesh_messages PRIVATE PkgConfig::sodium)

# The shell: an operator's end of the links, and all commands of it.
add_library(tallymesh_shell STATIC
  shell/act.cpp
  shell/client.cpp
  shell/commands.cpp
  shell/explain.cpp
  shell/live.cpp
  shell/members.cpp
  shell/screen.cpp
  shell/shell.cpp
  shell/show.cpp
  shell/tables.cpp
)
tallymesh_target(tallymesh_shell)
target_link_libraries(tallymesh_shell
  PUBLIC tallymesh_common tallymesh_health tallymesh_peer_link
  PRIVATE tallymesh_editor spdlog::spdlog)
tallymesh_reuse_headers(tallymesh_shell tallymesh_runtime)

tallymesh_subprogram(admin SOURCES
  backup/backup.cpp
  backup/manifest.cpp
  backup/restore.cpp
  commands/backup.cpp
  commands/checkpoint.cpp
  commands/found.cpp
  commands/init.cpp
  commands/recover.cpp
  commands/up_down.cpp
  commands/usage.cpp
  commands/webhook.cpp
  main.cpp
  membership/change.cpp
  membership/commands.cpp
  membership/parties.cpp
  membership/party_list.cpp
  membership/upgrade.cpp
  recovery/stopped_node.cpp
  tls.cpp
  LINK tallymesh_backup_encryption tallymesh_shell tallymesh_runtime PkgConfig::sodium OpenSSL::Crypto)
