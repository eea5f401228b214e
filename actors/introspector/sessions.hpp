// The state of the introspector's actor: connected operators, their questions and streams. Used
// by the files that answer questions; on the introspector's thread only.
#pragma once

#include "actors/audit/log.hpp"
#include "actors/introspector/answers.hpp"
#include "actors/runtime/status/limited_log.hpp"
#include "actors/runtime/wiring.hpp"
#include "messages/base/token_bucket.hpp"

#include <deque>

namespace tallymesh::introspector {

/// From the actor to itself: serve_streams.
using tick_atom = caf::atom_constant<caf::atom("tick")>;
/// Name of the actor of peer links, which is not an `inspected_actor`.
constexpr const char* links_name = "peer_links";

/// A connected operator.
struct session {
  configs::node_operator identity;
  std::string address;
  caf::actor handle; ///< receives the answers
  std::int64_t since_ms = 0;
  token_bucket questions{200, 200}, actions{20, 20};
  std::deque<introspection::question> waiting;
  hidden_places hidden;
  bool is_searching_operation = false; ///< one at a time, because it may read megabytes
};

/// A question with several answers: `logs --follow` or `trace`.
struct stream {
  std::uint64_t session = 0;
  std::uint32_t number = 0; ///< of the question
  introspection::topic about{};
  std::uint64_t last_line = 0;
  int level = 0;
  std::int64_t ends_ms = 0; ///< monotonic
};

struct actor_state {
  static inline const char* name = "introspector";
  node::context_ptr context;
  node::wiring_ptr wired;
  std::map<std::uint64_t, session> sessions;
  std::vector<stream> streams;
  node::limited_log log;
  /// Processor time in microseconds: a tenth of one core on average.
  token_bucket processor{300'000, 100'000};
  std::uint64_t last_served = 0; ///< session
  bool ticking = false;
  bool tracing = false;
  bool is_resting = false; ///< until `processor` has tokens again

  actor_state();
  ~actor_state();
  actor_state(const actor_state&) = delete;
  actor_state& operator=(const actor_state&) = delete;
};
introspection::introspector_report describe_sessions(const actor_state& state);
using self_ptr = inspected_actor<actor_state>*;

/// The question that is being answered.
struct requester {
  self_ptr self;
  std::uint64_t session;
  std::uint32_t number;

  void answer(value_map body = {}) const;
  void answer(const described_struct auto& report) const {
    answer(introspection::to_map(report));
  }
  template <class Report>
  void answer(const result<Report>& report) const {
    report ? answer(*report) : refuse(report.error().context);
  }
  void refuse(std::string why) const;
  const struct session& current_session() const { return self->state.sessions.at(session); }
};

void send_answer(self_ptr self, std::uint64_t session, const introspection::answer& answer);

/// Logs what an operator did or tried. At most 5 lines a minute of each kind and operator, so
/// that operators who may only read cannot fill the log.
void log_limited(self_ptr self, const session& session, const std::string& kind,
                 const std::string& message);

/// For the audit log.
api::audit_entry audit_entry_of(const session& session, std::string_view action);

/// Charges the processor time that passes while it exists, and `more_us`.
class charged {
public:
  explicit charged(self_ptr self, std::int64_t more_us = 0);
  ~charged();
  charged(const charged&) = delete;
  charged& operator=(const charged&) = delete;

private:
  self_ptr self_;
  std::int64_t more_us_, began_us_;
};

// questions.cpp: answers that need other actors
void ask_links(const requester& requester);
void ask_state(const requester& requester, const std::string& actor);
void ask_mailbox(const requester& requester, const std::string& actor);
void ask_operation(const requester& requester,
                   const introspection::operation_arguments& arguments);
/// Answers the current request with a node_report_ptr.
void report_to_gateway(self_ptr self);

// streams.cpp
void show_logs(const requester& requester, const introspection::logs_arguments& arguments);
void begin_trace(const requester& requester, const introspection::trace_arguments& arguments);
void stop_stream(const requester& requester, const introspection::stop_arguments& arguments);
void end_streams_of(self_ptr self, std::uint64_t session);
void serve_streams(self_ptr self);
std::optional<int> log_level_named(const std::string& name);

// actions.cpp: for operators with the role control
void act(const requester& requester, const introspection::question& question);

} // namespace tallymesh::introspector
