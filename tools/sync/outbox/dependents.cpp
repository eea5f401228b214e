#include "tools/sync/outbox/dependents.hpp"

#include "tools/sync/outbox/split_transactions.hpp"

namespace tallymesh::tally::sync {

result<entry> entry_decoder::decode(const outbox_row& row) const {
  TALLYMESH_TRY(const auto contract,
                row.local_table.empty() ? chain.contract_of(row.target) : contract_ptr());
  auto change = decode_entry(row, planned.of_local(row.local_table), contract.get());
  const auto* blocked = planned.blocked_table(row.local_table);
  // An entry with an operation may have been sent already, so it does not wait for its table.
  if (blocked == nullptr || !blocked->settings.sends() || !change.operation.empty())
    return change;
  change.problem =
      error{errc::bad_config, row.local_table + " has a problem, which `status` names",
            blocked_table_reason};
  // R7.2: what refers to its row waits too.
  if (!blocked->fields.empty()) change.provides = decode_entry(row, blocked, nullptr).provides;
  return change;
}

/// Builds the graph of the transactions. The keys of a large outbox do not fit into memory, so
/// it gets all entries several times, in ascending order. Each pass looks only at a share of
/// the keys and links, chosen by their hash, and only the edges are kept between passes.
class unfinished_transactions::reader {
public:
  reader(unfinished_transactions& out, const plan& planned, bool knows_transactions,
         std::set<std::string> irreversible, std::size_t passes)
      : out_(out), plan_(planned), knows_transactions_(knows_transactions),
        irreversible_(std::move(irreversible)), passes_(passes) {}

  void begin_pass(std::size_t pass) {
    pass_ = pass;
    namer_.end_group();
  }

  void add(entry change, entry_status status, bool is_selected, bool is_on_chain) {
    namer_.name(change);
    const bool is_in_flight = status == entry_status::pending && !change.operation.empty();
    // An entry that is on its way would not have been sent if it depended on an unfinished
    // transaction, so it needs no place in the graph.
    if (is_in_flight && !change.is_split) return;
    if (status == entry_status::pending && change.is_given_up()) return;
    const bool is_failed = status == entry_status::refused || status == entry_status::conflict;
    // R2.8: such a transaction can only be completed, so only its failed entries can be given
    // up.
    if (is_irreversible(change) && !is_failed) return;
    const auto id = transaction_of(change);
    auto share = footprint_of(change);
    const auto is_of_other_pass = [&](const std::string& text) {
      return std::hash<std::string>()(text) % passes_ != pass_;
    };
    std::erase_if(share.rows, [&](const row_key& key) { return is_of_other_pass(key.hex); });
    std::erase_if(share.needs, is_of_other_pass);
    std::erase_if(share.provides, is_of_other_pass);
    out_.order_.hold(id, share);
    if (is_selected) out_.selected_.insert(id);
    // Callers select only failed and paused entries, so one that is not paused has failed.
    if (is_selected && status != entry_status::paused) out_.failed_[change.number] = id;
    // Each pass sees the entries again, so they are counted only in the first that has their
    // transaction.
    if (auto& whole = out_.all_.at(id); whole.first_pass == pass_)
      count(whole, change, status, is_on_chain);
  }

private:
  bool is_irreversible(const entry& change) const {
    return change.is_split && !change.is_reversal && irreversible_.contains(change.transaction);
  }

  holds::transaction_id transaction_of(const entry& change) {
    // An entry that is alone is not grouped by the name of its transaction. It can still be
    // grouped by its operation below.
    const bool is_alone = change.transaction.empty() || change.is_reversal
                          || (!plan_.is_atomic && !change.is_split) || is_irreversible(change);
    // An entry that was sent belongs to its operation, because an application can use the name
    // of a transaction again. Parts are the exception: they have many operations.
    auto by = grouping::number;
    std::string name;
    if (!change.operation.empty() && (!change.is_split || change.is_reversal)) {
      by = grouping::operation;
      name = change.operation;
    } else if (!is_alone) {
      by = change.is_captured ? grouping::captured : grouping::written;
      name = change.transaction;
    }
    const auto id = name.empty() ? change.number
                                 : ids_.try_emplace({by, name}, change.number).first->second;
    out_.all_.try_emplace(id, transaction{.by = by,
                                          .name = name,
                                          .is_counted = change.change_counter.has_value(),
                                          .first_pass = pass_});
    return id;
  }

