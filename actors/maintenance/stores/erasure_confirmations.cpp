#include "actors/maintenance/stores/erasure_confirmations.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/maintenance/stores/erasure_round.hpp"
#include "contracts/builtin/distribution.hpp"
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
        account.progress->next_key.push_back(0);
        *account.node_turn = account.progress->last_turn = ++turn_;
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
    TALLYMESH_TRY(const auto held, ledger.tables.row(contracts::erasure::orders_table, first));
    TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
    return std::optional(contracts::erasure::order_of(contracts::stored_row(*held.row)));
  }

  /// Reads one order of each account, however many it has.
  result<std::vector<account_orders>> accounts_with_orders(const node::context& context,
                                                           block_height through) {
    const auto rules = context.in_force.look();
    const auto& table = *rules->find_table(contracts::erasure::orders_table);
    const auto index_key = [&](const value_list& values) {
      return contracts::encode_key(table, table.indexes[contracts::erasure::by_state], values);
    };
    std::vector<account_orders> found;
    for (auto rest = contracts::keys_with(index_key({"ordered"}));;) {
      TALLYMESH_TRY(const auto order, first_order(*context.ledger, rest));
      if (!order) return found;
      auto own = contracts::keys_with(index_key({"ordered", order->node, order->author}));
      rest.from = std::move(own.to);
      auto& progress = progress_[{order->node, order->author}];
      if (progress.next_key.empty()) progress.next_key = std::move(own.from);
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

/// If not 0, this node finishes the orders that all present nodes have attested.
std::ptrdiff_t removed_nodes(const contracts::mesh_facts& mesh) {
  return std::ranges::count(mesh.parties, contracts::node_role::retired,
                            &contracts::mesh_facts::party::role);
}

/// The height of the last order for which `self` waits for the synchronisations of a party.
block_height last_awaited_order(const contracts::mesh_facts& mesh, node_index self,
                                node_index party) {
  return mesh.host_of(party) == self
             ? UINT64_MAX
             : contracts::erasure::last_order_awaited_by_all(mesh, party);
}

/// `row`: of distribution.syncs.
local_sync sync_of(const contracts::row_view& row, bool is_own) {
  const auto at_party = is_own ? "" : "@" + std::string(row.text("party"));
  local_sync sync{.name = std::string(row.text("account")) + at_party + "/"
                          + std::string(row.text("name")),
                  .tables = std::string(row.text("tables")),
                  .kept = std::string(row.text("kept")),
                  .signed_off_by = std::string(row.text("signed_off_by")),
                  .erased_through = static_cast<block_height>(row.number("erased_through"))};
  if (auto& by = sync.signed_off_by; !by.empty() && by.find('@') == by.npos) by += at_party;
  return sync;
}

std::vector<local_sync> local_syncs(const node::context& context) {
  const auto rules = context.in_force.look();
  const auto& mesh = rules->mesh();
  const auto& table = *rules->find_table(contracts::distribution::syncs_table);
  std::vector<local_sync> syncs;
  for (node_index party = 0; party < mesh.parties.size(); ++party) {
    const auto last_order = last_awaited_order(mesh, context.self(), party);
    if (last_order == 0) continue;
    const auto add = [&](bytes_view, const storage::stored_row& stored) {
      if (!stored.row) return true;
      auto sync = sync_of(contracts::row_view(*stored.row), party == context.self());
      sync.last_order = last_order;
      sync.has_left = party != context.self() && mesh.parties[party].has_left();
      if (!sync.kept.empty() || (!sync.tables.empty() && sync.erased_through < last_order))
        syncs.push_back(std::move(sync));
      return true;
    };
    const value name = mesh.parties[party].name;
    const auto keys = contracts::keys_with(contracts::encode_key(table, table.key, {&name, 1}));
    if (const auto read =
            context.ledger->tables.walk_rows(table.full_name, {keys.from, keys.to}, add);
        !read)
      node::end_process(read.error(), "ledger");
  }
  // If the list of an attestation is cut, it must still have these.
  std::stable_partition(syncs.begin(), syncs.end(), [](const local_sync& sync) {
    return !sync.signed_off_by.empty() || !sync.kept.empty() || sync.has_left;
  });
  return syncs;
}

/// A line for each one that has the table. Nothing while one has not carried out the order.
std::optional<std::string> syncs_text(std::span<const local_sync> syncs, const erasure& order) {
  using contracts::distribution::kept_mark, contracts::distribution::reads_table;
  constexpr std::size_t max_text_bytes = 3700; // erasure.lua, less the longest line
  const auto keeps = " " + std::string(kept_mark);
  std::string text, state_of_rest;
  std::size_t left_out = 0;
  for (const auto& sync : syncs) {
    const bool reads = reads_table(sync.tables, order.table),
               has_kept = reads_table(sync.kept, order.table);
    if ((!reads && !has_kept) || order.height > sync.last_order) continue;
    const bool is_behind = reads && sync.erased_through < order.height;
    const bool is_signed_off = is_behind && !sync.signed_off_by.empty();
    if (is_behind && !is_signed_off && !sync.has_left) return std::nullopt;
    const auto state = is_signed_off           ? " " + sync.signed_off_by
                       : is_behind || has_kept ? keeps
                                               : "";
    if (text.size() <= max_text_bytes) {
      text += sync.name + state + "\n";
      continue;
    }
    ++left_out;
    if (!state.empty()) state_of_rest = keeps;
  }
  return left_out == 0 ? text : text + "+" + std::to_string(left_out) + state_of_rest + "\n";
}

/// Finds the orders that this node cannot confirm yet, because its files have an operation that
/// names the row and was deferred beyond the order (S33.8).
class deferred_writes {
public:
  /// `cleared_through`: the files have no erased refusal up to this height.
  deferred_writes(const storage::ledger& ledger, block_height cleared_through)
      : ledger_(ledger), cleared_through_(cleared_through) {}

  result<bool> remain_of(const erasure& order) {
    std::optional<std::vector<lane_tip>> cut;
    for (auto& subject : contract_executor::subjects_of_row(order.table, order.key)) {
      TALLYMESH_TRY(const auto found,
                    ledger_.erasures.mentions_after({std::move(subject)}, SIZE_MAX));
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
  /// Reads the backlog first, so that an operation which leaves it meanwhile is not missed.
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
            std::set<bytes>& postponed, std::span<const local_sync> syncs)
      : context_(context), ledger_(*context.ledger), rules_(context.in_force.look()),
        self_(context.config.node),
        orders_(*rules_->find_table(contracts::erasure::orders_table)),
        attestations_(*rules_->find_table(contracts::erasure::attestations_table)),
        deferred_(ledger_, cleared_through), postponed_(postponed), syncs_(syncs) {}

  /// For the orders that this node has not confirmed yet, and those that wait only for removed
  /// nodes.
  result<std::vector<owed>> unattested(const std::vector<bytes>& page) {
    const bool may_finish = removed_nodes(rules_->mesh()) > 0;
    TALLYMESH_TRY(const bool has_unsearched, // S41.4
                  page.empty() ? false : context_.batches->has_batch_without_block());
    std::vector<owed> found;
    for (const auto& key : page) {
      TALLYMESH_TRY(const auto held, ledger_.tables.row(orders_.full_name, key));
      TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
      order order{contracts::stored_row(*held.row), {}};
      const bool was_postponed = postponed_.erase(key) > 0;
      if (contracts::text_in(order.row, "state") != "ordered") continue;
      order.request = contracts::erasure::order_of(order.row);
      TALLYMESH_TRY(const auto mine, has_attested(order, self_));
      if (!mine) {
        const auto syncs = syncs_text(syncs_, order.request);
        if (!syncs) continue; // their next report begins a new search
        const auto remain = deferred_.remain_of(order.request);
        if (!remain && !storage::is_archived(remain.error())) return remain.error();
        const bool must_wait = has_unsearched || !remain || *remain;
        if (must_wait || was_postponed) postponed_.insert(key);
        if (must_wait) continue;
        TALLYMESH_TRY(auto attestation, attestation_of(order, *syncs));
        found.push_back(std::move(attestation));
      }
      if (mine && may_finish && syncs_text(syncs_, order.request)) {
        TALLYMESH_TRY(const auto complete, have_all_attested(order));
        if (complete) found.push_back(operation_on(order, "finish"));
      }
    }
    return found;
  }

private:
  static value_list identity(const order& x) {
    return {*find(x.row, "id"), *find(x.row, "node"), *find(x.row, "number")};
  }

  static bytes encoded(const contracts::table& table, const value_list& values) {
    auto key = contracts::key_of(table, values);
    TALLYMESH_INVARIANT(key.has_value());
    return std::move(*key);
  }

  result<bool> has_attested(const order& x, const std::string& node) const {
    auto key = identity(x);
    key.emplace_back(node);
    TALLYMESH_TRY(const auto held,
                  ledger_.tables.row(attestations_.full_name, encoded(attestations_, key)));
    return held.row.has_value();
  }

  result<bool> have_all_attested(const order& x) {
    const auto& nodes = rules_->mesh().parties;
    for (std::size_t i = 0; i < nodes.size(); ++i, awaited_ = (awaited_ + 1) % nodes.size()) {
      if (!nodes[awaited_].runs_node()) continue;
      TALLYMESH_TRY(const auto attested, has_attested(x, nodes[awaited_].name));
      if (!attested) return false;
    }
    return true;
  }

  owed operation_on(const order& x, const char* action) const {
    const auto key = identity(x);
    return {"erasure", action,
            contracts::make_row({{"id", key[0]}, {"node", key[1]}, {"number", key[2]}}),
            to_hex(encoded(orders_, key))};
  }

  /// Whether the same operation has ordered the erasure with this number.
  result<bool> has_sibling(const order& x, std::int64_t number) const {
    if (number < 0) return false;
    auto key = identity(x);
    key.back() = value(number);
    TALLYMESH_TRY(const auto held,
                  ledger_.tables.row(orders_.full_name, encoded(orders_, key)));
    if (!held.row) return false;
    const auto other = contracts::erasure::order_of(contracts::stored_row(*held.row));
    return other.height == x.request.height && other.position == x.request.position;
  }

  result<owed> attestation_of(const order& x, const std::string& syncs) const {
    const auto number = contracts::number_in(x.row, "number");
    TALLYMESH_TRY(const auto has_previous, has_sibling(x, number - 1));
    TALLYMESH_TRY(const auto has_next, has_sibling(x, number + 1));
    const erasure_place place{number, !has_previous, !has_next, syncs};
    const auto keys = place.bind(signer_for(context_, x.row));
    auto out = operation_on(x, "attest");
    if (!syncs.empty()) put(out.arguments, "syncs", syncs);
    put(out.arguments, "signature", contracts::raw_value(attest(keys, x.request).signed_by));
    return out;
  }

  const node::context& context_;
  storage::ledger& ledger_;
  contracts::contract_set_ptr rules_; ///< holds the two tables below
  const std::string& self_;
  const contracts::table& orders_;
  const contracts::table& attestations_;
  deferred_writes deferred_;
  std::set<bytes>& postponed_;
  const std::span<const local_sync> syncs_;
  std::size_t awaited_ = 0; ///< checked first, because most orders wait for the same node
};

} // namespace

erasure_confirmations::erasure_confirmations() : open_(std::make_unique<open_orders>()) {}
erasure_confirmations::~erasure_confirmations() = default;

bool erasure_confirmations::is_searching(const node::context& context,
                                         block_height cleared_through) const {
  return searched_through_ != cleared_through || syncs_ != local_syncs(context)
         || removed_nodes_ != removed_nodes(context.in_force.look()->mesh());
}

result<std::vector<owed>> erasure_confirmations::due(const node::context& context,
                                                     block_height cleared_through,
                                                     std::size_t limit) {
  const auto removed = removed_nodes(context.in_force.look()->mesh());
  if (auto syncs = local_syncs(context); removed != removed_nodes_ || syncs != syncs_) {
    removed_nodes_ = removed;
    syncs_ = std::move(syncs);
    *open_ = {};
    searched_through_.reset();
  }
  if (limit == 0) return std::vector<owed>{};
  confirmer orders(context, cleared_through, postponed_, syncs_);
  TALLYMESH_TRY(auto found,
                orders.unattested(std::vector<bytes>(postponed_.begin(), postponed_.end())));
  if (found.size() > limit / 2) found.erase(std::next(found.begin(), limit / 2), found.end());
  if (!found.empty() || !is_searching(context, cleared_through)) return found;
  TALLYMESH_TRY(found, orders.unattested(page_));
  if (!found.empty()) return found;
  // All duties share the limit of operations that are under way.
  TALLYMESH_TRY(page_, open_->next_page(context, cleared_through, limit / 2));
  if (page_.empty()) searched_through_ = cleared_through;
  return orders.unattested(page_);
}

} // namespace tallymesh::maintenance
