#include "tools/sync/feed.hpp"

namespace tallymesh::tally::sync {

using namespace std::chrono_literals;

event_place event_place::from_id(std::string_view id) {
  return {number_in(id), number_in(id.substr(id.find('-') + 1))};
}

result<void> change_feed::deliver(std::span<target* const> targets,
                                  std::chrono::milliseconds wait) {
  const auto place_of = [](const target* receiver) {
    return event_place::from_id(receiver->cursor().id);
  };
  std::set<std::string> tables;
  for (const auto* receiver : targets)
    tables.merge(receiver->tables());
  // The request begins at the target that is furthest behind. Each other target gets only the
  // events after its own cursor, and nothing if it is beyond the whole run.
  TALLYMESH_TRY(const auto run,
                read(tables, std::ranges::min(targets, {}, place_of)->cursor().id, wait));
  for (auto* receiver : targets) {
    if (event_place::from_id(run.end.id) < place_of(receiver)) continue;
    const auto first =
        std::ranges::upper_bound(run.events, place_of(receiver), {}, &chain_event::place);
    TALLYMESH_CHECK(receiver->take({first, run.events.end()}, run.end));
  }
  return {};
}

/// Reading ahead keeps two runs in memory. Few events mean that there is no backlog, and very
/// many that blocks are large. The parts of a large transaction gain nothing: they only wait in
/// the inbox, and are fetched again at its end.
static bool is_worth_reading_ahead(std::span<const chain_event> events) {
  constexpr std::size_t min_events = 1000, max_events = 20'000;
  const auto is_part = [](const chain_event& event) { return event.part_of.has_value(); };
  return events.size() >= min_events && events.size() <= max_events
         && std::ranges::none_of(events, is_part);
}

result<block_run> change_feed::read(const std::set<std::string>& tables,
                                    const std::string& after, std::chrono::milliseconds wait) {
  constexpr std::size_t max_selected_tables = 64; // of the gateway
  // An empty list asks for the events of all tables.
  const auto selected =
      tables.size() > max_selected_tables ? "" : join(tables, std::identity(), ",");
  std::optional<result<block_run>> early;
  if (ahead_.valid()) early = ahead_.get();
  auto run = early && asked_ahead_ == std::pair(selected, after)
                 ? std::move(*early)
                 : read_run(chain_.node, selected, after, wait);
  if (mode_ == reading::on_demand || !run || !is_worth_reading_ahead(run->events)) return run;
  if (!second_node_) second_node_.emplace(chain_.node.target());
  second_node_->read_after(chain_.node.min_height());
  asked_ahead_ = {selected, run->end.id};
  ahead_ = std::async(std::launch::async, [this] {
    return read_run(*second_node_, asked_ahead_.first, asked_ahead_.second, 0ms);
  });
  return run;
}

/// `tables`: as the gateway takes them.
result<block_run> change_feed::read_run(client::connection& node, const std::string& tables,
                                        const std::string& after,
                                        std::chrono::milliseconds wait) {
  const bool continues = end_ == after && tables == tables_;
  end_.clear(); // it is set again only if this call succeeds
  if (!continues) {
    unfinished_.clear();
    next_ = after;
  }
  tables_ = tables;
  for (;;) {
    TALLYMESH_TRY(
        auto page,
        node.poll_events(
            {.table = tables, .kinds = "change,erase,contract,block", .after = next_}, wait));
    unfinished_.reserve(unfinished_.size() + page.events.size());
    for (auto& received : page.events) {
      TALLYMESH_TRY(auto event, event_of(std::move(received)));
      unfinished_.push_back(std::move(event));
    }
    next_ = page.next;
    // The blocks up to `page.height` are complete. If all events so far belong to a later
    // block, we read on until that one is complete too.
    const auto end =
        std::ranges::upper_bound(unfinished_, page.height, {}, &chain_event::height);
    if (end == unfinished_.begin() && !unfinished_.empty()) continue;
    // The run takes the vector itself, because a second one of that size is much memory.
    std::vector<chain_event> rest(std::make_move_iterator(end),
                                  std::make_move_iterator(unfinished_.end()));
    unfinished_.erase(end, unfinished_.end());
    block_run run{std::exchange(unfinished_, std::move(rest)), {next_, page.height}};
    // An id with the number 0 lies between two blocks. With any other, the page has ended
    // within a block, so the cursor stays at the last event that the run has.
    if (event_place::from_id(next_).number != 0)
      run.end.id = run.events.empty() ? after : run.events.back().id;
    end_ = run.end.id;
    return run;
  }
}

result<chain_event> change_feed::event_of(client::event received) {
  chain_event event{{}, std::move(received.id), std::move(received.kind)};
  api::change_event& change = event;
  auto& data = received.data.json;
  if (event.kind == "change") {
    TALLYMESH_TRY(change, api::from_json<api::change_event>(std::move(data)));
  } else if (event.kind == "erase") {
    TALLYMESH_TRY(const auto erased, api::from_json<api::erase_event>(std::move(data)));
    change = {.table = erased.table,
              .key = erased.key,
              .author = erased.author,
              .operation = erased.operation,
              .time_ms = erased.time_ms};
    if (erased.earlier_key) change.key.json = erased.earlier_key->json;
    event.scope = {erased.identity.value_or(""), erased.earlier_key.has_value()};
    if (erased.spared) event.scope.spared = {erased.spared->begin(), erased.spared->end()};
    if (erased.anonymised)
      event.scope.fields = {erased.anonymised->begin(), erased.anonymised->end()};
    if (event.removes_row()) mark_delete_of(event);
  } else if (event.kind == "contract") {
    TALLYMESH_TRY(const auto installed, api::from_json<api::contract_event>(std::move(data)));
    event.contract = installed.contract;
    event.version = installed.version;
  }
  return event;
}

/// The erasure of a live row comes as a delete, and then an erasure in the same operation. A
/// target must not take the first for an ordinary delete, which could pause, or leave a copy
/// for undo.
void change_feed::mark_delete_of(const chain_event& erasure) {
  for (auto event = unfinished_.rbegin();
       event != unfinished_.rend() && event->operation == erasure.operation; ++event)
    if (event->table == erasure.table && event->key.json == erasure.key.json) {
      event->is_of_erasure = event->kind == "change" && event->action == "delete"
                             && event->identity == erasure.scope.identity;
      return;
    }
}

/// Empty for a row that has not changed since genesis.
static result<std::string> last_change_height(chain_view& chain, std::string_view table,
                                              const client::row_key& key) {
  const auto row = chain.node.row_details(table, key);
  if (!row && !is_absent_or_forbidden(row.error())) return row.error();
  return row && row->last_change ? std::to_string(row->last_change->height) : "";
}

/// The heights also reveal a right that was taken away and given back between two calls.
result<std::string> rules_version(chain_view& chain, const std::vector<std::string>& tables) {
  TALLYMESH_CHECK(chain.refresh());
  std::vector parts{account_identity(chain.self), std::to_string(chain.self.recoveries.size())};
  TALLYMESH_TRY(parts.emplace_back(),
                last_change_height(chain, "mesh.accounts", {chain.self.home, chain.self.name}));
  for (const auto* table : tier_tables) {
    TALLYMESH_TRY(parts.emplace_back(), last_change_height(chain, table, {chain.self.home}));
  }
  std::set<std::string> seen;
  for (const auto& table : tables) {
    TALLYMESH_TRY(const auto contract, chain.contract_of(table));
    if (!contract || !seen.insert(contract->name).second) continue;
    parts.push_back(contract->source.hex());
    TALLYMESH_TRY(parts.emplace_back(),
                  last_change_height(chain, "mesh.contracts", {contract->name}));
  }
  return joined(parts);
}

/// A recovery uses the heights of lost blocks again. So the ids of later events end with the
/// first eight digits of the recovery's fingerprint, which distinguish them from those of the
/// lost blocks. A fingerprint is written "abcd-efgh-...".
std::string id_after(const client::session& session, std::uint64_t height) {
  std::string suffix;
  for (const auto& recovery : session.recoveries)
    if (height > recovery.kept_height)
      suffix = "-" + recovery.fingerprint.substr(0, 4) + recovery.fingerprint.substr(5, 4);
  return std::to_string(height + 1) + "-0" + suffix;
}

result<std::optional<api::recovery>> unseen_recovery(const client::session& session,
                                                     std::size_t recoveries_seen) {
  const std::span all(session.recoveries);
  if (recoveries_seen > all.size())
    return make_error(errc::unavailable,
                      "this node has not accepted the last recovery of the mesh");
  if (recoveries_seen == all.size()) return std::optional<api::recovery>();
  const auto unseen = all.subspan(recoveries_seen);
  auto lowest = std::ranges::min(unseen, {}, &api::recovery::kept_height);
  lowest.lossless = std::ranges::all_of(unseen, &api::recovery::lossless);
  return std::optional(lowest);
}

} // namespace tallymesh::tally::sync
