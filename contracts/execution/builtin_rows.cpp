#include "contracts/execution/builtin_rows.hpp"

#include <algorithm>
#include <array>

namespace tallymesh::contracts {

value_map make_row(std::initializer_list<std::pair<std::string_view, value>> fields) {
  // Sorting pointers is cheaper than moving names and values.
  constexpr std::size_t max_at_once = 32;
  std::array<const std::pair<std::string_view, value>*, max_at_once> sorted{};
  TALLYMESH_INVARIANT(fields.size() <= max_at_once);
  std::size_t count = 0;
  for (const auto& each : fields)
    if (!each.second.is_null()) sorted[count++] = &each;
  const auto end = sorted.begin() + static_cast<std::ptrdiff_t>(count);
  const auto before = [](const auto* a, const auto* b) { return a->first < b->first; };
  if (!std::is_sorted(sorted.begin(), end, before)) std::sort(sorted.begin(), end, before);
  value_map row;
  row.reserve(count);
  for (std::size_t i = 0; i < count; ++i)
    row.emplace_back(sorted[i]->first, sorted[i]->second);
  return row;
}

change_place place_in(const value_map& row, const std::string& name) {
  return {static_cast<block_height>(number_in(row, name + "_height")),
          static_cast<std::uint32_t>(number_in(row, name + "_index"))};
}

void put_place(value_map& row, const std::string& name, change_place place) {
  put(row, name + "_height", static_cast<std::int64_t>(place.height));
  put(row, name + "_index", std::int64_t{place.index});
}

std::int64_t number_in(const value_map& row, std::string_view field) {
  const auto* found = find(row, field);
  if (found == nullptr || found->is_null()) return 0;
  TALLYMESH_INVARIANT(found->as<std::int64_t>() != nullptr);
  return *found->as<std::int64_t>();
}

std::int64_t units_in(const value_map& row, std::string_view field) {
  const auto* found = find(row, field);
  if (found == nullptr || found->is_null()) return 0;
  TALLYMESH_INVARIANT(found->as<decimal>() != nullptr);
  return found->as<decimal>()->units;
}

const std::string& text_in(const value_map& row, std::string_view field) {
  static const std::string nothing;
  const auto* found = find(row, field);
  if (found == nullptr || found->is_null()) return nothing;
  TALLYMESH_INVARIANT(found->as<std::string>() != nullptr);
  return *found->as<std::string>();
}

std::string clipped(std::string text, std::size_t max_bytes) {
  if (text.size() <= max_bytes) return text;
  // The cut must not be before a continuation byte (10xxxxxx).
  while (max_bytes > 0 && (static_cast<unsigned char>(text[max_bytes]) & 0xC0) == 0x80)
    --max_bytes;
  text.resize(max_bytes);
  return text;
}

row_quota::row_quota(const mesh_facts& mesh, const actor& author)
    : name(author.party), author_(author) {
  const auto home = mesh.index_of(author.party);
  is_hosted = home && mesh.parties[*home].host;
  if (is_hosted) name = '@' + mesh.parties[mesh.host_of(*home)].name;
}

bool row_quota::is_authors(std::string_view account_at_party) const {
  const auto at = account_at_party.find('@');
  return account_at_party.substr(at + 1) == author_.party
         && (is_hosted || account_at_party.substr(0, at) == author_.account);
}

result<bool, refusal> reached_hourly_limit(transaction& tx, const quota_time_index& rows,
                                           std::size_t count) {
  constexpr std::int64_t hour_ms = 3'600'000;
  const auto& facts = tx.facts();
  const row_quota quota(tx.rules().mesh(), facts.author);
  TALLYMESH_TRY(const auto newest,
                tx.find(rows.table, rows.index, {quota.name}, count, /*descending=*/true));
  std::size_t of_account = 0, of_node = 0;
  for (const auto& each : newest) {
    // The rows come newest first, so all further ones are older than an hour, too.
    if (number_in(each, rows.time_field) + hour_ms <= facts.time_ms) break;
    ++of_node;
    if (quota.is_authors(text_in(each, rows.account_field))) ++of_account;
  }
  return has_used_share(of_account, of_node, count);
}

std::string key_text(const value_list& key) {
  std::string text;
  for (const auto& each : key)
    append_key_part(text, &each == key.data(), each.to_text());
  return text;
}

std::vector<std::string_view> names_in(std::string_view list) {
  static constexpr std::string_view between = ", ";
  std::vector<std::string_view> names;
  for (auto at = list.find_first_not_of(between); at != list.npos;
       at = list.find_first_not_of(between)) {
    list.remove_prefix(at);
    names.push_back(list.substr(0, list.find_first_of(between)));
    list.remove_prefix(names.back().size());
  }
  return names;
}

std::string full_name(const actor& actor) {
  std::string name(actor.account);
  name += '@';
  name += actor.party;
  return name;
}

bool is_named(std::string_view grantees, const actor& actor, bool is_admin) {
  const auto names = names_in(grantees);
  return std::any_of(names.begin(), names.end(), [&](std::string_view name) {
    if (name == "admins") return is_admin;
    // A party can have the name of a tier that it has left, so the tier comes first.
    if (const auto level = tier_named(name)) return *level == actor.at;
    if (name == "anyone" || name == actor.party) return true;
    const auto at = name.find('@');
    return at != name.npos && name.substr(0, at) == actor.account
           && name.substr(at + 1) == actor.party;
  });
}

bool is_named(std::string_view grantees, const actor& actor, const mesh_facts& mesh) {
  const auto home = mesh.index_of(actor.party);
  const auto* settings = home ? mesh.find_account(*home, actor.account) : nullptr;
  return is_named(grantees, actor, settings != nullptr && settings->is_admin);
}

std::optional<actor> actor_named(const mesh_facts& mesh, std::string_view account_at_party) {
  const auto at = account_at_party.find('@');
  if (at == account_at_party.npos) return std::nullopt;
  const auto home = mesh.index_of(account_at_party.substr(at + 1));
  if (!home) return std::nullopt;
  const auto& party = mesh.parties[*home];
  const auto name = account_at_party.substr(0, at);
  const auto* settings = mesh.find_account(*home, name);
  return settings ? party.acting(name, *settings) : actor{name, party.name, party.at};
}

result<std::optional<std::string>, refusal> unknown_name(transaction& tx,
                                                         std::string_view grantees) {
  const auto& mesh = tx.rules().mesh();
  TALLYMESH_CHECK(tx.charge(names_gas(grantees)));
  for (const auto& name : names_in(grantees)) {
    TALLYMESH_CHECK(tx.charge_party_searches(1));
    const bool has_no_token = name.substr(0, name.find('@')) == node_account;
    const bool is_known = name == "anyone" || name == "admins" || tier_named(name)
                          || mesh.index_of(name)
                          || (mesh.find_account(name) != nullptr && !has_no_token);
    if (!is_known) return std::optional<std::string>(name);
  }
  return std::optional<std::string>();
}

} // namespace tallymesh::contracts
