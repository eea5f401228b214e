#include "actors/runtime/messaging/remote_actor.hpp"

#include "actors/runtime/inspection/inspected.hpp"
#include "actors/runtime/log.hpp"

#include <boost/mp11/algorithm.hpp>
#include <caf/all.hpp>

namespace tallymesh::node {

namespace {

/// Null if `message` is not on the list, or too large for a link.
shared_frame encode_message(const caf::message& message) {
  shared_frame frame;
  boost::mp11::mp_for_each<boost::mp11::mp_iota_c<std::variant_size_v<wire_message>>>(
      [&](auto kind) {
        using content = std::variant_alternative_t<decltype(kind)::value, wire_message>;
        if (!frame && message.match_elements<content, epoch_number>())
          frame = std::make_shared<const bytes>(
              make_frame(message.get_as<content>(0), message.get_as<epoch_number>(1)));
      });
  return frame && frame->size() <= limits::max_frame_bytes ? frame : nullptr;
}

/// The copies of a broadcast share their content. CAF never changes shared content, so the same
/// address means the same frame while `last_message` holds it.
shared_frame encode_once(const caf::message& message) {
  thread_local caf::message last_message;
  thread_local shared_frame last_frame;
  if (message.cvals().get() != last_message.cvals().get()) {
    last_frame = encode_message(message);
    last_message = message;
  }
  return last_frame;
}

class remote_actor : public caf::actor_proxy {
public:
  remote_actor(caf::actor_config& config, caf::actor link, peer_actor receiver)
      : actor_proxy(config), link_(std::move(link)), receiver_(receiver) {}

  using actor_proxy::enqueue;
  void enqueue(caf::mailbox_element_ptr element, caf::execution_unit* unit) override {
    if (element->mid.is_request()) return refuse_to_send(*element, unit);
    auto frame = encode_once(element->copy_content_to_message());
    if (!frame || receiver_of_kind(frame->front()) != receiver_)
      return refuse_to_send(*element, unit);
    link_->eq_impl(caf::make_message_id(), std::move(element->sender), unit, frame_atom::value,
                   std::move(frame));
  }

  void kill_proxy(caf::execution_unit* unit, caf::error reason) override {
    cleanup(std::move(reason), unit);
  }

private:
  const caf::actor link_;
  const peer_actor receiver_;
};

} // namespace

caf::actor make_remote_actor(const caf::actor& link, peer_actor receiver) {
  auto& system = link->home_system();
  caf::actor_config config;
  auto handle = caf::make_actor<remote_actor, caf::actor>(system.next_actor_id(), system.node(),
                                                          &system, config, link, receiver);
  link->attach_functor([handle](const caf::error& reason, caf::execution_unit* unit) {
    caf::actor_cast<remote_actor*>(handle)->kill_proxy(unit, reason);
  });
  return handle;
}

caf::message to_message(wire_message content, epoch_number epoch) {
  return std::visit([&](auto& typed) { return caf::make_message(std::move(typed), epoch); },
                    content);
}

result<void> dispatch_frame(caf::scheduled_actor& self, const caf::actor& sender,
                            bytes_view frame) {
  TALLYMESH_TRY(auto content, open_frame(frame));
  const auto element = caf::make_mailbox_element(
      caf::actor_cast<caf::strong_actor_ptr>(sender), caf::make_message_id(), {},
      to_message(std::move(content), epoch_of(frame)));
  // The handler finds its sender in the current mailbox element, so we put ours in that place
  // during the call.
  const auto restore = caf::detail::make_scope_guard(
      [&self, outer = self.current_mailbox_element()] { self.current_mailbox_element(outer); });
  self.current_mailbox_element(element.get());
  if (self.current_behavior()(element->content())) return {};
  return make_error(errc::unsupported,
                    "no handler for " + std::string(name_of_kind(frame.front())));
}

void refuse_to_send(caf::mailbox_element& element, caf::execution_unit* unit) {
  const auto reason =
      "the message `" + introspector::message_kind(element.content()).name()
      + "` cannot travel to this receiver; see messages/protocol/peer_protocol.hpp";
  spdlog::error(reason);
  if (!element.sender) return;
  element.sender->enqueue(
      nullptr, element.mid.response_id(),
      caf::make_message(caf::make_error(caf::sec::unexpected_message, reason)), unit);
}

} // namespace tallymesh::node