  void count(transaction& whole, const entry& change, entry_status status, bool is_on_chain) {
    const auto* table = change.table;
    // Whether a discard would remove a local row. It does not if a conflict has shown that the
    // chain has a row with the inserted key, because the local one then gets those values.
    const bool adds_row = table != nullptr && table->receives && !table->is_keyless
                          && change.adds_row() && !(is_on_chain && change.old_key.empty());
    whole.last = change.number;
    if (status == entry_status::done)
      ++whole.sum.sent_parts;
    else
      ++whole.sum.entries;
    if (adds_row) ++whole.sum.added_rows;
    if (is_irreversible(change)) ++whole.sum.omitted;
    if (status == entry_status::paused)
      whole.why_not_joinable = "has paused deletes; decide on these first";
    else if (change.action == entry_action::load || change.action == entry_action::backfill)
      whole.why_not_joinable = "belongs to an initial load";
    else if (!change.is_captured)
      whole.why_not_joinable = "was written into the outbox by an application or a repair";
    else if (change.is_split && (status == entry_status::done || !change.operation.empty()))
      whole.why_not_joinable = "has begun to go in parts";
    // In SQLite, a group of several entries may have unrelated transactions, which nobody has
    // agreed to lose. So there only a single entry is given up without a person.
    whole.yields = whole.yields && table != nullptr
                   && table->on_conflict == conflict_rule::chain && !adds_row
                   && !change.is_reversal && whole.sum.omitted == 0
                   && (knows_transactions_ || whole.sum.entries == 1);
  }

