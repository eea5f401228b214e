#include "tools/admin/shell/tables.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::tally {

namespace {

/// Formats an encoded key as text if possible, otherwise as hexadecimal. The bytes 0 and 1 are
/// left out of the text, because the encoding of keys uses them as terminators and marks.
std::string key_text(const bytes& key) {
  std::string text;
  bool readable = true;
  for (const auto byte : key) {
    if (byte >= 0x20 && byte < 0x7f)
      text.push_back(static_cast<char>(byte));
    else if (byte != 0 && byte != 1)
      readable = false;
  }
  return readable && !text.empty() ? "\"" + text + "\"" : "0x" + to_hex(key);
}

const table_page::row* row_of(const table_page& page, const bytes& key) {
  const auto at = page.rows.find(key);
  return at == page.rows.end() ? nullptr : &at->second;
}

/// Only the node `with` has the row. That is a difference unless the node `without` was too far
/// behind to have stored it, or so far ahead that it may have deleted it. So `without` must
/// have executed the row's last change before it began to read, and no block that `with` had
/// not executed when it began.
bool contradicts_absence(const table_page& with, const table_page::row& row,
                         const table_page& without) {
  return row.height <= without.before && without.after <= with.before;
}

bool contradict(const table_page& a, const table_page& b, const bytes& key) {
  const auto *of_a = row_of(a, key), *of_b = row_of(b, key);
  if (of_a == nullptr && of_b == nullptr) return false;
  if (of_a == nullptr) return contradicts_absence(b, *of_b, a);
  if (of_b == nullptr) return contradicts_absence(a, *of_a, b);
  if (of_a->height == of_b->height) return of_a->digest != of_b->digest;
  // The nodes have the row from different heights. That is a difference only if the node with
  // the older version had executed the block of the newer one before it began to read.
  return of_a->height < of_b->height ? of_b->height <= a.before : of_a->height <= b.before;
}

/// The node that differs from most others; empty if there is none.
std::string odd_one(const std::vector<table_page>& pages,
                    const std::vector<std::size_t>& conflict_counts) {
  const auto highest = *std::max_element(conflict_counts.begin(), conflict_counts.end());
  if (std::count(conflict_counts.begin(), conflict_counts.end(), highest) != 1) return "";
  return pages[static_cast<std::size_t>(
                   std::max_element(conflict_counts.begin(), conflict_counts.end())
                   - conflict_counts.begin())]
      .node;
}

} // namespace

std::optional<table_page> read_page(const std::string& node,
                                    const introspection::rows_report& answer,
                                    std::int64_t limit) {
  table_page out;
  out.node = node;
  out.before = answer.height;
  out.after = answer.height_after;
  for (const auto& each : answer.rows)
    out.rows[each.key] = {each.digest, each.height};
  const auto count = answer.count;
  out.whole = count < limit;
  out.last = answer.last;
  if (static_cast<std::int64_t>(out.rows.size()) != count) return std::nullopt;
  if (!out.rows.empty() && out.rows.rbegin()->first != out.last) return std::nullopt;
  return out;
}

std::optional<bytes> common_end(const std::vector<table_page>& pages) {
  std::optional<bytes> out;
  for (const auto& each : pages)
    if (!each.whole && (!out || each.last < *out)) out = each.last;
  return out;
}

std::optional<table_difference> first_difference(const std::string& table,
                                                 const std::vector<table_page>& pages) {
  // Pages can end at different keys. Beyond the end of the shortest one, a missing row means
  // only that it was not read.
  const auto end = common_end(pages);
  std::set<bytes> keys;
  for (const auto& page : pages)
    for (const auto& [key, row] : page.rows)
      if (!end || key <= *end) keys.insert(key);
  for (const auto& key : keys) {
    std::vector<std::size_t> conflict_counts(pages.size());
    for (std::size_t a = 0; a < pages.size(); ++a)
      for (std::size_t b = 0; b < pages.size(); ++b)
        conflict_counts[a] += a != b && contradict(pages[a], pages[b], key);
    if (std::all_of(conflict_counts.begin(), conflict_counts.end(),
                    [](auto each) { return each == 0; }))
      continue;
    table_difference out{table, key_text(key), {}, odd_one(pages, conflict_counts)};
    for (const auto& page : pages) {
      const auto* row = row_of(page, key);
      out.holds.emplace_back(page.node,
                             row == nullptr ? "has none" : to_hex(row->digest).substr(0, 8));
    }
    return out;
  }
  return std::nullopt;
}

} // namespace tallymesh::tally
