// Tables, rows, and the rights on them.
#include "actors/gateway/queries/tables/row_scan.hpp"
#include "actors/gateway/queries/tables/selection.hpp"
#include "contracts/builtin/audit.hpp"
#include "contracts/builtin/settlement/settlement.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/rows/row.hpp"
#include "messages/text/json_out.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

/// Rows as they are stored, whether the reader may see them or not.
result<storage::index_page> read_selected(const query_context& context,
                                          const contracts::table& table,
                                          const selection& selected, const row_scan& scan,
                                          bytes_view after, std::size_t limit) {
  const auto& ledger = context.node.ledger;
  if (!selected.index) {
    TALLYMESH_TRY(auto found,
                  scan.read(after, context.page_bytes,
                            {selected.from, selected.to, selected.is_descending}, limit));
    storage::index_page page{{}, std::move(found.next)};
    for (auto& each : found.rows)
      page.entries.push_back(
          {{}, each.key, std::move(each.row), each.last, each.created, each.key});
    return page;
  }
  // index_scan takes no range, only a prefix and the position after which it begins. So the
  // first page passes one bound as that position, and we drop the entries beyond the other
  // bound below. An index orders only the first bytes of its keys, so a longer `to` is no valid
  // position. But only the end of a prefix can be so long, and a descending scan of the prefix
  // begins there anyway.
  const bool has_end = selected.to.size() <= limits::max_ordered_index_key_bytes;
  if (after.empty() && (selected.is_descending ? has_end : selected.from != selected.prefix))
    after = selected.is_descending ? selected.to : selected.from;
  TALLYMESH_TRY(auto page, ledger.tables.index_scan(
                               table.full_name, table.slot(*selected.index), selected.prefix,
                               after, limit, context.page_bytes, selected.is_descending));
  const auto beyond = [&](const auto& each) {
    return each.index_key >= selected.to || each.index_key < selected.from;
  };
  if (std::erase_if(page.entries, beyond) > 0) page.next.clear();
  TALLYMESH_TRY(const auto count,
                context.convert_some(table, page.entries, &storage::index_entry::row_key));
  if (count < page.entries.size()) {
    page.entries.resize(count);
    page.next = page.entries.back().place;
  }
  return page;
}

result<block_height> checked_height(const query_context& context,
                                    std::optional<block_height> requested) {
  TALLYMESH_TRY(const auto head, context.node.ledger.head());
  if (requested.value_or(0) <= head.height) return requested.value_or(head.height);
  return make_error(errc::malformed,
                    "at must be a number from 0 to " + std::to_string(head.height));
}

const char* logged_relation(condition::relation is) {
  switch (is) {
  case condition::relation::gt:
    return " > ?";
  case condition::relation::gte:
    return " >= ?";
  case condition::relation::lt:
    return " < ?";
  case condition::relation::lte:
    return " <= ?";
  case condition::relation::eq:
    break;
  }
  return " = ?";
}

void note_conditions(const query_context& context, const contracts::table& table,
                     const row_query& query) {
  for (const auto& condition : query.conditions)
    if (table.find_field(condition.field) != nullptr)
      context.reader.trail->select(condition.field + logged_relation(condition.is));
}

/// The error for a row that is absent or hidden. Its hint about retired rows depends only on
/// the key, so it does not reveal whether there was a row.
error missing_row(const query_context& context, const contracts::table& table, bytes_view key,
                  block_height height) {
  auto missing = no_such_row(table);
  if (const auto floor = context.floor_of(table, height);
      floor && contracts::is_below_floor(table, key, *floor))
    missing.context += "; rows before " + *floor + " retire, and their history keeps them";
  return missing;
}

} // namespace

result<std::vector<table_summary>> list_tables(const query_context& context) {
  TALLYMESH_TRY(const auto counts, context.node.ledger.tables.counts());
  std::vector<table_summary> summaries;
  for (const auto& [name, contract] : context.rules->contracts())
    for (const auto& table : contract.declared.tables) {
      if (!context.rights.may_see_declaration(table)) continue;
      const auto count =
          std::ranges::find(counts, table.full_name, &storage::table_count::table);
      TALLYMESH_TRY(auto floor, context.floor_of(table));
      summaries.push_back({&table, context.rights.may_read_some(table),
                           context.rights.may_read_all(table),
                           count == counts.end() ? 0 : count->records, std::move(floor)});
    }
  return summaries;
}

result<row_change> attribute(const query_context& context, change_place place) {
  TALLYMESH_TRY(const auto values, context.node.ledger.receipts.authorship_of(place));
  TALLYMESH_TRY(const auto time_ms, context.node.ledger.blocks.time_of(values.place.height));
  return row_change{place, time_ms, account_name(context.mesh(), values.author)};
}

result<visible_row> get_row(const query_context& context, const row_name& name,
                            std::optional<block_height> height) {
  TALLYMESH_TRY(const auto* table, context.readable_table(name.table));
  context.reader.trail->select("key = ?");
  TALLYMESH_TRY(const auto key, encoded_key(*table, name.key));
  if (height) {
    TALLYMESH_CHECK(checked_height(context, height));
  }
  contracts::visible_rows visible(context.rights, *table);
  if (!visible.may_have(key)) return no_such_row(*table);
  const auto stored = context.row_at(*table, key, height.value_or(UINT64_MAX));
  if (!stored && stored.error().code != errc::not_found) return stored.error();
  auto fields =
      stored ? visible.fields_if_any({key, stored->created}, stored->row) : std::nullopt;
  if (!fields) return missing_row(context, *table, key, height.value_or(UINT64_MAX));
  TALLYMESH_TRY(auto values, decoded_key(*table, key));
  TALLYMESH_TRY(auto anonymised, context.anonymised_in(*table, stored->created, *stored->row));
  return visible_row{std::move(values),
                     std::move(*fields),
                     {stored->last},
                     stored->created,
                     std::move(anonymised)};
}

