#include "actors/steward/erasing.hpp"

#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/members.hpp"
#include "messages/erasure_place.hpp"

#include "actors/runtime/log.hpp"
#include <algorithm>
#include <map>
#include <set>

namespace tallymesh::steward {

namespace {

namespace chain = contracts::erasure;

constexpr std::size_t step_bytes = 256 * 1024; ///< of a store, in one transaction
/// A round takes whole blocks until it has so many orders, or its blocks so many operations.
constexpr std::size_t max_round_orders = 10'000, max_round_operations = 250'000;
/// A turn ends with the step that exceeds this. The duty then rests as long as it has worked.
constexpr std::int64_t turn_ms = 25;
constexpr std::int64_t round_pause_ms = 250; ///< collects orders for the next round
/// Rewriting a store stops everything else, so larger ones are rewritten only when the node
/// starts. Until then their free pages contain erased data, and the node does not confirm the
/// erasures.
constexpr std::size_t rebuilt_at_once_bytes = std::size_t{512} << 20;

using own_id = std::pair<account_id, operation_id>;

struct order {
  value_map row;
  erasure request;
};

std::uint64_t seq_of(const std::vector<lane_tip>& cut, node_index lane) {
  const auto at =
      std::find_if(cut.begin(), cut.end(), [&](const auto& each) { return each.lane == lane; });
  return at == cut.end() ? 0 : at->seq;
}

/// Tells which operations were executed before an erasure: those of earlier blocks, and those
/// with an earlier position in the same block.
struct moment {
  std::vector<lane_tip> cut_before;
  std::map<own_id, std::uint32_t> positions;

  bool is_before(const erasure& x, const batch& batch, const operation& operation) const {
    if (batch.seq <= seq_of(cut_before, batch.lane)) return true;
    const auto at = positions.find({author_of(operation, batch.lane), operation.id});
    return at != positions.end() && at->second <= x.position;
  }
};

/// The operations whose arguments must be erased: those that changed one of the rows, and those
/// with a step that tried to store one of them, to expect values of it or to attach values.
class operations_to_erase {
public:
  operations_to_erase(contracts::contract_set_ptr rules, const storage::ledger& ledger,
                      const std::vector<node_usage>& usage)
      : rules_(std::move(rules)), ledger_(ledger) {
    for (const auto& node : usage)
      for (const auto& each : node.backlog)
        deferred_.emplace(std::pair(each.tip.lane, each.tip.seq), each);
  }

  /// All orders of one block. Blocks must come in ascending order.
  result<void> add_orders(const std::vector<erasure>& all) {
    TALLYMESH_TRY(auto moment, moment_of(all.front().height));
    known_operations_ += moment.positions.size();
    moments_.emplace(all.front().height, std::move(moment));
    for (const auto& each : all) {
      auto& last = orders_[{each.table, each.key}];
      if (std::tie(last.height, last.position) < std::tie(each.height, each.position))
        last = each;
    }
    return {};
  }
  void add_origins(const std::vector<storage::erased_origin>& origins) {
    for (const auto& each : origins)
      origins_.emplace(each.author, each.id);
  }

  /// The last order for each row. It covers the earlier ones.
  const auto& orders() const { return orders_; }
  bool is_full() const {
    return orders_.size() >= max_round_orders || known_operations_ >= max_round_operations;
  }

  bool contains(const batch& batch, const operation& operation) const {
    return origins_.contains({author_of(operation, batch.lane), operation.id})
           || names_such_a_row(batch, operation);
  }

private:
  result<moment> moment_of(block_height height) const {
    moment moment;
    if (height > 1) {
      TALLYMESH_TRY(auto before, ledger_.block(height - 1));
      moment.cut_before = std::move(before.full_cut);
    }
    TALLYMESH_TRY(const auto done, ledger_.execution_of(height));
    for (const auto& each : done.receipts)
      moment.positions.emplace(own_id{each.author, each.id}, each.position);
    return moment;
  }

