#include "tools/sync/sources/spool.hpp"

#include <cstring>
#include <fcntl.h>
#include <unistd.h>

namespace tallymesh::tally::sync {

namespace {

error spool_failure() {
  return make_error(errc::unavailable,
                    "a large transaction cannot be kept in a temporary file: "
                        + std::error_code(errno, std::generic_category()).message());
}

/// Writes or reads a segment. Only this process sees the file, so it has numbers and pointers
/// as they are in memory, and texts need not be valid.
template <bool IsReading>
class spool_codec {
public:
  std::string buffer;

  template <class... Members>
  void operator()(Members&... members) {
    (transfer(members), ...);
  }

private:
  void transfer_bytes(void* content, std::size_t size) {
    if (size == 0) return;
    if constexpr (IsReading) {
      std::memcpy(content, buffer.data() + offset_, size);
      offset_ += size;
    } else {
      buffer.append(static_cast<const char*>(content), size);
    }
  }
  template <class Number>
  Number transferred(Number number) {
    transfer_bytes(&number, sizeof number);
    return number;
  }

  template <class Plain>
  requires std::is_trivially_copyable_v<Plain>
  void transfer(Plain& plain) { transfer_bytes(&plain, sizeof plain); }
  void transfer(std::string& text) {
    text.resize(transferred(static_cast<std::uint32_t>(text.size())));
    transfer_bytes(text.data(), text.size());
  }
  template <class Item>
  void transfer(std::vector<Item>& items) {
    items.resize(transferred(static_cast<std::uint32_t>(items.size())));
    for (auto& item : items)
      transfer(item);
  }
  template <class Second>
  void transfer(std::pair<std::string, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  /// Makes `content` hold the alternative with this index, which is known only at run time.
  template <std::size_t Index = 0>
  void choose(value& content, std::size_t index) {
    if constexpr (Index < std::variant_size_v<value::holder>)
      index == Index ? void(content.data.emplace<Index>()) : choose<Index + 1>(content, index);
  }
  void transfer(value& content) {
    const auto index = transferred(static_cast<std::uint8_t>(content.data.index()));
    if (IsReading) choose(content, index);
    std::visit([this](auto& alternative) { this->transfer(alternative); }, content.data);
  }
  void transfer(row_key& key) { (*this)(key.table, key.hex); }
  /// A member that is not listed here is lost in the file. Three are left out: `is_postponed`
  /// is set only later, by the streamer; only entries of the outbox have `request.add`; and the
  /// synchronisation does not use the `tag` of an error.
  void transfer(streaming::logged_change& change) {
    auto& request = change.request;
    std::vector<std::pair<std::string, std::string>> reached(change.reached.begin(),
                                                             change.reached.end());
    (*this)(change.table, change.key, change.old_key, change.moved_since, request.action,
            request.target, request.arguments, request.expect, request.old_key,
            change.size_bytes, change.is_insert, change.is_confirmed, change.erased.key,
            change.erased.height, change.is_attached, change.begins_another, change.treatment,
            change.old_image, change.columns, change.number, reached);
    if (IsReading) change.reached.insert(reached.begin(), reached.end());
    if (!transferred(change.problem.has_value())) return;
    if (IsReading) change.problem = error{errc::malformed, {}};
    (*this)(change.problem->code, change.problem->context, change.problem->reason);
  }

  std::size_t offset_ = 0;
};

} // namespace

result<spool> spool::create(const std::filesystem::path& folder) {
  std::error_code unknown;
  for (const auto& tried : {folder, std::filesystem::temp_directory_path(unknown)}) {
    auto name = (tried / ".tally-spool-XXXXXX").string();
    const int descriptor = ::mkostemp(name.data(), O_CLOEXEC);
    if (descriptor < 0) continue;
    ::unlink(name.c_str());
    spool created;
    created.file_.reset(::fdopen(descriptor, "w+"));
    if (created.file_) return created;
    ::close(descriptor);
  }
  return spool_failure();
}

result<void> spool::append(std::vector<streaming::logged_change> segment) {
  spool_codec<false> codec;
  codec(segment);
  const auto size = codec.buffer.size();
  if (std::fwrite(&size, sizeof size, 1, file_.get()) != 1
      || std::fwrite(codec.buffer.data(), size, 1, file_.get()) != 1)
    return spool_failure();
  ++written_;
  return {};
}

result<void> spool::rewind() {
  read_ = 0;
  return std::fseek(file_.get(), 0, SEEK_SET) == 0 ? result<void>() : spool_failure();
}

result<std::vector<streaming::logged_change>> spool::next_segment() {
  spool_codec<true> codec;
  std::size_t size = 0;
  if (std::fread(&size, sizeof size, 1, file_.get()) != 1) return spool_failure();
  codec.buffer.resize(size);
  if (std::fread(codec.buffer.data(), size, 1, file_.get()) != 1) return spool_failure();
  ++read_;
  std::vector<streaming::logged_change> segment;
  codec(segment);
  return segment;
}

} // namespace tallymesh::tally::sync
