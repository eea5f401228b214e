// The queries of the typed interface. Each returns only what contracts::read_rights allows the
// reader to see. They read the ledger, so they run on a worker. Besides the errors named here,
// all have those of query_context::readable_table, of their cursors and of the ledger.
#pragma once

#include "actors/gateway/queries/context.hpp"
#include "actors/gateway/queries/table_versions.hpp"
#include "contracts/json/json_in.hpp"
#include "contracts/lua/loading/explain_access.hpp"
#include "messages/api/block_operations.hpp"
#include "messages/results/table_page.hpp"

namespace tallymesh::gateway {

class hashed_tables;

inline constexpr std::size_t default_page_rows = 100, max_page_rows = 1000;
/// Number of pages that one query may read to find entries that the reader may see.
inline constexpr std::size_t max_page_reads = 10;

struct page_request {
  std::size_t limit = default_page_rows;
  std::optional<std::string> cursor{}; ///< `next` of the page before
};

/// Names a row by a text for each field of its key.
struct row_name {
  std::string table;
  std::vector<std::string> key;
};

struct operation_name {
  operation_id id;
  /// None: the reader, or else the only other account that has used the id.
  std::optional<account_id> author{};
  std::optional<block_height> height{}; ///< finds it also after its id is forgotten (S42.1)
};

// --- rows.cpp

struct table_summary {
  const contracts::table* declared; ///< belongs to the context
  bool is_readable, has_all_rows;   ///< for the reader
  std::uint64_t rows;               ///< whether the reader may see them or not
  std::string floor;                ///< see query_context::floor_of
};
result<std::vector<table_summary>> list_tables(const query_context& context);

struct row_change {
  change_place place;
  /// Only if they were asked for, because they take a search in the block.
  std::int64_t time_ms = 0;
  std::string author{};
};

/// Adds when and by whom the values were stored. A migration changes neither.
result<row_change> attribute(const query_context& context, change_place place);

struct visible_row {
  value_list key;
  value_map fields;
  row_change last_change{};
  change_place identity{};
  std::vector<std::string> anonymised{};
};

/// `height`: the row as it was after this block. Errors: not_found.
result<visible_row> get_row(const query_context& context, const row_name& name,
                            std::optional<block_height> height = {});

struct condition {
  enum class relation : std::uint8_t { eq, gt, gte, lt, lte };
  std::string field;
  relation is;
  std::string text; ///< of the value

  /// `name`: "FIELD", or with its relation: "FIELD.gte".
  static condition from_text(std::string_view name, std::string text);
};
struct row_query {
  std::string table;
  /// On the first fields of the key or of an index; a range only on the last of them.
  std::vector<condition> conditions{};
  std::optional<block_height> height{};
  page_request page{};
  bool with_last_change = false;
  bool is_descending = false;
};
struct row_page {
  std::vector<visible_row> rows;
  std::string next;                   ///< empty: there are no more
  std::optional<block_height> height; ///< none if an index selects: it has only the present
};
/// Errors: malformed, forbidden or refused, for conditions.
result<row_page> list_rows(const query_context& context, const row_query& query);

struct access_report {
  std::string account;
  bool is_active, is_author;
  contracts::tier tier;
  contracts::role_set roles;
  const contracts::contract* contract; ///< belongs to the context
  std::vector<contracts::explained_right> rights;
};
/// The rights of an account (default: the reader) on a row, or with an empty key on its table.
result<access_report> explain_access(const query_context& context, const row_name& name,
                                     const std::optional<std::string>& account);

// --- changes.cpp

struct visible_change {
  std::string table;
  value key; ///< a list; null if it does not fit the present declaration
  bool is_store = false, is_erased = false;
  std::optional<value_map> before, after;
  std::optional<api::migration> migration{};
  row_form before_form{}, after_form{};
  bool is_retirement = false; ///< never in events
  /// For a change of a rekey: the key that the row has left (in a store) or has got (in a
  /// delete). None if the reader may not see the row under that key.
  std::optional<value_list> other_key{};
  change_place identity{};
  std::vector<std::string> anonymised{}; ///< the fields that `after` has lost
  bool anonymises = false;