  /// The table and key of the row whose values the step carries.
  std::optional<std::pair<std::string, bytes>> row_of(const operation_step& step) const {
    const auto text_named = [&](std::string_view name) {
      const auto* found = find(step.arguments, name);
      return found == nullptr ? std::string() : found->to_text();
    };
    if (step.contract == "reconciliation" && step.action == "attach") {
      const auto* key = find(step.arguments, "row_key");
      if (key == nullptr || key->as<bytes>() == nullptr) return std::nullopt;
      return std::pair(text_named("subject"), *key->as<bytes>());
    }
    const bool expects = step.action == "delete" && find(step.arguments, "expect") != nullptr;
    if (!expects && step.action != "store") return std::nullopt;
    const auto* table =
        rules_->find_table(std::string(step.contract) + "." + text_named("table"));
    const auto* given = find(step.arguments, expects ? "key" : "row");
    if (table == nullptr || given == nullptr) return std::nullopt;
    const auto* row = given->as<value_map>();
    const auto* values = given->as<value_list>();
    if (row == nullptr && values == nullptr) return std::nullopt;
    auto key = row ? contracts::key_of(*table, *row) : contracts::key_of(*table, *values);
    if (!key) return std::nullopt;
    return std::pair(table->full_name, std::move(*key));
  }

  bool names_such_a_row(const batch& batch, const operation& operation) const {
    return std::ranges::any_of(steps_of(operation), [&](const operation_step& step) {
      const auto row = row_of(step);
      const auto at = row ? orders_.find(*row) : orders_.end();
      return at != orders_.end()
             && moments_.at(at->second.height).is_before(at->second, batch, operation)
             && !runs_after(at->second, batch, operation);
    });
  }

  /// A deferred operation (S33) counts where it is executed. It still needs its arguments.
  bool runs_after(const erasure& order, const batch& ordered_in,
                  const operation& operation) const {
    const auto [first, end] = deferred_.equal_range({ordered_in.lane, ordered_in.seq});
    for (auto each = first; each != end; ++each)
      if (each->second.contains(&operation - ordered_in.operations.data())) return true;
    const auto done = ledger_.receipt(operation.id, author_of(operation, ordered_in.lane));
    if (!done && done.error().code != errc::not_found)
      node::end_process(done.error(), "ledger");
    return done
           && std::tie(done->height, done->position) > std::tie(order.height, order.position);
  }

  const contracts::contract_set_ptr rules_;
  const storage::ledger& ledger_;
  std::multimap<std::pair<node_index, std::uint64_t>, deferred_batch> deferred_; ///< by batch
  std::set<own_id> origins_;
  std::map<std::pair<std::string, bytes>, erasure> orders_;
  std::map<block_height, moment> moments_;
  std::size_t known_operations_ = 0; ///< in `moments_`
};

/// The orders of the first block after `height` that has any.
result<std::vector<erasure>> next_orders(const node::context& context, block_height height) {
  const auto rules = context.in_force.look();
  const auto& table = *rules->find_table(chain::orders_table);
  const value next(static_cast<std::int64_t>(height + 1));
  const auto first =
      contracts::encode_key(table, table.indexes[chain::by_height], std::span(&next, 1));
  std::vector<bytes> keys;
  bytes found_height;
  TALLYMESH_CHECK(
      context.ledger->walk_entries(table.full_name, chain::by_height, {first, {}, false},
                                   [&](bytes_view index_key, bytes_view key) {
                                     if (keys.empty())
                                       found_height.assign(index_key.begin(), index_key.end());
                                     if (!std::ranges::equal(index_key, found_height))
                                       return false;
                                     keys.emplace_back(key.begin(), key.end());
                                     return true;
                                   }));
  std::vector<erasure> found;
  for (const auto& key : keys) {
    TALLYMESH_TRY(const auto held, context.ledger->row(table.full_name, key));
    TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
    found.push_back(chain::order_of(contracts::stored_row(*held.row)));
  }
  return found;
}

/// Erases the rows of many orders together, in short steps. Their content stays in the free
/// pages of the files. After a restart, the round begins again.
class erasure_round {
public:
  erasure_round(const node::context& context, block_height erased_through,
                storage::ledger_head head, const std::vector<node_usage>& usage)
      : context_(context), head_(std::move(head)), through_(erased_through),
        affected_(context.in_force.look(), *context.ledger, usage) {}

