#include "actors/maintenance/stores/erasing.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/members.hpp"
#include "messages/results/erasure_place.hpp"

#include "actors/runtime/log.hpp"
#include "storage/archive/archiver.hpp"
#include <algorithm>
#include <map>
#include <set>

namespace tallymesh::maintenance {

namespace {

namespace chain = contracts::erasure;

constexpr std::size_t step_bytes = 256 * 1024; ///< of a store, in one transaction
/// A round takes whole blocks until it has so many orders, or its blocks so many operations.
constexpr std::size_t max_round_orders = 10'000, max_round_operations = 250'000;
/// A turn ends with the step that exceeds this. The duty then rests as long as it has worked.
constexpr std::int64_t turn_ms = 25;
constexpr std::int64_t round_pause_ms = 250; ///< collects orders for the next round
constexpr std::size_t step_mentions = 1000;
/// A rewrite copies and syncs this much at once. The syncs of all stores on the disk can have
/// to wait for it.
constexpr std::size_t rewrite_step_bytes = std::size_t{2} << 20;
/// While orders keep coming, a rewrite waits for this many rounds, so that it covers a burst.
constexpr int max_rounds_before_rewrite = 3;
/// A rewrite that no confirmation needs waits this many times as long as the last one took.
constexpr std::int64_t idle_factor = 20;
constexpr std::int64_t backup_retry_ms = 250, space_retry_ms = 5000, postponed_retry_ms = 1000;
constexpr std::int64_t archive_poll_ms = 500;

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
/// Also those that were refused after an erasure (S33.8).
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
      histories_[{each.table, each.key, each.only_row}] = contract_executor::history_of(each);
      auto& last = orders_[{each.table, each.key}];
      if (std::tie(last.height, last.position) < std::tie(each.height, each.position))
        last = each;
    }
    return {};
  }
  void add_operation(const account_id& author, const operation_id& id) {
    origins_.emplace(author, id);
  }

  /// The last order for each key.
  const auto& orders() const { return orders_; }
  const auto& histories() const { return histories_; }
  bool is_empty() const { return orders_.empty() && origins_.empty(); }
  bool is_full() const {
    return histories_.size() >= max_round_orders
           || known_operations_ + origins_.size() >= max_round_operations;
  }

  bool contains(const batch& batch, const operation& operation) const {
    // A deferred operation still needs its arguments, also if it reuses an id (S42.1). It loses
    // them when it is refused (S33.8).
    return !is_deferred(batch, operation)
           && (origins_.contains({author_of(operation, batch.lane), operation.id})
               || names_such_a_row(batch, operation));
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

  bool names_such_a_row(const batch& batch, const operation& operation) const {
    return std::ranges::any_of(
        contract_executor::rows_named_by(operation, *rules_), [&](const auto& row) {
          const auto at = row.key ? orders_.find({row.table, *row.key}) : orders_.end();
          return at != orders_.end()
                 && moments_.at(at->second.height).is_before(at->second, batch, operation)
                 && !runs_after(at->second, batch, operation);
        });
  }

  bool is_deferred(const batch& ordered_in, const operation& operation) const {
    const auto [first, end] = deferred_.equal_range({ordered_in.lane, ordered_in.seq});
    for (auto each = first; each != end; ++each)
      if (each->second.contains(&operation - ordered_in.operations.data())) return true;
    return false;
  }

  bool runs_after(const erasure& order, const batch& ordered_in,
                  const operation& operation) const {
    const auto author = author_of(operation, ordered_in.lane);
    const auto height = node::value_or_end(ledger_.height_of(operation.id, author), "ledger");
    if (height < order.height) return false;
    // Then it has expired, or the receipt is that of another operation with this id (S42.1).
    if (node::value_or_end(ledger_.time_of(height), "ledger") > operation.valid_until_ms)
      return false;
    return height > order.height
           || moments_.at(height).positions.at({author, operation.id}) > order.position;
  }

  const contracts::contract_set_ptr rules_;
  const storage::ledger& ledger_;
  std::multimap<std::pair<node_index, std::uint64_t>, deferred_batch> deferred_; ///< by batch
  std::set<own_id> origins_;
  std::map<std::pair<std::string, bytes>, erasure> orders_;
  /// By table, key and erasure::only_row. The last order covers the earlier ones.
  std::map<std::tuple<std::string, bytes, std::optional<change_place>>, storage::history_cursor>
      histories_;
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

constexpr block_height no_height = UINT64_MAX;

/// The first block after `height` with an erased refusal. `subject`: from subject_of_refusals.
result<block_height> next_refusals(const storage::ledger& ledger, bytes subject,
                                   block_height height) {
  TALLYMESH_TRY(const auto found, ledger.mentions_after({std::move(subject), 0, height}, 1));
  return found.empty() ? no_height : found.front().seq;
}

/// Erases the rows of many orders together, in short steps. Their content stays in the free
/// pages of the files. After a restart, the round begins again.
class erasure_round {
public:
  erasure_round(const node::context& context, node::sync_registry& syncs,
                block_height erased_through, storage::ledger_head head,
                const std::vector<node_usage>& usage)
      : context_(context), syncs_(syncs), head_(std::move(head)), through_(erased_through),
        affected_(context.in_force.look(), *context.ledger, usage) {}

  bool is_done() const { return step_ == nullptr; }
  bool is_empty() const { return affected_.is_empty(); }
  result<void> advance() { return (this->*step_)(); }

private:
  result<void> collect_orders() {
    TALLYMESH_TRY(const auto found, next_orders(context_, through_));
    const auto ordered_height = found.empty() ? no_height : found.front().height;
    TALLYMESH_TRY(
        const auto refused_height,
        next_refusals(*context_.ledger, contract_executor::subject_of_refusals(), through_));
    if (const auto next = std::min(ordered_height, refused_height);
        next <= head_.height && !affected_.is_full()) {
      if (next == ordered_height) TALLYMESH_CHECK(affected_.add_orders(found));
      if (next == refused_height) TALLYMESH_CHECK(collect_refusals(next));
      through_ = next;
      return {};
    }
    std::set<std::string> tables;
    for (const auto& [row, history] : affected_.histories())
      rows_.push_back(history);
    for (const auto& [row, x] : affected_.orders()) {
      for (auto& each : contract_executor::subjects_of_row(x.table, x.key))
        searches_.push_back({std::move(each)});
      if (tables.insert(x.table).second)
        searches_.push_back({contract_executor::subject_of_table(x.table)});
    }
    histories_ = rows_;
    step_ = is_empty() ? nullptr : &erasure_round::erase_histories;
    return {};
  }

  result<void> collect_refusals(block_height height) {
    TALLYMESH_TRY(const auto executed, context_.ledger->execution_of(height));
    for (const auto& each : executed.receipts)
      if (contract_executor::is_erased_refusal(each))
        add_operation(each.author, each.id, {each.lane, each.seq});
    return {};
  }

  void add_operation(const account_id& author, const operation_id& id,
                     const storage::batch_place& place) {
    affected_.add_operation(author, id);
    add_place(place);
    searches_.push_back({contract_executor::subject_of_operation(author, id)});
  }

  result<void> erase_histories() {
    TALLYMESH_TRY(auto page, context_.ledger->erase_histories(histories_, step_bytes));
    for (const auto& each : page.origins)
      add_operation(each.author, each.id, {each.lane, each.seq});
    histories_ = std::move(page.rest);
    if (!histories_.empty()) return {};
    // The ledger must be on disk first: after a power loss it would need the arguments again.
    TALLYMESH_CHECK(context_.ledger->sync());
    step_ = &erasure_round::find_mentions;
    return {};
  }

  void add_place(const storage::batch_place& place) {
    if (place.second <= seq_of(head_.full_cut, place.first)) places_.insert(place);
  }

  result<void> find_mentions() {
    TALLYMESH_TRY(const auto found,
                  context_.ledger->mentions_after(searches_.back(), step_mentions));
    for (const auto& each : found)
      add_place({each.lane, each.seq});
    searches_.pop_back();
    if (found.size() == step_mentions) searches_.push_back(found.back());
    if (searches_.empty()) step_ = &erasure_round::find_forks;
    return {};
  }

  /// A batch that no block has ordered is in no index, and can contain anything.
  result<void> find_forks() {
    TALLYMESH_TRY(const auto found, context_.batches->forks_after(last_fork_, step_mentions));
    for (const auto& each : found)
      add_place(last_fork_ = each);
    if (found.size() < step_mentions) step_ = &erasure_round::erase_arguments;
    return {};
  }

  result<void> erase_arguments() {
    const auto is_affected = std::bind_front(&operations_to_erase::contains, &affected_);
    const std::vector next(places_.begin(),
                           std::next(places_.begin(), std::min(places_.size(), step_mentions)));
    TALLYMESH_TRY(const auto done, context_.batches->erase(next, is_affected, step_bytes));
    places_.erase(places_.begin(), std::next(places_.begin(), done));
    if (!places_.empty()) return {};
    TALLYMESH_CHECK(context_.ledger->set_erased_through(through_, rows_));
    std::set<std::string> tables;
    for (const auto& [row, x] : affected_.orders())
      if (tables.insert(x.table).second) syncs_.forget_values(x.table);
    for (const auto& [row, x] : affected_.orders())
      spdlog::info("erased a row of {} and its history, as ordered by {}@{} at height {}",
                   x.table, x.author, x.node, x.height);
    step_ = nullptr;
    return {};
  }

  const node::context& context_;
  node::sync_registry& syncs_;
  const storage::ledger_head head_; ///< later orders wait for the next round
  block_height through_;            ///< the orders up to this height are collected
  operations_to_erase affected_;
  std::vector<storage::history_cursor> rows_;
  // What is left to do.
  std::vector<storage::history_cursor> histories_;
  std::vector<storage::mention> searches_; ///< each continues after this one
  storage::batch_place last_fork_;
  std::set<storage::batch_place> places_;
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
      TALLYMESH_CHECK(context.ledger->walk_entries(chain::orders_table, chain::by_state,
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
      TALLYMESH_TRY(const auto found, ledger_.mentions_after({std::move(subject)}, SIZE_MAX));
      if (!found.empty() && !cut) {
        TALLYMESH_TRY(auto block, ledger_.block(order.height));
        cut = std::move(block.full_cut);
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
      TALLYMESH_TRY(const auto usage, ledger_.usage());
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
            std::set<bytes>& postponed)
      : context_(context), ledger_(*context.ledger), rules_(context.in_force.look()),
        self_(context.config.node), orders_(*rules_->find_table(chain::orders_table)),
        attestations_(*rules_->find_table(chain::attestations_table)),
        deferred_(ledger_, cleared_through), postponed_(postponed) {}

  /// For the orders that this node has not confirmed yet, and those that wait only for removed
  /// nodes.
  result<std::vector<owed>> unattested(const std::vector<bytes>& page) {
    const bool may_finish = removed_nodes(rules_->mesh(), self_) > 0;
    std::vector<owed> found;
    for (const auto& key : page) {
      TALLYMESH_TRY(const auto held, ledger_.row(orders_.full_name, key));
      TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
      order order{contracts::stored_row(*held.row), {}};
      const bool was_postponed = postponed_.erase(key) > 0;
      if (contracts::text_in(order.row, "state") != "ordered") continue;
      order.request = chain::order_of(order.row);
      TALLYMESH_TRY(const auto mine, has_attested(order, self_));
      if (!mine) {
        const auto remain = deferred_.remain_of(order.request);
        if (!remain && !storage::is_archived(remain.error())) return remain.error();
        const bool must_wait = !remain || *remain;
        if (must_wait || was_postponed) postponed_.insert(key);
        if (must_wait) continue;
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
  deferred_writes deferred_;
  std::set<bytes>& postponed_;
  std::size_t awaited_ = 0; ///< checked first, because most orders wait for the same node
};

std::int64_t monotonic_ms() { return node::now().monotonic_ms; }

/// Rewrites the ledger and then the batch store, and knows which erasures have left the files.
class file_cleaner {
public:
  /// No file contains what was ordered up to this height.
  block_height cleared_through() const { return cleared_through_; }
  /// When `work` must be called again; none if the files are clean.
  std::optional<std::int64_t> resume_at_ms() const {
    if (awaits_archive_ || awaits_conversion_) return monotonic_ms() + archive_poll_ms;
    if (files_left_ == 0) return std::nullopt;
    return is_awaited_ || covered_ ? resume_at_ms_ : std::max(resume_at_ms_, idle_until_ms_);
  }
  /// Whether a confirmation waits for the next rewrite. Any writer can cause the others, by a
  /// refused operation (S33.8), so these get only a small share of the time.
  void set_awaited(bool is_awaited) { is_awaited_ = is_awaited; }

  /// Works for one turn. Without `may_begin`, it only continues.
  result<void> work(const node::context& context, bool may_begin) {
    awaits_conversion_ = context.conversion.get().is_converting; // it is a rewrite, too
    if (awaits_conversion_) return {};
    if (!covered_) {
      // The archive comes first, because the ledger's file has the keys of replaced segments.
      TALLYMESH_TRY(const auto from_stores, context.ledger->erased_through());
      TALLYMESH_TRY(auto erased_through,
                    storage::archiver::erased_from_archive(*context.ledger, *context.batches));
      erased_through = std::max(erased_through, cleared_through_);
      files_left_ = context.ledger->holds_erased() + context.batches->holds_erased();
      if (files_left_ == 0) cleared_through_ = erased_through;
      awaits_archive_ = erased_through == cleared_through_ && erased_through < from_stores;
      if (files_left_ == 0 || awaits_archive_ || !may_begin || monotonic_ms() < resume_at_ms())
        return {};
      covered_ = erased_through;
      began_ms_ = monotonic_ms();
      stores_ = {store::batches, store::ledger};
    }
    const auto end_ms = monotonic_ms() + turn_ms;
    while (covered_ && monotonic_ms() >= resume_at_ms_ && monotonic_ms() < end_ms) {
      const auto done = advance(context);
      if (!done && done.error().code != errc::too_large) return done;
      if (!done) wait_for_space(done.error());
    }
    return {};
  }
  bool has_begun() const { return covered_.has_value(); }

  void describe(introspection::erasure_report& out) const {
    out.files = files_left_;
    out.is_rewriting = rewrite_ != nullptr;
    out.copied_percent = progress_.copied_percent;
    out.awaits_backup = progress_.now == stage::awaits_backup;
    out.awaits_archive = awaits_archive_;
    out.lack_of_space = lack_of_space_;
  }

private:
  using stage = storage::rewrite_progress::stage;
  enum class store { ledger, batches };

  result<void> advance(const node::context& context) {
    if (stores_.empty()) return finish(context);
    if (!rewrite_)
      return stores_.back() == store::ledger ? begin(*context.ledger) : begin(*context.batches);
    TALLYMESH_TRY(progress_, rewrite_->advance(rewrite_step_bytes));
    if (progress_.now == stage::awaits_backup) resume_at_ms_ = monotonic_ms() + backup_retry_ms;
    if (progress_.now != stage::done) return {};
    rewrite_.reset();
    progress_ = {};
    stores_.pop_back();
    files_left_ = std::max(files_left_ - 1, 1);
    return {};
  }

  template <class Store>
  result<void> begin(Store& next) {
    if (!next.holds_erased()) {
      stores_.pop_back();
      return {};
    }
    TALLYMESH_TRY(rewrite_, next.begin_rewrite());
    lack_of_space_.clear();
    return {};
  }

  result<void> finish(const node::context& context) {
    cleared_through_ = *std::exchange(covered_, std::nullopt);
    spdlog::info("removed erased data from the files in {} ms", monotonic_ms() - began_ms_);
    resume_at_ms_ = monotonic_ms() + context.config.erasure.rewrite_interval.count();
    idle_until_ms_ = monotonic_ms() + idle_factor * (monotonic_ms() - began_ms_);
    files_left_ = context.ledger->holds_erased() + context.batches->holds_erased();
    TALLYMESH_TRY(const auto from_stores, context.ledger->erased_through());
    awaits_archive_ = files_left_ == 0 && cleared_through_ < from_stores;
    return {};
  }

  /// The store is rewritten from its beginning then.
  void wait_for_space(const error& why) {
    if (lack_of_space_.empty())
      spdlog::warn("erasing: {}; free some space, and it continues by itself", why.context);
    lack_of_space_ = why.context;
    rewrite_.reset();
    progress_ = {};
    resume_at_ms_ = monotonic_ms() + space_retry_ms;
  }

  block_height cleared_through_ = 0;
  /// While the stores are rewritten: what was erased when this began. Later erasures can stay
  /// in the free pages of the new files.
  std::optional<block_height> covered_;
  std::vector<store> stores_; ///< that are left; the last one is next
  std::unique_ptr<storage::rewrite> rewrite_;
  storage::rewrite_progress progress_;
  int files_left_ = 0;
  std::string lack_of_space_;
  bool is_awaited_ = true, awaits_archive_ = false, awaits_conversion_ = false;
  std::int64_t began_ms_ = 0, resume_at_ms_ = 0, idle_until_ms_ = 0; ///< monotonic
};

/// Erases in rounds, rewrites the files, and then confirms. Each `look` is one short turn of
/// each.
class eraser {
public:
  eraser(node::guarded<introspection::erasure_report>& registry, node::sync_registry& syncs)
      : registry_(registry), syncs_(syncs) {
    registry_.set({}); // no rewrite of an earlier actor is left
  }

  result<std::vector<owed>> look(const node::context& context, std::size_t limit) {
    const auto began_ms = monotonic_ms();
    if (began_ms < rest_until_ms_) {
      resume_at_ms_ = rest_until_ms_;
      return std::vector<owed>{};
    }
    resume_at_ms_.reset();
    TALLYMESH_TRY(const bool has_gap, context.ledger->has_gap());
    if (has_gap) return wait_for_history(context);
    TALLYMESH_CHECK(repeat_after_fetching(context));
    const auto erased = began_ms >= next_round_ms_ ? erase_for_a_turn(context) : result<void>();
    if (!erased && !storage::is_archived(erased.error())) return erased.error();
    if (!erased) next_round_ms_ = monotonic_ms() + archive_poll_ms;
    introspection::erasure_report report;
    TALLYMESH_TRY(const auto rows, context.ledger->rows_to_erase());
    report.rows = static_cast<std::int64_t>(rows);
    const bool may_rewrite =
        round_ ? !erased && rounds_ > 0 : rows == 0 || rounds_ >= max_rounds_before_rewrite;
    const auto cleared_before = cleaner_.cleared_through();
    TALLYMESH_TRY(const auto uncleared, next_orders(context, cleared_before));
    cleaner_.set_awaited(!uncleared.empty() || !postponed_.empty());
    TALLYMESH_CHECK(cleaner_.work(context, may_rewrite));
    if (cleaner_.cleared_through() != cleared_before) rounds_ = 0;
    cleaner_.describe(report);
    registry_.set(std::move(report));
    TALLYMESH_TRY(auto due, confirm(context, limit));

    rest_until_ms_ = 2 * monotonic_ms() - began_ms + 1;
    const auto resume_by = [&](std::int64_t at_ms) {
      resume_at_ms_ = std::max(std::min(resume_at_ms_.value_or(at_ms), at_ms), rest_until_ms_);
    };
    if (limit > 0 && due.empty() && is_searching(context)) resume_by(0);
    if (round_ || rows > 0 || began_ms < next_round_ms_) resume_by(next_round_ms_);
    if (limit > 0 && !postponed_.empty()) resume_by(began_ms + postponed_retry_ms);
    if (const auto at_ms = cleaner_.resume_at_ms();
        at_ms && (may_rewrite || cleaner_.has_begun()))
      resume_by(*at_ms);
    return due;
  }
  std::optional<std::int64_t> resume_at_ms() const { return resume_at_ms_; }

private:
  /// S41.4: only the whole history leads to all that an erasure concerns.
  result<std::vector<owed>> wait_for_history(const node::context& context) {
    TALLYMESH_TRY(const auto rows, context.ledger->rows_to_erase());
    registry_.set({.rows = static_cast<std::int64_t>(rows)});
    resume_at_ms_ = monotonic_ms() + postponed_retry_ms;
    return std::vector<owed>{};
  }

  result<void> repeat_after_fetching(const node::context& context) {
    if (round_ || cleaner_.has_begun() || context.archive.get().damaged > 0) return {};
    TALLYMESH_TRY(const bool repeats, context.ledger->repeat_erasures());
    if (repeats) cleaner_ = {};
    return {};
  }

  result<void> erase_for_a_turn(const node::context& context) {
    const auto end_ms = monotonic_ms() + turn_ms;
    if (!round_) {
      TALLYMESH_TRY(const auto erased_through, context.ledger->erased_through());
      TALLYMESH_TRY(auto head, context.ledger->head());
      TALLYMESH_TRY(const auto usage, context.ledger->usage()); // not older than the head
      round_.emplace(context, syncs_, erased_through, std::move(head), usage);
    }
    do {
      TALLYMESH_CHECK(round_->advance());
    } while (!round_->is_done() && monotonic_ms() < end_ms);
    if (!round_->is_done()) return {};
    if (!round_->is_empty()) {
      ++rounds_;
      next_round_ms_ = monotonic_ms() + round_pause_ms;
    }
    round_.reset();
    return {};
  }

  /// True until all open orders were checked since the last rewrite or change of nodes.
  bool is_searching(const node::context& context) const {
    return searched_through_ != cleaner_.cleared_through()
           || removed_nodes_
                  != removed_nodes(context.in_force.look()->mesh(), context.config.node);
  }

  result<std::vector<owed>> confirm(const node::context& context, std::size_t limit) {
    if (const auto removed =
            removed_nodes(context.in_force.look()->mesh(), context.config.node);
        std::exchange(removed_nodes_, removed) != removed) {
      open_ = {};
      searched_through_.reset();
    }
    if (limit == 0) return std::vector<owed>{};
    confirmer orders(context, cleaner_.cleared_through(), postponed_);
    TALLYMESH_TRY(auto due,
                  orders.unattested(std::vector<bytes>(postponed_.begin(), postponed_.end())));
    if (due.size() > limit / 2) due.erase(std::next(due.begin(), limit / 2), due.end());
    if (!due.empty() || !is_searching(context)) return due;
    TALLYMESH_TRY(due, orders.unattested(page_));
    if (!due.empty()) return due;
    // All duties share the limit of operations that are under way.
    TALLYMESH_TRY(page_, open_.next_page(context, cleaner_.cleared_through(), limit / 2));
    if (page_.empty()) searched_through_ = cleaner_.cleared_through();
    return orders.unattested(page_);
  }

  node::guarded<introspection::erasure_report>& registry_;
  node::sync_registry& syncs_;
  std::optional<erasure_round> round_;
  int rounds_ = 0; ///< since the last rewrite has ended
  file_cleaner cleaner_;
  std::int64_t rest_until_ms_ = 0, next_round_ms_ = 0; ///< monotonic
  std::optional<std::int64_t> resume_at_ms_;
  open_orders open_;
  std::vector<bytes> page_;                      ///< the orders that are being confirmed
  std::set<bytes> postponed_;                    ///< of earlier pages; see confirmer
  std::optional<block_height> searched_through_; ///< `open_` has no more up to this height
  std::ptrdiff_t removed_nodes_ = 0;             ///< when `open_` began
};

} // namespace

duty erasing(node::context& context) {
  const auto state = std::make_shared<eraser>(context.erasures, context.syncs);
  return {.name = "erasing",
          .tables = {std::string(chain::orders_table), std::string(chain::attestations_table),
                     std::string(contracts::members_table)},
          .look = std::bind_front(&eraser::look, state),
          .resume_at_ms = std::bind_front(&eraser::resume_at_ms, state),
          .has_local_work = true,
          .has_work_in = [](const execution& block) {
            return std::ranges::any_of(block.receipts, contract_executor::is_erased_refusal);
          }};
}

} // namespace tallymesh::maintenance
