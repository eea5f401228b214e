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

constexpr std::size_t page_changes = 1000;
constexpr std::size_t orders_at_once = 256; ///< plus the rest of the last block
/// Rewriting a store stops everything else, so larger ones are rewritten only when the node
/// starts. Until then their free pages contain erased data, and the node does not confirm the
/// erasures.
constexpr std::size_t rebuilt_at_once_bytes = std::size_t{512} << 20;

using own_id = std::pair<account_id, operation_id>;

struct order {
  value_map row;
  erasure what;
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

  bool is_before(const erasure& x, const batch& of, const operation& what) const {
    if (of.seq <= seq_of(cut_before, of.lane)) return true;
    const auto at = positions.find({author_of(what, of.lane), what.id});
    return at != positions.end() && at->second <= x.position;
  }
};

/// The operations whose arguments must be erased: those that changed one of the rows, and those
/// that tried to store one of them or to attach values to it.
class operations_to_erase {
public:
  operations_to_erase(const contracts::contract_set& rules, const storage::ledger& from)
      : rules_(rules), ledger_(from) {}

  result<void> add(const erasure& x, const std::vector<storage::erased_origin>& origins) {
    for (const auto& each : origins)
      origins_.emplace(each.author, each.id);
    orders_[{x.table, x.key}].push_back(x);
    if (moments_.contains(x.height)) return {};
    TALLYMESH_TRY(auto made, moment_of(x.height));
    moments_.emplace(x.height, std::move(made));
    return {};
  }

  bool contains(const batch& of, const operation& what) const {
    return origins_.contains({author_of(what, of.lane), what.id}) || names_such_a_row(of, what);
  }

private:
  result<moment> moment_of(block_height height) const {
    moment made;
    if (height > 1) {
      TALLYMESH_TRY(auto before, ledger_.block(height - 1));
      made.cut_before = std::move(before.full_cut);
    }
    TALLYMESH_TRY(const auto done, ledger_.execution_of(height));
    for (const auto& each : done.receipts)
      made.positions.emplace(own_id{each.author, each.id}, each.position);
    return made;
  }

  /// The table and key of the row whose values the operation carries.
  std::optional<std::pair<std::string, bytes>> row_of(const operation& what) const {
    const bool attaches = what.contract == "reconciliation" && what.action == "attach";
    if (!attaches && what.action != "store") return std::nullopt;
    const auto* name = find(what.arguments, attaches ? "subject" : "table");
    const auto* row = find(what.arguments, attaches ? "row_key" : "row");
    if (name == nullptr || row == nullptr || name->as<std::string>() == nullptr)
      return std::nullopt;
    if (attaches && row->as<bytes>() != nullptr)
      return std::pair(*name->as<std::string>(), *row->as<bytes>());
    const auto* table = rules_.find_table(what.contract + "." + *name->as<std::string>());
    if (table == nullptr || row->as<value_map>() == nullptr) return std::nullopt;
    auto key = contracts::key_of(*table, *row->as<value_map>());
    if (!key) return std::nullopt;
    return std::pair(table->full_name, std::move(*key));
  }

  bool names_such_a_row(const batch& of, const operation& what) const {
    const auto row = row_of(what);
    const auto at = row ? orders_.find(*row) : orders_.end();
    return at != orders_.end()
           && std::any_of(at->second.begin(), at->second.end(), [&](const erasure& x) {
                return moments_.at(x.height).is_before(x, of, what);
              });
  }

  const contracts::contract_set& rules_;
  const storage::ledger& ledger_;
  std::set<own_id> origins_;
  std::map<std::pair<std::string, bytes>, std::vector<erasure>> orders_;
  std::map<block_height, moment> moments_;
};

class eraser {
public:
  explicit eraser(const node::context& context)
      : context_(context), ledger_(*context.ledger), rules_(context.in_force.look()),
        self_(context.config.node), orders_(*rules_->find_table(chain::orders_table)),
        attestations_(*rules_->find_table(chain::attestations_table)) {}

  result<std::vector<owed>> run(std::size_t limit) {
    TALLYMESH_CHECK(erase_what_is_ordered());
    TALLYMESH_CHECK(clear_files());
    if (ledger_.holds_erased() || context_.batches->holds_erased()) {
      spdlog::warn(
          "restart this node to complete an erasure: its stores are too large to remove "
          "the erased data from their files while it runs");
      return std::vector<owed>{};
    }
    return unattested(limit);
  }

private:
  // --- erasing

  result<void> erase_what_is_ordered() {
    for (;;) {
      TALLYMESH_TRY(const auto mark, ledger_.erased_through());
      TALLYMESH_TRY(const auto open, ordered_after(mark));
      if (open.empty()) return {};
      if (auto done = erase(open); !done) return done;
      if (auto done = ledger_.set_erased_through(open.back().what.height); !done) return done;
    }
  }

