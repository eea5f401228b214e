// Base classes that let operators inspect actors. `inspected<Base>` counts an actor's messages
// in a meter. `inspected_actor<State>`, the base of a node's actors, can also be paused and
// describes its state, if there is a function describe(const State&). CAF's own profiling is
// not used, because Debian's package is compiled without it.
#pragma once

#include "actors/runtime/inspection/meter.hpp"
#include "actors/runtime/inspection/running.hpp"
#include "actors/runtime/inspection/trace.hpp"
#include "messages/introspection/reports.hpp"
#include "messages/protocol/caf_types.hpp"
#include "messages/protocol/wire.hpp"

#include <caf/all.hpp>
#include <cxxabi.h>
#include <map>
#include <memory>
#include <thread>

namespace tallymesh::introspector {

/// A request: (inspect_atom) -> described, the actor's state. Send it with high priority, so
/// that it overtakes waiting messages.
using inspect_atom = caf::atom_constant<caf::atom("inspect")>;
/// A request: (mailbox_atom) -> waiting_kinds. Send it with high priority, too.
using mailbox_atom = caf::atom_constant<caf::atom("mailbox")>;
/// (pause_atom, for_ms): handle only introspection until (resume_atom), or for so long.
using pause_atom = caf::atom_constant<caf::atom("pause")>;
using resume_atom = caf::atom_constant<caf::atom("resume")>;
/// A request to the mempool: (locate_atom, operation id) -> bool, whether the operation waits
/// there.
using locate_atom = caf::atom_constant<caf::atom("locate")>;
/// A map is for states that only people read, with `state ACTOR`. Programs read structs.
using state_report =
    std::variant<value_map, introspection::consensus_report, introspection::mempool_report>;
using described = std::shared_ptr<const state_report>;
using waiting_kinds = std::vector<introspection::waiting_kind>;
using node_report_ptr = std::shared_ptr<const introspection::node_report>;

class metered {
public:
  virtual ~metered() = default;
  const std::shared_ptr<meter>& counts() const { return meter_; }

protected:
  const std::shared_ptr<meter> meter_ = std::make_shared<meter>();
};

/// Null for actors that are not `inspected`.
inline std::shared_ptr<meter> meter_of(const caf::actor& actor) {
  const auto* found =
      dynamic_cast<const metered*>(caf::actor_cast<caf::abstract_actor*>(actor));
  return found == nullptr ? nullptr : found->counts();
}

/// The kind of a message: its name, and its key in a meter.
class message_kind {
public:
  explicit message_kind(const caf::type_erased_tuple& content) {
    if (content.empty()) return;
    const auto type = content.type(0);
    if (type.first != caf::type_nr<caf::atom_value>::value) {
      type_ = type.second;
      key_ = type_ != nullptr ? reinterpret_cast<std::uintptr_t>(type_) : type.first;
      return;
    }
    atom_ = content.get_as<caf::atom_value>(0);
    key_ = static_cast<std::uint64_t>(atom_);
    if (atom_ != frame_atom::value) return;
    const shared_frame* frame = nullptr;
    if (content.match_elements<frame_atom, node_index, shared_frame>())
      frame = &content.get_as<shared_frame>(2);
    else if (content.match_elements<frame_atom, shared_frame>())
      frame = &content.get_as<shared_frame>(1);
    if (frame == nullptr || !*frame || (*frame)->empty()) return;
    wire_ = (*frame)->front();
    bytes_ = (*frame)->size();
    // All frames have the same atom, so the key also gets the kind of their wire message. The 1
    // is added so that kind 0 changes the key, too.
    key_ ^= (std::uint64_t{wire_} + 1) << 52;
  }

  meter::kind_key key() const { return key_; }
  std::uint64_t bytes() const { return bytes_; }
  std::string name() const {
    if (key_ == empty_key) return "response";
    if (bytes_ > 0) return std::string(name_of_kind(wire_));
    if (key_ == static_cast<std::uint64_t>(atom_) && key_ != 0) return caf::to_string(atom_);
    return type_ != nullptr ? short_name(type_->name()) : "message " + std::to_string(key_);
  }

private:
  /// "std::shared_ptr<tallymesh::node::submission const>" as "submission".
  static std::string short_name(const char* mangled) {
    int failed = 0;
    const std::unique_ptr<char, void (*)(void*)> whole{
        abi::__cxa_demangle(mangled, nullptr, nullptr, &failed), &std::free};
    std::string name = whole ? whole.get() : mangled;
    if (const auto inside = name.find('<'); inside != name.npos)
      name = name.substr(inside + 1, name.find_first_of(" ,>", inside) - inside - 1);
    if (const auto colon = name.rfind(':'); colon != name.npos) name.erase(0, colon + 1);
    return name.substr(0, 40);
  }

  static constexpr meter::kind_key empty_key = ~meter::kind_key{0};

  meter::kind_key key_ = empty_key;
  caf::atom_value atom_{};
  const std::type_info* type_ = nullptr;
  std::uint8_t wire_ = 0;
  std::uint64_t bytes_ = 0;
};

/// Counts the waiting messages of `self` by kind. Call it on the actor's thread. Messages that
/// CAF has not yet moved from the inbox to the queue are missing.
template <class Actor>
waiting_kinds describe_mailbox(Actor& self) {
  constexpr std::size_t max_elements = 10'000;
  std::map<meter::kind_key, introspection::waiting_kind> kinds;
  std::size_t seen = 0;
  const auto see = [&](const caf::mailbox_element& element) {
    ++seen;
    if (seen > max_elements) return;
    const message_kind kind(element.content());
    auto& [name, count] = kinds[kind.key()];
    if (count == 0) name = kind.name();
    ++count;
  };
  self.mailbox().queue().peek_all(see);
  self.get_urgent_queue().cache().peek_all(see); // skipped during a pause
  self.get_normal_queue().cache().peek_all(see);
  waiting_kinds list;
  for (auto& [key, each] : kinds)
    list.push_back(std::move(each));
  return list;
}

/// `Direct`: messages that a broker receives from its connections, which bypass the mailbox.
template <class Base, class... Direct>
class inspected : public Base, public metered {
public:
  using Base::Base;
  using Base::enqueue;

