#include "tools/sync/topics/held_values.hpp"

#include "tools/sync/log/changes.hpp"
#include "tools/sync/log/held_rows.hpp"

namespace tallymesh::tally::sync {

namespace {

using streaming::logged_change;
using presence = chain_row::presence;

/// Empty if the producer has sent all shared values.
std::string unavailable_column(const table_binding& binding, const value_map& columns) {
  for (const auto& shared : binding.fields)
    if (const auto* content = kafka::value_for(shared, columns);
        content != nullptr && *content == streaming::unavailable_value)
      return shared.column.name;
  return {};
}

void refuse_if_incomplete(const table_binding& binding, logged_change& change) {
  const auto column = unavailable_column(binding, change.columns);
  if (column.empty() || change.problem) return;
  change.problem = error{errc::malformed,
                         "the producer has left out the large value of " + column
                             + ", and the chain lacks it; take a snapshot of this row, or run "
                               "`verify --repair-from local`",
                         "unavailable_value"};
}

logged_change rekey_of_event(const table_binding& binding, value_map columns,
                             const row_key& old_key) {
  auto change = rekey_of(binding, kafka::image_of(binding, columns), old_key,
                         key_values(*binding.declared, old_key).value());
  change.columns = std::move(columns);
  return change;
}

result<void> delete_entries(local_database& local, const std::vector<std::uint64_t>& numbers) {
  return in_parts(numbers, [&](const auto& part) {
    return local.ours().execute("delete_entries", {{"numbers", number_list(part)}});
  });
}

/// L7: the keys that have ever been erased, read once for each table.
class erased_keys {
public:
  explicit erased_keys(chain_view& chain) : chain_(chain) {}

  result<bool> has(const row_key& key) {
    if (key.empty()) return false;
    if (!tables_.contains(key.table)) {
      TALLYMESH_TRY(auto heights, erasure_heights(chain_.node, key.table));
      tables_[key.table] = std::move(heights);
    }
    return tables_.at(key.table).contains(key.hex);
  }

private:
  chain_view& chain_;
  std::map<std::string, std::map<std::string, std::uint64_t>> tables_;
};

class held_sender {
public:
  held_sender(const plan& planned, local_database& local, chain_view& chain,
              streamer_driver& sender)
      : plan_(planned), local_(local), chain_(chain), sender_(sender) {}

  result<void> run(std::uint64_t number) {
    TALLYMESH_CHECK(choose_rows());
    TALLYMESH_CHECK(read_compared_rows());
    sender_.machine().begin_repair(streaming::repair_kind::whole, number);
    std::set<row_key> sent;
    for (const auto& [key, row] : due_) {
      TALLYMESH_CHECK(follow_move(key, row, sent));
    }
    for (const auto& [key, row] : due_) {
      if (!sent.contains(key) || (row.held.origin.empty() && !row.held.columns.empty()))
        add_row(key, row);
      if (sender_.machine().has_enough()) TALLYMESH_CHECK(send_round());
    }
    sender_.machine().end_repair();
    do {
      TALLYMESH_CHECK(send_round());
    } while (!sender_.machine().is_drained());
    std::vector<std::uint64_t> numbers;
    for (const auto& [key, row] : due_) // one that is held again has a new entry
      numbers.push_back(row.number);
    return delete_entries(local_, numbers);
  }

private:
  result<void> send_round() {
    TALLYMESH_CHECK(sender_.begin_round());
    TALLYMESH_TRY(const auto delay, sender_.end_round());
    return delay.empty() ? result<void>() : make_error(errc::unavailable, delay);
  }

  /// The old key of a refused row waits with it.
  result<void> choose_rows() {
    TALLYMESH_TRY(auto entries, read_held_rows(local_));
    std::set<row_key> origins;
    for (const auto& [key, row] : entries)
      if (row.held.status == entry_status::refused) origins.insert(row.held.origin);
    streaming::held_rows remaining;
    for (auto& [key, row] : entries)
      if (row.held.status == entry_status::pending
          || (row.held.status == entry_status::waiting && !origins.contains(key)))
        due_[key] = std::move(row);
      else
        remaining[key] = std::move(row.held);
    sender_.machine().set_held(std::move(remaining));
    return {};
  }

  /// A comparison has named these. They are read only now, so that no later event is overtaken.
  result<void> read_compared_rows() {
    std::set<const table_binding*> tables;
    for (auto& [key, row] : due_)
      if (row.held.reason == streaming::compared_reason) {
        tables.insert(plan_.sender_of(key.table));
        row.held.columns.clear();
      }
    for (const auto* binding : tables) {
      TALLYMESH_CHECK(local_.topics().each_row(*binding, [&](value_map columns) {
        const auto found = due_.find(kafka::image_of(*binding, columns).key);
        if (found != due_.end() && found->second.held.reason == streaming::compared_reason)
          found->second.held.columns = std::move(columns);
        return result<void>();
      }));
    }
    return {};
  }

  /// With its values and its origin.
  void hold_again(const row_key& key, const stored_row& row,
                  const streaming::held_row& refusal) {
    auto held = row.held;
    std::tie(held.status, held.reason, held.detail) =
        std::tie(refusal.status, refusal.reason, refusal.detail);
    sender_.machine().hold(key, std::move(held));
  }

