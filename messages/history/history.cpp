#include "messages/history/history.hpp"

#include "messages/base/overload.hpp"
#include "messages/encoding/encoding_archive.hpp"

namespace tallymesh {

digest part_digest(const checkpoint_part& part) {
  encoding_writer out;
  // The number of the alternative comes first, so parts of different kinds never hash the same.
  out.length(part.index());
  const overload add{[&](const handover& ended) {
                       out(ended.next);
                       if (!ended.proof.blocks.empty()) out(ended.proof.blocks.front()->id);
                     },
                     [&](const checkpoint_header& header) {
                       out(header.block->id, header.full_cut, header.execution, header.log_edge,
                           header.usage, header.id_horizon);
                     },
                     [&](const batch_ptr& deferred) { out(deferred->id); },
                     [&](const checkpoint_rows& run) {
                       out(run.table);
                       for (const auto& each : run.rows)
                         out(each.key, each.last, each.created,
                             each.row ? std::optional(row_digest(*each.row)) : each.erased);
                     },
                     [&](const auto& records) { out(records); }};
  std::visit(add, part);
  return hash(digest_kind::checkpoint, out.written());
}

digest chunks_digest(const digest& part, const digest& rest) {
  return hash(digest_kind::checkpoint, {part.raw, rest.raw});
}

} // namespace tallymesh