  std::optional<api::key_values> old_key() const { return published_if(is_store); }
  std::optional<api::key_values> new_key() const { return published_if(!is_store); }
  std::optional<api::key_values> published_if(bool applies) const {
    return applies && other_key ? std::optional(api::key_values{*other_key}) : std::nullopt;
  }
};
/// Readers see an anonymising as one change: the second one, which stores the rest of the row.
inline bool begins_anonymising(const change& changed) {
  return changed.anonymises() && !changed.has_row_after();
}
/// `height`: of the change.
result<visible_change> visible_part(const query_context& context,
                                    contracts::visible_rows& visible, table_versions& versions,
                                    const change& changed, block_height height);
/// The author of the operation. For a migration, whose operation is only a vote or a step, it
/// is the author that the change names (migration_facts).
inline const account_id& author_of_values(const change& changed, const receipt& cause) {
  return changed.migration ? changed.migration->values.author : cause.author;
}

struct attributed_change : visible_change {
  block_height height = 0;
  std::int64_t time_ms = 0;
  operation_id operation;
  std::string author;
  std::string call{}; ///< "contract.action", if it was asked for and the reader may know it
  bool is_independent = false;   ///< of the other changes of its operation; only in events
  std::string part_of{};         ///< see api::change_event; only in events
  std::uint32_t transaction = 0; ///< the same
  bool has_earlier_key = false;  ///< only in the history of a row
};
struct change_page {
  std::vector<attributed_change> changes; ///< newest first
  std::string next;
};
struct history_options {
  bool with_calls = false;
  /// Where the history continues if the row got its key by a rekey. True: with the same row
  /// under its earlier key. False: with the rows that had this key before.
  bool follows_row = true;
};
/// Errors: not_found.
result<change_page> row_history(const query_context& context, const row_name& name,
                                const page_request& page, history_options options);

struct change_query {
  std::string table;
  std::int64_t since_ms = 0;
  std::optional<account_id> author{}; ///< only its own changes, so no migrations
  std::optional<std::string> field{}; ///< only changes of its value
  page_request page{};
  bool with_calls = false;
};
result<change_page> list_changes(const query_context& context, const change_query& query);

struct operation_trace {
  tallymesh::receipt receipt;
  block_ptr block;
  std::string call;
  std::vector<visible_change> changes{};
  std::uint64_t changes_left_out = 0; ///< beyond a page; the histories of the rows have them
};
/// Errors: not_found; conflict, if it has no author and several other accounts have used the
/// id.
result<receipt> receipt_named(const query_context& context, const operation_name& name);
/// The error not_found, with a hint on how to find an old operation.
error no_such_operation(const std::string& account, const operation_id& id);
/// Finds the operation as receipt_named does.
result<operation_trace> trace_operation(const query_context& context,
                                        const operation_name& name, bool with_call);
/// The reader's own operations, and those with a change that it may see. A page begins at
/// `first_position`, and can be short or empty before the last one. Errors: not_found.
result<api::block_operation_page> operations_in_block(const query_context& context,
                                                      block_height height,
                                                      std::uint64_t first_position,
                                                      std::size_t limit);

// --- proofs.cpp. Each returns the text of a proof. Errors: unavailable with the reason
// "not_signed", until a quorum has signed the block.

inline constexpr std::size_t max_proven_operations = 1000;

/// Finds the operation as receipt_named does.
result<std::string> prove_operation(const query_context& context, const operation_name& name);
/// Operations of the reader, without their changes, but with what they have returned. Errors:
/// not_found; malformed, if they are not in one block.
result<std::string> prove_own_operations(const query_context& context,
                                         std::span<const operation_id> ids);
/// Shows only the last change of the row. For a retired row, that is the change before its
/// retirement. Errors: not_found; forbidden, if a field is hidden; unavailable, if a new
/// version of the contract has not rewritten the row yet.
result<std::string> prove_row(const query_context& context, const row_name& name);

// --- whole_tables.cpp

/// A page of all rows as they were after the block at `height`, whatever changes meanwhile.
/// `with_last_change`: adds changed_at_field and changed_by_field to each row.
/// `keys`: encoded; unless it is empty, the page has only these rows.
result<table_page> read_snapshot(const query_context& context, const std::string& table,
                                 block_height height, const std::optional<std::string>& cursor,
                                 bool with_last_change, std::vector<bytes> keys);

struct table_digests {
  struct table {
    std::string name;
    std::uint64_t rows;
    digest salted;
  };
  block_height height;
  digest execution;
  digest salt; ///< a faulty leader can give nodes different ones
  /// Those that were completed in this page.
  std::vector<table> tables{};
  /// For progress: in all pages so far, and in the newest tables.
  std::uint64_t rows_read = 0, rows_stored = 0;
  std::string next{};
};
/// A page of the digests of all tables as they were after the block at `height`.
result<table_digests> digest_tables(const query_context& context, block_height height,
                                    const std::optional<std::string>& cursor);

/// `question` and the result are encoded, as contracts/comparison describes them.
result<bytes> compare_rows(const query_context& context, const std::string& table,
                           bytes_view question, hashed_tables& hashed);

// --- discrepancies.cpp

struct discrepancy_page {
  std::vector<value_map>
      discrepancies; ///< of the reader's party, without the keys of their rows
  std::string next;
  std::vector<api::comparison> comparisons;
};
result<discrepancy_page> list_discrepancies(const query_context& context, bool ended,
                                            const page_request& page);

struct disputed_row {
  std::string key;
  std::optional<value_map> compared, current; ///< only the disputed fields
  std::vector<std::string> hidden;
  value_map attached;
};
struct discrepancy_details {
  value_map discrepancy;
  std::vector<disputed_row> rows{};
  std::optional<std::size_t> next{};
  row_form form{}; ///< at the height of the discrepancy
};
/// `skipped`: number of rows on earlier pages. Errors: not_found, malformed.
result<discrepancy_details> get_discrepancy(const query_context& context, const std::string& id,
                                            std::size_t skipped);

// --- deliveries.cpp

struct inbox_query {
  std::optional<std::int64_t> after; ///< none: from the oldest open delivery
  std::size_t limit = default_page_rows;
  std::string table; ///< empty: all tables
};
struct open_delivery {
  value_map delivery; ///< its row in distribution.deliveries
  value_list key;
  std::optional<value_map> row; ///< the present one, which may be newer than the delivery
};
struct inbox_page {
  std::vector<open_delivery> deliveries;
  std::int64_t next = 0;
  bool is_news = false; ///< false: the subscriber can wait
};
result<inbox_page> read_inbox(const query_context& context, const inbox_query& query);

struct party_lateness {
  std::string party;
  std::size_t open = 0, late = 0, taken_late = 0;
  std::int64_t max_delay_ms = 0;
  bool is_complete = true, is_taken_late_complete = true; ///< false: there are more
};
struct delivery_list {
  std::vector<std::optional<value_map>>
      deliveries; ///< none for those that the reader may not see
  bool is_complete = true;
};
struct lateness_report {
  std::vector<party_lateness> parties;
  delivery_list most_overdue;
};
/// Errors: not_found.
result<lateness_report> measure_lateness(const query_context& context,
                                         const std::optional<std::string>& only_party);
/// Errors: not_found, if the reader cannot see the row.
result<delivery_list> list_row_deliveries(const query_context& context, const row_name& name);

// --- search.cpp

struct search_hits {
  struct row : visible_row {
    std::string table;
    bool is_exact;
  };
  std::vector<row> rows;
  std::vector<receipt> operations;
  std::optional<block_height> block;
  std::vector<std::string> accounts, tables;
};
/// Looks for the text in keys and their beginnings, indexed values, ids, heights and names.
/// Never scans a table. Errors: malformed.
result<search_hits> search(const query_context& context, const std::string& text);

// --- dry_run.cpp

/// new, returned, changed, unchanged or unknown
using dry_run_effect = std::string_view;

/// What would happen to the rows if they were stored now, one after the other.
result<std::vector<result<dry_run_effect>>>
try_operations(const query_context& context,
               const std::vector<contracts::checked_operation>& operations);

struct unchanged_rows {
  block_height height = 0;
  std::vector<std::size_t> indexes; ///< of the operations, ascending
};
/// The stores that would end with `no_change` if the operations were executed now, in order. It
/// can miss some. It leaves out those that have a receipt. Costs one lookup for each operation.
result<unchanged_rows>
find_unchanged(const query_context& context,
               const std::vector<contracts::checked_operation>& operations,
               std::size_t max_found);

} // namespace tallymesh::gateway
