#include "tools/admin/backup/manifest.hpp"

#include "messages/base/file_descriptor.hpp"
#include "tools/common/mesh.hpp"

#include <fcntl.h>
#include <fstream>
#include <sodium.h>
#include <sstream>
#include <unistd.h>

namespace tallymesh::tally::backup {

constexpr std::int64_t manifest_format = 1;
constexpr const char* encrypted_manifest = "manifest.encrypted";

namespace {

class running_checksum {
public:
  running_checksum() { crypto_generichash_init(&state_, nullptr, 0, digest().raw.size()); }
  void add(bytes_view piece) {
    crypto_generichash_update(&state_, piece.data(), piece.size());
    size_bytes_ += piece.size();
  }
  checksum finish() {
    digest sum;
    crypto_generichash_final(&state_, sum.raw.data(), sum.raw.size());
    return {size_bytes_, sum.hex()};
  }

private:
  crypto_generichash_state state_;
  std::uint64_t size_bytes_ = 0;
};

} // namespace

static error system_failure(const std::string& action, const fs::path& file) {
  return {errc::storage,
          "cannot " + action + " " + file.string() + ": " + std::strerror(errno)};
}

error damaged_file(const fs::path& file, std::string_view problem) {
  return {errc::damaged, printable(file.string()) + " " + std::string(problem)
                             + "; the backup is damaged, use another one"};
}

fs::path normalized(const fs::path& path) {
  // `lexically_normal` keeps a final slash, and leaves one for a final ".". So we always add
  // one, and `parent_path` then removes only this slash.
  return (fs::absolute(path) / "").lexically_normal().parent_path();
}

bool is_inside(const fs::path& path, const fs::path& directory) {
  return path.string().starts_with((directory / "").string());
}

std::uint64_t manifest::size_bytes() const {
  std::uint64_t total = 0;
  for (const auto& each : files)
    total += each.second.size_bytes;
  return total;
}

result<void> write_manifest(const fs::path& directory, const manifest& contents,
                            const recipient_key& recipient) {
  json::array files;
  for (const auto& [name, sum] : contents.files)
    files.push_back({{"name", name}, {"bytes", sum.size_bytes}, {"blake2b", sum.blake2b}});
  json::object all{{"format", manifest_format},         {"node", contents.node},
                   {"chain", contents.chain},           {"height", contents.height},
                   {"created_ms", contents.created_ms}, {"files", files}};
  const auto text = json::serialize(all) + '\n';
  if (!recipient) return configs::replace_file(directory / "manifest.json", text);
  std::istringstream content(text);
  TALLYMESH_CHECK(
      write_file(content, directory / encrypted_manifest, recipient, [](std::size_t) {}));
  return sync_file_system(directory);
}

result<manifest> read_manifest(const fs::path& directory, const decryption_key& key) {
  if (!key && fs::exists(directory / encrypted_manifest))
    return make_error(errc::forbidden,
                      directory.string()
                          + " is encrypted; name its private key with --decrypt-with FILE");
  // The user expects an encrypted backup, and must learn that this one is not.
  if (key && fs::exists(directory / "manifest.json"))
    return make_error(errc::conflict,
                      directory.string()
                          + " is not encrypted; if you expect that, leave out --decrypt-with");
  const auto file = directory / (key ? encrypted_manifest : "manifest.json");
  const auto text = read_small_file(file, key);
  // An encrypted manifest that exists but cannot be opened has a more exact error than the one
  // below, such as that it needs another key.
  if (!text && key && fs::exists(file)) return text.error();
  if (!text)
    return make_error(errc::not_found, directory.string() + " is not a complete backup: "
                                           + text.error().context);
  const auto all = parse_json(*text);
  if (!all) return damaged_file(file, "is not JSON");
  if (number_at(*all, "format") != manifest_format)
    return make_error(errc::unsupported,
                      file.string() + " has another format; run the version that wrote it");
  manifest manifest{text_at(*all, "node"), text_at(*all, "chain")};
  manifest.created_ms = number_at(*all, "created_ms");
  manifest.height = number_at(*all, "height");
  if (!is_name(manifest.node)) return damaged_file(file, "names no node");
  // A restore appends these names to its own directory. So each must be the plain path of a
  // file in the backup: no link, no "..", and not absolute.
  const auto root = fs::canonical(directory);
  for (const auto& entry : list_at(*all, "files")) {
    const auto name = text_at(entry, "name");
    const auto size = static_cast<std::uint64_t>(number_at(entry, "bytes"));
    const auto path = root / name;
    if (!fs::is_regular_file(path)) return damaged_file(path, "is missing");
    if (fs::canonical(path).string() != (root / "").string() + name)
      return damaged_file(path, "is a link or outside the backup");
    if (!name.starts_with("mesh/") && !name.starts_with("data/")
        && !name.starts_with("external/"))
      return damaged_file(path, "does not belong in a backup");
    // The manifest has the sizes of the clear text, and an encrypted file is longer.
    if (!key && fs::file_size(path) != size) return damaged_file(path, "has the wrong size");
    manifest.files[name] = {size, text_at(entry, "blake2b")};
  }
  if (!manifest.files.contains("mesh/" + manifest.node + "/node.toml"))
    return damaged_file(file, "lists no node.toml");
  return manifest;
}

static result<void> read_pieces(std::istream& in, const fs::path& file,
                                const piece_handler& on_piece) {
  for (std::string buffer(1 << 20, '\0'); in;) {
    const auto count = in.read(buffer.data(), std::ssize(buffer)).gcount();
    TALLYMESH_CHECK(on_piece(as_bytes(buffer).first(count)));
  }
  if (!in.eof()) return system_failure("read", file);
  return {};
}

result<checksum> read_clear(const fs::path& file, const decryption_key& key,
                            const piece_handler& on_piece) {
  std::ifstream in(file, std::ios::binary);
  running_checksum sum;
  const auto add = [&](bytes_view piece) {
    sum.add(piece);
    return on_piece(piece);
  };
  TALLYMESH_CHECK(key ? decrypt(in, printable(file.string()), *key, add)
                      : read_pieces(in, file, add));
  return sum.finish();
}

result<checksum> checksum_of(const fs::path& file, const fs::path& copy,
                             const progress_handler& on_progress, const decryption_key& key) {
  std::ofstream out;
  if (!copy.empty()) out.open(copy, std::ios::binary);
  if (!out) return system_failure("write", copy);
  return read_clear(file, key, [&](bytes_view piece) -> result<void> {
    on_progress(piece.size());
    if (out.is_open() && !(out << as_text(piece)).flush()) return system_failure("write", copy);
    return {};
  });
}

result<std::string> read_small_file(const fs::path& file, const decryption_key& key) {
  constexpr std::size_t max_bytes = 256 << 20; // a manifest lists each segment of the archive
  if (!key) return configs::read_bounded(file, max_bytes);
  TALLYMESH_TRY(const auto encrypted, configs::read_bounded(file, max_bytes));
  std::istringstream in(encrypted);
  std::string text;
  TALLYMESH_CHECK(decrypt(in, printable(file.string()), *key, [&](bytes_view piece) {
    text += as_text(piece);
    return result<void>();
  }));
  return text;
}

result<checksum> write_file(std::istream& content, const fs::path& file,
                            const recipient_key& recipient,
                            const progress_handler& on_progress) {
  // If we synced a whole store at once, the syncs of a node on the same disk would have to wait
  // for it. So we sync in small parts. A stream cannot sync, which is why the file is also
  // opened as a descriptor.
  constexpr std::size_t max_unsynced_bytes = std::size_t{8} << 20;
  fs::create_directories(file.parent_path());
  std::ofstream out(file, std::ios::binary);
  const file_descriptor opened(::open(file.c_str(), O_WRONLY | O_CLOEXEC));
  if (!out || !opened) return system_failure("write", file);
  const auto unwritable = [] {
    return make_error(errc::storage, std::string("cannot write: ") + std::strerror(errno));
  };
  running_checksum sum;
  std::size_t unsynced_bytes = 0;
  // With a recipient, `encrypt` has already written each piece that it passes to us.
  const auto add = [&](bytes_view piece) -> result<void> {
    if (!recipient && !(out << as_text(piece)).flush()) return unwritable();
    sum.add(piece);
    on_progress(piece.size());
    unsynced_bytes += piece.size();
    if (unsynced_bytes < max_unsynced_bytes) return {};
    unsynced_bytes = 0;
    if (::fdatasync(opened.get()) != 0) return unwritable();
    return {};
  };
  const auto done = recipient ? encrypt(content, out, *recipient, add)
                              : read_pieces(content, "its source", add);
  if (!done) return make_error(done.error().code, file.string() + ": " + done.error().context);
  return sum.finish();
}

result<void> sync_file_system(const fs::path& directory) {
  const file_descriptor opened(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!opened || ::syncfs(opened.get()) != 0) return system_failure("sync", directory);
  return {};
}

} // namespace tallymesh::tally::backup
