// The changes of a row, of a table and of an operation.
#include "actors/gateway/backend/executed_operations.hpp"
#include "actors/gateway/queries/queries.hpp"
#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

/// Changes to other authors' rows that a query for a row's history may skip.
constexpr std::size_t max_skipped_changes = 1000;

/// Changes that readers never get: the first half of an anonymising, and the retirement of a
/// key whose row was already deleted.
bool is_internal(const change& changed) {
  return begins_anonymising(changed)
         || (changed.is_retirement() && !changed.before && !changed.before_erased);
}

/// Finds which action an operation called.
class call_finder {
public:
  call_finder(const query_context& context, bool is_wanted)
      : context_(context), is_wanted_(is_wanted),
        operations_(context.node, std::size_t{8} << 20) {}

  /// Empty if the reader may not know it, or after this object has read 8 MiB of batches.
  std::string call_of(const receipt& executed) {
    const auto* found = is_wanted_ ? operations_.find(executed) : nullptr;
    if (found == nullptr || !context_.rights.may_know_action(*found, executed)) return {};
    return is_transaction(*found) ? found->action
                                  : valid_utf8(found->contract + "." + found->action);
  }

private:
  const query_context& context_;
  const bool is_wanted_;
  executed_operations operations_;
};

std::size_t json_size(const row_form& form) {
  constexpr std::size_t other_members_bytes = 150, name_bytes = 24;
  return form
             ? other_members_bytes + name_bytes * (form->changed.size() + form->withheld.size())
             : 0;
}

std::size_t json_size(const visible_change& changed) {
  constexpr std::size_t other_members_bytes = 150;
  return other_members_bytes + json_size(changed.before_form) + json_size(changed.after_form)
         + (changed.before ? text::json_size(*changed.before) : 0)
         + (changed.after ? text::json_size(*changed.after) : 0);
}

struct history_position {
  change_place next; ///< height 0 stands for the newest change
  /// Where a row's history has followed it to. Empty as long as it has met no rekey.
  bytes earlier_key{};
};

class change_collector {
public:
  change_collector(const query_context& context, const contracts::table& table,
                   const page_request& request, bool with_calls, bytes binding)
      : context_(context), request_(request), calls_(context, with_calls),
        versions_(context, table), binding_(std::move(binding)) {}

  result<history_position> start() const {
    if (!request_.cursor) return history_position();
    TALLYMESH_TRY(const auto raw,
                  read_cursor(context_.node.cursors, *request_.cursor, binding_));
    const auto place_bytes = encode(change_place()).size();
    TALLYMESH_TRY(const auto place, decode<change_place>(bytes_view(raw).first(place_bytes)));
    return history_position{place, to_bytes(bytes_view(raw).subspan(place_bytes))};
  }
  bool is_empty() const { return page_.changes.empty(); }
  bool is_full() const {
    return page_.changes.size() == request_.limit || bytes_ > context_.page_bytes;
  }
  /// The change counts as at least `min_bytes` towards the size of the page.
  result<void> add(contracts::visible_rows& visible, const storage::history_entry& entry,
                   std::size_t min_bytes = 0) {
    TALLYMESH_TRY(auto part,
                  visible_part(context_, visible, versions_, entry.change, entry.place.height));
    page_.changes.push_back(
        {std::move(part), entry.place.height, entry.time_ms, entry.receipt.id,
         account_name(context_.mesh(), author_of_values(entry.change, entry.receipt)),
         calls_.call_of(entry.receipt)});
    bytes_ += std::max(json_size(page_.changes.back()), min_bytes);
    return {};
  }
  attributed_change& last() { return page_.changes.back(); }
  change_page finish(change_place next, bytes_view earlier_key = {}) {
    auto position = encode(next);
    position.insert(position.end(), earlier_key.begin(), earlier_key.end());
    if (next.height != 0) page_.next = make_cursor(context_.node.cursors, position, binding_);
    return std::move(page_);
  }

private:
  const query_context& context_;
  const page_request& request_;
  call_finder calls_;
  table_versions versions_;
  const bytes binding_;
  change_page page_;
  std::size_t bytes_ = 0;
};

result<void> check_followed_field(const query_context& context, const contracts::table& table,
                                  const std::string& name) {
  const auto* field = table.find_field(name);
  if (field == nullptr)
    return make_error(errc::malformed,
                      table.full_name + " has no field '" + name.substr(0, 64) + "'");
  if (table.find_encrypted(name))
    TALLYMESH_CHECK(
        context.reader.require(contracts::permission::decrypt, table.contract_name()));
  if (context.reader.gets_masked_values && table.find_encrypted(name))
    return make_error(errc::forbidden, name + " is masked; send the header Tallymesh-Reveal");
  const auto number = static_cast<contracts::field_number>(field - table.fields.data());
  if (context.rights.may_follow(table, number)) return {};
  return make_error(errc::forbidden, context.reader.full_name() + " may not see " + name
                                         + " of " + table.full_name);
}

