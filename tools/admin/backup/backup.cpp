#include "tools/admin/backup/backup.hpp"

#include "configs/mapping/mapping.hpp"
#include "messages/audit/files.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/file_descriptor.hpp"
#include "storage/snapshot.hpp"
#include "tools/common/cli.hpp"

#include <fcntl.h>
#include <fstream>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::tally::backup {

std::string locations::name_of(const fs::path& file) const {
  return is_inside(file, mesh) ? "mesh" / file.lexically_relative(mesh)
                               : "external" / file.relative_path();
}

/// Refuses to let root work in a directory of another user. That user could plant links there,
/// and so make root read or write any file. If the directory does not exist yet, its nearest
/// existing parent counts.
static result<void> check_owner(fs::path directory) {
  struct stat info {};
  while (::stat(directory.c_str(), &info) != 0 && directory.has_relative_path())
    directory = directory.parent_path();
  if (::geteuid() != 0 || info.st_uid == 0) return {};
  const auto* user = ::getpwuid(info.st_uid);
  const std::string name = user ? user->pw_name : "'#" + std::to_string(info.st_uid) + "'";
  return make_error(errc::forbidden,
                    directory.string() + " belongs to " + name
                        + ", so root must not use it; run this command with `sudo -u " + name
                        + "`");
}

result<node_files> files_of(const locations& at, const std::string& node,
                            const configs::file_source& read) {
  TALLYMESH_CHECK(check_owner(at.mesh));
  TALLYMESH_CHECK(check_owner(at.mesh / node));
  node_files out;
  const auto read_and_list = [&](const fs::path& file) {
    return read(*out.needed.insert(normalized(file)).first);
  };
  const auto file = at.mesh / node / "node.toml";
  TALLYMESH_TRY(const auto text, read_and_list(file));
  TALLYMESH_TRY(out.config, configs::parse_node(text, file, read_and_list));
  const auto& node_config = out.config;
  // The parser has not read these files, only their paths. A setting that is not used has an
  // empty path, which the next step removes.
  out.needed.insert({node_config.link_key_file, node_config.gateway.tokens_file,
                     node_config.gateway.tls_certificate, node_config.gateway.tls_key,
                     node_config.login.oidc.client_secret_file, node_config.login.oidc.ca_file,
                     node_config.archive.place.credentials_file,
                     node_config.archive.place.ca_file});
  out.needed.erase(fs::path());
  out.vote_key_mark = node_config.starts_file();
  out.optional = {node_config.epochs_file(), node_config.encryption_key_file(),
                  node_config.passwords_file(), node_config.webhooks_file(),
                  at.mesh / "operator.key"};
  if (!at.data.empty())
    out.data = at.data;
  else if (at.mesh == "/etc/tallymesh")
    out.data = fs::path("/var/lib/tallymesh") / node; // as in tallyd@.service
  else
    out.data = normalized(node_config.data_directory);
  TALLYMESH_CHECK(check_owner(out.data));
  return out;
}

/// The files to copy besides the stores and the audit log, by their names in the backup.
static std::map<fs::path, fs::path> small_files(const locations& at, const node_files& node) {
  std::map<fs::path, fs::path> named;
  const auto add = [&](const fs::path& file, const fs::path& name) { named[name] = file; };
  auto files = node.needed;
  if (fs::exists(node.vote_key_mark)) files.insert(node.vote_key_mark);
  for (const auto& file : node.optional) {
    // The operator may have made operator.key unreadable for the user of the node.
    const bool is_available = file.filename() == "operator.key"
                                  ? ::access(file.c_str(), R_OK) == 0
                                  : fs::exists(file);
    if (is_available) files.insert(file);
  }
  for (const auto& each : fs::directory_iterator(node.config.file.parent_path()))
    if (each.path().extension() == ".token") files.insert(each.path());
  for (const auto& each : files)
    add(each, at.name_of(each));
  for (const auto* each : small_data_files)
    if (fs::exists(node.data / each)) add(node.data / each, fs::path("data") / each);
  return named;
}

/// False for a node that has never started. If a node has run and we find no ledger, we
/// probably have the wrong data directory. That is an error, because the backup would look
/// complete and have no data.
static result<bool> has_stores(const node_files& node) {
  if (fs::exists(node.data / "ledger")) return true;
  if (!fs::exists(node.vote_key_mark)) return false; // before the first start
  return make_error(errc::not_found,
                    node.config.node + " has run, but " + node.data.string()
                        + " has no ledger; name its data directory with --data");
}

