// The messages between an operator's shell and a node's introspector: a question, and one or
// more answers. Senders are not trusted: the open_ functions check form and limits. Value
// types; any thread.
#pragma once

#include "messages/base/result.hpp"
#include "messages/encoding/value.hpp"

namespace tallymesh::introspection {

/// The subject of a question. Those that change something need the role control.
enum class topic : std::uint8_t {
  hello,     ///< the node, and the rights of this operator
  tree,      ///< all actors with their counters
  actor,     ///< one actor: counters, and a histogram for each kind of message
  mailbox,   ///< one actor: waiting messages by kind
  state,     ///< one actor: its state
  links,     ///< connections to peers
  consensus, ///< view, leader, votes, certificates, and what it waits for
  mempool,
  ledger, ///< newest block, tables with their number of rows, free disk space
  rows,   ///< a page of a table: one digest of all rows, and on request one of each
  contracts,
  evidence,
  config,    ///< each value and its origin
  operation, ///< the state of an operation, by its id
  logs,      ///< the last lines, and with `follow` all later ones
  trace,     ///< messages sent and received by one actor
  stop,      ///< ends a stream
  kill,
  restart,
  pause,
  resume,
  log_level,
  fault,
};
constexpr bool known(topic x) { return x <= topic::fault; }
/// Without a default, so that the compiler asks for a decision on each new topic.
constexpr bool needs_control(topic about) {
  switch (about) {
  case topic::hello:
  case topic::tree:
  case topic::actor:
  case topic::mailbox:
  case topic::state:
  case topic::links:
  case topic::consensus:
  case topic::mempool:
  case topic::ledger:
  case topic::rows:
  case topic::contracts:
  case topic::evidence:
  case topic::config:
  case topic::operation:
  case topic::logs:
  case topic::trace:
  case topic::stop:
    return false;
  case topic::kill:
  case topic::restart:
  case topic::pause:
  case topic::resume:
  case topic::log_level:
  case topic::fault:
    break;
  }
  return true;
}
std::string_view to_string(topic about);

/// The rights of an operator.
enum class role : std::uint8_t { read, control };
constexpr bool known(role x) { return x <= role::control; }
std::string_view to_string(role rights);

constexpr std::size_t max_question_bytes = 4 * 1024;
constexpr std::size_t max_answer_bytes = 256 * 1024;
/// Numbers are limited to this when they are read, so that sums of them cannot overflow.
constexpr std::int64_t max_number = std::int64_t{1} << 53;

struct question {
  std::uint32_t number = 0; ///< chosen by the shell and repeated in the answers
  topic about{};
  value_map arguments; ///< see reports.hpp
  template <class Archive>
  void serialize(Archive& a);
};

struct answer {
  std::uint32_t number = 0;
  bool last = true;    ///< false: more answers follow
  std::string failure; ///< an error message of one line; empty if successful
  value_map body;      ///< see reports.hpp
  template <class Archive>
  void serialize(Archive& a);
};

bytes make_frame(const question& asked);
/// An answer that would be too large is replaced by a failure that says so.
bytes make_frame(const answer& reply);

struct answer_head {
  std::uint32_t number = 0;
  bool last = true;
};
/// Reads only the first two members of an answer. Errors: malformed.
result<answer_head> head_of_answer(bytes_view frame);

/// Errors: malformed, too_large.
result<question> open_question(bytes_view frame);
result<answer> open_answer(bytes_view frame);

} // namespace tallymesh::introspection
