#include "tools/admin/membership/party_list.hpp"

#include "messages/base/limits.hpp"
#include "messages/text/csv.hpp"
#include "tools/common/public_key_file.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::tally::membership {

result<party_entry> make_party_entry(std::string origin, std::string_view name,
                                     std::string_view tier, std::string_view host,
                                     std::string_view key) {
  party_entry entry{
      .name = std::string(name), .host = std::string(host), .origin = std::move(origin)};
  if (!is_name(name))
    return entry.invalid("the name is " + configs::in_quotes(name)
                         + ", expected a-z, 0-9 and -, starting with a letter");
  const auto known_tier = parse_tier(tier);
  if (!known_tier) return entry.invalid(known_tier.error().context);
  entry.tier = *known_tier;
  if (host == name) entry.host.clear(); // as `tally party list` shows a node
  if (!host.empty() && !is_name(host))
    return entry.invalid("the host is " + configs::in_quotes(host)
                         + ", expected the name of a node");
  if (key.empty()) return entry;
  // A private key file has the same 64 characters without the label, and must not be published.
  const auto parsed =
      public_key::from_hex(key.substr(std::min(public_label.size(), key.size())));
  if (!key.starts_with(public_label) || !parsed)
    return entry.invalid("the key is not a public key; expected the whole line of the file "
                         "NAME.key.pub, which `tally account key` creates");
  if (entry.host.empty()) return entry.invalid("only a party with a host can have a key");
  entry.key = *parsed;
  return entry;
}

static result<void> check_party_columns(const std::string& file,
                                        const std::vector<std::string>& columns) {
  std::set<std::string> names(columns.begin(), columns.end());
  names.erase("key");
  if (names == std::set<std::string>{"name", "tier", "host"}) return {};
  return make_error(errc::bad_config,
                    file + ":1: expected the columns name, tier, host and perhaps key");
}

result<configs::tier> parse_tier(std::string_view text) {
  if (const auto tier = configs::tier_from_text(text)) return *tier;
  return make_error(errc::bad_config, "the tier is " + configs::in_quotes(text)
                                          + ", expected level1, level2, level3 or service");
}

result<std::vector<party_entry>> read_party_table(const std::string& file) {
  TALLYMESH_TRY(auto bytes, text::open_bytes(file));
  TALLYMESH_TRY(auto stream, text::text_stream::open(file, std::move(bytes), ""));
  TALLYMESH_TRY(auto reader, text::csv_reader::open(std::move(stream)));
  const auto& columns = reader.columns();
  TALLYMESH_CHECK(check_party_columns(file, columns));
  std::vector<party_entry> entries;
  std::set<std::string> names;
  for (text::text_row row;;) {
    TALLYMESH_TRY(const bool has_row, reader.next(row));
    if (!has_row) break;
    const auto origin = file + ":" + std::to_string(row.line);
    if (!row.problem.empty()) return make_error(errc::malformed, origin + ": " + row.problem);
    const auto cell = [&](std::string_view column) {
      const std::size_t at = std::ranges::find(columns, column) - columns.begin();
      return at < columns.size() && at < row.cells.size() ? row.cells[at] : std::string_view();
    };
    TALLYMESH_TRY(auto entry, make_party_entry(origin, cell("name"), cell("tier"), cell("host"),
                                               cell("key")));
    if (!names.insert(entry.name).second)
      return entry.invalid(entry.name + " is in the table twice");
    if (entries.size() == limits::max_members)
      return entry.invalid("a mesh has at most " + std::to_string(limits::max_members)
                           + " parties");
    entries.push_back(std::move(entry));
  }
  if (entries.empty()) return make_error(errc::bad_config, file + " has no rows");
  return entries;
}

result<party_entry> parse_hosted_party(std::string_view text) {
  const auto origin = "--party " + configs::in_quotes(text);
  const auto colon = text.find(':'), at = text.find('@');
  // `colon > at` is also true if there is no colon. A party that names itself as its host is
  // refused here, because `make_party_entry` would take it for a node.
  if (at == text.npos || colon > at || at + 1 == text.size()
      || text.substr(0, colon) == text.substr(at + 1))
    return make_error(errc::bad_config,
                      origin + ": expected NAME:TIER@HOST, such as billing:level2@service");
  return make_party_entry(origin, text.substr(0, colon), text.substr(colon + 1, at - colon - 1),
                          text.substr(at + 1), "");
}

result<std::vector<party_entry>> first_parties::read() const {
  std::vector<party_entry> entries;
  if (!table.empty()) {
    TALLYMESH_TRY(entries, read_party_table(table));
  }
  for (const auto& each : listed) {
    TALLYMESH_TRY(auto entry, parse_hosted_party(each));
    entries.push_back(std::move(entry));
  }
  return entries;
}

} // namespace tallymesh::tally::membership
