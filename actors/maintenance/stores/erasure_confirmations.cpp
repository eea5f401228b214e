#include "actors/maintenance/stores/erasure_confirmations.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/maintenance/stores/erasure_round.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/members.hpp"
#include "messages/results/erasure_place.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::maintenance {

/// Goes once through the open orders, in pages. Nodes take turns, and so do the accounts of a
/// node. The orders of one account come oldest first, so a flood delays only later orders of
/// the same account.
class erasure_confirmations::open_orders {
public:
  /// The keys of the next orders up to this height. Empty if there are none.
  result<std::vector<bytes>> next_page(const node::context& context, block_height through,
                                       std::size_t limit) {
    TALLYMESH_TRY(auto accounts, accounts_with_orders(context, through));
    std::ranges::sort(accounts, {}, [](const account_orders& each) {
      return std::pair(*each.node_turn, each.progress->last_turn);
    });
    std::vector<bytes> page;
    for (const auto& account : accounts) {
      if (page.size() == limit) break;
      const auto start = account.progress->next_key;
      const auto take = [&](bytes_view index_key, bytes_view key) {
        page.emplace_back(key.begin(), key.end());
        account.progress->next_key.assign(index_key.begin(), index_key.end());
        account.progress->next_key.push_back(0); // the lowest key after `index_key`
        ++turn_;
        *account.node_turn = account.progress->last_turn = turn_;
        return page.size() < limit;
      };
      TALLYMESH_CHECK(context.ledger->tables.walk_entries(contracts::erasure::orders_table,
                                                          contracts::erasure::by_state,
                                                          {start, account.end_key}, take));
    }
    return page;
  }

private:
  struct account_progress {
    bytes next_key; ///< in the index
    std::uint64_t last_turn = 0;
  };
  struct account_orders {
    std::uint64_t* node_turn;
    account_progress* progress;
    bytes end_key;
  };

  static result<std::optional<erasure>> first_order(const storage::ledger& ledger,
                                                    const contracts::key_range& range) {
    bytes first;
    TALLYMESH_CHECK(ledger.tables.walk_entries(
        contracts::erasure::orders_table, contracts::erasure::by_state, {range.from, range.to},
        [&](bytes_view, bytes_view key) {
          first.assign(key.begin(), key.end());
          return false;
        }));
    if (first.empty()) return std::optional<erasure>();
    TALLYMESH_TRY(const auto stored,
                  ledger.tables.row(contracts::erasure::orders_table, first));
    TALLYMESH_INVARIANT(stored.row.has_value()); // orders are never taken away
    return std::optional(contracts::erasure::order_of(contracts::stored_row(*stored.row)));
  }

  /// Reads one order of each account, however many it has.
  result<std::vector<account_orders>> accounts_with_orders(const node::context& context,
                                                           block_height through) {
    const auto rules = context.in_force.current();
    const auto& table = *rules->find_table(contracts::erasure::orders_table);
    const auto index_key = [&](const value_list& values) {
      return contracts::encode_key(table, table.indexes[contracts::erasure::by_state], values);
    };
    std::vector<account_orders> found;
    for (auto rest = contracts::keys_with(index_key({"ordered"}));;) {
      TALLYMESH_TRY(const auto order, first_order(*context.ledger, rest));
      if (!order) return found;
      auto account_keys =
          contracts::keys_with(index_key({"ordered", order->node, order->author}));
      // The next lookup skips the other orders of this account.
      rest.from = std::move(account_keys.to);
      auto& progress = progress_[{order->node, order->author}];
      if (progress.next_key.empty()) progress.next_key = std::move(account_keys.from);
      found.push_back({&node_turns_[order->node], &progress,
                       index_key({"ordered", order->node, order->author,
                                  static_cast<std::int64_t>(through + 1)})});
    }
  }

  std::map<std::string, std::uint64_t> node_turns_; ///< the last one of each node
  std::map<std::pair<std::string, std::string>, account_progress> progress_; ///< by node, name
  std::uint64_t turn_ = 0;
};

