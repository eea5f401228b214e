// What differs between this organisation's own data and the chain: the recorded
// comparisons, and the discrepancies that its node and others resolve.
#include "actors/gateway/queries/queries.hpp"
#include "contracts/builtin/reconciliation.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/text/json_out.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>
#include <boost/json.hpp>
#include <set>

namespace tallymesh::gateway {

namespace {

namespace reconciliation = contracts::reconciliation;

/// Adds a page of the discrepancies of the reader's party to `out`. The party can be on either
/// side, so each state has two lists: one in index 0 ("from") and one in index 1 ("to"). The
/// first byte of `position` is the number of the list, and the rest is the position in its
/// index. Returns the position of the next page; empty after the last one.
result<bytes> collect_discrepancies(std::vector<value_map>& out, const query_context& context,
                                    const contracts::table& table,
                                    const std::vector<std::string>& states, bytes_view position,
                                    std::size_t limit) {
  contracts::visible_rows visible(context.rights, table);
  std::uint8_t list = position.empty() ? 0 : position[0];
  bytes after(position.begin() + (position.empty() ? 0 : 1), position.end());
  std::size_t page_bytes = 0;
  while (list < 2 * states.size()) {
    if (limit == 0 || page_bytes > context.page_bytes) {
      after.insert(after.begin(), list);
      return after;
    }
    const std::uint8_t side = list % 2;
    const auto prefix = contracts::encode_key(
        table, table.indexes[side], value_list{context.reader.party, states[list / 2]});
    TALLYMESH_TRY(auto page,
                  context.node.ledger.tables.index_scan(table.full_name, side, prefix, after,
                                                        limit, context.page_bytes));
    for (const auto& each : page.entries) {
      auto row = visible.fields({each.row_key, each.created}, each.row);
      if (!row) continue;
      std::erase_if(*row, [](const auto& field) { return field.first == "keys"; });
      page_bytes += text::json_size(out.emplace_back(std::move(*row)));
    }
    limit -= page.entries.size();
    after = std::move(page.next);
    if (after.empty()) ++list;
  }
  return bytes();
}

/// The distinct lines, sorted.
std::vector<std::string_view> lines_in(std::string_view text) {
  std::set<std::string_view> lines;
  while (!text.empty()) {
    const auto line = text.substr(0, text.find('\n'));
    lines.insert(line);
    text.remove_prefix(std::min(line.size() + 1, text.size()));
  }
  return {lines.begin(), lines.end()};
}

/// Reads the rows that a discrepancy names.
class dispute_reader {
public:
  dispute_reader(const query_context& context, const value_map& discrepancy,
                 const contracts::table& subject)
      : context_(context), discrepancy_(discrepancy), subject_(subject),
        visible_(context.rights, subject),
        fields_(lines_in(contracts::text_in(discrepancy, "fields"))) {}

  /// Nothing if the reader may not know of the row: keys can be confidential.
  result<std::optional<disputed_row>> read(std::string_view key_text) {
    disputed_row row;
    row.key = key_text;
    const auto key =
        contracts::key_from_text(subject_, subject_.key, contracts::key_parts(key_text));
    storage::stored_row compared, current;
    if (key && visible_.may_have(*key)) {
      TALLYMESH_TRY(compared, row_at(*key, contracts::number_in(discrepancy_, "height")));
      TALLYMESH_TRY(current, row_at(*key, UINT64_MAX));
      row.compared = disputed_fields(*key, compared);
      row.current = disputed_fields(*key, current);
    }
    // The reader may know of the row if the key gives the right to read, or if the reader sees
    // one of the two versions. A text that is no valid key needs the right to read all rows.
    const bool has_right_by_key = key ? visible_.has_key(*key) : visible_.has_all();
    if (!has_right_by_key && !row.compared && !row.current)
      return std::optional<disputed_row>();
    // The opener can have attached its own values of the row. The reader may see them as far as
    // it may see these fields in the compared row. If it sees no such row, only a right by key
    // counts.
    if (row.compared || (key && visible_.has_key(*key))) {
      // A row that the table lacked has no author. So we ask with an empty identity and an
      // empty row, and only the rights by key apply.
      row.hidden = row.compared
                       ? visible_.hidden_fields({*key, compared.created}, *compared.row)
                       : visible_.hidden_fields({*key, {}}, encode(value_map()));
      std::erase_if(row.hidden, [&](const auto& name) { return !is_disputed(name); });
      TALLYMESH_TRY(row.attached, attached_values(*key, row.hidden));
      if (!row.compared && !row.current && row.attached.empty()) row.hidden.clear();
    }
    return std::optional(std::move(row));
  }

private:
  bool is_disputed(std::string_view field) const {
    return fields_.empty() || std::ranges::count(fields_, field) > 0;
  }

  result<storage::stored_row> row_at(const bytes& key, block_height height) const {
    auto stored = context_.row_at(subject_, key, height);
    if (!stored && stored.error().code == errc::not_found) return storage::stored_row();
    return stored;
  }

  std::optional<value_map> disputed_fields(const bytes& key,
                                           const storage::stored_row& stored) {
    auto row = visible_.fields_if_any({key, stored.created}, stored.row);
    if (row) std::erase_if(*row, [&](const auto& each) { return !is_disputed(each.first); });
    return row;
  }