/// Compares what the reader sees, so that the answer reveals no hidden value.
bool matches(const change_query& query, contracts::visible_rows& visible,
             const storage::history_entry& entry) {
  if (is_internal(entry.change) || !visible.has(entry.change)) return false;
  if (query.author && (entry.change.migration || entry.receipt.author != *query.author))
    return false;
  if (!query.field) return true;
  if (entry.change.is_retirement()) return false; // it changes no value
  const auto value_in = [&](const std::optional<shared_bytes>& row) {
    const auto fields = visible.fields_if_any({entry.change.key, entry.change.created}, row);
    const auto* found = fields ? find(*fields, *query.field) : nullptr;
    return found == nullptr ? value() : *found;
  };
  // An anonymising has no `before` to compare with. So we count each personal field that has no
  // value afterwards as changed.
  if (entry.change.anonymises())
    return visible.table().find_field(*query.field)->is_personal
           && value_in(entry.change.after).is_null();
  return value_in(entry.change.before) != value_in(entry.change.after);
}

/// All receipts with this id in the block at its height.
result<std::vector<receipt>> receipts_in_block(const query_context& context,
                                               const operation_name& name) {
  TALLYMESH_TRY(auto executed, context.node.ledger.blocks.execution_of(*name.height));
  std::erase_if(executed.receipts, [&](const receipt& each) { return each.id != name.id; });
  return std::move(executed.receipts);
}

/// The receipt of `author` if there is one, or else those of other accounts.
result<std::vector<receipt>> indexed_receipts(const storage::ledger& ledger,
                                              const operation_name& name,
                                              const account_id& author) {
  constexpr std::size_t max_named = 8;
  auto own = ledger.receipts.find(name.id, author);
  if (own) return std::vector{std::move(*own)};
  if (own.error().code != errc::not_found) return own.error();
  if (name.author) return std::vector<receipt>();
  return ledger.receipts.with_id(name.id, max_named);
}

/// By table, how many of these changes the reader may see.
api::named<std::uint64_t> count_visible(const query_context& context,
                                        const std::vector<const change*>& changes) {
  std::map<std::string, std::uint64_t> counts;
  for (const auto* changed : changes) {
    const auto* table = context.rules->find_table(changed->table);
    if (table != nullptr && !is_internal(*changed)
        && contracts::visible_rows(context.rights, *table).has(*changed))
      ++counts[changed->table];
  }
  return {counts.begin(), counts.end()};
}

} // namespace

error no_such_operation(const std::string& account, const operation_id& id) {
  return make_error(errc::not_found, account + " has no operation " + id.hex()
                                         + "; if it is older than 35 days, give the `height` "
                                           "of its block");
}

/// If no author is named, we take the reader's own operation, or else that of the only other
/// account that has used the id. Histories show the ids of other accounts, and the id alone
/// should be enough to trace them.
result<receipt> receipt_named(const query_context& context, const operation_name& name) {
  const auto author = name.author.value_or(context.reader.id());
  TALLYMESH_TRY(auto receipts, name.height
                                   ? receipts_in_block(context, name)
                                   : indexed_receipts(context.node.ledger, name, author));
  if (name.author || std::ranges::count(receipts, author, &receipt::author) > 0)
    std::erase_if(receipts, [&](const receipt& each) { return each.author != author; });
  if (receipts.empty() && name.height)
    return make_error(errc::not_found, "the block at height " + std::to_string(*name.height)
                                           + " has no such operation");
  if (receipts.empty()) return no_such_operation(account_name(context.mesh(), author), name.id);
  contracts::withhold_from(context.reader, receipts.front());
  if (receipts.size() == 1) return std::move(receipts.front());
  std::string names;
  for (const auto& each : receipts)
    (names += names.empty() ? "" : ", ") += account_name(context.mesh(), each.author);
  return make_error(errc::conflict, "several accounts have used this id: " + names
                                        + "; choose one with `author`");
}

