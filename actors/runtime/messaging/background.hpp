// The messages of the background work. The maintenance actor has its machine; the archiver and
// the actor `history` carry out some effects. A message for an actor that is down is dropped,
// and sent again after the next wiring. Any thread.
#pragma once

#include "actors/machines/background/machine.hpp"
#include "actors/runtime/wiring.hpp"
#include "storage/archive/archiver.hpp"

namespace tallymesh::background {

/// From the archiver to `history`, whenever it changes; see archive_status.
struct lacking_changed {
  std::vector<height_range> lacking;
};
/// From `history` to the archiver.
struct blocks_fetched {};

template <class Message>
void tell(const node::context& context, const std::string& actor, Message message) {
  if (const auto receiver = context.children.find(actor))
    caf::anon_send(receiver, std::move(message));
}

} // namespace tallymesh::background

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::background::archive_changed)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::background::update_archive)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::background::fetch_blocks)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::background::give_up_blocks)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::background::lacking_changed)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::background::blocks_fetched)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::storage::given_up_blocks)
