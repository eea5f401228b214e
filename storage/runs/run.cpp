#include "storage/runs/run.hpp"

namespace tallymesh::storage::runs {

namespace {

constexpr record_kind page_kind{"ledger", "page of a run", hex_name};

/// A value of up to 4,080 bytes takes one page of LMDB. A larger one needs adjacent free pages,
/// which are slow to find.
constexpr std::size_t max_page_bytes = 4080 - checksum_bytes - sizeof(std::uint16_t);
constexpr std::size_t ends_bytes = 2 * sizeof(std::uint16_t); ///< of one entry

bytes page_key(std::uint64_t run, bytes_view last_key) {
  bytes key;
  key.reserve(sizeof run + last_key.size());
  put_integer(key, run);
  put_bytes(key, last_key);
  return key;
}

bool is_page_of(std::uint64_t run, bytes_view key) {
  return field_reader{key}.integer<std::uint64_t>() == run;
}

std::size_t page_bytes_of(entry packed) {
  return ends_bytes + packed.key.size() + packed.value.size();
}

} // namespace

void entry_list::add(entry added) {
  put_bytes(content_, added.key);
  const auto key_end = content_.size();
  put_bytes(content_, added.value);
  ends_.emplace_back(key_end, content_.size());
}

entry entry_list::operator[](std::size_t index) const {
  const auto begin = index == 0 ? 0 : ends_[index - 1].second;
  const auto [key_end, end] = ends_[index];
  const bytes_view all(content_);
  return {all.subspan(begin, key_end - begin), all.subspan(key_end, end - key_end)};
}

bool fits_into_run(entry candidate) {
  constexpr std::size_t max_key_bytes = 400; // LMDB allows 511, with the id of the run
  return candidate.key.size() <= max_key_bytes
         && page_bytes_of(candidate) <= max_page_bytes / 2;
}

page_view::page_view(bytes_view key, bytes_view value) {
  field_reader in{open_record(page_kind, key, value)};
  size_ = in.integer<std::uint16_t>();
  ends_ = in.take(size_ * ends_bytes);
  content_ = in.rest;
  if (!in.ok || size_ == 0) fail_damaged(page_kind, key, "too short");
}

entry page_view::operator[](std::size_t index) const {
  // `ends_` has two big-endian u16 for each entry: the end of its key, and that of its value.
  // An entry begins where the value before it ends.
  const auto end_at = [&](std::size_t number) -> std::size_t {
    return ends_[2 * number] << 8 | ends_[2 * number + 1];
  };
  const auto begin = index == 0 ? 0 : end_at(2 * index - 1), key_end = end_at(2 * index),
             end = end_at(2 * index + 1);
  if (begin > key_end || key_end > end || end > content_.size())
    fail(errc::damaged, "ledger: an entry lies beyond its page of a run");
  return {content_.subspan(begin, key_end - begin), content_.subspan(key_end, end - key_end)};
}

std::size_t page_view::count_below(bytes_view key) const {
  std::size_t low = 0;
  for (auto high = size_; low < high;) {
    const auto middle = low + (high - low) / 2;
    if (order_of((*this)[middle].key, key) < 0)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

bool run_cursor::enter_page(bool exists) {
  if (!exists || is_page_of(0, at_.key())) return false; // a list of runs, not a page
  // We verify the checksum before we compare the id. Otherwise a page with a damaged id would
  // pass for the start of another run, and the rest of this run would silently be missing.
  page_ = {at_.key(), at_.value()};
  return is_page_of(run_, at_.key());
}

bool run_cursor::seek(bytes_view key) {
  if (!enter_page(at_.seek(page_key(run_, key)))) return false;
  index_ = page_.count_below(key);
  if (index_ == page_.size()) fail_damaged(page_kind, at_.key(), "it lacks its last key");
  return true;
}

/// If the run has a key that is not below `key`, the result is the entry before that one.
/// Otherwise it is the last entry of the run, in the page before those of the next id.
bool run_cursor::seek_before(std::optional<bytes_view> key) {
  if (key && seek(*key)) return previous();
  if (!enter_page(at_.seek_before(page_key(run_ + 1, {})))) return false;
  index_ = page_.size() - 1;
  return true;
}

bool run_cursor::next() {
  if (++index_ < page_.size()) return true;
  index_ = 0;
  return enter_page(at_.next());
}

bool run_cursor::previous() {
  if (index_ == 0) {
    if (!enter_page(at_.previous())) return false;
    index_ = page_.size();
  }
  --index_;
  return true;
}

void append_to_run(write_transaction& tx, database in, std::uint64_t run,
                   const entry_list& entries) {
  bytes page, value;
  for (std::size_t first = 0, end = 0; first < entries.size(); first = end) {
    for (std::size_t room = max_page_bytes;
         end < entries.size() && page_bytes_of(entries[end]) <= room; ++end)
      room -= page_bytes_of(entries[end]);
    TALLYMESH_INVARIANT(end > first);
    page.clear();
    put_integer(page, static_cast<std::uint16_t>(end - first));
    std::size_t offset = 0;
    for (auto i = first; i < end; ++i) {
      offset += entries[i].key.size();
      put_integer(page, static_cast<std::uint16_t>(offset));
      offset += entries[i].value.size();
      put_integer(page, static_cast<std::uint16_t>(offset));
    }
    // The list stores its keys and values without gaps, so one copy takes all of them.
    put_bytes(page, {entries[first].key.data(), offset});
    const auto key = page_key(run, entries[end - 1].key);
    value.clear();
    put_checksummed(value, page_kind, key, page);
    tx.put(in, key, value);
  }
}

std::size_t erase_from_run(write_transaction& tx, database in, std::uint64_t run,
                           bytes_view first, bytes_view last) {
  std::size_t erased = 0;
  entry_list remaining; // entries of the removed pages that lie outside the range
  {
    cursor at(tx, in);
    for (bool more = at.seek(page_key(run, first)); more && is_page_of(run, at.key());
         more = at.next()) {
      const page_view page(at.key(), at.value());
      const auto begin = page.count_below(first);
      auto end = page.count_below(last);
      if (end < page.size() && order_of(page[end].key, last) == 0) ++end;
      // The last key of this page is not below `first`. So if the page has no key of the range,
      // that key is above `last`, and so are all later pages.
      if (begin == end) break;
      for (std::size_t i = 0; i < page.size(); ++i)
        if (i < begin || i >= end) remaining.add(page[i]);
      erased += end - begin;
      at.erase();
    }
  }
  // These keys need not be the highest of the run. They fill the gap that the removed pages
  // have left, so the new pages overlap no others.
  append_to_run(tx, in, run, remaining);
  return erased;
}

} // namespace tallymesh::storage::runs
