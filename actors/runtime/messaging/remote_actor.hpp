// Handles of the actors of other nodes. `self->send(handle, vote, epoch)` is the same code for
// a remote and a local receiver, and so is the handler `[=](vote&, epoch_number)`. The
// switchboard creates the handles; any thread can send to them. Encoding runs on the sender's
// thread and decoding on the receiver's, so the thread of the links only moves bytes.
#pragma once

#include "messages/protocol/caf_types.hpp"
#include "messages/protocol/peer_protocol.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>
#include <caf/message.hpp>

namespace tallymesh::node {

/// The second element of each message between nodes: the epoch of its sender (S26).
using epoch_number = std::uint32_t;

/// A handle of the actor `receiver` at the other end of `link`. It stays valid when that actor
/// restarts, and ends with `link`. Monitors and links observe the handle and never travel.
/// Requests, exit messages and all that peer_protocol.hpp does not list for `receiver` are
/// answered with sec::unexpected_message, which ends a sender without an error handler.
caf::actor make_remote_actor(const caf::actor& link, peer_actor receiver);

/// The CAF message (vote, epoch), for example. If one thread sends it to several remote actors
/// in a row, it is encoded once.
caf::message to_message(wire_message content, epoch_number epoch);

/// Decodes a frame and calls the handler that `self` has for its type, with `sender` as the
/// current sender. It bypasses the mailbox, where the decoded message would count towards no
/// limit of its peer. Call it on the thread of `self`. Errors: malformed, too_large;
/// unsupported if there is no such handler.
result<void> dispatch_frame(caf::scheduled_actor& self, const caf::actor& sender,
                            bytes_view frame);

/// For proxies: logs that `element` cannot travel, and sends the error to its sender.
void refuse_to_send(caf::mailbox_element& element, caf::execution_unit* unit);

} // namespace tallymesh::node

/// CAF never serializes these types: make_frame does.
template <tallymesh::peer_message Message>
struct caf::allowed_unsafe_message_type<Message> : std::true_type {};