namespace {

struct order {
  value_map row;
  erasure request;
};

/// The height of the last order for which `self` waits for the copies of a party.
block_height last_awaited_order(const contracts::mesh_facts& mesh, node_index self,
                                node_index party) {
  return mesh.host_of(party) == self
             ? UINT64_MAX
             : contracts::erasure::last_order_awaited_by_all(mesh, party);
}

result<awaited_copies> read_awaited_copies(const node::context& context) {
  const auto rules = context.in_force.current();
  const auto& mesh = rules->mesh();
  const node::erasure_reader reader(*context.ledger, rules);
  awaited_copies awaited{.removed_nodes = contracts::erasure::removed_nodes(mesh)};
  for (node_index party = 0; party < mesh.parties.size(); ++party) {
    const auto last_order = last_awaited_order(mesh, context.self(), party);
    if (last_order == 0) continue;
    const auto& name = mesh.parties[party].name;
    TALLYMESH_TRY(auto copies, reader.copies(name));
    for (auto& copy : copies)
      awaited.copies.push_back({std::move(copy), last_order, mesh.parties[party].has_left()});
    TALLYMESH_TRY(const auto counted,
                  reader.row(contracts::erasure::confirmation_counts_table, {name}));
    if (counted) awaited.confirmations += contracts::number_in(*counted, "count");
  }
  return awaited;
}

/// Finds the orders that this node cannot confirm yet, because its files have an operation that
/// names the row and was deferred beyond the order (S33.8).
class deferred_writes {
public:
  /// `cleared_through`: the files have no erased refusal up to this height.
  deferred_writes(const storage::ledger& ledger, block_height cleared_through)
      : ledger_(ledger), cleared_through_(cleared_through) {}

  /// True if such an operation remains. Only batches up to the cut of the order's block count.
  result<bool> remain_of(const erasure& order) {
    std::optional<std::vector<lane_tip>> cut;
    for (auto& subject : contract_executor::subjects_of_row(order.table, order.key)) {
      TALLYMESH_TRY(const auto found,
                    ledger_.erasures.index_entries_after({std::move(subject)}, SIZE_MAX));
      if (!found.empty() && !cut) {
        TALLYMESH_TRY(cut, ledger_.catalogue.cut_after(order.height));
      }
      for (const auto& each : found) {
        if (each.seq > seq_of(*cut, each.lane)) continue;
        TALLYMESH_TRY(const bool remains, remain_in({each.lane, each.seq}));
        if (remains) return true;
      }
    }
    return false;
  }

private:
  /// Whether this batch has deferred operations, or refused ones that no rewrite has covered
  /// yet. An operation moves from the first group to the second. So this reads the backlog
  /// first, and cannot miss one that moves meanwhile.
  result<bool> remain_in(const storage::batch_place& place) {
    if (!backlog_) {
      TALLYMESH_TRY(const auto usage, ledger_.blocks.usage());
      backlog_.emplace();
      for (const auto& node : usage)
        for (const auto& each : node.backlog)
          backlog_->emplace(each.tip.lane, each.tip.seq);
    }
    if (backlog_->contains(place)) return true;
    TALLYMESH_TRY(const auto height,
                  next_refusals(ledger_, contract_executor::subject_of_refusals(place),
                                cleared_through_));
    return height != no_height;
  }

  const storage::ledger& ledger_;
  const block_height cleared_through_;
  std::optional<std::set<storage::batch_place>> backlog_;
};

/// Finds the operations that are due for a page of the open orders.
class confirmer {
public:
  /// It keeps the key of an order in `postponed` from when deferred writes delay it, until
  /// this node has confirmed it.
  confirmer(const node::context& context, block_height cleared_through,
            std::set<bytes>& postponed, const awaited_copies& awaited)
      : context_(context), ledger_(*context.ledger), rules_(context.in_force.current()),
        self_(context.config.node),
        orders_(*rules_->find_table(contracts::erasure::orders_table)),
        reader_(ledger_, rules_), deferred_(ledger_, cleared_through), postponed_(postponed),
        awaited_(awaited) {}