result<visible_change> visible_part(const query_context& context,
                                    contracts::visible_rows& visible, table_versions& versions,
                                    const change& changed, block_height height) {
  auto key = decoded_key(visible.table(), changed.key);
  TALLYMESH_TRY(auto forms, versions.forms_of(changed, height));
  std::optional<api::migration> migration;
  if (const auto& facts = changed.migration)
    migration = api::migration{facts->contract, facts->version, facts->proposal};
  std::optional<value_list> other_key;
  // An anonymising is stored like a rekey to the same key, but readers must not see it as one.
  if (changed.rekey && !changed.anonymises()
      && visible.has({changed.rekey->key, changed.created}))
    if (auto values = decoded_key(visible.table(), changed.rekey->key))
      other_key = std::move(*values);
  std::vector<std::string> anonymised;
  if (changed.after) {
    TALLYMESH_TRY(anonymised,
                  context.anonymised_in(visible.table(), changed.created, *changed.after));
  }
  return visible_change{visible.table().full_name,
                        key ? value(std::move(*key)) : value(),
                        changed.has_row_after(),
                        changed.before_erased || changed.after_erased,
                        visible.fields_if_any({changed.key, changed.created}, changed.before),
                        visible.fields_if_any({changed.key, changed.created}, changed.after),
                        std::move(migration),
                        std::move(forms.first),
                        std::move(forms.second),
                        changed.is_retirement(),
                        std::move(other_key),
                        changed.created,
                        std::move(anonymised),
                        changed.anonymises()};
}

/// Follows the chain of changes backwards, one at a time. A key can have belonged to several
/// rows, of which the reader may see only some; the others are skipped. If the row got its key
/// by a rekey and `follows_row` is set, we continue under its earlier key, which the cursor
/// then carries. There the history ends with the creation of the row, because older changes of
/// that key belong to other rows.
result<change_page> row_history(const query_context& context, const row_name& name,
                                const page_request& page, history_options options) {
  TALLYMESH_TRY(const auto* table, context.readable_table(name.table));
  TALLYMESH_TRY(const auto key, encoded_key(*table, name.key));
  change_collector collector(context, *table, page, options.with_calls,
                             context.cursor_binding(*table, "history", key));
  TALLYMESH_TRY(auto position, collector.start());
  auto& next = position.next;
  auto& earlier_key = position.earlier_key;
  contracts::visible_rows visible(context.rights, *table);
  if (!visible.may_have(key)) return no_such_row(*table);
  // Each change can take a request to the archive.
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(5);
  std::size_t skipped = 0;
  do {
    const auto read = context.node.ledger.tables.history(
        name.table, earlier_key.empty() ? key : earlier_key, next, 1);
    if (!read && read.error().code != errc::not_found) return read.error();
    if (!read || read->entries.empty()) return no_such_row(*table);
    const auto& entry = read->entries.front();
    if (is_internal(entry.change)) {
      next = read->next;
      continue;
    }
    if (!visible.has(entry.change)) {
      TALLYMESH_TRY(next,
                    earlier_key.empty() ? context.place_before_row(entry) : change_place());
      ++skipped;
      continue;
    }
    // Checked only here, so that `next` does not reveal earlier rows of other authors.
    if (collector.is_full()
        || (!collector.is_empty() && std::chrono::steady_clock::now() > deadline))
      break;
    const auto &before = entry.change.before, &after = entry.change.after;
    TALLYMESH_CHECK(collector.add(visible, entry,
                                  (before ? before->size() : 0) + (after ? after->size() : 0)));
    collector.last().has_earlier_key = entry.change.key != key;
    const bool is_creation_under_earlier_key =
        !earlier_key.empty() && entry.place == entry.change.created;
    next = is_creation_under_earlier_key ? change_place() : read->next;
    // The row has arrived here by a rekey, so we go on where it left its earlier key.
    // `other_key` is missing if the reader may not see it there, and then the history ends.
    if (const auto& departure = entry.change.rekey; departure && entry.change.has_row_after()
                                                    && !entry.change.anonymises()
                                                    && options.follows_row) {
      earlier_key = departure->key;
      next = collector.last().other_key ? change_place{entry.place.height, departure->index}
                                        : change_place();
    }
  } while (next.height != 0 && skipped < max_skipped_changes);
  if (collector.is_empty() && !page.cursor && next.height == 0) return no_such_row(*table);
  return collector.finish(next, earlier_key);
}

