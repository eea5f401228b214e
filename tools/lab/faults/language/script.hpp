// A parsed fault script: parties, loads, acts with their times, and checks. FAULTS.md has the
// grammar. Values; any thread.
#pragma once

#include "messages/base/digest.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tallymesh::faults {

using duration = std::chrono::microseconds;

namespace script_limits {
constexpr std::size_t script_bytes = 64 * 1024;
constexpr std::size_t line_bytes = 1000;
constexpr std::size_t statements = 500;
constexpr std::uint64_t nodes = 64;
constexpr std::size_t path_bytes = 512;
constexpr std::size_t repetitions = 10'000; ///< of all `every` statements together
constexpr duration max_duration = std::chrono::hours(24);
constexpr std::uint64_t rate_per_s = 100'000;
constexpr std::uint64_t size_bytes = 1024 * 1024;
constexpr std::uint64_t byte_rate = 10'000'000'000;
} // namespace script_limits

/// An item of a set of nodes. All but `node` and `all` are looked up when the act happens.
struct node_selector {
  enum class scope {
    node,   ///< `number`
    all,    ///< *
    leader, ///< of the highest current view
    killed,
    stopped,
    random, ///< `number` running nodes
  };
  scope kind = scope::node;
  std::uint16_t number = 0; ///< from 0: n1 is 0
  bool operator==(const node_selector&) const = default;
};
using node_set = std::vector<node_selector>;

/// One direction of a line between two nodes.
struct line_quality {
  duration min_delay{500}, max_delay{5000};
  std::uint64_t lost_ppm = 0, duplicated_ppm = 0;
  std::uint64_t bytes_per_s = 0; ///< 0: unlimited
};

enum class verb : std::uint8_t {
  partition,
  one_way,
  cut,
  line, ///< `link`
  kill,
  start,
  stop,
  resume, ///< `continue`
  disk,
  clock,
  flood,
  byzantine,
  lose_vote_log,
  restore, ///< from an older copy of the disk
  wipe,
  checkpoint,
  kill_actor,
  pause_actor,
  crash_at,
  power_loss,
  add,
  remove,
  rekey,
  recover,
  heal,
  // Checks before healing.
  live,
  converged,
  quiet,
};

enum class disk_fault : std::uint8_t { full, eio, torn, slow };
enum class flood_of : std::uint8_t {
  operations,
  garbage,      ///< random bytes for the link port
  strangers,    ///< clients with unknown keys and tokens
  slow_readers, ///< clients that do not read their answers
};
enum class byzantine_habit : std::uint8_t {
  twin,
  rogue,
  liar,
  withhold,
  equivocate,
  fork_lane,
  babble,
  replay,
  hoard,
  mute,
};
enum class crash_point : std::uint8_t {
  before_persist,
  after_persist,
  before_send,
  after_send,
};

/// Something that happens to the mesh. Each verb uses only some of the fields.
struct act {
  verb kind = verb::heal;
  std::vector<node_set>
      sets; ///< the sides of a partition, the ends of a line, or the nodes concerned
  std::optional<duration> lasting; ///< `for T`
  line_quality quality;
  disk_fault disk{};
  duration time_span{
      0}; ///< `clock`: the jump; `restore`: the time of the copy; checks: the deadline
  bool with_votes = false; ///< `restore`: the old votes in the copy are kept
  flood_of flood{};
  std::uint64_t rate_per_s = 0;
  byzantine_habit habit{};
  crash_point crashes_at{};
  std::uint64_t count = 1; ///< `crash`: at which commit or message
  std::string actor;
};

enum class check : std::uint8_t {
  no_divergence,
  no_lost_ack,
  no_double_vote,
  exactly_once,
  balances_zero,
  bounded_memory,
  converged,
  all_acked_final,
  quiet,
};
constexpr std::size_t check_count = static_cast<std::size_t>(check::quiet) + 1;
std::string_view to_string(check kind);
std::string_view to_string(verb kind);
/// Whether the nodes of such an act count as faulty. The script must name each of them, and
/// cannot write `leader` or `random`.
bool makes_faulty(verb kind);
bool changes_members(verb kind);
std::string_view to_string(disk_fault kind);
std::string_view to_string(flood_of kind);
std::string_view to_string(byzantine_habit habit);

