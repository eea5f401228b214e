#include "tools/tables/reconcile/table_snapshot.hpp"
#include "contracts/access/key_ranges.hpp"
#include "contracts/execution/floors.hpp"
#include "tools/client/declaration.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::tally {

result<block_height> read_snapshot(client::connection& client, const std::string& table,
                                   std::optional<block_height> height,
                                   const std::function<result<void>(const table_page&)>& visit,
                                   bool with_last_change) {
  const client::parameter last_change{"last_change",
                                      unless_empty(with_last_change ? "true" : "")};
  client::parameters query{{"at", height}, last_change};
  for (;;) {
    TALLYMESH_TRY(const auto answer, client.snapshot_page(table, query));
    TALLYMESH_TRY(const auto page, decode<table_page>(as_bytes(answer)));
    TALLYMESH_CHECK(visit(page));
    if (page.next.empty()) return page.height;
    query = {{"at", page.height}, {"after", page.next}, last_change};
  }
}

result<std::string> floor_at(client::connection& client, const contracts::table& table,
                             std::optional<block_height> height) {
  if (!table.retire) return std::string();
  const auto found =
      client.row_details(contracts::floors_table, {table.full_name}, {{"at", height}});
  if (found) return text_at(found->row.json, "floor");
  if (found.error().reason == "not_found") return std::string();
  return found.error();
}

static result<std::optional<api::earlier_form>>
form_at(client::connection& client, const std::string& table, block_height height) {
  TALLYMESH_TRY(auto page, client.row_page(table, {{"limit", 1}, {"at", height}}));
  // Only the form of the page is needed. It has none if the present version describes its rows.
  if (!page.form || !page.form->mixed.value_or(false)) return std::move(page.form);
  return make_error(errc::conflict,
                    "at height " + std::to_string(height) + ", the rows of " + table
                        + " were being converted to version "
                        + std::to_string(page.form->version)
                        + ", so they had the fields of two versions; choose another height");
}

std::string form_text(const api::earlier_form& form) {
  return "(version " + std::to_string(form.version)
         + (form.withheld.empty() ? "" : "; withheld: " + joined(form.withheld)) + ")";
}

std::vector<const contracts::field*> earlier_table::readable_fields() const {
  auto fields = in_declared_order(declared.fields);
  std::erase_if(fields, [&](const auto* each) {
    return std::ranges::count(form.withheld, each->name) > 0;
  });
  return fields;
}

std::string earlier_table::description() const {
  auto text = declared.full_name + " has the fields of version " + std::to_string(form.version);
  if (!form.changed.empty()) text += "; changed or added since: " + joined(form.changed);
  if (!form.withheld.empty())
    text += "; withheld, because they were removed since: " + joined(form.withheld);
  return text;
}

result<std::optional<earlier_table>>
table_at(client::connection& client, const contracts::table& present, block_height height) {
  TALLYMESH_TRY(auto form, form_at(client, present.full_name, height));
  if (!form) return std::optional<earlier_table>();
  const auto missing = make_error(
      errc::malformed, "the node does not have the earlier version of " + present.full_name);
  TALLYMESH_TRY(const auto source, client.find_row("mesh.sources", {form->digest}));
  if (!source) return missing;
  TALLYMESH_TRY(const auto version,
                contracts::parse(source->text("source"), present.full_name));
  const auto* earlier = version.find_table(present.name);
  if (earlier == nullptr) return missing;
  earlier_table past{std::move(*form), {}};
  past.declared.full_name = present.full_name;
  past.declared.fields = earlier->fields;
  past.declared.key = earlier->key;
  for (auto& each : past.declared.fields)
    for (auto* name : {&each.name, &each.currency_in})
      if (const auto* renamed = present.find_renamed(*name);
          renamed != nullptr && std::ranges::count(past.form.withheld, *name) == 0)
        *name = renamed->name;
  return std::optional(std::move(past));
}

result<void> check_same_meaning(client::connection& client, const std::string& table,
                                block_height height) {
  TALLYMESH_TRY(const auto form, form_at(client, table, height));
  if (!form || form->changed.empty()) return {};
  return make_error(errc::conflict,
                    "at height " + std::to_string(height) + ", " + table
                        + " had the fields of version " + std::to_string(form->version)
                        + ", and these have changed since: " + joined(form->changed)
                        + "; use a height or an export of the present version");
}

bool hidden_parts::is_partly_hidden(std::string_view field) const {
  return std::ranges::count(in_rows_of_others, field) > 0;
}

bool hidden_parts::is_always_visible(std::string_view field) const {
  return !is_partly_hidden(field) && std::ranges::count(in_all_rows, field) == 0;
}

result<hidden_parts> hidden_parts_of(client::connection& client,
                                     const contracts::table& table) {
  hidden_parts out;
  TALLYMESH_TRY(const auto session, client.whoami());
  out.reader = client::principal_of(session);
  const auto reader = out.reader.actor();
  const auto reader_rows = own_rows_of(table, table.readers, reader);
  // An encrypted field is treated like a hidden one. It has no readers at all if the account
  // may not decrypt.
  auto limits = table.hidden;
  for (const auto& each : table.encrypted)
    limits.emplace_back(each.number, out.reader.may_decrypt(table)
                                         ? each.readers
                                         : std::vector<contracts::grantee>());
  std::set<std::string> in_all, in_some;
  for (const auto& [number, readers] : limits) {
    if (covered(readers, reader)) continue;
    const auto is_visible = [&list = readers, &reader](const value_map& row) {
      return covered(list, reader, row);
    };
    const bool is_in_own = covers_author(readers, reader);
    // The account may not read the field in every row. If it may read it in none, the field is
    // always hidden. Otherwise it is partly hidden only if the account sees rows in which it
    // may not read the field: all rows, some of its `party_in` rows, or those that it has
    // created.
    if (!is_in_own && !covered_in_part(readers, reader))
      in_all.insert(table.fields[number].name);
    else if (may_read(table, reader) || !std::ranges::all_of(reader_rows, is_visible)
             || (covers_author(table.readers, reader) && !is_in_own))
      in_some.insert(table.fields[number].name);
  }
  out.in_all_rows.assign(in_all.begin(), in_all.end());
  std::ranges::set_difference(in_some, in_all, std::back_inserter(out.in_rows_of_others));
  return out;
}

} // namespace tallymesh::tally
