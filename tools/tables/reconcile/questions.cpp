#include "tools/tables/reconcile/questions.hpp"

#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"
#include "tools/client/loader.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/reconcile/erased_rows.hpp"
#include "tools/tables/reconcile/report.hpp"

#include <algorithm>
#include <iostream>
#include <set>

namespace tallymesh::tally {

namespace {

constexpr std::size_t max_causes_for_node = 10;
// Limits of reconciliation.lua.
constexpr std::size_t max_keys_bytes = 20'000, max_cause_bytes = 400, max_values_bytes = 4000;

struct question {
  std::string node, cause;
  std::vector<const row_difference*> rows;
};

std::string rows_text(std::size_t count) {
  return grouped(count) + (count == 1 ? " row" : " rows");
}

/// The other node that has made the row differ; empty if there is none. It is the node of the
/// change that has made the local row outdated, or else that of the last change. An author is
/// written as ACCOUNT@NODE.
std::string node_that_changed(const row_difference& row, const std::string& home) {
  for (const auto* change : {&row.outdated_since, &row.last}) {
    const auto node =
        *change ? (*change)->author.substr((*change)->author.find('@') + 1) : home;
    if (node != home) return node;
  }
  return {};
}

/// Every node can read a cause, so it does not say how similar encrypted values are.
std::string public_cause_text(row_difference row) {
  for (auto& each : row.fields)
    if (each.is_encrypted && each.why != cause::undecryptable && !each.yours.is_null()
        && !each.chain.is_null())
      each.why = cause::other_value;
  return cause_text(row);
}

std::string_view to_string(not_asked why) {
  constexpr std::string_view texts[] = {
      "they cannot be read or occur twice; correct your data first",
      "no other node has changed them; --open NODE names whom to ask",
      "too many rows differ to find out who changed them; use --open NODE",
      "a node is asked about its ten most frequent causes only"};
  return texts[static_cast<std::size_t>(why)];
}

/// Groups the rows into questions, the largest first. Counts the other rows in `left_out`, and
/// prints why they are left out.
std::vector<question> questions_of(const reconcile_result& compared, const std::string& asked,
                                   const std::string& home,
                                   std::map<not_asked, std::size_t>& left_out) {
  std::map<std::pair<std::string, std::string>, question> groups;
  for (const auto& row : compared.differences) {
    const auto node = asked.empty() ? node_that_changed(row, home) : asked;
    if (row.type == row_difference::kind::unreadable
        || row.type == row_difference::kind::repeated) {
      ++left_out[not_asked::invalid];
    } else if (node.empty()) {
      ++left_out[row.is_explained ? not_asked::no_other_node : not_asked::not_explained];
    } else {
      const auto cause = public_cause_text(row);
      groups.try_emplace({node, cause}, question{node, cause, {}})
          .first->second.rows.push_back(&row);
    }
  }
  std::vector<question> all;
  for (auto& [name, each] : groups)
    all.push_back(std::move(each));
  std::ranges::stable_sort(all, std::greater(), [](const auto& x) { return x.rows.size(); });
  std::map<std::string, std::size_t> causes; // by node
  std::vector<question> selected;
  for (auto& each : all)
    if (++causes[each.node] <= max_causes_for_node)
      selected.push_back(std::move(each));
    else
      left_out[not_asked::rare_cause] += each.rows.size();
  for (const auto& [why, count] : left_out)
    std::cerr << "not asked about " << rows_text(count) << ": " << to_string(why) << '\n';
  return selected;
}

/// The first rows, as many as a discrepancy can name in a line each.
std::vector<const row_difference*> named_rows(const question& asked) {
  std::vector<const row_difference*> rows;
  std::size_t size = 0;
  for (const auto* row : asked.rows) {
    if (row->key.empty() || row->key.find('\n') != row->key.npos) continue;
    size += row->key.size() + 1;
    if (size <= max_keys_bytes) rows.push_back(row);
  }
  return rows;
}

json::object open_arguments(const reconcile_result& compared, const question& asked,
                            std::uint64_t days) {
  std::string keys, fields;
  for (const auto* row : named_rows(asked))
    keys += row->key + "\n";
  for (const auto& each : asked.rows.front()->fields) // the same in all rows with this cause
    fields += each.field + "\n";
  json::object out{{"subject", compared.table},
                   {"height", compared.height},
                   {"cause", asked.cause.substr(0, max_cause_bytes)},
                   {"rows", asked.rows.size()},
                   {"to", asked.node}};
  if (!keys.empty()) out["keys"] = keys;
  if (!fields.empty()) out["fields"] = fields;
  if (days > 0)
    out["due_ms"] = (wall_clock() + std::chrono::days(days)).time_since_epoch().count();
  return out;
}

/// Asking the same question again must not open a second discrepancy. So the id of the
/// operation is a hash of the question without its deadline. Ids are public, so the hash also
/// covers the secret; otherwise hidden keys could be guessed from it.
result<client::receipt> perform_once(client::connection& client, client::operation open,
                                     const std::string& secret) {
  auto subject = open.arguments;
  subject.erase("due_ms");
  subject["secret"] = secret;
  open.id = plain_sha256(as_bytes(json::serialize(subject))).hex().substr(0, open.id.size());
  if (auto earlier = client.operation_status(open.id))
    if (auto* receipt = std::get_if<client::receipt>(&*earlier)) return std::move(*receipt);
  return perform(client, open);
}

/// What the asked node lacks: the fields that differ, or all of a row that is only in yours.
std::vector<const contracts::field*> fields_to_attach(const contracts::table& table,
                                                      const row_difference& row) {
  std::vector<const contracts::field*> fields;
  for (std::size_t number = 0; number < table.fields.size(); ++number) {
    const auto& name = table.fields[number].name;
    const auto* local_value = find(row.yours, name);
    const bool is_value_outside_key = local_value != nullptr && !local_value->is_null()
                                      && std::ranges::count(table.key, number) == 0;
    const bool differs = std::ranges::count(row.fields, name, &field_difference::field) > 0;
    if (row.type == row_difference::kind::only_yours ? is_value_outside_key : differs)
      fields.push_back(&table.fields[number]);
  }
  return fields;
}

json::value attached_value(const row_difference& row, const std::string& field) {
  const auto differing = std::ranges::find(row.fields, field, &field_difference::field);
  const auto& local_value =
      differing != row.fields.end() ? differing->yours : *find(row.yours, field);
  return local_value.is_null() ? json::value() : json::value(local_value.to_text());
}

/// Each row has an operation of its own, so that it can be erased alone. Returns the number of
/// rows of which a value is left out.
result<std::size_t> attach_values(const gateway& own_node, const std::string& table,
                                  const question& asked, const std::string& id) {
  if (asked.rows.front()->type == row_difference::kind::only_chain) return 0;
  client::connection client(own_node.target);
  TALLYMESH_TRY(const auto name, client::table_name::from_text(table));
  TALLYMESH_TRY(const auto contract, client::contract_in_force(client, name.contract));
  const auto* declared = contract.find_table(name.table);
  if (declared == nullptr) return make_error(errc::conflict, "there is no table " + table);
  TALLYMESH_TRY(const auto erased, erased_rows::read(client, *declared));
  client::loader sending({own_node.target}, {"reconciliation", "attach"}, {.calls = true});
  std::set<std::string> encrypted;
  std::size_t complete = 0;
  for (const auto* row : named_rows(asked)) {
    // An old export must not bring erased values back.
    if (erased.has(row->encoded_key)) continue;
    // A row that seems to be only ours may be hidden from the account, which then could not
    // learn of its erasure. Without its history, we cannot tell.
    if (row->type == row_difference::kind::only_yours
        && (!row->is_explained || row->may_be_hidden))
      continue;
    const auto fields = fields_to_attach(*declared, *row);
    json::object values;
    for (const auto* field : fields)
      if (!field->is_encrypted)
        values[field->name] = attached_value(*row, field->name);
      else if (encrypted.insert(field->name).second)
        std::cerr << "not attached, because they are encrypted: the values of " << field->name
                  << '\n';
    // A row with nothing but its key has nothing to attach, so no value of it is left out.
    complete += fields.empty();
    if (values.empty()) continue;
    if (json::serialize(values).size() > max_values_bytes) {
      std::cerr << "not attached, because they are too long: the values of "
                << printable(row->key) << '\n';
      continue;
    }
    complete += values.size() == fields.size();
    const json::object arguments{{"id", id},
                                 {"subject", table},
                                 {"row_key", to_hex(row->encoded_key)},
                                 {"values", json::serialize(values)}};
    if (!sending.add(0, {row->line, json::serialize(arguments), {}}, [] {})) break;
  }
  TALLYMESH_TRY(const auto done, sending.finish([] {}));
  if (done.refused == 0) return asked.rows.size() - complete;
  return make_error(errc::conflict, "the values of " + rows_text(done.refused)
                                        + " are not attached, as in line "
                                        + std::to_string(done.first_refused[0].line) + ": "
                                        + done.first_refused[0].why);
}

} // namespace

result<opened_discrepancies> open_discrepancies(const gateway& own_node,
                                                const reconcile_result& compared,
                                                const question_options& options) {
  client::connection client(own_node.target);
  TALLYMESH_TRY(const auto session, client.whoami());
  const auto home = session.home;
  if (options.node == home)
    return make_error(errc::bad_config,
                      "--open names your own node; name another one, or none");
  if (compared.is_equal()) std::cerr << "nothing differs, so nobody is asked\n";
  opened_discrepancies out;
  for (const auto& question : questions_of(compared, options.node, home, out.left_out)) {
    const client::operation open{"reconciliation", "open",
                                 open_arguments(compared, question, options.days)};
    TALLYMESH_TRY(const auto receipt, options.secret.empty()
                                          ? perform(client, open)
                                          : perform_once(client, open, options.secret));
    if (!receipt.ok)
      return error{errc::conflict, question.node + " is not asked: " + receipt.explanation(),
                   receipt.detail == "too_many" ? "too_many_discrepancies" : ""};
    const auto id = receipt.event_text("discrepancy");
    std::cerr << "asked " << printable(question.node) << ", discrepancy " << printable(id)
              << ": " << printable(question.cause) << " (" << rows_text(question.rows.size())
              << ")\n";
    out.all.push_back({id, question.node, question.cause, question.rows.size()});
    if (!options.attaches_values) continue;
    TALLYMESH_TRY(const auto incomplete, attach_values(own_node, compared.table, question, id));
    out.not_attached += incomplete;
  }
  return out;
}

} // namespace tallymesh::tally
