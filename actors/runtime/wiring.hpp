// How the actors of a node find each other, and the messages that they exchange within the
// process. Large data is passed as shared pointers to const.
#pragma once

#include "actors/machines/consensus/machine.hpp"
#include "actors/machines/mempool/machine.hpp"
#include "actors/runtime/context.hpp"
#include "actors/runtime/inspection/inspected.hpp"
#include "configs/node_config.hpp"
#include "messages/protocol/caf_types.hpp"
#include "storage/ledger/ledger.hpp"

#include <caf/all.hpp>

#include <sys/prctl.h>

namespace tallymesh::node {

/// How far the executor may be ahead of the ledger, and so the largest transaction of the
/// ledger writer.
constexpr std::size_t max_unstored_blocks = 32;

/// The actors that restart together.
struct core_actors {
  caf::actor ledger_writer, contract_executor, consensus, mempool;
};
struct wiring {
  core_actors core;
  caf::actor switchboard, links, gateway, subscriptions, maintenance, history;
  std::vector<caf::actor> followers; ///< see child_spec::follows_blocks
  caf::actor_addr supervisor;
};
using wiring_ptr = std::shared_ptr<const wiring>;

/// (wired_atom, wiring_ptr): sent to all actors except peer links, whenever some have been
/// started. Core actors begin to work with the first one.
using wired_atom = caf::atom_constant<caf::atom("wired")>;
/// From an actor to itself, queued behind the waiting messages: carry out the effects of all.
using flush_atom = caf::atom_constant<caf::atom("flush")>;
/// From an actor to itself, delayed: (alarm_atom, at_monotonic_ms).
using alarm_atom = caf::atom_constant<caf::atom("alarm")>;
/// To the supervisor: (reload_atom, config_ptr): apply the operators of the new config, and
/// switch all actors on. From there to those outside the core: (reload_atom): read files again.
using reload_atom = caf::atom_constant<caf::atom("reload")>;
/// From the gateway to the supervisor: it accepts clients. Until the first one, the gateway is
/// not optional.
using listening_atom = caf::atom_constant<caf::atom("listening")>;
/// To the supervisor: (switch_on_atom, name of a child): start it, if it is switched off.
using switch_on_atom = caf::atom_constant<caf::atom("switch_on")>;
/// A request from the gateway to the introspector; the answer is a node_report_ptr.
using report_atom = caf::atom_constant<caf::atom("report")>;
/// From the ledger writer to the executor: (stored_atom, height).
using stored_atom = caf::atom_constant<caf::atom("stored")>;

/// From consensus to the ledger writer: the status registry has a new head of the log.
using head_atom = caf::atom_constant<caf::atom("head")>;

/// S24: (epoch_atom) goes from the ledger writer to executor, consensus and maintenance actor.
/// The mempool gets it from consensus, so the new mempool never gets a request of the old
/// consensus. Consensus also sends it to the maintenance actor when it gives up the vote key.
using epoch_atom = caf::atom_constant<caf::atom("epoch")>;
/// To the supervisor: (members_atom): nodes, their keys or their addresses may have changed.
using members_atom = caf::atom_constant<caf::atom("members")>;
/// From the gateway to the maintenance actor: (tokens_atom): the tokens file has changed.
using tokens_atom = caf::atom_constant<caf::atom("tokens")>;

/// From `history` to the executor: (execute_atom): the node joins from no checkpoint (S40.1).
using execute_atom = caf::atom_constant<caf::atom("execute")>;

/// To `archive_server`: (archive_atom): context::archive_queue has requests.
using archive_atom = caf::atom_constant<caf::atom("archive")>;

/// For a core actor that could not read what a peer has requested. If the archive has it, the
/// actor gets an archive_answer later.
template <class Self>
void serve_from_archive(Self* self, node_index peer, archive_request request,
                        const error& failed) {
  if (failed.code == errc::not_found) return;
  if (!storage::is_archived(failed)) end_process(failed, self->name());
  auto& state = self->state;
  if (state.context->archive_queue.add(peer, request))
    caf::anon_send(state.context->children.find("archive_server"), archive_atom::value);
}

/// Operations for the mempool. `answer` is called once, on the mempool's thread; it must be
/// fast.
struct submission {
  std::vector<operation> operations;
  std::function<void(const std::vector<mempool::admission>&)> answer;
  bool is_ordered = false; ///< see mempool::operations_submitted
};
using submission_ptr = std::shared_ptr<submission>; ///< the mempool takes the operations out
using commit_ptr = std::shared_ptr<storage::ledger_commit>; ///< the receiver moves from it
using execution_ptr = std::shared_ptr<const tallymesh::execution>;
using config_ptr = std::shared_ptr<const configs::node_config>;

inline std::string exception_text(const std::exception_ptr& raised) {
  try {
    std::rethrow_exception(raised);
  } catch (const std::exception& exception) {
    return exception.what();
  } catch (...) {
    return "an unknown exception";
  }
}

/// The actors of a node call this first, except peer links, which set their own handlers.
/// Unknown messages are then ignored, and an exception ends the actor with a reason that the
/// supervisor can log.
template <class Self>
void prepare(Self* self) {
  // `top -H` and `tally bench` show processor time by the names of threads.
  if (self->getf(caf::abstract_actor::is_detached_flag)) ::prctl(PR_SET_NAME, self->name());
  self->set_default_handler(caf::drop);
  self->set_exception_handler([](std::exception_ptr& raised) -> caf::error {
    return caf::make_error(caf::sec::runtime_error, exception_text(raised));
  });
}

/// As `prepare`, for an actor that needs the wiring to work. The supervisor wires one actor
/// after the other, so messages of other actors can come first. They wait in the mailbox.
template <class Self>
void prepare_for_wiring(Self* self) {
  prepare(self);
  self->wait_for(wired_atom::value);
}

/// Timer for a machine's `set_alarm`. Postponing it sends no message: the earlier one, when it
/// arrives, schedules the next.
class alarm {
public:
  template <class Self>
  void set(Self* self, std::int64_t at_ms, std::int64_t now_ms) {
    wanted_ms_ = at_ms;
    if (scheduled_ms_ && *scheduled_ms_ <= at_ms) return;
    scheduled_ms_ = at_ms;
    self->delayed_send(self,
                       std::chrono::milliseconds(std::max<std::int64_t>(at_ms - now_ms, 0)),
                       alarm_atom::value, at_ms);
  }
  /// Call it for each alarm_atom. True if the machine's alarm is due.
  template <class Self>
  bool rang(Self* self, std::int64_t at_ms, std::int64_t now_ms) {
    if (scheduled_ms_ == at_ms) scheduled_ms_.reset();
    if (!wanted_ms_) return false;
    if (*wanted_ms_ > now_ms) {
      set(self, *wanted_ms_, now_ms);
      return false;
    }
    wanted_ms_.reset();
    return true;
  }

private:
  std::optional<std::int64_t> wanted_ms_, scheduled_ms_;
};

} // namespace tallymesh::node

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::node::wiring_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::node::submission_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::node::archive_answer)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::node::commit_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::node::execution_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::node::config_ptr)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::cut_wanted)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::pace_changed)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::subscriptions_changed)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::batches_wanted)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::consensus::deliver)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::work_changed)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::cut_built)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::batches_ready)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::batches_invalid)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::machines::evidence_found)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::consensus::executed)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::consensus::read_round_started)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::consensus::read_round_ended)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::mempool::cut_finalized)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(tallymesh::mempool::own_lane_doubted)