  bool is_done() const { return step_ == nullptr; }
  bool is_empty() const { return affected_.orders().empty(); }
  result<void> advance() { return (this->*step_)(); }

private:
  result<void> collect_orders() {
    TALLYMESH_TRY(const auto found, next_orders(context_, through_));
    if (!found.empty() && found.front().height <= head_.height && !affected_.is_full()) {
      TALLYMESH_CHECK(affected_.add_orders(found));
      through_ = found.front().height;
      return {};
    }
    for (const auto& [row, x] : affected_.orders())
      histories_.push_back({x.table, x.key, {x.height, x.position}});
    step_ = is_empty() ? nullptr : &erasure_round::erase_histories;
    return {};
  }

  result<void> erase_histories() {
    TALLYMESH_TRY(auto page, context_.ledger->erase_histories(histories_, step_bytes));
    affected_.add_origins(page.origins);
    histories_ = std::move(page.rest);
    if (!histories_.empty()) return {};
    // The ledger must be on disk first: after a power loss it would need the arguments again.
    TALLYMESH_CHECK(context_.ledger->sync());
    step_ = &erasure_round::erase_arguments;
    return {};
  }

  result<void> erase_arguments() {
    const auto is_affected = std::bind_front(&operations_to_erase::contains, &affected_);
    TALLYMESH_TRY(next_batch_, context_.batches->erase(head_.full_cut, is_affected, next_batch_,
                                                       step_bytes));
    if (!next_batch_.empty()) return {};
    TALLYMESH_CHECK(context_.ledger->set_erased_through(through_));
    for (const auto& [row, x] : affected_.orders())
      spdlog::info("erased a row of {} and its history, as ordered by {}@{} at height {}",
                   x.table, x.author, x.node, x.height);
    step_ = nullptr;
    return {};
  }

