#include "storage/lmdb/journal.hpp"

#include "storage/lmdb/environment.hpp"

#include <fcntl.h>
#include <fstream>
#include <unistd.h>

namespace tallymesh::storage {

namespace {

/// After a crash, we must tell an interrupted write from a damaged entry: the first was never
/// sent and can be dropped, but the second may be a vote that peers have seen. A disk writes a
/// sector completely or not at all, so each sector has its own checksum. An interrupted write
/// then leaves valid sectors of an older generation, and a wrong checksum always means damage.
constexpr std::size_t sector_bytes = 512, page_sectors = journal::page_bytes / sector_bytes;
/// A sector begins with its checksum and its generation.
constexpr std::size_t sector_content_bytes =
    sector_bytes - checksum_bytes - sizeof(std::uint64_t);
constexpr std::size_t page_content_bytes = page_sectors * sector_content_bytes;
constexpr std::size_t journal_bytes = journal::max_entries * journal::page_bytes;

bytes journal_page(const record_kind& kind, std::size_t number, std::uint64_t generation,
                   bytes_view entry) {
  bytes content, page;
  put_integer(content, static_cast<std::uint16_t>(entry.size()));
  put_bytes(content, entry);
  content.resize(page_content_bytes);
  field_reader in{content};
  for (std::size_t i = 0; i < page_sectors; ++i) {
    auto sector = height_key(generation);
    put_bytes(sector, in.take(sector_content_bytes));
    put_checksummed(page, kind, height_key(number * page_sectors + i), sector);
  }
  return page;
}

} // namespace

journal::~journal() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

/// All pages are written now, so that later syncs need not change the file system's metadata.
void journal::create() {
  bytes pages;
  for (std::size_t page = 0; page < max_entries; ++page)
    put_bytes(pages, journal_page(kind_, page, /*generation=*/0, {}));
  write(0, pages);
  check(::fdatasync(descriptor_) == 0);
  sync_directory(file_.parent_path());
}

std::vector<bytes> journal::read(std::uint64_t generation) const {
  const auto damaged = [&](const std::string& why) {
    fail(errc::damaged, std::string(kind_.store) + ": " + file_.string() + " " + why);
  };
  if (!std::filesystem::exists(file_)) damaged("is missing");
  if (std::filesystem::file_size(file_) != journal_bytes) damaged("has the wrong length");
  bytes all(journal_bytes);
  if (!std::ifstream(file_, std::ios::binary)
           .read(reinterpret_cast<char*>(all.data()), journal_bytes))
    fail(errc::storage, "cannot read " + file_.string() + ": " + std::strerror(errno));
  std::vector<bytes> entries;
  field_reader file{all};
  for (std::size_t page = 0; page < max_entries; ++page) {
    bytes content;
    for (std::size_t i = 0; i < page_sectors; ++i) {
      field_reader sector{
          open_record(kind_, height_key(page * page_sectors + i), file.take(sector_bytes))};
      const auto written_in = sector.integer<std::uint64_t>();
      if (written_in > generation) damaged("is newer than data.mdb");
      if (written_in == generation) put_bytes(content, sector.rest);
    }
    // `content` has only the sectors of the current generation. If there are any, all pages
    // before this one must be complete entries. If some are missing, the page is unused or its
    // write was interrupted, and we skip it.
    if (!content.empty() && page != entries.size())
      damaged("lacks entry " + std::to_string(entries.size()));
    if (content.size() < page_content_bytes) continue;
    field_reader in{content};
    entries.push_back(to_bytes(in.take(in.integer<std::uint16_t>())));
    if (!in.ok) damaged("has an entry that is too long");
  }
  return entries;
}

void journal::begin(std::uint64_t generation) {
  generation_ = generation;
  entries_ = 0;
}

bool journal::append(bytes_view entry) {
  if (failed_) throw failure{*failed_};
  constexpr std::size_t entry_length_bytes = sizeof(std::uint16_t);
  if (entries_ == max_entries || entry_length_bytes + entry.size() > page_content_bytes)
    return false;
  write(entries_, journal_page(kind_, entries_, generation_, entry));
  check(::fdatasync(descriptor_) == 0);
  ++entries_;
  return true;
}

void journal::write(std::size_t page, bytes_view content) {
  if (descriptor_ < 0) {
    descriptor_ = ::open(file_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    check(descriptor_ >= 0);
    // Without the page cache, a sync takes a third less time. Some file systems refuse this.
    ::fcntl(descriptor_, F_SETFL, O_DIRECT);
  }
  TALLYMESH_INVARIANT(content.size() % page_bytes == 0);
  // O_DIRECT needs a buffer that is aligned like the blocks of the disk.
  struct alignas(page_bytes) aligned_page {
    std::uint8_t content[page_bytes];
  };
  std::vector<aligned_page> aligned(content.size() / page_bytes);
  std::memcpy(aligned.data(), content.data(), content.size());
  const auto write_page = [&] {
    errno = ENOSPC; // a short write does not set errno
    return ::pwrite(descriptor_, aligned.data(), content.size(),
                    static_cast<off_t>(page * page_bytes))
           == std::ssize(content);
  };
  // EINVAL: this file system needs larger blocks for direct writes.
  check(write_page()
        || (errno == EINVAL && ::fcntl(descriptor_, F_SETFL, 0) == 0 && write_page()));
}

void journal::check(bool succeeded) {
  if (succeeded) return;
  const auto cause = text_for(errno);
  failed_ = make_error(errc::storage, std::string(kind_.store) + " at " + file_.string()
                                          + ": writing failed: " + cause);
  throw failure{*failed_};
}

} // namespace tallymesh::storage