/// If some changes are hidden or filtered out, we read on until the page is full and another
/// match follows, or until `max_page_reads`. A page that ended at a hidden change would reveal
/// that there is one.
result<change_page> list_changes(const query_context& context, const change_query& query) {
  TALLYMESH_TRY(const auto* table, context.readable_table(query.table));
  if (query.field) {
    TALLYMESH_CHECK(check_followed_field(context, *table, *query.field));
  }
  change_collector collector(context, *table, query.page, query.with_calls,
                             context.cursor_binding(*table, "changes", {}));
  TALLYMESH_TRY(const auto first, collector.start());
  auto next = first.next;
  contracts::visible_rows visible(context.rights, *table);
  // The filter reveals nothing of the changes that it drops, unless it has to decrypt them.
  const auto filtering = query.field && table->find_encrypted(*query.field)
                             ? context.for_fields({*query.field})
                             : context.for_checks();
  contracts::visible_rows candidates(filtering.rights, *table);
  const bool shows_all = visible.has_all() && !query.author && !query.field;
  for (std::size_t reads = 0; reads < max_page_reads; ++reads) {
    TALLYMESH_TRY(const auto read,
                  context.node.ledger.tables.table_history(
                      query.table, next, query.since_ms,
                      shows_all ? query.page.limit : max_page_rows, context.page_bytes));
    for (const auto& entry : read.entries) {
      if (!matches(query, candidates, entry)) continue;
      // A page begins before its cursor, so `index + 1` makes this change the first of the
      // next.
      if (collector.is_full())
        return collector.finish({entry.place.height, entry.place.index + 1});
      TALLYMESH_CHECK(collector.add(visible, entry));
    }
    next = read.next;
    if (next.height == 0 || shows_all) break;
  }
  return collector.finish(next);
}

result<operation_trace> trace_operation(const query_context& context,
                                        const operation_name& name, bool with_call) {
  const auto& ledger = context.node.ledger;
  TALLYMESH_TRY(const auto executed, receipt_named(context, name));
  TALLYMESH_TRY(const auto stored, ledger.blocks.at(executed.height));
  operation_trace trace{executed, stored.block,
                        call_finder(context, with_call).call_of(executed)};
  std::size_t page_bytes = 0;
  std::uint32_t next = 0;
  std::map<const contracts::table*, table_versions> versions;
  do {
    TALLYMESH_TRY(const auto read, ledger.blocks.changes_of(executed.height, executed.position,
                                                            next, context.page_bytes));
    for (const auto& changed : read.changes) {
      const auto* table = context.rules->find_table(changed.table);
      if (!table || is_internal(changed)) continue;
      contracts::visible_rows visible(context.rights, *table);
      if (!visible.has(changed)) continue;
      if (page_bytes > context.page_bytes) {
        ++trace.changes_left_out;
        continue;
      }
      auto& past = versions.try_emplace(table, context, *table).first->second;
      TALLYMESH_TRY(auto part, visible_part(context, visible, past, changed, executed.height));
      page_bytes += json_size(trace.changes.emplace_back(std::move(part)));
    }
    next = read.next;
  } while (next != 0);
  return trace;
}

// Whoever knows the id of an operation can read its receipt, with the events and codes of its
// contract. A list of all ids would therefore give every account all events. So we list only
// the ids that the reader can learn anyway: its own, and those in the histories that it may
// read.
result<api::block_operation_page> operations_in_block(const query_context& context,
                                                      block_height height,
                                                      std::uint64_t first_position,
                                                      std::size_t limit) {
  constexpr std::size_t max_checked_changes = max_page_reads * max_page_rows;
  TALLYMESH_TRY(const auto executed, context.node.ledger.blocks.execution_of(height));
  std::map<std::uint32_t, std::vector<const change*>> changes_by_position;
  for (const auto& changed : executed.changes)
    if (changed.position >= first_position)
      changes_by_position[changed.position].push_back(&changed);

  const auto checking = context.for_checks();
  call_finder calls(context, /*is_wanted=*/true);
  api::block_operation_page page;
  std::size_t checked_changes = 0;
  for (const auto& receipt : executed.receipts) {
    if (receipt.position < first_position) continue;
    if (page.operations.size() == limit || checked_changes >= max_checked_changes) {
      page.next = receipt.position;
      break;
    }
    const auto& changes = changes_by_position[receipt.position];
    checked_changes += changes.size();
    auto counts = count_visible(checking, changes);
    if (counts.empty() && receipt.author != context.reader.id()) {
      ++page.left_out;
      continue;
    }
    page.operations.push_back({.position = receipt.position,
                               .id = receipt.id.hex(),
                               .author = account_name(context.mesh(), receipt.author),
                               .result = std::string(to_string(receipt.result)),
                               .ok = receipt.ok(),
                               .changes = std::move(counts)});
    if (auto call = calls.call_of(receipt); !call.empty())
      page.operations.back().call = std::move(call);
  }
  return page;
}

} // namespace tallymesh::gateway
