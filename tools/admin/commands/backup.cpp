// tally backup create, tally backup restore.
#include "tools/admin/backup/backup.hpp"

#include "tools/admin/groups.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/public_key_file.hpp"

#include <iostream>
#include <sys/stat.h>

namespace tallymesh::tally {

namespace {

struct backup_options {
  std::string directory, mesh = "./mesh", node, data;
  /// Optional, so that an empty value is an error instead of an unencrypted backup.
  std::optional<std::string> encrypt_to, decrypt_with;
  bool check = false, without_archive = false;

  void declare(command& to) {
    to.argument("directory", directory, "Directory of the backup");
    to.option("--mesh", mesh, "Mesh directory", "TALLYMESH_MESH");
    to.option("--data", data,
              "Data directory (default: as in node.toml; /var/lib/tallymesh/NODE for "
              "/etc/tallymesh)");
  }
  backup::locations locations() const {
    return {backup::normalized(directory), backup::normalized(mesh),
            data.empty() ? std::filesystem::path() : backup::normalized(data)};
  }
};

result<std::string> node_to_back_up(const backup_options& options) {
  // `nodes_here` leaves out retired nodes, but one that is named can still be backed up.
  if (is_name(options.node) && exists(std::filesystem::path(options.mesh) / options.node))
    return options.node;
  TALLYMESH_TRY(const auto here, nodes_here(options.mesh));
  if (here.size() == 1 && options.node.empty()) return here.front();
  return make_error(errc::not_found, "choose a node with --node: " + joined(here));
}

exit_code print_backup(const invocation& args, std::string_view verb,
                       const backup::manifest& manifest, bool encrypted,
                       const std::vector<std::string>& notes) {
  if (args.json()) {
    print_json({{"node", manifest.node},
                {"chain", manifest.chain},
                {"height", manifest.height},
                {"encrypted", encrypted},
                {"created_ms", manifest.created_ms},
                {"bytes", manifest.size_bytes()},
                {"notes", json::array(notes.begin(), notes.end())}});
    return exit_code::ok;
  }
  std::cout << verb << " the backup of " << manifest.node << " from "
            << time_text(manifest.created_ms) << ": chain "
            << printable(manifest.chain.substr(0, 12)) << ", height "
            << grouped(manifest.height) << ", " << grouped(manifest.size_bytes())
            << " bytes.\n";
  for (const auto& each : notes)
    std::cout << printable(each) << '\n';
  return exit_code::ok;
}

std::vector<std::string> what_it_reveals(const backup_options& options,
                                         const backup::recipient_key& recipient) {
  if (!recipient)
    return {options.directory
                + " is not encrypted. Whoever can read it has the node's private keys and "
                  "tokens, all unencrypted fields of all tables, and the encrypted fields of "
                  "which this node is a reader.",
            "To encrypt backups, run `tally account key backup.key` on another host, and add "
            "--encrypt-to backup.key.pub."};
  return {options.directory
              + " is encrypted. It reveals only the names, sizes and times of its files, and "
                "the public key. The names include those of the node, its contracts and its "
                "saved tokens.",
          "Only the private key of " + *options.encrypt_to + " ("
              + recipient->hex().substr(0, 12)
              + ") opens it, with `tally backup restore --decrypt-with FILE`."};
}

exit_code run_backup(const invocation& args, const backup_options& options) {
  ::umask(077);
  const auto node = node_to_back_up(options);
  if (!node) return report(node.error());
  backup::recipient_key recipient;
  if (options.encrypt_to) {
    if (options.encrypt_to->empty())
      return report(
          make_error(errc::bad_config, "--encrypt-to needs the file of a public key"));
    const auto read = public_key_in(*options.encrypt_to);
    if (!read) return report(read.error());
    recipient = *read;
  }
  const auto manifest =
      backup::create(options.locations(), *node, recipient, !options.without_archive);
  if (!manifest) return report(manifest.error());
  auto notes = what_it_reveals(options, recipient);
  if (manifest->files.contains("mesh/operator.key"))
    notes.emplace_back("It also has operator.key, which can inspect all nodes that admit it.");
  return print_backup(args, "Created", *manifest, recipient.has_value(), notes);
}

exit_code run_restore(const invocation& args, const backup_options& options) {
  backup::decryption_key key;
  if (options.decrypt_with) {
    const auto read = signing_key::load(*options.decrypt_with);
    if (!read) return report(read.error());
    key = *read;
  }
  if (options.check) {
    const auto manifest = backup::verify(options.directory, key);
    return manifest ? print_backup(args, "Verified", *manifest, key.has_value(), {})
                    : report(manifest.error());
  }
  ::umask(077);
  auto done = backup::restore(options.locations(), key);
  if (!done) return report(done.error());
  auto& notes = done->notes;
  notes.push_back("If this was a trial, do not start this copy. Delete it, because it is not "
                  "encrypted. It is in "
                  + options.mesh + " and " + done->data.string() + ".");
  notes.push_back(
      "If it replaces the node, make sure that the old one is off, and that the user "
      "of tallyd owns these directories. Then start it.");
  return print_backup(args, "Restored", done->origin, key.has_value(), notes);
}

} // namespace

void add_backup(command& program) {
  auto& group = program.add(
      "backup", "Back up a node, and restore it.",
      {"tally backup create hq-monday --node hq", "tally backup restore hq-monday --check"});
  const auto options = std::make_shared<backup_options>();
  auto& create = group.add(
      "create",
      "Copy a node's configuration, keys and data into a new directory.\n"
      "Run it on the node's machine. The node can keep running. Votes are not copied.",
      {"tally backup create hq-monday --node hq",
       "tally backup create hq-monday --node hq --encrypt-to backup.key.pub",
       "tally backup create /srv/backup/hq-monday --mesh /etc/tallymesh"});
  options->declare(create);
  create.option("--node", options->node, "Node to back up, if the mesh directory has several");
  create.option("--encrypt-to", options->encrypt_to,
                "Encrypt the backup to this public key, made by `tally account key`");
  create.flag("--without-archive", options->without_archive,
              "Leave out the old history; a restore then needs its files as they are now");
  create.on_run([options](const invocation& args) { return run_backup(args, *options); });

  auto& restore =
      group.add("restore",
                "Restore a node from a backup.\n"
                "The node then catches up, and votes with a new key if the "
                "others have a quorum; otherwise see `tally node recover`. Nothing is "
                "overwritten: its data directory must be missing or empty.",
                {"tally backup restore hq-monday --check",
                 "tally backup restore hq-monday --decrypt-with backup.key",
                 "tally backup restore /srv/backup/hq-monday --mesh /etc/tallymesh"});
  options->declare(restore);
  restore.flag("--check", options->check, "Only verify the checksums of the backup");
  restore.option("--decrypt-with", options->decrypt_with,
                 "The private key of an encrypted backup");
  restore.on_run([options](const invocation& args) { return run_restore(args, *options); });
}

} // namespace tallymesh::tally