  void enqueue(caf::mailbox_element_ptr element, caf::execution_unit* unit) override {
    meter_->arrived(passage_of(*element));
    if (the_trace.runs() && element->sender && the_trace.is_on_for(element->sender->id())) {
      const message_kind kind(element->content());
      the_trace.note({.at_ns = steady_ns(),
                      .out = true,
                      .other = this->id(),
                      .kind = kind.name(),
                      .bytes = kind.bytes()});
    }
    Base::enqueue(std::move(element), unit);
  }

  caf::invoke_message_result consume(caf::mailbox_element& element) override {
    const runs_now here(meter_.get());
    auto passage = passage_of(element);
    if constexpr (sizeof...(Direct) > 0)
      if ((element.content().template match_elements<Direct>() || ...))
        passage = passage::direct;
    const message_kind kind(
        element.content()); // read first, because the handler may move the message
    const auto sender_id = element.sender ? element.sender->id() : 0;
    const auto began = steady_ns();
    const auto slot = meter_->begin(kind.key(), began, [&] { return kind.name(); });
    // Only a broker has direct messages. Other actors pause in `inspected_actor`.
    const bool has_paused = sizeof...(Direct) > 0 && pause_thread(element.content());
    const auto outcome =
        has_paused ? caf::invoke_message_result::consumed : Base::consume(element);
    if (outcome == caf::invoke_message_result::skipped) {
      meter_->skipped();
      return outcome;
    }
    const auto ended = steady_ns();
    meter_->end(slot, passage, began, ended);
    if (the_trace.runs() && the_trace.is_on_for(this->id()))
      the_trace.note({.at_ns = began,
                      .out = false,
                      .other = sender_id,
                      .kind = kind.name(),
                      .bytes = kind.bytes(),
                      .took_ns = ended - began});
    return outcome;
  }
  using Base::consume;

private:
  /// A broker cannot put off what its connections deliver, so its pause blocks the thread, and
  /// cannot be ended early. False if `message` is no pause.
  bool pause_thread(const caf::type_erased_tuple& message) {
    if (!message.match_elements<pause_atom, std::int64_t>()) return false;
    meter_->set_paused(true);
    std::this_thread::sleep_for(std::chrono::milliseconds(message.get_as<std::int64_t>(1)));
    meter_->set_paused(false);
    return true;
  }
  static passage passage_of(const caf::mailbox_element& element) {
    return element.mid.is_urgent_message() ? passage::urgent : passage::normal;
  }
};

template <class State>
class inspected_actor : public inspected<caf::stateful_actor<State>> {
  using super = inspected<caf::stateful_actor<State>>;

public:
  using super::super;

  caf::invoke_message_result consume(caf::mailbox_element& element) override {
    if (awaited_ && first_atom(element.content()) == awaited_) awaited_.reset();
    if ((paused_ || awaited_) && !is_for_introspection(element.content()))
      return caf::invoke_message_result::skipped;
    return super::consume(element);
  }
  using super::consume;

  /// Keeps other messages in the mailbox until one arrives that begins with this atom.
  void wait_for(caf::atom_value first) { awaited_ = first; }

protected:
  bool is_paused() const { return paused_; }

  caf::behavior make_behavior() override {
    auto base_behavior = super::make_behavior();
    if (!base_behavior) return base_behavior; // the actor has already ended
    return {base_behavior.as_behavior_impl()->or_else(caf::detail::make_behavior(
        [&](inspect_atom) -> described {
          if constexpr (requires(const State& x) { describe(x); })
            return std::make_shared<const state_report>(describe(this->state));
          else
            return std::make_shared<const state_report>();
        },
        [this](mailbox_atom) { return describe_mailbox(*this); },
        [this](pause_atom, std::int64_t for_ms) {
          set_paused(true);
          if constexpr (requires { &State::on_pause; }) this->state.on_pause(this);
          this->delayed_send(this, std::chrono::milliseconds(for_ms), resume_atom::value,
                             ++pauses_);
        },
        [this](resume_atom) { set_paused(false); },
        // The timer of an earlier pause must not end a later one.
        [this](resume_atom, std::uint64_t which) {
          if (which == pauses_) set_paused(false);
        }))};
  }

private:
  void set_paused(bool is_paused_now) {
    paused_ = is_paused_now;
    this->meter_->set_paused(is_paused_now);
  }
  static std::optional<caf::atom_value> first_atom(const caf::type_erased_tuple& message) {
    if (message.empty() || message.type(0).first != caf::type_nr<caf::atom_value>::value)
      return std::nullopt;
    return message.get_as<caf::atom_value>(0);
  }
  /// True for exit messages, too: a paused actor must still end.
  static bool is_for_introspection(const caf::type_erased_tuple& message) {
    if (message.match_elements<caf::exit_msg>()) return true;
    const auto atom = first_atom(message);
    return atom == inspect_atom::value || atom == mailbox_atom::value
           || atom == pause_atom::value || atom == resume_atom::value;
  }

  std::optional<caf::atom_value> awaited_;
  bool paused_ = false;
  std::uint64_t pauses_ = 0;
};

} // namespace tallymesh::introspector

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::introspector::described)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::introspector::waiting_kinds)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::introspector::node_report_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::operation_id)