/// A node, or a party that a node hosts.
struct party {
  std::string name, tier;
  std::uint16_t node = 0; ///< its own, or its host
};
/// Nodes that a script does not name: n1, n2 and so on, which take the four tiers in turn.
std::vector<party> unnamed_nodes(std::uint16_t count);

/// By name. "row.id" is the member `id` of the argument `row`.
using call_arguments = std::map<std::string, std::string>;

/// The administrator of a party calls an action of a contract.
struct call {
  std::size_t line = 0;
  std::size_t author = 0; ///< in script::parties
  std::string contract, action;
  call_arguments arguments;
};

/// Either stores rows at the nodes `at`, or starts rounds in each of which all `calls` are
/// made, one after the other.
struct load {
  node_set at;
  std::vector<call> calls;
  call_arguments common_arguments; ///< of all `calls`
  bool is_shared = false;          ///< each operation goes to all these nodes, under one id
  std::uint64_t rate_per_s = 0;    ///< for all these nodes together
  std::uint64_t size_bytes = 256;
  duration from{0};
  std::optional<duration> until; ///< default: healing

  bool makes_calls() const { return at.empty(); }
};

/// A line that says what happens or what must hold, except `heal`. A load includes its calls.
struct statement {
  enum class kind { link, load, at, every, always, within, after_idle };
  kind type = kind::at;
  std::size_t line = 0;
  std::size_t column = 1; ///< of `text`
  std::string text;       ///< without comment
  duration when{0};       ///< `at`, `every`: the time; `within`, `after idle`: the duration
  std::optional<duration> from, until; ///< `every`
  act does;                            ///< `link`, `at`, `every`
  load puts;
  std::vector<check> checks;

  /// True if it lists `checks`. A check before healing, such as `live`, is an act instead.
  bool is_assertion() const {
    return type == kind::always || type == kind::within || type == kind::after_idle;
  }
};

struct script {
  std::string file;
  std::string name;
  std::vector<std::string> about; ///< the comment lines above the line `nodes`
  std::uint16_t nodes = 4;
  std::size_t nodes_line = 0, nodes_column = 1; ///< position of this statement
  std::uint64_t seed = 1;
  duration heal{0};
  std::vector<statement> statements;     ///< in the order of the script
  std::vector<party> parties;            ///< the nodes by number, then the hosted parties
  std::vector<std::string> contracts;    ///< paths, relative to the folder of `file`
  std::vector<call> setup;               ///< made before time 0
  std::vector<std::string> declarations; ///< the text of the lines `node`, `party` and `setup`

  /// Those of `setup`, then those of the loads.
  std::vector<const call*> calls() const;
  /// The simulator has neither contracts nor accounts.
  bool needs_processes() const {
    return !contracts.empty() || parties.size() > nodes || !calls().empty();
  }
  /// How many faulty nodes the smallest set of voters of the script tolerates.
  std::uint16_t faulty() const { return static_cast<std::uint16_t>((fewest_voters() - 1) / 3); }
  int fewest_voters() const;
  /// The nodes of all acts with this verb, ascending.
  std::vector<std::uint16_t> named_by(verb kind) const;
  /// The nodes of genesis; the others are added.
  std::uint16_t founders() const {
    return static_cast<std::uint16_t>(nodes - named_by(verb::add).size());
  }
  bool expects(check kind) const;
  /// The longest time of a `within T after heal`.
  duration settle_within() const;
  /// All Byzantine nodes, or those with this habit.
  std::vector<std::uint16_t> byzantine(std::optional<byzantine_habit> habit = {}) const;
  /// All nodes that count as faulty: Byzantine ones, and those that lose or forget votes.
  std::vector<std::uint16_t> unreliable() const;
  std::vector<std::uint16_t> nodes_of(const load& load) const;
  /// The node that the account of a shared load belongs to: the first one that is never
  /// Byzantine, because a node can speak for its own accounts. None if all are.
  std::optional<std::uint16_t> home_of(const load& load) const;
  /// Converts the script back to text.
  std::string text() const;
};

/// Such as "hq calls orders.start".
std::string describe(const call& call, const script& script);

/// One execution of an act.
struct timed_act {
  duration when{0};
  const act* does = nullptr;
  const statement* origin = nullptr;
};
/// Sorted by time. An `every` statement gives one entry for each repetition.
std::vector<timed_act> timeline(const script& script);

std::string duration_text(duration time);
/// Describes the script, for `tally faults explain`.
std::string explain(const script& script);

} // namespace tallymesh::faults
