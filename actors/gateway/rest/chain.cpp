// Blocks, epochs, and the traces of operations.
#include "actors/gateway/backend/executed_operations.hpp"
#include "actors/gateway/rest/forms.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "storage/ledger/ledger.hpp"

#include <charconv>
#include <set>

namespace tallymesh::gateway::rest {

namespace {

constexpr std::uint64_t default_blocks = 20, max_blocks = 100;

result<api::block> block_at(const backend& node, block_height height) {
  TALLYMESH_TRY(const auto stored, node.ledger.blocks.at(height));
  TALLYMESH_TRY(const auto operations, node.ledger.blocks.operations_of(height));
  const auto rules = node.rules();
  const auto& mesh = rules->mesh();
  const auto& block = stored.block->content;
  api::block out{.height = block.height,
                 .view = block.view,
                 .digest = stored.block->id.hex(),
                 .parent = block.parent.hex(),
                 .leader = party_name(mesh, stored.block->leader),
                 .time_ms = block.time_ms,
                 .executed = {block.executed.height, block.executed.execution.hex()},
                 .execution = stored.execution.hex(),
                 .operations = operations};
  // The digest of a batch would confirm guesses of hidden and erased values in it.
  const auto salted = [&](const digest& batch) {
    return hash(digest_kind::record, {block.salt.raw, batch.raw}).hex();
  };
  const auto subject_of = [&](const signed_item& item) {
    return item.kind == item_kind::batch ? salted(item.subject) : item.subject.hex();
  };
  for (const auto& tip : block.cut)
    out.cut.push_back({party_name(mesh, tip.lane), tip.seq, salted(tip.batch)});
  for (const auto& pair : block.contradictions) { // S18
    out.evidence.push_back({.node = party_name(mesh, pair.first.signer),
                            .first = std::string(to_string(pair.first.kind)),
                            .first_digest = subject_of(pair.first),
                            .second = std::string(to_string(pair.second.kind)),
                            .second_digest = subject_of(pair.second)});
    auto& added = out.evidence.back();
    (pair.first.kind == item_kind::batch ? added.seq : added.view) = pair.first.position;
  }
  return out;
}

/// mesh.node_votes has only a digest of what a node has voted for, so we take the arguments
/// from the operation in its batch. Its other steps can have values that the reader may not
/// see. So we return only arguments whose digest is in a visible change of that table.
std::optional<api::named<api::row_fields>> vote_arguments_of(const backend& node,
                                                             const operation_trace& trace) {
  std::set<std::string> digests;
  for (const auto& change : trace.changes)
    if (change.table == "mesh.node_votes" && change.after)
      if (const auto* arguments_digest = find(*change.after, "arguments_digest"))
        digests.insert(arguments_digest->to_text());
  if (digests.empty()) return std::nullopt;
  executed_operations operations(node, /*max_bytes=*/std::size_t{8} << 20);
  const auto* found = operations.find(trace.receipt);
  if (found == nullptr) return std::nullopt;
  api::named<api::row_fields> vote_arguments;
  for (const auto& step : steps_of(*found)) {
    if (step.contract != "mesh") continue;
    auto arguments = step.arguments.decoded();
    const auto arguments_digest = contracts::membership::arguments_digest_of(arguments).hex();
    if (digests.erase(arguments_digest) > 0)
      vote_arguments.push_back({arguments_digest, {std::move(arguments)}});
  }
  return vote_arguments;
}

result<block_height> height_in_path(const call& handled) {
  const auto& text = handled.path[0];
  block_height height = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), height);
  if (failure != std::errc{} || end != text.data() + text.size())
    return make_error(errc::malformed, "the height of a block must be a number");
  return height;
}

} // namespace

result<api::block> get_block(const call& handled) {
  TALLYMESH_TRY(const auto height, height_in_path(handled));
  return block_at(handled.api.node, height);
}

result<api::block_operation_page> get_block_operations(const call& handled) {
  TALLYMESH_TRY(const auto height, height_in_path(handled));
  TALLYMESH_TRY(const auto from, handled.number("from", 0, 0, UINT32_MAX));
  TALLYMESH_TRY(const auto limit, handled.number("limit", default_page_rows, 1, max_page_rows));
  return operations_in_block(handled.context(), height, from, limit);
}

result<api::block_page> get_blocks(const call& handled) {
  TALLYMESH_TRY(const auto count, handled.number("limit", default_blocks, 1, max_blocks));
  TALLYMESH_TRY(const auto head, handled.api.node.ledger.head());
  const auto first_of_newest = head.height >= count ? head.height - count + 1 : 1;
  TALLYMESH_TRY(auto height, handled.number("from", first_of_newest, 1, INT64_MAX));
  api::block_page page{.height = head.height};
  for (const auto last = std::min(head.height, height + count - 1); height <= last; ++height) {
    TALLYMESH_TRY(page.blocks.emplace_back(), block_at(handled.api.node, height));
  }
  if (height <= head.height) page.next = height;
  return page;
}

result<api::epoch_page> get_epochs(const call& handled) {
  TALLYMESH_TRY(const auto after, handled.number("after", 0, 0, UINT32_MAX));
  TALLYMESH_TRY(auto left, handled.number("limit", max_blocks, 1, max_blocks));
  TALLYMESH_TRY(const auto handovers, handled.api.node.ledger.blocks.handovers());
  auto next = std::ranges::find_if(
      handovers, [&](const handover& each) { return each.next.epoch > after; });
  api::epoch_page page;
  for (; next != handovers.end() && left > 0; ++next, --left) {
    auto line = write_handovers({&*next, 1});
    // The page has the line without its line break.
    line.pop_back();
    page.epochs.push_back({next->next.epoch, next->height(), std::move(line)});
  }
  // `after` excludes its epoch, so the next page needs the number before its first one.
  if (next != handovers.end()) page.next = next->next.epoch - 1;
  return page;
}

result<api::trace> get_trace(const call& handled) {
  TALLYMESH_TRY(const auto name, operation_in(handled));
  const auto context = handled.context();
  TALLYMESH_TRY(auto trace, trace_operation(context, name, handled.find("calls") == "true"));
  const auto lane = party_name(context.mesh(), trace.receipt.lane);
  api::trace out{.receipt = published(trace.receipt, lane),
                 .block = {.height = trace.receipt.height,
                           .view = trace.block->content.view,
                           .digest = trace.block->id.hex(),
                           .time_ms = trace.block->content.time_ms,
                           .leader = party_name(context.mesh(), trace.block->leader)},
                 .batch = {lane, trace.receipt.seq},
                 .author = account_name(context.mesh(), trace.receipt.author),
                 .call = if_set(trace.call),
                 .changes_left_out = trace.changes_left_out};
  if (handled.find("calls") == "true")
    out.vote_arguments = vote_arguments_of(context.node, trace);
  for (auto& change : trace.changes)
    out.changes.push_back({.table = change.table,
                           .key = published_key(std::move(change.key)),
                           .before = {std::move(change.before)},
                           .after = {std::move(change.after)},
                           .erased = if_set(change.is_erased),
                           .migration = std::move(change.migration),
                           .before_form = std::move(change.before_form),
                           .after_form = std::move(change.after_form),
                           .retired = if_set(change.is_retirement),
                           .anonymises = if_set(change.anonymises)});
  return out;
}

} // namespace tallymesh::gateway::rest