  const node::context& context_;
  const storage::ledger_head head_; ///< later orders wait for the next round
  block_height through_;            ///< the orders up to this height are collected
  operations_to_erase affected_;
  std::vector<storage::history_cursor> histories_;
  bytes next_batch_;
  result<void> (erasure_round::*step_)() = &erasure_round::collect_orders;
};

/// Goes once through the open orders, in pages. Nodes take turns, and so do the accounts of a
/// node. The orders of one account come oldest first, so a flood delays only later orders of
/// the same account.
class open_orders {
public:
  /// The keys of the next orders up to this height. Empty if there are none.
  result<std::vector<bytes>> next_page(const node::context& context, block_height through,
                                       std::size_t limit) {
    TALLYMESH_TRY(auto accounts, accounts_with_orders(context, through));
    std::ranges::sort(accounts, {}, [](const account_orders& each) {
      return std::pair(*each.node_turn, each.progress->last_turn);
    });
    std::vector<bytes> page;
    for (const auto& each : accounts) {
      if (page.size() == limit) break;
      const auto start = each.progress->next_key;
      const auto take = [&](bytes_view index_key, bytes_view key) {
        page.emplace_back(key.begin(), key.end());
        each.progress->next_key.assign(index_key.begin(), index_key.end());
        each.progress->next_key.push_back(0);
        *each.node_turn = each.progress->last_turn = ++turn_;
        return page.size() < limit;
      };
      TALLYMESH_CHECK(context.ledger->walk_entries(chain::orders_table, chain::by_state,
                                                   {start, each.end_key}, take));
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
    TALLYMESH_CHECK(ledger.walk_entries(chain::orders_table, chain::by_state,
                                        {range.from, range.to},
                                        [&](bytes_view, bytes_view key) {
                                          first.assign(key.begin(), key.end());
                                          return false;
                                        }));
    if (first.empty()) return std::optional<erasure>();
    TALLYMESH_TRY(const auto held, ledger.row(chain::orders_table, first));
    TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
    return std::optional(chain::order_of(contracts::stored_row(*held.row)));
  }

  /// Reads one order of each account, however many it has.
  result<std::vector<account_orders>> accounts_with_orders(const node::context& context,
                                                           block_height through) {
    const auto rules = context.in_force.look();
    const auto& table = *rules->find_table(chain::orders_table);
    const auto index_key = [&](const value_list& values) {
      return contracts::encode_key(table, table.indexes[chain::by_state], values);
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

/// If not 0, this node finishes the orders that wait only for these nodes.
std::ptrdiff_t removed_nodes(const contracts::mesh_facts& mesh, const std::string& self) {
  if (!contracts::is_voter(mesh, self)) return 0;
  return std::ranges::count(mesh.nodes, contracts::node_role::retired,
                            &contracts::mesh_facts::node::role);
}

/// Finds the operations that are due for a page of the open orders.
class confirmer {
public:
  explicit confirmer(const node::context& context)
      : context_(context), ledger_(*context.ledger), rules_(context.in_force.look()),
        self_(context.config.node), orders_(*rules_->find_table(chain::orders_table)),
        attestations_(*rules_->find_table(chain::attestations_table)) {}

  /// For the orders that this node has not confirmed yet, and those that wait only for removed
  /// nodes.
  result<std::vector<owed>> unattested(const std::vector<bytes>& page) {
    const bool may_finish = removed_nodes(rules_->mesh(), self_) > 0;
    std::vector<owed> found;
    for (const auto& key : page) {
      TALLYMESH_TRY(const auto held, ledger_.row(orders_.full_name, key));
      TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
      order order{contracts::stored_row(*held.row), {}};
      if (contracts::text_in(order.row, "state") != "ordered") continue;
      order.request = chain::order_of(order.row);
      TALLYMESH_TRY(const auto mine, has_attested(order, self_));
      if (!mine) {
        TALLYMESH_TRY(auto attestation, attestation_of(order));
        found.push_back(std::move(attestation));
      }
      if (mine && may_finish) {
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
                  ledger_.row(attestations_.full_name, encoded(attestations_, key)));
    return held.row.has_value();
  }

  result<bool> have_all_attested(const order& x) {
    const auto& nodes = rules_->mesh().nodes;
    for (std::size_t i = 0; i < nodes.size(); ++i, awaited_ = (awaited_ + 1) % nodes.size()) {
      if (!nodes[awaited_].is_present()) continue;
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
    TALLYMESH_TRY(const auto held, ledger_.row(orders_.full_name, encoded(orders_, key)));
    if (!held.row) return false;
    const auto other = chain::order_of(contracts::stored_row(*held.row));
    return other.height == x.request.height && other.position == x.request.position;
  }

  result<owed> attestation_of(const order& x) const {
    const auto number = contracts::number_in(x.row, "number");
    TALLYMESH_TRY(const auto has_previous, has_sibling(x, number - 1));
    TALLYMESH_TRY(const auto has_next, has_sibling(x, number + 1));
    const auto keys =
        erasure_place{number, !has_previous, !has_next}.bind(signer_for(context_, x.row));
    auto out = operation_on(x, "attest");
    put(out.arguments, "signature", contracts::raw_value(attest(keys, x.request).signed_by));
    return out;
  }

  const node::context& context_;
  storage::ledger& ledger_;
  contracts::contract_set_ptr rules_; ///< holds the two tables below
  const std::string& self_;
  const contracts::table& orders_;
  const contracts::table& attestations_;
  std::size_t awaited_ = 0; ///< checked first, because most orders wait for the same node
};

/// Rewrites take at most 5% of the time, and make less than 1% of all writes wait over a
/// second.
std::int64_t pause_after_rewrite_ms(std::int64_t took_ms) {
  constexpr std::int64_t second_ms = 1000;
  return std::max(19 * took_ms, second_ms)
         + 100 * std::max<std::int64_t>(took_ms - second_ms, 0);
}

/// Erases in rounds, rewrites the files, and then confirms. Each `look` is one short turn,
/// unless it rewrites.
class eraser {
public:
  result<std::vector<owed>> look(const node::context& context, std::size_t limit) {
    if (now_ms() < rest_until_ms_) {
      resume_at_ms_ = rest_until_ms_;
      return std::vector<owed>{};
    }
    resume_at_ms_.reset(); // after an error, the steward decides when to try again
    auto began_ms = now_ms();
    TALLYMESH_TRY(const bool has_erased, erase_until(context, began_ms + turn_ms));
    auto worked_ms = now_ms() - began_ms;
    if (!round_) TALLYMESH_CHECK(rewrite_if_due(*context.ledger, *context.batches));
    if (has_erased && (needs_restart(*context.ledger) || needs_restart(*context.batches)))
      spdlog::warn(
          "restart this node to complete an erasure: its stores are too large to remove "
          "the erased data from their files while it runs");
    began_ms = now_ms();
    TALLYMESH_TRY(auto due, confirm(context, limit));
    worked_ms += now_ms() - began_ms;
    rest_until_ms_ = now_ms() + std::max(worked_ms, has_erased ? round_pause_ms : 0);
    if (round_ || has_erased || (limit > 0 && due.empty() && is_searching(context)))
      resume_at_ms_ = rest_until_ms_;
    else if (can_rewrite(*context.ledger) || can_rewrite(*context.batches))
      resume_at_ms_ = rewrite_at_ms_;
    return due;
  }
  std::optional<std::int64_t> resume_at_ms() const { return resume_at_ms_; }

private:
  static std::int64_t now_ms() { return node::now().monotonic_ms; }

  /// True if a round with orders has ended.
  result<bool> erase_until(const node::context& context, std::int64_t end_ms) {
    if (!round_) {
      TALLYMESH_TRY(const auto erased_through, context.ledger->erased_through());
      TALLYMESH_TRY(auto head, context.ledger->head());
      TALLYMESH_TRY(const auto usage, context.ledger->usage()); // not older than the head
      round_.emplace(context, erased_through, std::move(head), usage);
    }
    do {
      TALLYMESH_CHECK(round_->advance());
    } while (!round_->is_done() && now_ms() < end_ms);
    if (!round_->is_done()) return false;
    const bool has_erased = !round_->is_empty();
    round_.reset();
    return has_erased;
  }

  template <class Store>
  static bool can_rewrite(const Store& store) {
    return store.holds_erased() && store.used_bytes() <= rebuilt_at_once_bytes;
  }
  template <class Store>
  static bool needs_restart(const Store& store) {
    return store.holds_erased() && !can_rewrite(store);
  }

  result<void> rewrite_if_due(storage::ledger& ledger, storage::batch_store& batches) {
    const auto began_ms = now_ms();
    if (began_ms < rewrite_at_ms_ || !(can_rewrite(ledger) || can_rewrite(batches))) return {};
    auto done = can_rewrite(ledger) ? ledger.rebuild() : result<void>();
    if (done && can_rewrite(batches)) done = batches.rebuild();
    const auto took_ms = now_ms() - began_ms, pause_ms = pause_after_rewrite_ms(took_ms);
    rewrite_at_ms_ = now_ms() + pause_ms;
    if (done)
      spdlog::info("removed erased data from the files in {} ms; not again for {} s", took_ms,
                   pause_ms / 1000);
    return done;
  }

  /// True until all open orders were checked since the last rewrite or change of nodes.
  bool is_searching(const node::context& context) const {
    return searched_through_ != cleared_through_
           || removed_nodes_
                  != removed_nodes(context.in_force.look()->mesh(), context.config.node);
  }

  result<std::vector<owed>> confirm(const node::context& context, std::size_t limit) {
    if (!context.ledger->holds_erased() && !context.batches->holds_erased()) {
      TALLYMESH_TRY(cleared_through_, context.ledger->erased_through());
    }
    if (const auto removed =
            removed_nodes(context.in_force.look()->mesh(), context.config.node);
        std::exchange(removed_nodes_, removed) != removed) {
      open_ = {};
      searched_through_.reset();
    }
    if (limit == 0 || !is_searching(context)) return std::vector<owed>{};
    TALLYMESH_TRY(auto due, confirmer(context).unattested(page_));
    if (!due.empty()) return due;
    // All duties share the limit of operations that are under way.
    TALLYMESH_TRY(page_, open_.next_page(context, cleared_through_, limit / 2));
    if (page_.empty()) searched_through_ = cleared_through_;
    return confirmer(context).unattested(page_);
  }

  std::optional<erasure_round> round_;
  std::int64_t rest_until_ms_ = 0, rewrite_at_ms_ = 0; ///< monotonic
  std::optional<std::int64_t> resume_at_ms_;
  block_height cleared_through_ = 0; ///< no file contains what was ordered up to this height
  open_orders open_;
  std::vector<bytes> page_;                      ///< the orders that are being confirmed
  std::optional<block_height> searched_through_; ///< `open_` has no more up to this height
  std::ptrdiff_t removed_nodes_ = 0;             ///< when `open_` began
};

} // namespace

duty erasing() {
  const auto state = std::make_shared<eraser>();
  return {.name = "erasing",
          .tables = {std::string(chain::orders_table), std::string(chain::attestations_table),
                     std::string(contracts::members_table)},
          .look = std::bind_front(&eraser::look, state),
          .resume_at_ms = std::bind_front(&eraser::resume_at_ms, state),
          .has_local_work = true};
}

} // namespace tallymesh::steward
