#include "tools/tally/backup/backup.hpp"

#include "configs/mapping/mapping.hpp"
#include "messages/base/clock.hpp"
#include "storage/snapshot.hpp"
#include "storage/snapshot_stream.hpp"
#include "tools/tally/commands.hpp"

#include <fstream>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::tally::backup {

std::string locations::name_of(const fs::path& file) const {
  return is_inside(file, mesh) ? "mesh" / file.lexically_relative(mesh)
                               : "external" / file.relative_path();
}

/// The owner of a directory could plant links there, and so make root read or write any file.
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
  out.needed.insert({node_config.link_key_file, node_config.gateway.tokens_file,
                     node_config.gateway.tls_certificate, node_config.gateway.tls_key});
  for (const auto& each : node_config.reconciles) {
    out.needed.insert({each.token_file, each.database_password_file, each.ca});
    if (each.map.empty()) continue;
    TALLYMESH_TRY(const auto map, read_and_list(each.map));
    TALLYMESH_CHECK(configs::mapping::parse(map, each.map, read_and_list));
  }
  out.needed.erase(fs::path());
  out.vote_key_mark = node_config.starts_file();
  out.data = !at.data.empty() ? at.data
             : at.mesh == "/etc/tallymesh"
                 ? fs::path("/var/lib/tallymesh") / node // tallyd@.service
                 : normalized(node_config.data_directory);
  TALLYMESH_CHECK(check_owner(out.data));
  return out;
}

/// By their names in the backup.
static std::map<fs::path, fs::path> small_files(const locations& at, const node_files& node) {
  std::map<fs::path, fs::path> named;
  const auto add = [&](const fs::path& file, const fs::path& name) { named[name] = file; };
  auto files = node.needed;
  if (fs::exists(node.vote_key_mark)) files.insert(node.vote_key_mark);
  for (const auto& each : {node.config.epochs_file(), node.config.encryption_key_file()})
    if (fs::exists(each)) files.insert(each);
  for (const auto& each : fs::directory_iterator(node.config.file.parent_path()))
    if (each.path().extension() == ".token") files.insert(each.path());
  for (const auto& each : files)
    add(each, at.name_of(each));
  for (const auto* each : small_data_files)
    if (fs::exists(node.data / each)) add(node.data / each, fs::path("data") / each);
  return named;
}

static result<bool> has_stores(const node_files& node) {
  if (fs::exists(node.data / "ledger")) return true;
  if (!fs::exists(node.vote_key_mark)) return false; // before the first start
  return make_error(errc::not_found,
                    node.config.node + " has run, but " + node.data.string()
                        + " has no ledger; name its data directory with --data");
}

static result<block_height> copy_stores(const node_files& node, const fs::path& to) {
  TALLYMESH_TRY(const bool started, has_stores(node));
  if (!started) return 0;
  progress bar("MiB copied", 0);
  TALLYMESH_CHECK(storage::take_snapshot(node.data, to,
                                         [&](std::uint64_t done) { bar.update(done >> 20); }));
  const auto height = storage::check_snapshot(to, node.config.mesh.domain());
  fs::remove(to / "ledger/lock.mdb");
  fs::remove(to / "batches/lock.mdb");
  return height;
}

static result<void> list_files(const fs::path& directory, manifest& out) {
  progress bar("MiB hashed", 0);
  std::uint64_t done = 0;
  for (const auto& each : fs::recursive_directory_iterator(directory)) {
    if (each.is_directory()) continue;
    fs::permissions(each, fs::perms::owner_read | fs::perms::owner_write);
    TALLYMESH_TRY(
        out.files[each.path().lexically_relative(directory)],
        checksum_of(each, {}, [&](std::size_t more) { bar.update((done += more) >> 20); }));
  }
  return {};
}

static result<void> copy_clear(const locations& at, const node_files& node, const fs::path& to,
                               manifest& out) {
  // First, so that no webhook is ahead of the ledger.
  for (const auto& [name, file] : small_files(at, node)) {
    fs::create_directories((to / name).parent_path());
    fs::copy_file(file, to / name);
  }
  TALLYMESH_TRY(out.height, copy_stores(node, to / "data"));
  return list_files(to, out);
}

/// In the same order as copy_clear. The copies cannot be opened, so the height is not known.
static result<void> copy_encrypted(const locations& at, const node_files& node,
                                   const fs::path& to, const public_key& recipient,
                                   manifest& out) {
  progress bar("MiB encrypted", 0);
  std::uint64_t done = 0;
  const auto advance = [&](std::size_t more) { bar.update((done += more) >> 20); };
  const auto add = [&](const fs::path& name, std::istream& content) -> result<void> {
    TALLYMESH_TRY(out.files[name], write_encrypted(content, to / name, recipient, advance));
    return {};
  };
  for (const auto& [name, file] : small_files(at, node)) {
    std::ifstream content(file, std::ios::binary);
    if (!content)
      return make_error(errc::storage,
                        "cannot read " + file.string() + ": " + std::strerror(errno));
    TALLYMESH_CHECK(add(name, content));
  }
  TALLYMESH_TRY(const bool started, has_stores(node));
  if (!started) return {};
  return storage::stream_snapshot(node.data, [&](const fs::path& name, std::istream& content) {
    return add("data" / name, content);
  });
}

result<manifest> create(const locations& at, const std::string& node,
                        const recipient_key& recipient) {
  using namespace std::chrono;
  TALLYMESH_TRY(const auto files, files_of(at, node, configs::read_file));
  if (fs::exists(at.backup))
    return make_error(errc::conflict, at.backup.string() + " exists; name a new directory");
  const auto unfinished = at.backup.string() + ".incomplete";
  if (!fs::create_directories(unfinished))
    return make_error(errc::conflict,
                      unfinished
                          + " exists; remove it, unless another backup is still running");
  const work_directory work{unfinished};
  manifest manifest{node, files.config.mesh.chain.hex()};
  manifest.created_ms = wall_clock_ms();
  TALLYMESH_CHECK(recipient ? copy_encrypted(at, files, work.path, *recipient, manifest)
                            : copy_clear(at, files, work.path, manifest));
  TALLYMESH_CHECK(sync_file_system(work.path));
  TALLYMESH_CHECK(write_manifest(work.path, manifest, recipient));
  fs::rename(work.path, at.backup);
  TALLYMESH_CHECK(sync_file_system(at.backup));
  return manifest;
}

} // namespace tallymesh::tally::backup
