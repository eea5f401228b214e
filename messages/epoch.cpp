#include "messages/epoch.hpp"

#include "messages/encoding_archive.hpp"

#include <algorithm>

namespace tallymesh {

// In wire.cpp, which encodes blocks.
extern template bytes encode(const handover&);
extern template result<handover> decode<handover>(bytes_view);

digest roster::id() const { return hash(digest_kind::roster, encode(*this)); }

const roster::voter* roster::find(node_index number) const {
  const auto at = std::ranges::lower_bound(voters, number, {}, &voter::number);
  return at != voters.end() && at->number == number ? &*at : nullptr;
}

validator_set roster::validators(const digest& chain) const {
  std::vector<node_index> numbers;
  for (const auto& each : voters)
    numbers.push_back(each.number);
  return validator_set::make(chain, epoch, std::move(numbers), lanes);
}

credentials roster::verifier(const digest& chain) const {
  return {.domain = {chain, epoch},
          .verify = [all = *this](node_index signer, bytes_view message, const signature& by) {
            const auto* known = all.find(signer);
            return known && verify(known->vote_key, message, by);
          }};
}

static bool can_follow(const roster& x, const roster& before) {
  const auto& all = x.voters;
  return x.epoch == before.epoch + 1 && !all.empty() && all.size() <= limits::max_nodes
         && x.lanes >= before.lanes && x.lanes <= limits::max_members
         && all.back().number < x.lanes
         && std::ranges::adjacent_find(all, std::greater_equal(), &roster::voter::number)
                == all.end();
}

result<void> verify(const handover& x, const roster& before, const digest& chain) {
  const auto& [blocks, finalization] = x.proof;
  if (!can_follow(x.next, before))
    return make_error(errc::malformed,
                      "expected the voters of epoch " + std::to_string(before.epoch + 1));
  const auto next = x.next.id();
  if (blocks.empty() || blocks.size() > 2 || blocks[0]->content.closes != closing{next, {}}
      || (blocks.size() == 2 && blocks[1]->content.closes != closing{next, blocks[0]->id}))
    return make_error(errc::malformed, "the closing block does not name these voters");
  if (finalization.kind != item_kind::finalize || finalization.block != blocks.back()->id)
    return make_error(errc::malformed, "the certificate does not finalize the closing block");
  return verify(finalization, before.validators(chain), before.verifier(chain));
}

bool departs_from(std::span<const handover> trusted, const sealed_block& x) {
  const auto end = std::ranges::partition_point(
      trusted, [&](const handover& each) { return each.next.epoch <= x.content.epoch; });
  return end != trusted.end() && (x.content.closes || x.content.height >= end->height())
         && x.id != end->proof.blocks.front()->id;
}

std::uint32_t first_epoch_of(node_index node, const public_key& link_key, const roster& first,
                             std::span<const handover> ended) {
  const auto* before = first.find(node);
  if (before && before->link_key == link_key) return first.epoch;
  for (const auto& each : ended) {
    const auto* own = each.next.find(node);
    if (own && own->link_key == link_key && (!before || before->vote_key != own->vote_key))
      return each.next.epoch;
    before = own;
  }
  return UINT32_MAX;
}

std::string write_handovers(std::span<const handover> all) {
  std::string out;
  for (const auto& each : all)
    out += to_hex(encode(each)) + "\n";
  return out;
}

static result<handover> read_handover(std::string_view line, const roster& before,
                                      const digest& chain) {
  if (line.ends_with('\r')) line.remove_suffix(1);
  const auto raw = from_hex(line);
  if (!raw) return make_error(errc::malformed, "expected hexadecimal digits");
  TALLYMESH_TRY(auto x, decode<handover>(*raw));
  TALLYMESH_CHECK(verify(x, before, chain));
  return x;
}

result<std::vector<handover>> read_handovers(std::string_view text, const roster& first,
                                             const digest& chain) {
  std::vector<handover> all;
  while (!text.empty()) {
    const auto line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    auto next = read_handover(line, all.empty() ? first : all.back().next, chain);
    if (!next)
      return make_error(next.error().code,
                        "line " + std::to_string(all.size() + 1) + ": " + next.error().context);
    all.push_back(std::move(*next));
  }
  return all;
}

TALLYMESH_ENCODING(roster);

} // namespace tallymesh
