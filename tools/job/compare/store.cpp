// The job `store`: stores the file's values of the rows that differ. Each store has the row as
// it was compared as its condition, so the chain refuses it if someone has changed the row
// since.
//
// The user first sees a preview, and then confirms it. These are two processes that share
// nothing, so the second one computes the changes again. It stores them only if their digest is
// that of the preview.
#include "tools/common/operations.hpp"
#include "tools/job/compare/faults.hpp"
#include "tools/job/compare/handlers.hpp"
#include "tools/tables/reconcile/erased_rows.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <algorithm>

namespace tallymesh::tally::job {

namespace {

struct planned_row {
  const row_difference* difference = nullptr;
  json::object values; ///< the key, and the fields to change
  json::value expect;
  /// "new", "changed", "unchanged" (the chain has these values by now), "conflict" or "refused"
  std::string_view effect;
  std::string code, detail; ///< why it is refused

  bool is_open() const { return effect == "new" || effect == "changed"; }
  void refuse(std::string_view why, std::string more = {}) {
    effect = why == "conflict" ? "conflict" : "refused";
    code = why;
    detail = std::move(more);
  }
};

json::value field_json(const value_map& row, const std::string& name) {
  const auto* content = find(row, name);
  return content == nullptr ? json::value() : exact_json(*content);
}

/// Exports put ' before formulas, and replace invisible characters by U+FFFD. Such a difference
/// is no edit by the user, and storing it would damage the value on the chain.
bool is_changed_by_export(const field_difference& field) {
  const auto *yours = field.yours.as<std::string>(), *chain = field.chain.as<std::string>();
  return yours != nullptr && chain != nullptr
         && (*yours == "'" + *chain || yours->find("\uFFFD") != std::string::npos);
}

/// Other fields keep their values, because a store changes only those that it names.
void plan_change(planned_row& row, const contracts::table& table, const hidden_parts& hidden) {
  const auto& difference = *row.difference;
  row.effect = "changed";
  // We expect all unencrypted fields that we can always read, and not only those that differ.
  // So a change of any of them since the comparison is a conflict.
  json::object expected;
  for (const auto& field : table.fields)
    if (!field.is_encrypted && hidden.is_always_visible(field.name))
      expected[field.name] = field_json(difference.chain, field.name);
  for (const auto number : table.key)
    row.values[table.fields[number].name] =
        field_json(difference.yours, table.fields[number].name);
  for (const auto& each : difference.fields) {
    if (each.why == cause::undecryptable) row.refuse("undecryptable");
    if (is_changed_by_export(each)) row.refuse("changed_by_export");
    row.values[each.field] = exact_json(each.yours);
    expected[each.field] = exact_json(each.chain);
  }
  row.expect = std::move(expected);
}

void plan_new(planned_row& row) {
  row.effect = "new";
  row.expect = "absent";
  for (const auto& [name, content] : row.difference->yours)
    if (!content.is_null()) row.values[name] = exact_json(content);
}

/// One for each row of the file that differs, by line. Nothing is deleted.
std::vector<planned_row> plan(const compared_file& compared, const hidden_parts& hidden) {
  std::set<bytes> unclear; // keys in several lines: it is not known which one is right
  for (const auto& each : compared.outcome.differences)
    if (each.type == row_difference::kind::repeated
        || each.type == row_difference::kind::unreadable)
      unclear.insert(each.encoded_key);
  std::vector<planned_row> rows;
  for (const auto& difference : compared.outcome.differences) {
    if (difference.type == row_difference::kind::only_chain) continue;
    auto& row = rows.emplace_back();
    row.difference = &difference;
    if (!difference.problem.empty())
      row.refuse(code_of(difference), difference.problem);
    else if (unclear.contains(difference.encoded_key))
      row.refuse("repeated");
    else if (difference.type == row_difference::kind::different)
      plan_change(row, compared.table.declared, hidden);
    else
      plan_new(row);
  }
  return rows;
}

/// Rows with a conflict count like the open ones. Otherwise the digest would change whenever
/// somebody changes one of the rows, and an interrupted job could not be repeated.
std::string digest_of(const std::vector<planned_row>& rows) {
  std::string all;
  for (const auto& row : rows)
    if (row.effect != "refused")
      all += json::serialize(row.values) + json::serialize(row.expect);
  return plain_sha256(as_bytes(all)).hex();
}

result<void> send(client::connection& client, const chosen_table& table, bool is_dry_run,
                  std::vector<planned_row>& rows) {
  TALLYMESH_TRY(const auto erased, erased_rows::read(client, table.declared));
  client::loader sending({table.node.target}, table.name,
                         {.is_dry_run = is_dry_run, .refused_kept = SIZE_MAX});
  progress bar(is_dry_run ? "trying" : "storing",
               static_cast<std::uint64_t>(std::ranges::count_if(rows, &planned_row::is_open)));
  const auto draw = [&] { bar.update(sending.done()); };
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (!rows[i].is_open()) continue;
    // The loader reports a refused row by its `line`, so we give it the index in `rows`.
    input_row row{.line = i,
                  .object = json::serialize(rows[i].values),
                  .expect = json::serialize(rows[i].expect)};
    TALLYMESH_CHECK(erased.refuse_if_erased(client, row));
    if (!row.problem.empty())
      rows[i].refuse("erased");
    else if (!sending.add(0, std::move(row), draw))
      break;
  }
  TALLYMESH_TRY(const auto done, sending.finish(draw));
  for (const auto& each : done.first_refused)
    rows[each.line].refuse(each.outcome, each.why);
  client.read_after(done.last_height);
  return {};
}

/// If an earlier attempt was interrupted, its stores now fail our conditions. So a row with a
/// conflict counts as unchanged if the chain has the file's values.
result<void> find_unchanged(client::connection& client, const std::string& table,
                            const hidden_parts& hidden, std::vector<planned_row>& rows) {
  for (auto& row : rows) {
    if (row.effect != "conflict") continue;
    TALLYMESH_TRY(const auto current,
                  find_fields(client, table, key_parts(row.difference->key)));
    const auto is_stored = [&](const json::key_value_pair& field) {
      const auto* content = member(*current, field.key());
      if (content != nullptr) return *content == field.value();
      // The node leaves out both missing and hidden fields. Only a missing one equals null.
      return field.value().is_null() && hidden.is_always_visible(field.key());
    };
    if (current && std::ranges::all_of(row.values, is_stored)) row.effect = "unchanged";
  }
  return {};
}

json::value row_json(const json::value& request, const planned_row& row) {
  const auto& difference = *row.difference;
  json::object before;
  for (const auto& each : difference.fields)
    before[each.field] = exact_json(each.chain);
  return {{"effect", row.effect},
          {"key", key_json(difference)},
          {"line", difference.line},
          {"before", std::move(before)},
          {"after", row.values},
          {"code", row.code},
          {"column", row.detail.empty() ? "" : column_at_fault(request, difference)},
          {"detail", valid_utf8(row.detail)}};
}

} // namespace

