#include "actors/contract_executor/erasure_index.hpp"

#include "contracts/builtin/erasure.hpp"
#include "contracts/rows/row.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::contract_executor {

namespace {

enum class subject_kind : std::uint8_t { row, hashed_row, table, operation };

bytes make_subject(subject_kind kind, std::initializer_list<bytes_view> parts) {
  bytes subject{static_cast<std::uint8_t>(kind)};
  for (const auto part : parts)
    subject.insert(subject.end(), part.begin(), part.end());
  return subject;
}

/// In key order like the rows, so that loading a file again changes few pages.
bytes plain_row_subject(std::string_view table, bytes_view key) {
  const auto name = hash(digest_kind::table, as_bytes(table));
  return make_subject(subject_kind::row, {bytes_view(name.raw).first(4), key});
}

/// For operations that can lose their arguments because of another row. The key must not stay
/// behind then.
bytes hashed_row_subject(std::string_view table, bytes_view key) {
  const auto name = hash(digest_kind::table, {as_bytes(table), key});
  return make_subject(subject_kind::hashed_row, {bytes_view(name.raw).first(16)});
}

bool is_attachment(std::string_view contract, std::string_view action) {
  return contract == "reconciliation" && action == "attach";
}

class mention_finder {
public:
  mention_finder(storage::ledger_commit& commit, const contracts::contract_set& rules)
      : result_(*commit.result), rules_(rules), out_(commit.mentions) {}

  /// For each batch of the block, in order.
  void add(const batch& batch) {
    for (const auto& operation : batch.operations) {
      const auto position = position_++;
      const auto& receipts = result_.receipts;
      const bool has_run = next_ < receipts.size() && receipts[next_].position == position;
      const auto* executed = has_run ? &receipts[next_++] : nullptr;
      if (operation.erased) continue;
      if (!has_run) // skipped or deferred
        out_.push_back({subject_of_operation(author_of(operation, batch.lane), operation.id),
                        batch.lane, batch.seq});
      const bool names_one_row =
          !is_transaction(operation) && !is_attachment(operation.contract, operation.action);
      if (names_one_row && has_run && executed->result == outcome::done
          && executed->changes > 0)
        continue;
      add_rows(batch, operation, position, names_one_row);
    }
  }

private:
  void add_rows(const batch& batch, const operation& operation, std::uint32_t position,
                bool names_one_row) {
    std::set<std::pair<std::string_view, std::string_view>> changed;
    const auto& changes = result_.changes;
    for (auto each = std::ranges::lower_bound(changes, position, {}, &change::position);
         each != changes.end() && each->position == position; ++each)
      changed.emplace(each->table, as_text(each->key));
    for (const auto& step : steps_of(operation)) {
      const auto row = row_named_by(step, rules_);
      if (!row || (row->key && changed.contains({row->table, as_text(*row->key)}))) continue;
      out_.push_back({!row->key       ? subject_of_table(row->table)
                      : names_one_row ? plain_row_subject(row->table, *row->key)
                                      : hashed_row_subject(row->table, *row->key),
                      batch.lane, batch.seq});
    }
  }

  const execution& result_;
  const contracts::contract_set& rules_;
  std::vector<storage::mention>& out_;
  std::uint32_t position_ = 0; ///< of the next operation
  std::size_t next_ = 0;       ///< the next receipt
};

/// `encoded_key`: an encoded row, or the list of a key's values. Decodes nothing else, because
/// no gas pays for this.
std::optional<bytes> key_in(const contracts::table& table, bytes_view encoded_key) {
  using contracts::given_value;
  std::vector<contracts::given_field> fields;
  if (holds<value_map>(encoded_key)) {
    for (map_view::cursor each{map_view(entries_of(encoded_key))}; each.at(); each.next())
      for (const auto number : table.key)
        if (each.at()->name == table.fields[number].name)
          fields.push_back({each.at()->name, given_value::from_encoding(each.at()->encoded)});
  } else if (length_of(encoded_key) == table.key.size()) {
    auto rest = content_of(encoded_key);
    for (const auto number : table.key)
      fields.push_back(
          {table.fields[number].name, given_value::from_encoding(take_value(rest))});
  }
  auto key = contracts::key_of(table, contracts::given_row(fields));
  return key ? std::optional(std::move(*key)) : std::nullopt;
}

} // namespace

std::optional<named_row> row_named_by(const operation_step& step,
                                      const contracts::contract_set& rules) {
  const map_view arguments(step.arguments);
  const auto text_named = [&](std::string_view name) {
    const auto found = arguments.find(name);
    return std::string(holds<std::string>(found) ? as_text(content_of(found)) : "");
  };
  if (is_attachment(step.contract, step.action)) {
    const auto key = arguments.find("row_key");
    if (!holds<bytes>(key)) return std::nullopt;
    return named_row{text_named("subject"), to_bytes(content_of(key))};
  }
  const bool expects = step.action == "delete" && arguments.has("expect");
  if (!expects && step.action != "store") return std::nullopt;
  const auto argument = arguments.find(expects ? "key" : "row");
  if (!holds<value_map>(argument) && !holds<value_list>(argument)) return std::nullopt;
  auto name = std::string(step.contract) + "." + text_named("table");
  const auto* table = rules.find_table(name);
  return named_row{std::move(name), table ? key_in(*table, argument) : std::nullopt};
}

void add_erasure_records(storage::ledger_commit& commit, const std::vector<batch_ptr>& batches,
                         const contracts::contract_set& rules) {
  for (const auto& each : commit.result->changes) {
    if (each.table != contracts::erasure::orders_table || each.before || !each.after) continue;
    const auto order = contracts::erasure::order_of(contracts::stored_row(*each.after));
    commit.erasures.push_back({order.table, order.key, {order.height, order.position}});
  }
  mention_finder finder(commit, rules);
  for (const auto& each : batches)
    finder.add(each->content);
}

std::array<bytes, 2> subjects_of_row(std::string_view table, bytes_view key) {
  return {plain_row_subject(table, key), hashed_row_subject(table, key)};
}

bytes subject_of_table(std::string_view table) {
  const auto name = hash(digest_kind::table, as_bytes(table));
  return make_subject(subject_kind::table, {bytes_view(name.raw).first(16)});
}

bytes subject_of_operation(const account_id& author, const operation_id& id) {
  const bytes home_and_length{static_cast<std::uint8_t>(author.home >> 8),
                              static_cast<std::uint8_t>(author.home),
                              static_cast<std::uint8_t>(author.name.size())};
  return make_subject(subject_kind::operation,
                      {id.raw, home_and_length, as_bytes(author.name)});
}

} // namespace tallymesh::contract_executor
