#include "tools/lab/simulator/packet.hpp"

#include "messages/protocol/peer_protocol.hpp"
#include "tools/lab/simulator/random.hpp"

namespace tallymesh::simulation {

namespace {

struct folder {
  std::uint64_t sum = 0;
  void operator()(std::uint64_t x) { sum = mix(sum ^ x); }
  void operator()(const digest& x) { (*this)(digest_hash{}(x)); }
  void operator()(const lane_tip& x) {
    (*this)(std::uint64_t{x.lane} << 48 ^ x.seq);
    (*this)(x.batch);
  }
  void operator()(const vote& x) {
    (*this)(std::uint64_t{x.signer} << 8 | static_cast<std::uint64_t>(x.kind));
    (*this)(x.position);
    (*this)(x.subject);
    (*this)(x.signed_by);
  }
  void operator()(const signature& x) {
    std::uint64_t word;
    std::memcpy(&word, x.raw.data(), sizeof word);
    (*this)(word);
  }
  void operator()(const certificate& x) {
    (*this)(static_cast<std::uint64_t>(x.kind));
    (*this)(x.view);
    (*this)(x.block);
    for (const auto& [signer, signed_by] : x.votes)
      (*this)(signer), (*this)(signed_by);
  }
  void operator()(const batch_ptr& x) { (*this)(x->id), (*this)(x->signed_by); }
  void operator()(const block_ptr& x) {
    (*this)(x->id), (*this)(x->leader), (*this)(x->signed_by);
  }
  template <class T>
  void operator()(const std::vector<T>& x) {
    (*this)(x.size());
    for (const auto& each : x)
      (*this)(each);
  }
  void operator()(const batch_message& x) { (*this)(x.batch); }
  void operator()(const have_message& x) { (*this)(x.tips); }
  void operator()(const fetch_batches& x) { (*this)(x.tip), (*this)(x.after_seq); }
  void operator()(const fetched_batches& x) { (*this)(x.batches); }
  void operator()(const proposal& x) { (*this)(x.block), (*this)(x.justification); }
  void operator()(const status& x) {
    (*this)(x.frontier), (*this)(x.finalized_view), (*this)(x.finalized_height);
    (*this)(static_cast<std::uint64_t>(x.pending));
    if (x.source) (*this)(*x.source);
  }
  void operator()(const fetch_block& x) { (*this)(x.block); }
  void operator()(const fetched_block& x) { (*this)(x.block); }
  void operator()(const fetch_range& x) { (*this)(x.from); }
  void operator()(const fetched_range& x) { (*this)(x.blocks), (*this)(x.finalization); }
  void operator()(const attestation& x) { (*this)(x.item); }
  void operator()(const head_message& x) {
    (*this)(certificate{item_kind::attestation, x.head.height, x.head.root, x.head.signatures});
  }
  void operator()(const fetch_execution& x) { (*this)(x.height), (*this)(x.offset); }
  void operator()(const fetched_execution& x) {
    (*this)(x.height), (*this)(x.execution), (*this)(x.total_bytes), (*this)(x.offset);
    (*this)(static_cast<std::uint64_t>(x.erased));
    (*this)(hash(digest_kind::execution, x.part));
  }
  void operator()(const fork_evidence& x) { (*this)(x.fork.first), (*this)(x.fork.second); }
  void operator()(const operation& x) { (*this)(hash(digest_kind::request, encode(x))); }
  void operator()(const carry_request& x) { (*this)(x.operations); }
  void operator()(const read_request& x) { (*this)(x.round); }
  void operator()(const read_reply& x) { (*this)(x.round), (*this)(x.view); }
  template <history_message Message>
  void operator()(const Message& x) {
    (*this)(hash(digest_kind::checkpoint, make_frame(x)));
  }
};

std::string number(std::uint64_t x) { return std::to_string(x); }
std::string brief(const digest& x) { return x.hex().substr(0, 6); }

struct describer {
  std::string operator()(const batch_message& x) const { return describe(x.batch->tip()); }
  std::string operator()(const have_message& x) const { return describe(x.tips); }
  std::string operator()(const fetch_batches& x) const {
    return describe(x.tip) + " after " + number(x.after_seq);
  }
  std::string operator()(const fetched_batches& x) const {
    std::string text;
    for (const auto& each : x.batches)
      text += describe(each->tip()) + " ";
    return text;
  }
  std::string operator()(const proposal& x) const {
    auto text = describe(x.block->content) + " " + brief(x.block->id) + " by n"
                + number(x.block->leader);
    for (const auto& each : x.justification)
      text += " + " + describe(each);
    return text;
  }
  std::string operator()(const vote& x) const { return describe(x); }
  std::string operator()(const certificate& x) const { return describe(x); }
  std::string operator()(const status& x) const {
    return "frontier v" + number(x.frontier) + " final v" + number(x.finalized_view) + " h"
           + number(x.finalized_height) + (x.pending ? " pending" : "")
           + (x.declines ? " declines" : "")
           + (x.source ? " follows n" + number(*x.source) : "");
  }
  std::string operator()(const fetch_block& x) const { return brief(x.block); }
  std::string operator()(const fetched_block& x) const {
    return describe(x.block->content) + " " + brief(x.block->id);
  }
  std::string operator()(const fetch_range& x) const { return "from h" + number(x.from); }
  std::string operator()(const fetched_range& x) const {
    std::string text;
    for (const auto& each : x.blocks)
      text += "h" + number(each->content.height) + " ";
    return text + describe(x.finalization);
  }
  std::string operator()(const attestation& x) const {
    return "h" + number(x.item.position) + " " + brief(x.item.subject) + " by n"
           + number(x.item.signer);
  }
  std::string operator()(const head_message& x) const {
    return "h" + number(x.head.height) + " " + brief(x.head.root);
  }
  std::string operator()(const fetch_execution& x) const {
    return "h" + number(x.height) + " from byte " + number(x.offset);
  }
  std::string operator()(const fetched_execution& x) const {
    return "h" + number(x.height) + " " + number(x.part.size()) + " bytes from "
           + number(x.offset) + " of " + number(x.total_bytes);
  }
  template <history_message Message>
  std::string operator()(const Message&) const {
    return {};
  }
  std::string operator()(const read_request& x) const { return "round " + number(x.round); }
  std::string operator()(const read_reply& x) const {
    return "round " + number(x.round) + " v" + number(x.view);
  }
  std::string operator()(const carry_request& x) const {
    return number(x.operations.size()) + " operations";
  }
  std::string operator()(const fork_evidence& x) const {
    return describe(x.fork.first) + " against " + describe(x.fork.second);
  }
};

} // namespace

std::uint64_t fingerprint(const wire_message& message) {
  folder fold{mix(message.index())};
  std::visit(fold, message);
  // std::visit takes the visitor by reference, so the sum is the visited one's.
  return fold.sum;
}

packet_ptr make_packet(wire_message content) {
  const auto sum = fingerprint(content);
  return std::make_shared<const packet>(packet{std::move(content), sum});
}

std::string describe(const lane_tip& tip) {
  return number(tip.lane) + "/" + number(tip.seq) + ":" + brief(tip.batch);
}

std::string describe(const std::vector<lane_tip>& tips) {
  std::string text = "{";
  for (const auto& each : tips)
    if (each.seq != 0) text += (text.size() > 1 ? " " : "") + describe(each);
  return text + "}";
}

std::string describe(const block& content) {
  return "v" + number(content.view) + " h" + number(content.height) + " on v"
         + number(content.parent_view) + " " + brief(content.parent) + " cut "
         + describe(content.cut) + " executed h" + number(content.executed.height) + " "
         + brief(content.executed.execution)
         + (content.closes ? " closes for " + brief(content.closes->next) : "")
         + (content.is_flush() ? " after " + brief(content.closes->first) : "");
}

std::string describe(const certificate& certificate) {
  std::string text =
      (certificate.kind == item_kind::nullify    ? "nullification v"
       : certificate.kind == item_kind::finalize ? "finalization v"
       : certificate.kind == item_kind::notarize ? "notarization v"
                                                 : "certificate of a wrong kind v")
      + number(certificate.view);
  if (!certificate.block.is_zero()) text += " " + brief(certificate.block);
  text += " by";
  for (const auto& each : certificate.votes)
    text += " n" + number(each.first);
  return text;
}

std::string describe(const vote& ballot) {
  return std::string(to_string(ballot.kind)) + " v" + number(ballot.position)
         + (ballot.subject.is_zero() ? "" : " " + brief(ballot.subject)) + " by n"
         + number(ballot.signer);
}

std::string describe(const wire_message& message) {
  const auto* ballot = std::get_if<vote>(&message);
  const auto* certified = std::get_if<certificate>(&message);
  // The text of votes and certificates contains their name.
  if (ballot || certified) return std::visit(describer{}, message);
  return std::string(name_of(message)) + " " + std::visit(describer{}, message);
}

} // namespace tallymesh::simulation