  /// The values of this row that the opener of the discrepancy has attached, without the
  /// `hidden` fields. The opener wrote the JSON itself, so we ignore whatever does not fit.
  result<value_map> attached_values(const bytes& key, const std::vector<std::string>& hidden) {
    const auto& table = *context_.rules->find_table(reconciliation::attachments_table);
    const value_list attachment_key{subject_.full_name, reconciliation::attached_row(key),
                                    contracts::text_in(discrepancy_, "from")};
    TALLYMESH_TRY(const auto stored,
                  context_.node.ledger.tables.row(table.full_name,
                                                  *contracts::key_of(table, attachment_key)));
    const auto row = stored.row ? contracts::stored_row(*stored.row) : value_map();
    value_map values;
    // The key of an attachment names the row and the party, but not the discrepancy. So what we
    // have found can belong to another one.
    if (contracts::text_in(row, "discrepancy") != contracts::text_in(discrepancy_, "id"))
      return values;
    boost::json::error_code ignored;
    const auto parsed = boost::json::parse(contracts::text_in(row, "values"), ignored);
    if (!parsed.is_object()) return values;
    for (const auto& [name, cell] : parsed.get_object())
      if (subject_.find_field(name) != nullptr && is_disputed(name)
          && std::ranges::count(hidden, name) == 0 && (cell.is_string() || cell.is_null()))
        put(values, name, cell.is_null() ? value() : value(std::string(cell.get_string())));
    return values;
  }

  const query_context& context_;
  const value_map& discrepancy_;
  const contracts::table& subject_;
  contracts::visible_rows visible_;
  std::vector<std::string_view> fields_; ///< empty: all
};

} // namespace

result<discrepancy_page> list_discrepancies(const query_context& context, bool ended,
                                            const page_request& request) {
  TALLYMESH_TRY(const auto* table,
                context.readable_table(std::string(reconciliation::discrepancies_table)));
  const auto states = ended ? std::vector<std::string>{"closed", "withdrawn"}
                            : std::vector<std::string>{"open", "answered", "corrected"};
  const auto binding = context.cursor_binding(*table, "discrepancies", as_bytes(states[0]));
  TALLYMESH_TRY(const auto position, context.position_of(request.cursor, binding));
  discrepancy_page page;
  TALLYMESH_TRY(const auto next, collect_discrepancies(page.discrepancies, context, *table,
                                                       states, position, request.limit));
  page.next = context.cursor_at(next, binding);
  page.comparisons = context.node.comparisons->all();
  std::erase_if(page.comparisons, [&](const api::comparison& each) {
    if (each.account == context.reader.full_name()) return false;
    if (party_of(each.account) != context.reader.party) return true;
    const auto* compared = context.rules->find_table(each.table);
    return compared == nullptr || !context.rights.may_read_as_node(*compared);
  });
  for (auto& last : page.comparisons) // a failure can quote local data
    if (last.account != context.reader.full_name()
        && !context.reader.manages(party_of(last.account)))
      last.failure.clear();
  return page;
}

result<discrepancy_details> get_discrepancy(const query_context& context, const std::string& id,
                                            std::size_t skipped) {
  TALLYMESH_TRY(const auto* table,
                context.readable_table(std::string(reconciliation::discrepancies_table)));
  TALLYMESH_TRY(const auto key, encoded_key(*table, {id}));
  TALLYMESH_TRY(const auto stored, context.node.ledger.tables.row(table->full_name, key));
  const auto visible = contracts::visible_rows(context.rights, *table)
                           .fields_if_any({key, stored.created}, stored.row);
  if (!visible) return no_such_row(*table);
  const auto whole = contracts::stored_row(*stored.row);
  const auto* subject = context.rules->find_table(contracts::text_in(whole, "subject"));
  const auto keys =
      lines_in(subject == nullptr ? std::string_view() : contracts::text_in(whole, "keys"));
  if (skipped > keys.size())
    return make_error(errc::malformed,
                      "after must be a number from 0 to " + std::to_string(keys.size()));
  discrepancy_details details{*visible};
  if (skipped == keys.size()) return details;
  const auto disputed = lines_in(contracts::text_in(*visible, "fields"));
  // Only the disputed fields are shown, so only these are decrypted.
  const auto narrowed = context.for_fields({disputed.begin(), disputed.end()});
  dispute_reader reader(disputed.empty() ? context : narrowed, *visible, *subject);
  if (context.rights.may_see_declaration(*subject)) {
    TALLYMESH_TRY(
        details.form,
        table_versions(context, *subject).form_at(contracts::number_in(whole, "height")));
  }
  const auto end = std::min(keys.size(), skipped + default_page_rows);
  auto next = skipped;
  for (std::size_t page_bytes = 0; next < end && page_bytes <= context.page_bytes; ++next) {
    TALLYMESH_TRY(auto row, reader.read(keys[next]));
    if (!row) continue;
    page_bytes += text::json_size(row->attached);
    for (const auto* fields : {&row->compared, &row->current})
      page_bytes += *fields ? text::json_size(**fields) : 0;
    details.rows.push_back(std::move(*row));
  }
  if (next < keys.size()) details.next = next;
  return details;
}

} // namespace tallymesh::gateway