  /// R6.3, L7. `sent` gets both keys.
  result<void> follow_move(const row_key& key, const stored_row& row, std::set<row_key>& sent) {
    const auto& origin = row.held.origin;
    if (origin.empty() || row.held.columns.empty()) return {};
    const auto& binding = *plan_.sender_of(key.table);
    TALLYMESH_TRY(const auto left, last_change_of(chain_.node, *binding.declared, origin));
    TALLYMESH_TRY(const auto reached, last_change_of(chain_.node, *binding.declared, key));
    TALLYMESH_TRY(const bool was_erased, erased_.has(origin));
    if (was_erased && row.decision != decision::overwrite) {
      hold_again(key, row, streaming::erased_row());
      sent.insert(key);
    } else if (!was_erased && left.state == presence::present
               && reached.state != presence::present && due_.contains(origin)) {
      sender_.machine().add(rekey_of_event(binding, row.held.columns, origin));
      sent.insert(key);
      if (due_.at(origin).held.columns.empty()) sent.insert(origin);
    }
    return {};
  }

  void add_row(const row_key& key, const stored_row& row) {
    const auto& binding = *plan_.sender_of(key.table);
    const auto values = key_values(*binding.declared, key);
    if (!values) return; // its table counts as unverified
    if (row.held.columns.empty()) {
      auto removal = delete_of(binding, key, *values);
      removal.is_confirmed = row.decision == decision::confirm;
      return sender_.machine().add(std::move(removal));
    }
    const bool is_new = row.held.is_inserted || row.decision == decision::overwrite;
    auto change =
        store_of_event(binding, row.held.columns, is_new, {},
                       binding.rules.is_keyless ? values->front().second.to_text() : "");
    if (!row.held.origin.empty()) refuse_if_incomplete(binding, change);
    if (!row.held.origin.empty() && change.problem)
      return hold_again(key, row,
                        {entry_status::refused, std::string(change.problem->name()),
                         change.problem->context});
    sender_.machine().add(std::move(change));
  }

  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  streamer_driver& sender_;
  erased_keys erased_{chain_};
  std::map<row_key, stored_row> due_;
};

} // namespace

logged_change store_of_event(const table_binding& binding, value_map columns, bool is_insert,
                             const value_map& old_key, const std::string& row_id) {
  auto row = kafka::image_of(binding, columns);
  const auto origin = old_key.empty() ? row_key() : kafka::image_of(binding, old_key).key;
  if (!origin.empty() && origin != row.key)
    return rekey_of_event(binding, std::move(columns), origin);
  auto change = store_of(binding, std::move(row), is_insert || binding.rules.is_keyless);
  change.columns = std::move(columns);
  if (binding.rules.is_keyless) { // a repeat must get the same key, also in the state file
    put(*change.request.arguments.as<value_map>(), row_id_field, row_id);
    change.key = row_key_of(*binding.declared, {{row_id_field, row_id}}).value();
  }
  if (change.is_insert)
    refuse_if_incomplete(binding, change);
  else if (unavailable_column(binding, change.columns).empty())
    change.request.expect = "not_erased"; // also if it is from before a new column
  return change;
}

logged_change delete_of_event(const table_binding& binding, const value_map& key) {
  const auto row = kafka::image_of(binding, key);
  auto change = delete_of(binding, {binding.rules.chain, row.key.hex}, row.values);
  if (row.key.empty()) change.problem = make_error(errc::malformed, row.problem);
  return change;
}

result<void> read_held_values(const plan& planned, local_database& local, chain_view& chain,
                              streaming::streamer& machine) {
  TALLYMESH_TRY(auto entries, read_held_rows(local));
  streaming::held_rows held;
  erased_keys erased(chain);
  std::vector<std::uint64_t> ended, kept;
  std::set<std::string> differing;
  for (auto& [key, row] : entries) {
    const auto* binding = planned.sender_of(key.table);
    if (binding != nullptr && row.decision != decision::discard) {
      held[key] = std::move(row.held);
      continue;
    }
    // Under its new key, nothing else would keep an erased row from coming back.
    TALLYMESH_TRY(const bool stays_held, binding ? erased.has(row.held.origin) : false);
    (stays_held ? kept : ended).push_back(row.number);
    row.held.status = entry_status::discarded;
    if (stays_held) held[key] = std::move(row.held);
    if (binding != nullptr) differing.insert(binding->settings.local);
  }
  machine.set_held(std::move(held));
  for (const auto& table : differing) {
    TALLYMESH_CHECK(local.suspect(table, "changes of it were discarded"));
  }
  TALLYMESH_CHECK(in_parts(kept, [&](const auto& part) {
    return local.ours().execute("keep_discarded_rows", {{"numbers", number_list(part)}});
  }));
  return delete_entries(local, ended);
}

result<void> send_held_values(const plan& planned, local_database& local, chain_view& chain,
                              streamer_driver& sender, std::uint64_t number) {
  TALLYMESH_CHECK(sender.store_notes());
  TALLYMESH_CHECK(read_held_values(planned, local, chain, sender.machine()));
  return held_sender(planned, local, chain, sender).run(number);
}

} // namespace tallymesh::tally::sync
