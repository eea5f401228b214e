#include "actors/maintenance/attestations/certifying.hpp"

#include "actors/maintenance/turns.hpp"
#include "actors/runtime/log.hpp"
#include "contracts/builtin/reconciliation.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "messages/results/consistency.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::maintenance {

namespace {

namespace reconciliation = contracts::reconciliation;

/// How much is hashed in one read transaction, and how many of these run between two rests.
constexpr std::size_t part_bytes = 128 * 1024, parts_per_turn = 32;
constexpr std::size_t max_unsigned_orders = 4; ///< of one quota, in one search

constexpr std::int64_t max_hashing_ms = 250; ///< of a turn, which can wait for the archive
constexpr std::int64_t postponed_order_ms = 10'000;

bytes raw(bytes_view view) { return {view.begin(), view.end()}; }

/// Computes the digests of all tables as they were after one block, a part at a time.
class all_table_sums {
public:
  /// True when all tables are done.
  result<bool> advance(const storage::ledger& ledger, block_height height) {
    if (!tables_) {
      TALLYMESH_TRY(const auto stored, ledger.tables.counts());
      tables_.emplace();
      for (const auto& each : stored)
        tables_->push_back({each.table, {}});
    }
    if (next_ < tables_->size()) {
      auto& certified = (*tables_)[next_];
      const auto added =
          ledger.tables.add_rows_at(certified.name, height, certified.sum, part_bytes);
      if (!added && added.error().code != errc::damaged) return added.error();
      certified.is_damaged = !added;
      if (certified.is_damaged)
        spdlog::error("cannot compare {}: {}", certified.name, added.error().context);
      if (certified.is_damaged || certified.sum.done) ++next_;
    }
    return next_ == tables_->size();
  }

  std::uint64_t records() const {
    std::uint64_t all = 0;
    for (const auto& each : *tables_)
      all += each.sum.records;
    return all;
  }

  /// In the form of GET /v1/digest, and salted like it with a signature that only nodes know.
  std::string to_json(const storage::stored_block& block) const {
    constexpr std::size_t max_listed_bytes = 60'000; // reconciliation.lua limits the text
    const auto& salt = block.block->signed_by.raw;
    const auto entry = [&](std::string_view name, std::uint64_t records, const digest& content,
                           bool is_damaged) {
      return fmt::format(R"({{"table":"{}","records":{},"digest":"{}"}},)", name, records,
                         is_damaged ? "damaged"
                                    : hash(digest_kind::table, {salt, content.raw}).hex());
    };
    std::string list;
    storage::table_sum_at rest;
    for (const auto& [name, sum, is_damaged] : *tables_) {
      // `tables_` has the tables of this node's present height, which differs between nodes.
      // Leaving out all that were empty after the block gives each node the same list.
      if (sum.records == 0 && !is_damaged) continue; // it may be newer than the block
      if (list.size() < max_listed_bytes) {
        list += entry(name, sum.records, sum.content, is_damaged);
        continue;
      }
      // The text is full, so the remaining tables share one entry.
      rest.records += sum.records;
      rest.content = hash(digest_kind::table, {rest.content.raw, sum.content.raw});
    }
    if (!rest.content.is_zero())
      list += entry("other tables", rest.records, rest.content, /*is_damaged=*/false);
    if (!list.empty()) list.pop_back();
    return fmt::format(R"({{"height":{},"salt_digest":"{}","execution":"{}","tables":[{}]}})",
                       block.block->content.height, hash(digest_kind::record, salt).hex(),
                       block.execution.hex(), list);
  }

private:
  struct table {
    std::string name;
    storage::table_sum_at sum;
    bool is_damaged = false;
  };
  std::optional<std::vector<table>> tables_;
  std::size_t next_ = 0;
};

class certifier {
public:
  result<std::vector<pending_operation>> run(const node::context& context, std::size_t limit) {
    if (retry_at_ms_ <= node::now().monotonic_ms) {
      retry_at_ms_.reset();
      postponed_.clear();
    }
    // A digest that was begun is finished, even if its order has expired meanwhile. The
    // exception is a height in the archive, where each row can take a request to read.
    TALLYMESH_TRY(const auto archived, context.ledger->catalogue.archived_through());
    std::erase_if(begun_, [&](const auto& each) {
      const auto ordered_ms = context.ledger->blocks.time_of(each.second.order_height);
      const auto head = context.ledger->head();
      return each.second.height < archived && ordered_ms && head
             && *ordered_ms + reconciliation::max_order_ms < head->time_ms;
    });
    std::vector<order> open;
    for (const auto& [id, begun] : begun_)
      open.push_back({.id = id, .quota = begun.quota});
    const auto rules = context.in_force.current();
    for (const auto& node : rules->mesh().parties) {
      if (!node.has_node()) continue;
      // Each node has two quotas: one for its own accounts, and "@NODE" for the parties that it
      // hosts (contracts::row_quota).
      for (const auto& quota : {node.name, '@' + node.name})
        TALLYMESH_CHECK(add_unsigned_orders(context, *rules, quota, open));
    }
    TALLYMESH_CHECK(forget_statements(context, *rules));
    std::erase_if(open, [&](const order& each) {
      return statements_.contains(each.id) || postponed_.contains(each.id);
    });
    if (!open.empty()) {
      const auto& next = turns_.next(open, [](const order& each) { return each.quota; });
      // If the order was begun before, `try_emplace` keeps that entry, which has its progress.
      const auto done = continue_with(context, begun_.try_emplace(next.id, next).first->second);
      if (!done && !storage::is_archived(done.error())) return done.error();
      // The archive has failed. This order waits, so that it does not hold up the others.
      if (!done) {
        begun_.erase(next.id);
        postponed_.insert(next.id);
        if (!retry_at_ms_) retry_at_ms_ = node::now().monotonic_ms + postponed_order_ms;
      }
    }
    is_unfinished_ = open.size() > 1 || !begun_.empty();
    std::vector<pending_operation> all;
    for (const auto& [id, statement] : statements_)
      if (all.size() < limit) all.push_back(statement.operation);
    return all;
  }
  bool is_unfinished() const { return is_unfinished_; }
  /// Never returns a time that has passed. The task does not run while the node catches up, so
  /// such a time would stay, and wake the actor again and again.
  std::optional<std::int64_t> resume_at_ms() const {
    return retry_at_ms_ > node::now().monotonic_ms ? retry_at_ms_ : std::nullopt;
  }

private:
  struct order {
    std::string id, quota, table;
    block_height height = 0, order_height = 0;
    bytes salt;
    credentials signer;
    storage::table_sum_at sum;
    std::string prefix;
    contracts::key_range keys; ///< that begin with `prefix`
    all_table_sums all = {};   ///< if all tables are ordered
  };