  /// In the order of their heights; never only a part of those with the same height.
  result<std::vector<order>> ordered_after(block_height mark) const {
    const value from(static_cast<std::int64_t>(mark + 1));
    const auto first =
        contracts::encode_key(orders_, orders_.indexes[chain::by_height], std::span(&from, 1));
    std::vector<bytes> keys;
    bytes last;
    auto walked = ledger_.walk_entries(orders_.full_name, chain::by_height, {first, {}, false},
                                       [&](bytes_view height, bytes_view key) {
                                         bytes now(height.begin(), height.end());
                                         if (keys.size() >= orders_at_once && now != last)
                                           return false;
                                         last = std::move(now);
                                         keys.emplace_back(key.begin(), key.end());
                                         return true;
                                       });
    if (!walked) return walked.error();
    std::vector<order> found;
    for (const auto& key : keys) {
      TALLYMESH_TRY(const auto held, ledger_.row(orders_.full_name, key));
      TALLYMESH_INVARIANT(held.row.has_value()); // orders are never taken away
      auto row = contracts::stored_row(*held.row);
      auto what = chain::order_of(row);
      found.push_back({std::move(row), std::move(what)});
    }
    return found;
  }

  result<void> erase(const std::vector<order>& all) {
    operations_to_erase affected(*rules_, ledger_);
    for (const auto& each : all) {
      TALLYMESH_TRY(const auto origins, erase_history(each.what));
      if (auto added = affected.add(each.what, origins); !added) return added;
    }
    // The ledger must be on disk first: after a power loss it would need the arguments again.
    if (auto kept = ledger_.sync(); !kept) return kept;
    const auto head = ledger_.head();
    if (!head) return head.error();
    const auto erased =
        context_.batches->erase(head->full_cut, [&](const batch& of, const operation& what) {
          return affected.contains(of, what);
        });
    if (!erased) return erased.error();
    for (const auto& each : all)
      spdlog::info("erased a row of {} and its history, as ordered by {}@{} at height {}",
                   each.what.table, each.what.author, each.what.node, each.what.height);
    return {};
  }

  result<std::vector<storage::erased_origin>> erase_history(const erasure& x) {
    std::vector<storage::erased_origin> origins;
    change_place from;
    do {
      TALLYMESH_TRY(auto page, ledger_.erase_history(x.table, x.key, {x.height, x.position},
                                                     from, page_changes));
      origins.insert(origins.end(), page.origins.begin(), page.origins.end());
      from = page.next;
    } while (from.height != 0);
    return origins;
  }

  result<void> clear_files() {
    if (auto done = clear_file(ledger_); !done) return done;
    return clear_file(*context_.batches);
  }

  template <class Store>
  static result<void> clear_file(Store& store) {
    if (!store.holds_erased() || store.used_bytes() > rebuilt_at_once_bytes) return {};
    return store.rebuild();
  }

  // --- confirming

  /// Erasures that are done here and that this node has not confirmed yet, and those that wait
  /// only for removed nodes.
  result<std::vector<owed>> unattested(std::size_t limit) {
    const auto& mesh = rules_->mesh();
    const bool may_finish = contracts::is_voter(mesh, self_)
                            && std::ranges::count(mesh.nodes, contracts::node_role::retired,
                                                  &contracts::mesh_facts::node::role)
                                   > 0;
    TALLYMESH_TRY(const auto mark, ledger_.erased_through());
    const value ordered("ordered");
    const auto prefix = contracts::encode_key(orders_, orders_.indexes[chain::by_state],
                                              std::span(&ordered, 1));
    std::vector<owed> found;
    for (bytes after; found.size() < limit;) {
      TALLYMESH_TRY(auto page, ledger_.index_scan(orders_.full_name, chain::by_state, prefix,
                                                  after, page_changes));
      for (const auto& each : page.entries) {
        order x{contracts::stored_row(each.row), {}};
        x.what = chain::order_of(x.row);
        if (x.what.height > mark) continue;
        TALLYMESH_TRY(const auto mine, has_attested(x, self_));
        if (!mine) {
          TALLYMESH_TRY(auto attestation, attestation_of(x));
          found.push_back(std::move(attestation));
        }
        if (mine && may_finish) {
          TALLYMESH_TRY(const auto complete, have_all_attested(x));
          if (complete) found.push_back(operation_on(x, "finish"));
        }
        if (found.size() == limit) break;
      }
      if (page.next.empty()) break;
      after = std::move(page.next);
    }
    return found;
  }

  static value_list identity(const order& x) {
    return {*find(x.row, "id"), *find(x.row, "node"), *find(x.row, "number")};
  }

  static bytes encoded(const contracts::table& of, const value_list& values) {
    auto key = contracts::key_of(of, values);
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
    return other.height == x.what.height && other.position == x.what.position;
  }

  result<owed> attestation_of(const order& x) const {
    const auto number = contracts::number_in(x.row, "number");
    TALLYMESH_TRY(const auto has_previous, has_sibling(x, number - 1));
    TALLYMESH_TRY(const auto has_next, has_sibling(x, number + 1));
    const auto keys =
        erasure_place{number, !has_previous, !has_next}.bind(signer_for(context_, x.row));
    auto out = operation_on(x, "attest");
    put(out.arguments, "signature", contracts::raw_value(attest(keys, x.what).signed_by));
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

} // namespace

duty erasing() {
  return {.name = "erasing",
          .tables = {std::string(chain::orders_table), std::string(contracts::members_table)},
          .look = [](const node::context& context,
                     std::size_t limit) { return eraser(context).run(limit); },
          .has_local_work = true};
}

} // namespace tallymesh::steward