  /// For the orders that this node has not confirmed, or not since a node was removed.
  result<std::vector<pending_operation>> unattested(const std::vector<bytes>& page) {
    // A batch whose block this node lacks is in no index, so no round has searched it. While
    // there is one, all orders wait.
    TALLYMESH_TRY(const bool has_unsearched, // S41.4
                  page.empty() ? false : context_.batches->has_batch_without_block());
    std::vector<pending_operation> found;
    for (const auto& key : page) {
      TALLYMESH_TRY(const auto stored, ledger_.tables.row(orders_.full_name, key));
      TALLYMESH_INVARIANT(stored.row.has_value()); // orders are never taken away
      order order{contracts::stored_row(*stored.row), {}};
      // An order that was postponed is put back below even if it need not wait any more. Its
      // page is gone, so nothing else would return its confirmation until the chain has it.
      const bool was_postponed = postponed_.erase(key) > 0;
      if (contracts::text_in(order.row, "state") != "ordered") continue;
      order.request = contracts::erasure::order_of(order.row);
      TALLYMESH_TRY(const auto is_attested, has_attested(order));
      if (is_attested) continue;
      TALLYMESH_TRY(const auto places, places_text(order.request));
      if (!places) continue; // the next confirmation begins a new search
      const auto remain = deferred_.remain_of(order.request);
      if (!remain && !storage::is_archived(remain.error())) return remain.error();
      const bool must_wait = has_unsearched || !remain || *remain;
      if (must_wait || was_postponed) postponed_.insert(key);
      if (must_wait) continue;
      TALLYMESH_TRY(auto attestation, attestation_of(order, *places));
      found.push_back(std::move(attestation));
    }
    return found;
  }

private:
  static value_list identity(const order& ordered) {
    return {*find(ordered.row, "id"), *find(ordered.row, "node"), *find(ordered.row, "number")};
  }

  static bytes encoded(const contracts::table& table, const value_list& values) {
    auto key = contracts::key_of(table, values);
    TALLYMESH_INVARIANT(key.has_value());
    return std::move(*key);
  }

  result<bool> has_attested(const order& ordered) const {
    auto key = identity(ordered);
    key.emplace_back(self_);
    TALLYMESH_TRY(const auto row, reader_.row(contracts::erasure::attestations_table, key));
    return row && contracts::number_in(*row, "removed_nodes") == awaited_.removed_nodes;
  }

  /// What the attestation names. Nothing while a copy has still to confirm the order.
  result<std::optional<std::string>> places_text(const erasure& order) const {
    using contracts::erasure::place_kind, contracts::erasure::place_state;
    std::vector<contracts::erasure::place> places;
    for (const auto& party : rules_->mesh().parties)
      if (party.role == contracts::node_role::retired)
        places.push_back({place_kind::former_member, party.name, place_state::excepted,
                          "its node was removed, and no erasure reaches its disks"});
    for (const auto& entry : awaited_.copies) {
      if (order.height > entry.last_order) continue;
      TALLYMESH_TRY(auto found, reader_.place_of(entry.copy, order));
      if (found && found->state == place_state::waiting) return std::optional<std::string>();
      if (found) places.push_back(std::move(*found));
    }
    return std::optional(contracts::erasure::to_text(std::move(places)));
  }

  /// Whether the same operation has ordered the erasure with this number.
  result<bool> has_sibling(const order& ordered, std::int64_t number) const {
    if (number < 0) return false;
    auto key = identity(ordered);
    key.back() = value(number);
    TALLYMESH_TRY(const auto stored,
                  ledger_.tables.row(orders_.full_name, encoded(orders_, key)));
    if (!stored.row) return false;
    const auto other = contracts::erasure::order_of(contracts::stored_row(*stored.row));
    return other.height == ordered.request.height && other.position == ordered.request.position;
  }

