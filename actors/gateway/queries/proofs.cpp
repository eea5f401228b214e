// Proofs of operations and of changes (S38).
//
// A proof leads from an operation through the tree of its block and the log of all blocks to a
// head that a quorum has signed. Each part of the tree is either shown or replaced by its
// digest. So this file mainly chooses what the reader may see; messages/proofs builds the
// proof.
#include "actors/gateway/backend/executed_operations.hpp"
#include "actors/gateway/queries/queries.hpp"
#include "messages/proofs/proof_file.hpp"
#include "messages/results/action_result.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::gateway {

namespace {

/// A proof shows this much, and withholds further parts. With Base64 and handovers, it then
/// fits into max_proof_bytes.
constexpr std::size_t max_disclosed_bytes = std::size_t{24} << 20;
/// This exceeds the payload of one block, because a deferred operation is in a batch of an
/// earlier block.
constexpr std::size_t max_searched_batch_bytes = 4 * limits::max_block_payload_bytes;

/// Errors: unavailable.
result<proofs::head_ptr> head_covering(const backend& node, block_height height) {
  auto head = node.signed_head();
  if (!head) {
    TALLYMESH_TRY(head, node.ledger.log.signed_head());
  }
  if (head && head->height >= height) return head;
  return error{errc::unavailable,
               "a quorum has not yet signed the log up to height " + std::to_string(height)
                   + "; try again in a moment",
               "not_signed"};
}

result<std::string> proof_text(const backend& node, const proofs::signed_head& head,
                               proofs::block_proof block) {
  TALLYMESH_TRY(auto path, node.ledger.log.path(block.entry.height, head.height));
  TALLYMESH_TRY(auto handovers, node.ledger.blocks.handovers());
  std::erase_if(handovers, [&](const handover& each) { return each.next.epoch > head.epoch; });
  return proofs::write_proof({std::move(block), std::move(path), head, std::move(handovers)},
                             {node.chain, node.first_voter_set});
}

/// A proof shows a change with its whole row or not at all, so the reader must see all fields.
/// It never shows a retirement, which would look like a deletion.
bool may_show_change(const query_context& context, const change& changed) {
  if (changed.is_retirement()) return false;
  const auto* table = context.rules->find_table(changed.table);
  return table != nullptr && contracts::visible_rows(context.rights, *table).has_whole(changed);
}

/// Chooses what a proof shows of the operations of one block.
class disclosure_chooser {
public:
  disclosure_chooser(const query_context& context, const execution& executed,
                     const proofs::block_tree& tree, bool with_changes)
      : context_(context), executed_(executed), tree_(tree), with_changes_(with_changes),
        operations_(context.node, max_searched_batch_bytes) {}

  proofs::disclosure choose(std::uint32_t index) {
    const auto& result = executed_.receipts[index];
    const auto [first, end] = tree_.changes_of(index);
    proofs::disclosure disclosed{index};
    bool is_erased = result.events_erased.has_value();
    for (auto place = first; place < end; ++place) {
      const auto& each = executed_.changes[place];
      is_erased = is_erased || each.before_erased || each.after_erased;
      if (with_changes_ && may_show_change(context_, each)
          && take(each.table.size() + each.key.size()
                  + (each.after ? each.after->size() : 0))) {
        disclosed.changes.push_back(place);
        context_.note_row(*context_.rules->find_table(each.table), each.key);
      }
    }
    // After an erasure, we show neither request nor details. The batch can still have the
    // erased arguments, and the gas depends on their length.
    if (is_erased) return disclosed;
    const auto* request = result.seq > 0 ? operations_.find(result) : nullptr; // 0: a recovery
    if (request == nullptr || request->erased) return disclosed;
    const auto& rights = context_.rights;
    if (rights.may_read_arguments(*request, result, disclosed.changes.size() == end - first)) {
      auto arguments = to_bytes(request->arguments.encoding());
      if (take(arguments.size()))
        disclosed.request = {{},
                             request->contract,
                             request->action,
                             std::move(arguments),
                             request->salt,
                             request->author_signature};
    }
    // The details include the events and the result. We count the most that these can take,
    // instead of encoding them to learn their size.
    disclosed.has_details =
        contracts::may_read_details(context_.reader, result)
        && rights.may_know_action(*request, result)
        && take((emitted_events(result.events).empty() ? 0 : limits::max_operation_event_bytes)
                + (result_among(result.events) ? max_result_bytes : 0));
    return disclosed;
  }

private:
  bool take(std::size_t size_bytes) {
    constexpr std::size_t framing_bytes = 128;
    if (disclosed_bytes_ + size_bytes + framing_bytes > max_disclosed_bytes) return false;
    disclosed_bytes_ += size_bytes + framing_bytes;
    return true;
  }

