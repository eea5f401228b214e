#include "tools/tables/source/archive.hpp"

#include "messages/base/file_descriptor.hpp"
#include "messages/text/text_stream.hpp"
#include "tools/tables/source/xlsx/package.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/predicate.hpp>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <map>
#include <memory>
#include <sys/resource.h>
#include <zip.h>
#include <zlib.h>

namespace tallymesh::tally {

namespace {

constexpr std::size_t archive_block_bytes = 64 * 1024;

error damaged_archive(const std::string& why) {
  return {errc::malformed, "the archive cannot be unpacked: " + why, "damaged_archive"};
}

result<void> unpack_gzip(const text::byte_source& file, const unpacked_sink& write) {
  // Adding 16 tells zlib to expect the header and the trailer of gzip.
  constexpr int gzip_window = 16 + MAX_WBITS;
  z_stream stream{};
  TALLYMESH_INVARIANT(inflateInit2(&stream, gzip_window) == Z_OK);
  const std::unique_ptr<z_stream, int (*)(z_stream*)> closer(&stream, ::inflateEnd);
  std::string in(archive_block_bytes, '\0'), out(archive_block_bytes, '\0');
  std::uint64_t offset = 0;
  for (int status = Z_OK;;) {
    if (stream.avail_in == 0) {
      TALLYMESH_TRY(const auto size, file(offset, in));
      if (size == 0 && status == Z_STREAM_END) return {};
      offset += size;
      stream.next_in = reinterpret_cast<Bytef*>(in.data());
      stream.avail_in = static_cast<uInt>(size);
    }
    if (status == Z_STREAM_END) ::inflateReset(&stream); // files can be concatenated
    stream.next_out = reinterpret_cast<Bytef*>(out.data());
    stream.avail_out = static_cast<uInt>(out.size());
    status = ::inflate(&stream, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END)
      return damaged_archive("it is damaged or incomplete; get it again");
    TALLYMESH_CHECK(write({out.data(), out.size() - stream.avail_out}));
  }
}

/// The index of the only file in the archive; nothing if it has none or several. Directories
/// and what macOS adds do not count.
std::optional<zip_uint64_t> only_entry(zip* archive) {
  std::optional<zip_uint64_t> found;
  const auto count = static_cast<zip_uint64_t>(::zip_get_num_entries(archive, 0));
  for (zip_uint64_t i = 0; i < count; ++i) {
    const char* const raw = ::zip_get_name(archive, i, 0);
    if (raw == nullptr) return std::nullopt;
    const std::string_view name = raw;
    if (name.ends_with('/') || name.starts_with("__MACOSX/") || name.ends_with(".DS_Store"))
      continue;
    if (found) return std::nullopt;
    found = i;
  }
  return found;
}

result<std::optional<std::string>> unpack_zip(const std::string& path,
                                              const unpacked_sink& write) {
  const std::unique_ptr<zip, void (*)(zip*)> archive(
      ::zip_open(path.c_str(), ZIP_RDONLY, nullptr), ::zip_discard);
  const auto index = archive ? only_entry(archive.get()) : std::nullopt;
  if (!index) return std::nullopt; // the reader of workbooks says what it is
  const std::unique_ptr<zip_file, int (*)(zip_file*)> entry(
      ::zip_fopen_index(archive.get(), *index, 0), ::zip_fclose);
  if (!entry) return damaged_archive(::zip_strerror(archive.get()));
  for (std::string block(archive_block_bytes, '\0');;) {
    const auto size = ::zip_fread(entry.get(), block.data(), block.size());
    if (size < 0) return damaged_archive(::zip_file_strerror(entry.get()));
    if (size == 0) return std::optional<std::string>(::zip_get_name(archive.get(), *index, 0));
    TALLYMESH_CHECK(write({block.data(), static_cast<std::size_t>(size)}));
  }
}

/// How many bytes the archive may hold. A job of the console also has a limit on the size of
/// its files. With that limit included, the user learns that the archive is too large, instead
/// of seeing a failed write.
std::uint64_t unpacked_limit_of(const std::string& path) {
  std::error_code failed;
  const auto packed_bytes = std::filesystem::file_size(path, failed);
  rlimit limit{RLIM_INFINITY, RLIM_INFINITY};
  ::getrlimit(RLIMIT_FSIZE, &limit);
  return std::min<std::uint64_t>(xlsx::max_unpacked_bytes(failed ? 0 : packed_bytes),
                                 limit.rlim_cur);
}

/// Creates the file with the first call. It has no name, so it ends with the process.
result<void> append_to_temporary(file_descriptor& file, std::string_view block) {
  const char* const directory = std::getenv("TMPDIR");
  const auto failure = [] {
    return make_error(errc::storage,
                      std::string("cannot be unpacked in TMPDIR: ") + std::strerror(errno));
  };
  if (!file) {
    auto name = std::string(directory == nullptr ? "/tmp" : directory) + "/tally-XXXXXX";
    file = file_descriptor(::mkostemp(name.data(), O_CLOEXEC));
    if (!file || ::unlink(name.c_str()) != 0) return failure();
  }
  while (!block.empty()) {
    const auto size = ::write(file.get(), block.data(), block.size());
    if (size < 0) return failure();
    block.remove_prefix(static_cast<std::size_t>(size));
  }
  return {};
}

} // namespace

result<std::optional<std::string>> unpack(const std::string& path, const unpacked_sink& write) {
  TALLYMESH_TRY(const auto file, text::open_bytes(path));
  std::array<char, 4> first{};
  TALLYMESH_TRY(const auto size, file(0, first));
  const std::string_view start(first.data(), size);
  const auto limit_bytes = unpacked_limit_of(path);
  std::uint64_t written_bytes = 0;
  const auto bounded = [&](std::string_view block) -> result<void> {
    written_bytes += block.size();
    if (written_bytes <= limit_bytes) return write(block);
    return error{errc::too_large,
                 "the archive holds more than " + std::to_string(limit_bytes >> 20)
                     + " MiB; unpack it yourself if you trust it",
                 "unpacks_too_large"};
  };
  if (start == "PK\x03\x04") return unpack_zip(path, bounded);
  if (!start.starts_with("\x1F\x8B")) return std::nullopt;
  TALLYMESH_CHECK(unpack_gzip(file, bounded));
  return std::optional<std::string>("");
}

result<plain_file> plain_file_of(const std::string& file) {
  // A command opens its file several times, but an archive is unpacked only once.
  static std::map<std::string, plain_file> unpacked;
  if (const auto found = unpacked.find(file); found != unpacked.end()) return found->second;
  TALLYMESH_TRY(auto path, text::seekable_path(file));
  file_descriptor copy;
  const auto packed_name =
      unpack(path, [&](std::string_view block) { return append_to_temporary(copy, block); });
  if (!packed_name) {
    auto failure = packed_name.error();
    failure.context.insert(0, (file == "-" ? "standard input" : file) + ": ");
    return failure;
  }
  auto name = std::filesystem::path(file).filename();
  if (!*packed_name) return plain_file{std::move(path), name};
  // If the packed file is empty, nothing has created the copy yet.
  TALLYMESH_CHECK(append_to_temporary(copy, ""));
  if (!(*packed_name)->empty())
    name = std::filesystem::path(**packed_name).filename();
  else if (boost::iends_with(file, ".gz"))
    name = name.stem();
  // The copy has no name. So its descriptor stays open until the process ends, and the path
  // refers to that.
  unpacked[file] = {"/proc/self/fd/" + std::to_string(copy.release()), name};
  return unpacked[file];
}

} // namespace tallymesh::tally