  result<pending_operation> attestation_of(const order& ordered,
                                           const std::string& places) const {
    // The signature says whether the order is the first or the last of its operation, so that a
    // certificate cannot leave out some of them (erasure_place.hpp).
    const auto number = contracts::number_in(ordered.row, "number");
    TALLYMESH_TRY(const auto has_previous, has_sibling(ordered, number - 1));
    TALLYMESH_TRY(const auto has_next, has_sibling(ordered, number + 1));
    const erasure_place place{
        .number = number, .is_first = !has_previous, .is_last = !has_next, .places = places};
    const auto signed_by =
        attest(place.bind(signer_for(context_, ordered.row)), ordered.request).signed_by;
    const auto key = identity(ordered);
    // The purpose has the number of removed nodes, because an open order is confirmed again
    // after each removal, which needs a new id.
    return pending_operation{
        "erasure", "attest",
        contracts::make_row({{"id", key[0]},
                             {"node", key[1]},
                             {"number", key[2]},
                             {"places", places.empty() ? value() : value(places)},
                             {"removed_nodes", awaited_.removed_nodes},
                             {"signature", contracts::raw_value(signed_by)}}),
        to_hex(encoded(orders_, key)) + " " + std::to_string(awaited_.removed_nodes)};
  }

  const node::context& context_;
  storage::ledger& ledger_;
  contracts::contract_set_ptr rules_; ///< holds the table below
  const std::string& self_;
  const contracts::table& orders_;
  const node::erasure_reader reader_;
  deferred_writes deferred_;
  std::set<bytes>& postponed_;
  const awaited_copies& awaited_;
};

} // namespace

erasure_confirmations::erasure_confirmations() : open_(std::make_unique<open_orders>()) {}
erasure_confirmations::~erasure_confirmations() = default;

bool erasure_confirmations::is_searching(block_height cleared_through) const {
  return searched_through_ != cleared_through || again_ || awaited_ != awaited_before_;
}

// An order that waits for a copy is passed over, and must be visited again after that copy has
// confirmed. If each confirmation restarted the search, one busy copy could keep the node from
// ever reaching the later orders. So a second search runs beside the first one, and always to
// its end.
result<void> erasure_confirmations::turn_page(const node::context& context,
                                              block_height cleared_through, std::size_t limit) {
  if (!again_ && awaited_ != awaited_before_) {
    again_ = std::make_unique<open_orders>();
    again_through_ = cleared_through;
    awaited_before_ = awaited_;
  }
  const auto share = std::max<std::size_t>(again_ ? limit / 2 : limit, 1);
  TALLYMESH_TRY(page_, open_->next_page(context, cleared_through, share));
  if (page_.empty()) searched_through_ = cleared_through;
  if (!again_) return {};
  TALLYMESH_TRY(const auto repeated,
                again_->next_page(context, std::min(again_through_, cleared_through), share));
  if (repeated.empty()) again_.reset();
  for (const auto& key : repeated)
    if (std::ranges::count(page_, key) == 0) page_.push_back(key);
  return {};
}

result<std::vector<pending_operation>> erasure_confirmations::due(const node::context& context,
                                                                  block_height cleared_through,
                                                                  std::size_t limit) {
  TALLYMESH_TRY(awaited_, read_awaited_copies(context));
  if (!awaited_before_) awaited_before_ = awaited_;
  if (limit == 0) return std::vector<pending_operation>{};
  confirmer orders(context, cleared_through, postponed_, *awaited_);
  // Postponed orders go first, then what is left of the present page, and only then a new page.
  TALLYMESH_TRY(auto found,
                orders.unattested(std::vector<bytes>(postponed_.begin(), postponed_.end())));
  if (found.size() > limit / 2) found.erase(std::next(found.begin(), limit / 2), found.end());
  if (!found.empty() || !is_searching(cleared_through)) return found;
  TALLYMESH_TRY(found, orders.unattested(page_));
  if (!found.empty()) return found;
  // All tasks share the limit of operations that are under way, so a page takes only half.
  TALLYMESH_CHECK(turn_page(context, cleared_through, limit / 2));
  return orders.unattested(page_);
}

} // namespace tallymesh::maintenance