/// If the scan also returns rows of other authors, we read on until the page is full and
/// another visible row follows, or until `max_page_reads`. A page that ended at a hidden row
/// would reveal how many there are and how their values are ordered.
result<row_page> list_rows(const query_context& context, const row_query& query) {
  TALLYMESH_TRY(const auto* table, context.readable_table(query.table));
  note_conditions(context, *table, query);
  TALLYMESH_TRY(const auto height, checked_height(context, query.height));
  TALLYMESH_TRY(auto selected, select_rows(context.rights, *table, query));
  selected.is_descending = query.is_descending;
  const auto list =
      selected.index ? "index " + std::to_string(table->slot(*selected.index)) : "rows";
  // A cursor can hold a hidden key. If it were valid for other ranges, the reader could find
  // this key by bisection. So it is bound to this range.
  const auto binding =
      context.cursor_binding(*table, query.is_descending ? list + " descending" : list,
                             hash(digest_kind::request, {selected.from, selected.to}).raw);
  TALLYMESH_TRY(auto after, context.position_of(query.page.cursor, binding));
  row_page page;
  if (!selected.index) page.height = height;
  const auto finish = [&] {
    page.next = context.cursor_at(after, binding);
    return std::move(page);
  };
  contracts::visible_rows visible(context.rights, *table);
  const row_scan scan(context, *table, height);
  std::size_t page_bytes = 0;
  for (std::size_t reads = 0; reads < max_page_reads; ++reads) {
    TALLYMESH_TRY(auto stored,
                  read_selected(context, *table, selected, scan, after,
                                scan.is_exact() ? query.page.limit : max_page_rows));
    for (auto& entry : stored.entries) {
      const contracts::row_identity row{entry.row_key, entry.created};
      // A full page ends only when another visible row follows. We peek at that row, because
      // the reader does not get it, so it must be neither decrypted nor logged.
      if ((page.rows.size() == query.page.limit || page_bytes > context.page_bytes)
          && visible.peek(row, entry.row))
        return finish();
      auto fields = visible.fields(row, entry.row);
      if (!fields) continue;
      TALLYMESH_TRY(auto key, decoded_key(*table, entry.row_key));
      page_bytes += text::json_size(*fields) + entry.row_key.size();
      TALLYMESH_TRY(auto anonymised, context.anonymised_in(*table, entry.created, entry.row));
      page.rows.push_back(
          {std::move(key), std::move(*fields), {}, entry.created, std::move(anonymised)});
      if (query.with_last_change) {
        TALLYMESH_TRY(page.rows.back().last_change, attribute(context, entry.last));
      }
      after = std::move(entry.place);
    }
    after = std::move(stored.next);
    if (after.empty() || scan.is_exact()) break;
  }
  return finish();
}

result<access_report> explain_access(const query_context& context, const row_name& name,
                                     const std::optional<std::string>& account) {
  TALLYMESH_TRY(const auto* table, context.table(name.table));
  const auto* named_account = account ? context.mesh().find_account(*account) : nullptr;
  if (account && named_account == nullptr)
    return contracts::make_refusal(outcome::unknown_account, "the mesh has no account '"
                                                                 + account->substr(0, 130)
                                                                 + "'; write it account@party");
  const auto subject =
      account ? *contracts::actor_named(context.mesh(), *account) : context.reader.actor();
  bool is_author = false;
  value_map key_values;
  if (!name.key.empty()) {
    TALLYMESH_TRY(const auto key, encoded_key(*table, name.key));
    TALLYMESH_TRY(const auto parts, decoded_key(*table, key));
    for (std::size_t i = 0; i < parts.size(); ++i)
      put(key_values, table->fields[table->key[i]].name, parts[i]);
    // Only accounts that see the row may learn who its author is.
    if (const auto row = get_row(context.for_checks(), name); row) {
      const auto created = context.node.ledger.tables.row(name.table, key);
      is_author = contracts::settlement::is_book(*table)
                      ? contracts::settlement::names_party(row->fields, subject.party)
                      : created && context.rights.is_author(created->created, subject);
    } else if (row.error().code != errc::not_found && row.error().code != errc::forbidden) {
      return row.error();
    } else if (table->owner_fields == 0) { // otherwise the key decides, also without a row
      return no_such_row(*table);
    }
  }
  const auto& entry = *context.rules->find_entry(name.table.substr(0, name.table.find('.')));
  access_report report{
      std::string(subject.account) + "@" + std::string(subject.party),
      named_account == nullptr || named_account->is_active,
      is_author,
      subject.at,
      subject.roles ? *subject.roles : contracts::role_set(),
      &entry.declared,
      contracts::explain_access(entry, *table, subject, is_author, key_values)};
  if (subject.is_admin) report.roles.emplace(contracts::admin_role);
  // contracts::explain_access has told what the contract gives. The rest is decided outside the
  // contract: an auditor cannot write, the rule "books" can give the right to read (the first
  // entry), and a disabled account has no rights.
  const bool is_read_only =
      !subject.is_admin && subject.has_role(contracts::audit::auditor_role);
  if (auto& read = report.rights.front();
      !read.given && context.rights.is_book_reader(*table, subject))
    read = {.right = "read", .given = true, .granted_by = "the rule books"};
  for (auto& each : report.rights)
    each.given = each.given && report.is_active
                 && (!is_read_only || each.right == "read" || each.right.starts_with("see "));
  return report;
}

} // namespace tallymesh::gateway