  struct signed_statement {
    pending_operation operation;
    std::int64_t signed_ms = 0; ///< by the time of the chain
  };

  static result<bool> has_signed(const node::context& context,
                                 const contracts::contract_set& rules, const std::string& id) {
    const auto* signatures = rules.find_table(reconciliation::signatures_table);
    TALLYMESH_INVARIANT(signatures != nullptr);
    const auto signature_key =
        contracts::key_of(*signatures, value_list{id, context.config.node});
    TALLYMESH_INVARIANT(signature_key.has_value());
    TALLYMESH_TRY(const auto signature,
                  context.ledger->tables.row(signatures->full_name, *signature_key));
    return signature.row.has_value();
  }

  /// Forgets signed statements that are on the chain, or did not get there in the time that an
  /// order has.
  result<void> forget_statements(const node::context& context,
                                 const contracts::contract_set& rules) {
    TALLYMESH_TRY(const auto head, context.ledger->head());
    for (auto at = statements_.begin(); at != statements_.end();) {
      TALLYMESH_TRY(const bool is_stored, has_signed(context, rules, at->first));
      const bool has_expired =
          at->second.signed_ms + reconciliation::max_order_ms < head.time_ms;
      if (is_stored || has_expired)
        at = statements_.erase(at);
      else
        ++at;
    }
    return {};
  }

  /// Adds the orders of this quota (contracts::row_quota), the oldest first.
  result<void> add_unsigned_orders(const node::context& context,
                                   const contracts::contract_set& rules,
                                   const std::string& quota, std::vector<order>& into) {
    const auto* orders = rules.find_table(reconciliation::certificates_table);
    TALLYMESH_INVARIANT(orders != nullptr);
    const auto& ledger = *context.ledger;
    TALLYMESH_TRY(const auto head, ledger.head());
    auto& from_ms = from_ms_[quota];
    from_ms = std::max(from_ms, head.time_ms - reconciliation::max_order_ms);
    const auto index_key = [&](std::int64_t ordered_ms) {
      return contracts::encode_key(*orders, orders->indexes[reconciliation::by_quota],
                                   value_list{quota, ordered_ms});
    };
    std::vector<bytes> keys; // the contract limits the orders of an hour
    TALLYMESH_CHECK(ledger.tables.walk_entries(
        orders->full_name, reconciliation::by_quota,
        {index_key(from_ms), index_key(INT64_MAX), /*descending=*/false},
        [&](bytes_view, bytes_view key) {
          keys.push_back(raw(key));
          return true;
        }));
    std::size_t unsigned_orders = 0;
    for (const auto& key : keys) {
      TALLYMESH_TRY(const auto stored_order, ledger.tables.row(orders->full_name, key));
      TALLYMESH_INVARIANT(stored_order.row.has_value()); // orders are never deleted
      const auto row = contracts::stored_row(*stored_order.row);
      const auto& id = contracts::text_in(row, "id");
      // All older ones are signed, so the next search starts here.
      if (unsigned_orders == 0) from_ms = contracts::number_in(row, "ordered_ms");
      TALLYMESH_TRY(const bool is_signed, has_signed(context, rules, id));
      if (is_signed) continue;
      const auto* key_prefix = find(row, "key_prefix");
      into.push_back({id,
                      quota,
                      contracts::text_in(row, "subject"),
                      static_cast<block_height>(contracts::number_in(row, "height")),
                      stored_order.created.height,
                      *find(row, "salt")->as<bytes>(),
                      signer_for(context, row),
                      {},
                      contracts::text_in(row, "prefix"),
                      contracts::keys_with(key_prefix ? *key_prefix->as<bytes>() : bytes())});
      ++unsigned_orders;
      // The caller skips postponed orders, so these must not use up the limit.
      if (unsigned_orders == max_unsigned_orders + postponed_.size()) break;
    }
    return {};
  }