result<json::value> store(const input& task) {
  TALLYMESH_TRY(const auto compared, compare_again(task, /*keeps_rows=*/true));
  if (compared.table.needs_signature)
    return error{errc::forbidden, "the contract takes signed operations only",
                 "needs_signature"};
  client::connection client(compared.table.node.target);
  TALLYMESH_TRY(const auto hidden, hidden_parts_of(client, compared.table.declared));
  auto rows = plan(compared, hidden);
  // We make the dry run also before storing, because a row that the preview has shown as
  // refused must not be sent.
  TALLYMESH_CHECK(send(client, compared.table, /*is_dry_run=*/true, rows));
  const auto digest = digest_of(rows);
  const bool is_dry_run = member(task.request, "confirm") == nullptr;
  if (!is_dry_run && text_at(task.request, "confirm") != digest)
    return error{errc::conflict, "the changes are not those of the preview", "plan_changed"};
  if (!is_dry_run) TALLYMESH_CHECK(send(client, compared.table, /*is_dry_run=*/false, rows));
  TALLYMESH_CHECK(find_unchanged(client, compared.outcome.table, hidden, rows));

  json::object counts;
  json::array listed;
  for (const std::string_view effect : {"conflict", "refused", "changed", "new", "unchanged"}) {
    std::size_t count = 0;
    for (const auto& row : rows) {
      if (row.effect != effect) continue;
      ++count;
      if (count <= max_listed_rows) listed.push_back(row_json(task.request, row));
    }
    counts[effect] = count;
  }
  return json::value{{"digest", digest},
                     {"counts", std::move(counts)},
                     {"only_chain", compared.outcome.count(row_difference::kind::only_chain)},
                     {"rows", std::move(listed)}};
}

} // namespace tallymesh::tally::job