  unfinished_transactions& out_;
  const plan& plan_;
  const bool knows_transactions_;
  const std::set<std::string> irreversible_;
  const std::size_t passes_;
  std::size_t pass_ = 0;
  transaction_namer namer_;
  std::map<std::pair<grouping, std::string>, holds::transaction_id> ids_;
};

result<unfinished_transactions> unfinished_transactions::read(local_database& local,
                                                              const entry_decoder& decoder,
                                                              const sql_fragment& selection) {
  constexpr std::size_t entries_per_pass = 100'000;
  const auto& sql = local.sql();
  TALLYMESH_TRY(const bool has_parts, local.exists("has_split_transactions"));
  const sql_arguments arguments{{"selection", selection},
                                {"sent_parts", has_parts ? sql.fill("is_sent_part") : "false"}};
  TALLYMESH_TRY(const auto count, local.number("count_open_entries", arguments));
  const auto passes = 1 + count / entries_per_pass;
  TALLYMESH_TRY(auto irreversible,
                has_parts ? split_transactions(local, decoder.planned, {}).irreversible()
                          : std::set<std::string>());
  unfinished_transactions graph;
  reader entries(graph, decoder.planned, sql.traits.knows_transactions, std::move(irreversible),
                 passes);
  for (std::size_t pass = 0; pass < passes; ++pass) {
    entries.begin_pass(pass);
    result<void> decoded;
    TALLYMESH_CHECK(
        local.each_row("open_entries", arguments, [&](database::session::row values) {
          if (!decoded) return;
          const auto row = outbox_row::from(sql, values);
          auto change = decoder.decode(row);
          if (!change) {
            decoded = change.error();
            return;
          }
          if (!row.key.empty()) { // also of an entry that cannot be decoded any more
            change->key = row_key::from_text(row.key);
            change->old_key = row_key::from_text(row.old_key);
          }
          entries.add(std::move(*change), *enum_named<entry_status>(*values["status"]),
                      values["is_selected"] == "1", !row.chain_row.empty());
        }));
    TALLYMESH_CHECK(decoded);
    graph.order_.forget_rows();
  }
  return graph;
}

unfinished_transactions::ids unfinished_transactions::with_dependents(const ids& first) const {
  ids found;
  for (const auto id : first)
    if (!found.contains(id)) found.merge(order_.with_dependents(id));
  return found;
}

unfinished_transactions::totals
unfinished_transactions::totals_of(const ids& transactions) const {
  totals all;
  for (const auto id : transactions) {
    const auto& sum = all_.at(id).sum;
    all = {all.entries + sum.entries, all.added_rows + sum.added_rows,
           all.sent_parts + sum.sent_parts, all.omitted + sum.omitted};
  }
  return all;
}

unfinished_transactions::ids unfinished_transactions::yielding() const {
  ids found;
  for (const auto first : selected_)
    if (auto taken = order_.with_dependents(first);
        std::ranges::all_of(taken, [&](auto id) { return all_.at(id).yields; }))
      found.merge(taken);
  return found;
}

result<void> unfinished_transactions::discard(local_database& local, const ids& transactions,
                                              decision choice) const {
  // R2.8: an entry that is given up by itself first leaves its transaction. Otherwise its
  // discard would take the sent parts back.
  std::vector<std::uint64_t> omitted;
  std::ranges::copy_if(transactions, std::back_inserter(omitted),
                       [&](auto id) { return all_.at(id).sum.omitted > 0; });
  TALLYMESH_CHECK(in_parts(omitted, [&](const auto& part) {
    return local.execute("leave_transaction", {{"numbers", number_list(part)}});
  }));
  return update(local, transactions, "discard_entries", {{"decision", constant(choice)}});
}

result<void> unfinished_transactions::join(local_database& local,
                                           const ids& transactions) const {
  for (const auto id : transactions)
    if (const auto* why = all_.at(id).why_not_joinable)
      return make_error(errc::refused,
                        "they cannot be sent together, because the transaction of entry "
                            + std::to_string(id) + " " + why);
  return update(local, transactions, "join_entries",
                {{"transaction", local.sql().text("joined " + client::new_operation_id())}});
}

result<void> unfinished_transactions::update(local_database& local, const ids& transactions,
                                             std::string_view section,
                                             const sql_arguments& arguments) const {
  const auto& sql = local.sql();
  std::vector<std::uint64_t> numbers;
  std::map<grouping, std::vector<std::string>> names;
  for (const auto id : transactions) {
    const auto& whole = all_.at(id);
    if (whole.by == grouping::number)
      numbers.push_back(id);
    else
      names[whole.by].push_back(whole.name);
    // In SQLite the entries have only counters, so they first get the name by which we select
    // them.
    if (whole.by == grouping::captured && whole.is_counted)
      TALLYMESH_CHECK(local.execute(
          "name_counted_entries",
          {{"transaction", sql.text(whole.name)}, {"first", id}, {"last", whole.last}}));
  }
  const auto mark = [&](std::string_view condition, const sql_arguments& members) {
    auto all = arguments;
    all.emplace_back("members", sql.fill(condition, members));
    return local.execute(section, all);
  };
  TALLYMESH_CHECK(in_parts(numbers, [&](const auto& part) {
    return mark("has_numbers", {{"numbers", number_list(part)}});
  }));
  for (const auto& group : names) {
    TALLYMESH_CHECK(in_parts(group.second, [&](const auto& part) {
      return group.first == grouping::operation
                 ? mark("is_in_operations", {{"operations", sql.text_list(part)}})
                 : mark("is_in_transactions",
                        {{"transactions", sql.text_list(part)},
                         {"is_captured", sql_boolean(group.first == grouping::captured)}});
    }));
  }
  return {};
}

} // namespace tallymesh::tally::sync