static result<void> copy_files(const locations& at, const node_files& node, const fs::path& to,
                               const recipient_key& recipient, bool with_archive,
                               manifest& out) {
  progress bar("MiB copied", 0);
  std::uint64_t copied_bytes = 0;
  const auto advance = [&](std::size_t more_bytes) {
    copied_bytes += more_bytes;
    bar.update(copied_bytes >> 20);
  };
  const auto add = [&](const fs::path& name, std::istream& content) -> result<void> {
    TALLYMESH_TRY(out.files[name], write_file(content, to / name, recipient, advance));
    return {};
  };
  const auto add_file = [&](const fs::path& name, const fs::path& file) -> result<void> {
    std::ifstream content(file, std::ios::binary);
    if (!content)
      return make_error(errc::storage,
                        "cannot read " + file.string() + ": " + std::strerror(errno));
    return add(name, content);
  };
  // The small files come before the ledger, because they include the position of each webhook.
  // In the other order, a restored webhook could be ahead of the restored ledger.
  for (const auto& [name, file] : small_files(at, node))
    TALLYMESH_CHECK(add_file(name, file));
  TALLYMESH_TRY(const bool started, has_stores(node));
  if (!started) return {};
  const auto add_data = [&](const fs::path& name, std::istream& content) {
    return add("data" / name, content);
  };
  TALLYMESH_TRY(out.height,
                storage::take_snapshot(node.data, add_data,
                                       with_archive ? std::optional(node.config.archive.place)
                                                    : std::nullopt));
  // The ledger anchors entries of the audit log. The log comes last, so that its copy has every
  // entry that the copied ledger anchors.
  TALLYMESH_TRY(const auto audit_files, audit::list_files(node.data / "audit"));
  for (const auto& file : audit_files)
    if (const auto path = node.data / "audit" / file.name; fs::exists(path)) // it can expire
      TALLYMESH_CHECK(add_file(fs::path("data/audit") / file.name, path));
  return {};
}

/// Creates the directory, or empties what a killed backup has left. The result is its lock.
static result<file_descriptor> claim_directory(const fs::path& directory) {
  fs::create_directories(directory);
  file_descriptor lock(
      ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  struct stat info {};
  // We are about to empty this directory and to write private keys into it. One that a backup
  // has made belongs to this user and is closed to all others, because the command sets its
  // umask to 077. Any other directory, or a link, may have been planted.
  if (!lock || ::fstat(lock.get(), &info) != 0 || info.st_uid != ::geteuid()
      || (info.st_mode & 077) != 0)
    return make_error(errc::conflict,
                      directory.string() + " is not from a backup of this user; remove it");
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
    return make_error(errc::conflict, "another backup is writing " + directory.string());
  for (const auto& each : fs::directory_iterator(directory))
    fs::remove_all(each);
  return lock;
}

result<manifest> create(const locations& at, const std::string& node,
                        const recipient_key& recipient, bool with_archive) {
  using namespace std::chrono;
  TALLYMESH_TRY(const auto files, files_of(at, node, configs::read_file));
  if (fs::exists(at.backup))
    return make_error(errc::conflict, at.backup.string() + " exists; name a new directory");
  const auto unfinished = at.backup.string() + ".incomplete";
  TALLYMESH_TRY(const auto lock, claim_directory(unfinished));
  // `work` is declared after `lock`, so a failed backup is removed while we still hold the
  // lock. After the rename below, it finds nothing to remove.
  const work_directory work{unfinished};
  manifest manifest{node, files.config.mesh.chain.hex()};
  manifest.created_ms = wall_clock_ms();
  TALLYMESH_CHECK(copy_files(at, files, work.path, recipient, with_archive, manifest));
  // A directory with a manifest counts as a complete backup, so all other files must be on disk
  // before the manifest is written.
  TALLYMESH_CHECK(sync_file_system(work.path));
  TALLYMESH_CHECK(write_manifest(work.path, manifest, recipient));
  fs::rename(work.path, at.backup);
  TALLYMESH_CHECK(sync_file_system(at.backup));
  if (fs::exists(files.data / "ledger")) // only for metrics, so a full disk is no error
    std::ignore = configs::replace_file(files.data / storage::last_backup_name,
                                        std::to_string(manifest.created_ms) + "\n");
  return manifest;
}

} // namespace tallymesh::tally::backup