  const query_context& context_;
  const execution& executed_;
  const proofs::block_tree& tree_;
  const bool with_changes_;
  executed_operations operations_;
  std::size_t disclosed_bytes_ = 0;
};

std::uint32_t receipt_index(const execution& executed, std::uint32_t position) {
  const auto& all = executed.receipts;
  return static_cast<std::uint32_t>(
      std::ranges::lower_bound(all, position, {}, &receipt::position) - all.begin());
}

/// A proof for others has the changes. That for the author's client has what was returned.
enum class proof_use : std::uint8_t { for_others, for_client };

result<std::string> prove_positions(const query_context& context, block_height height,
                                    const std::set<std::uint32_t>& positions, proof_use use) {
  TALLYMESH_TRY(const auto head, head_covering(context.node, height));
  TALLYMESH_TRY(auto executed, context.node.ledger.blocks.execution_of(height));
  for (auto& each : executed.receipts) {
    conceal_sources(each.events);
    if (use == proof_use::for_others || each.author != context.reader.id())
      conceal_result(each.events);
  }
  const proofs::block_tree tree(executed);
  disclosure_chooser chooser(context, executed, tree, use == proof_use::for_others);
  std::vector<proofs::disclosure> disclosures;
  for (const auto position : positions)
    disclosures.push_back(chooser.choose(receipt_index(executed, position)));
  return proof_text(context.node, *head, tree.prove(std::move(disclosures)));
}

result<void> check_provable(const query_context& context, const contracts::table& table,
                            const change& changed) {
  if (!contracts::visible_rows(context.rights, table).has(changed)) return no_such_row(table);
  if (changed.before_erased || changed.after_erased)
    return make_error(errc::not_found, "this row was erased; `tally erase --certificate` has "
                                       "the proof of that");
  if (may_show_change(context, changed)) return {};
  return make_error(errc::forbidden,
                    "a proof shows a row with all its fields, and " + context.reader.full_name()
                        + " may not see all of them; prove the operation instead, which "
                          "withholds the row");
}

} // namespace

result<std::string> prove_operation(const query_context& context, const operation_name& name) {
  TALLYMESH_TRY(const auto executed, receipt_named(context, name));
  return prove_positions(context, executed.height, {executed.position}, proof_use::for_others);
}

result<std::string> prove_own_operations(const query_context& context,
                                         std::span<const operation_id> ids) {
  if (ids.empty() || ids.size() > max_proven_operations)
    return make_error(errc::malformed,
                      "expected from 1 to " + std::to_string(max_proven_operations) + " ids");
  block_height height = 0;
  std::set<std::uint32_t> positions;
  for (const auto& id : ids) {
    TALLYMESH_TRY(const auto executed,
                  context.node.ledger.receipts.find(id, context.reader.id()));
    if (height != 0 && executed.height != height)
      return make_error(errc::malformed,
                        "the operations are in several blocks; ask once for each height");
    height = executed.height;
    positions.insert(executed.position);
  }
  return prove_positions(context, height, positions, proof_use::for_client);
}

result<std::string> prove_row(const query_context& context, const row_name& name) {
  const auto& ledger = context.node.ledger;
  TALLYMESH_TRY(const auto* table, context.readable_table(name.table));
  TALLYMESH_TRY(const auto key, encoded_key(*table, name.key));
  if (!contracts::visible_rows(context.rights, *table).may_have(key))
    return no_such_row(*table);
  auto read = ledger.tables.history(name.table, key, {}, 1);
  if (read && !read->entries.empty() && read->entries.front().change.is_retirement())
    read = ledger.tables.history(name.table, key, read->next, 1);
  if (!read && read.error().code != errc::not_found) return read.error();
  if (!read || read->entries.empty()) return no_such_row(*table);
  const auto place = read->entries.front().place;
  // While a new version converts the table in steps, reads return a row in its new form even if
  // no step has rewritten it yet. A proof could show only the stored, old form, and would
  // contradict them. We say so only to a reader that sees the row.
  if (const auto& last = read->entries.front().change;
      table->conversion && table->conversion->applies_to(place, UINT64_MAX) && last.after
      && contracts::visible_rows(context.rights, *table).has(last))
    return make_error(errc::unavailable, "a new version of the contract has not rewritten this "
                                         "row yet; `tally contract status` shows the progress");
  TALLYMESH_CHECK(check_provable(context, *table, read->entries.front().change));
  TALLYMESH_TRY(const auto head, head_covering(context.node, place.height));
  TALLYMESH_TRY(const auto executed, ledger.blocks.execution_of(place.height));
  const auto& changed = executed.changes.at(place.index);
  TALLYMESH_CHECK(check_provable(context, *table, changed)); // it can be erased by now
  context.note_row(*table, key);
  std::vector<proofs::disclosure> chosen{
      {.receipt = receipt_index(executed, changed.position), .changes = {place.index}}};
  return proof_text(context.node, *head, proofs::block_tree(executed).prove(std::move(chosen)));
}

} // namespace tallymesh::gateway