  /// Hashes for one turn. When the digest is complete, signs it and moves the order from
  /// `begun_` to `statements_`.
  result<void> continue_with(const node::context& context, order& next_order) {
    const bool covers_all = next_order.table == reconciliation::all_tables;
    const auto end_ms = node::now().monotonic_ms + max_hashing_ms;
    for (std::size_t i = 0;
         i < parts_per_turn && !next_order.sum.done && node::now().monotonic_ms < end_ms; ++i) {
      context.reports.certified_bytes += part_bytes;
      if (covers_all) {
        TALLYMESH_TRY(next_order.sum.done,
                      next_order.all.advance(*context.ledger, next_order.height));
      } else {
        TALLYMESH_CHECK(context.ledger->tables.add_rows_at(
            next_order.table, next_order.height, next_order.sum, part_bytes,
            {next_order.keys.from, next_order.keys.to}));
      }
    }
    if (!next_order.sum.done) return {};
    TALLYMESH_TRY(const auto block, context.ledger->blocks.at(next_order.height));
    // The salt is the signature of a block, which only nodes know. But a handover publishes
    // that of a block that closes an epoch, and the account could choose such a one as `block`.
    // So we take the block with the order, since a closing block executes no operations. For
    // all tables, the contract allows no other height, so `to_json` uses the same block.
    TALLYMESH_TRY(const auto ordered_in, context.ledger->blocks.at(next_order.order_height));
    const auto& secret = ordered_in.block->signed_by;
    const auto salt_digest = hash(digest_kind::record, secret.raw);
    const auto digests = covers_all
                             ? next_order.all.to_json(block)
                             : fmt::format(R"({{"salt_digest":"{}"}})", salt_digest.hex());
    if (covers_all) {
      next_order.sum.records = next_order.all.records();
      next_order.sum.content = hash(digest_kind::table, as_bytes(digests));
    }
    const certified_table certified{
        next_order.table,
        next_order.height,
        block.block->id,
        block.block->content.time_ms,
        next_order.sum.records,
        salted_content(secret, next_order.id, next_order.salt, next_order.sum.content),
        next_order.id,
        next_order.order_height,
        salt_digest,
        next_order.prefix};
    pending_operation statement{
        .contract = "reconciliation",
        .action = "attest",
        .arguments = contracts::make_row(
            {{"id", next_order.id},
             {"digests", digests},
             {"records", static_cast<std::int64_t>(certified.records)},
             {"content", raw(certified.content.raw)},
             {"signature", raw(attest(next_order.signer, certified).signed_by.raw)}}),
        .purpose = "certificate " + next_order.id};
    TALLYMESH_TRY(const auto head, context.ledger->head());
    statements_.emplace(next_order.id, signed_statement{std::move(statement), head.time_ms});
    // The id is copied, because `next_order` is the entry that this erases.
    begun_.erase(std::string(next_order.id));
    return {};
  }

  /// By quota, the time from which to search for orders. All older ones are signed or too old.
  std::map<std::string, std::int64_t> from_ms_;
  turns turns_;
  std::set<std::string> postponed_;         ///< orders that the archive has failed
  std::optional<std::int64_t> retry_at_ms_; ///< of these; monotonic
  bool is_unfinished_ = false;
  std::map<std::string, order> begun_;                 ///< their digests are being computed
  std::map<std::string, signed_statement> statements_; ///< signed, and not on the chain yet
};

} // namespace

task certifying() {
  const auto state = std::make_shared<certifier>();
  return {.name = "certificates of consistency",
          // A search finds only the oldest unsigned orders, so a signature makes room for more.
          .tables = {std::string(reconciliation::certificates_table),
                     std::string(reconciliation::signatures_table)},
          .run = [state](const node::context& context,
                         std::size_t limit) { return state->run(context, limit); },
          .is_unfinished = [state] { return state->is_unfinished(); },
          .resume_at_ms = [state] { return state->resume_at_ms(); },
          .rests = true};
}

} // namespace tallymesh::maintenance
