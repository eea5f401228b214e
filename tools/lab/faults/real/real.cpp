#include "tools/lab/faults/real/real.hpp"

#include "messages/base/clock.hpp"
#include "tools/common/mesh.hpp"
#include "tools/lab/faults/language/parser.hpp"
#include "tools/lab/faults/meaning.hpp"
#include "tools/lab/faults/real/accounts.hpp"
#include "tools/lab/faults/real/actor_killer.hpp"
#include "tools/lab/faults/real/calls.hpp"
#include "tools/lab/faults/real/clients.hpp"
#include "tools/lab/faults/real/ledgers.hpp"
#include "tools/lab/faults/real/malicious_clients.hpp"
#include "tools/lab/faults/real/pace.hpp"
#include "tools/lab/faults/real/real_mesh.hpp"
#include "tools/lab/faults/reduction.hpp"

#include <algorithm>
#include <ctime>
#include <deque>
#include <fstream>
#include <map>
#include <queue>
#include <set>
#include <sstream>
#include <stdlib.h>
#include <thread>

namespace tallymesh::faults {

namespace fs = std::filesystem;

namespace {

using clock = std::chrono::steady_clock;
using namespace std::chrono_literals;

constexpr auto poll_interval = 25ms, report_every = 1000ms;
constexpr auto all_up_within = 60s;
constexpr auto restarted_after = 300ms;
/// How often a killed actor is checked, and when it must run again.
constexpr auto actor_poll_interval = 200ms, actor_runs_within = 5000ms;
/// How often the time for healing starts again if the mesh makes progress.
constexpr int max_extensions = 10;
/// How often a check that needs an idle mesh may start.
constexpr int max_idle_rounds = 3;
constexpr std::uint32_t slow_ms = 400;
constexpr std::uint64_t max_memory_bytes = std::uint64_t{768} * 1024 * 1024;

/// A temporary directory.
class scratch {
public:
  scratch() {
    auto name = (fs::temp_directory_path() / "tallymesh-faults-XXXXXX").string();
    if (mkdtemp(name.data())) path_ = name;
  }
  ~scratch() {
    std::error_code ignored;
    if (!path_.empty()) fs::remove_all(path_, ignored);
  }
  scratch(const scratch&) = delete;
  scratch& operator=(const scratch&) = delete;
  const fs::path& path() const { return path_; }

private:
  fs::path path_;
};

class real_run {
public:
  real_run(const script& script, const real_options& options)
      : script_(script), options_(options), chance_(simulation::mix(options.seed ^ 0x7265616C)),
        acts_(timeline(script)) {}
  result<real_outcome> run();

private:
  struct task {
    clock::time_point when;
    std::uint64_t order;
    std::function<void()> callback;
    /// Reversed, because a priority queue has the greatest element on top, and we want the
    /// earliest.
    bool operator<(const task& other) const {
      return when != other.when ? when > other.when : order > other.order;
    }
  };

  void at(clock::time_point when, std::function<void()> callback) {
    tasks_.push({when, order_++, std::move(callback)});
  }
  void later(const std::optional<duration>& in, std::function<void()> callback) {
    if (in) at(clock::now() + *in, std::move(callback));
  }
  /// Time since the start of the script, in whole milliseconds.
  duration now() const {
    return std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - began_);
  }
  /// Adds a line to the timeline. `tell` also passes it to real_options::tell.
  std::string add_to_timeline(const std::string& text);
  void tell(const std::string& text);
  void report(std::optional<check> violated, const std::string& text);
  bool stopped() const { return options_.stop && options_.stop(); }

  result<void> start_all();
  void carry_out(const timed_act& scheduled);
  void apply(const act& action);
  std::filesystem::path copy_of(std::uint16_t node, duration when) const;
  void copy_disks(const act& action);
  void restore(const act& action, const node_numbers& targets);
  void wipe(const act& action, const node_numbers& targets);
  void order_checkpoint(std::uint16_t node);
  std::string why_not_joined(std::uint16_t node);
  void break_lines(const act& action);
  void set_lines(const act& action);
  void kill(const node_numbers& targets, const std::optional<duration>& lasting);
  void kill_actor(std::uint16_t node, const std::string& actor);
  void pause_actor(std::uint16_t node, const act& pause);
  void check_actor(const actor_killer::killed& victim, pid_t process, clock::time_point since);
  void break_disk(const act& action, const node_numbers& targets);
  void crash_at(const act& action, const node_numbers& targets);
  void flood(const act& action, std::uint16_t node);
  void start(std::uint16_t node);
  void vote_on_decision();
  void finish_decision();
  void play();
  void expect_live(duration within);
  void check_live();
  void check_processes();
  void log_progress();
  void heal();
  void settle();
  std::string why_not_settled();
  void watch_silence();
  void check_ledgers(int rounds_left = max_idle_rounds);
  std::vector<node_gateway> honest_gateways() const;
  void check_balances();
  void check_memory();
  bool honest(std::uint16_t node) const { return mesh_->honest(node); }
  /// A removed node runs on, but we do not expect it to follow the chain.
  bool has_all_blocks(std::uint16_t node) const {
    return honest(node) && !removed_.contains(node);
  }
  struct node_height {
    std::uint16_t node = 0;
    std::uint64_t height = 0;
    bool operator==(const node_height&) const = default;
  };
  std::vector<std::optional<api::status>> statuses(std::chrono::milliseconds timeout);
  std::vector<node_height> heights(); ///< empty if a node does not answer
  std::vector<node_height> heights_in_the_end();
  node_numbers resolve(const node_set& set);
  std::optional<std::uint16_t> leader();
  std::optional<double> when_logged(const std::string& line) const;
  std::string timeline_with_logs() const;
  void keep_dump(std::uint16_t node, const fs::path& folder);
  fs::path keep_failure();

  struct live_check {
    duration since{0}, within{0};
  };

  const script& script_;
  const real_options& options_;
  simulation::random_source chance_;
  std::vector<timed_act> acts_;
  scratch scratch_;
  std::unique_ptr<real_mesh> mesh_;
  std::vector<client::http_target> party_gateways_;
  std::uint64_t settled_by_setup_ = 0;
  std::unique_ptr<clients> clients_;
  std::unique_ptr<malicious_clients> malicious_clients_;
  std::unique_ptr<actor_killer> actor_killer_; ///< only if the script names actors
  std::size_t actors_down_ = 0;                ///< killed and not yet restarted
  clock::time_point began_;
  std::priority_queue<task> tasks_;
  std::uint64_t order_ = 0;
  line_qualities lines_;
  std::set<std::uint16_t> may_die_;  ///< nodes with failing disks or planned crashes
  std::set<std::uint16_t> armed_;    ///< those of them with planned crashes
  std::set<std::uint16_t> down_;     ///< known not to run
  std::deque<const act*> decisions_; ///< not made yet
  std::map<std::uint16_t, std::string> vote_ids_; ///< for the first of them, by node
  std::string last_vote_;                         ///< the answer, for a report
  std::uint16_t admitted_ = script_.founders(), next_voter_ = 0;
  std::set<std::uint16_t> removed_;
  bool has_checkpoint_ = false;
  std::set<std::uint16_t> joining_; ///< wiped after a checkpoint
  bool healed_ = false;
  std::vector<node_height> settled_; ///< heights at the end of the last `settle`; all equal
  pace pace_;
  std::vector<live_check> live_checks_; ///< that are not decided yet
  clock::time_point reported_;
  std::set<std::string> not_applied_;
  std::string timeline_;
  real_outcome outcome_;
};

std::string real_run::add_to_timeline(const std::string& text) {
  char head[32];
  std::snprintf(head, sizeof head, "%8.3f  ", static_cast<double>(now().count()) / 1e6);
  timeline_ += head + text + '\n';
  return head + text;
}

void real_run::tell(const std::string& text) {
  const auto line = add_to_timeline(text);
  if (options_.tell) options_.tell(line);
}

void real_run::report(std::optional<check> violated, const std::string& text) {
  outcome_.findings.push_back({violated, text});
  tell("FAILED " + to_string(outcome_.findings.back()));
}

result<real_outcome> real_run::run() {
  if (scratch_.path().empty())
    return make_error(errc::storage, "no temporary directory can be made");
  began_ = clock::now();
  auto mesh = real_mesh::make(script_.nodes, scratch_.path() / "mesh",
                              {script_.parties, script_.contracts, script_.byzantine(),
                               script_.byzantine(byzantine_habit::twin), options_.seed,
                               script_.named_by(verb::add)});
  if (!mesh) return mesh.error();
  mesh_ = std::move(*mesh);
  if (auto up = start_all(); !up) return up.error();

  std::vector<client::http_target> gateways;
  for (std::uint16_t i = 0; i < mesh_->size(); ++i)
    gateways.push_back(mesh_->gateway(i));
  malicious_clients_ = std::make_unique<malicious_clients>(gateways, options_.seed);
  if (std::any_of(acts_.begin(), acts_.end(),
                  [](const auto& each) { return !each.does->actor.empty(); })) {
    auto killer = actor_killer::attach(mesh_->directory());
    if (!killer) return killer.error();
    actor_killer_ = std::move(*killer);
  }
  const auto accounts = add_accounts(*mesh_, script_);
  if (!accounts) return accounts.error();
  TALLYMESH_TRY(party_gateways_, mesh_->gateways_of_parties());
  TALLYMESH_TRY(settled_by_setup_, make_setup_calls(script_, party_gateways_, all_up_within));
  // Time 0 of the script is only now, when the mesh runs and the setup is done.
  began_ = clock::now();
  clients_ =
      std::make_unique<clients>(script_, options_.seed, party_gateways_, began_, *accounts);
  play();
  heal();
  settle();
  if (outcome_.passed() && script_.expects(check::quiet)) watch_silence();
  const auto history = clients_->history();
  if (outcome_.passed()) check_ledgers();
  if (outcome_.passed() && script_.expects(check::balances_zero)) check_balances();
  if (script_.expects(check::bounded_memory)) check_memory();
  if (admitted_ > script_.founders() && std::ranges::any_of(acts_, [](const auto& each) {
        const auto kind = each.does->kind;
        return kind == verb::partition || kind == verb::one_way || kind == verb::cut
               || kind == verb::line;
      }))
    not_applied_.insert("lines to added nodes are not disturbed");
  for (const auto& each : script_.statements)
    if (each.type == statement::kind::load && each.puts.size_bytes > max_filler_bytes)
      not_applied_.insert("the size of a load is cut to " + std::to_string(max_filler_bytes)
                          + " bytes, because its contract takes no more");

  outcome_.operations = history.entries().size();
  outcome_.acknowledged = history.acknowledgements();
  outcome_.kills += mesh_->kills();
  outcome_.misdeeds = mesh_->misdeeds();
  outcome_.not_applied.assign(not_applied_.begin(), not_applied_.end());
  if (!outcome_.passed() && !options_.keep.empty()) outcome_.folder = keep_failure();
  clients_.reset();
  return std::move(outcome_);
}

result<void> real_run::start_all() {
  for (std::uint16_t i = 0; i < admitted_; ++i)
    if (auto up = mesh_->start(i); !up) return up.error();
  const auto began = clock::now();
  for (std::uint16_t i = 0; i < admitted_; ++i) {
    client::connection connection(mesh_->gateway(i));
    while (!connection.is_ready()) {
      if (!mesh_->running(i) || clock::now() > began + pace_.stretched(all_up_within)
          || stopped())
        return make_error(errc::unavailable,
                          mesh_->name_of(i) + " does not start: "
                              + tally::last_lines(tally::log_file(mesh_->directory_of(i)), 2));
      std::this_thread::sleep_for(poll_interval);
    }
  }
  return {};
}

// --- the script

void real_run::play() {
  // A `restore` needs a copy of the disk from an earlier time, which is its `time_span`.
  for (const auto& each : script_.statements)
    if (each.does.kind == verb::restore)
      at(began_ + each.does.time_span, [this, &each] { copy_disks(each.does); });
  for (const auto& each : acts_)
    at(began_ + each.when, [this, &each] { carry_out(each); });
  // Healing waits for open `live` checks, which would always pass afterwards. It also waits for
  // killed actors, because their supervisor must restart them without help. And it waits for
  // acts that are overdue, because this thread was busy.
  const auto healing = began_ + script_.heal;
  const auto waits = [&] {
    return !live_checks_.empty() || actors_down_ > 0
           || (!tasks_.empty() && tasks_.top().when < healing);
  };
  while ((clock::now() < healing || waits()) && outcome_.passed() && !stopped()) {
    if (!tasks_.empty() && tasks_.top().when <= clock::now()) {
      const auto next = tasks_.top();
      tasks_.pop();
      next.callback();
      continue;
    }
    check_processes();
    vote_on_decision();
    check_live();
    log_progress();
    const auto due = tasks_.empty() ? clock::now() + poll_interval : tasks_.top().when;
    pace_.sleep_until(std::min(due, clock::now() + poll_interval));
  }
}

/// On a loaded machine the check gets more time. If it holds then, it is reported as slow.
void real_run::expect_live(duration within) { live_checks_.push_back({now(), within}); }

void real_run::check_live() {
  if (live_checks_.empty()) return;
  const auto history = clients_->history();
  std::erase_if(live_checks_, [&](const live_check& pending) {
    if (now() < pending.since + pending.within) return false;
    if (history.was_live(pending.since, pending.since + pending.within)) return true;
    // A script without load has no operations.
    if (std::none_of(script_.statements.begin(), script_.statements.end(),
                     [](const auto& each) { return each.type == statement::kind::load; }))
      return true;
    const auto text = "live within " + duration_text(pending.within) + " from "
                      + duration_text(pending.since);
    if (history.was_live(pending.since, now())) {
      outcome_.slow.push_back(text + " took " + duration_text(now() - pending.since));
      tell("slow: " + outcome_.slow.back());
      return true;
    }
    if (now() < pending.since + pace_.stretched(pending.within)) return false;
    report(std::nullopt, text + ": no operation submitted since then was acknowledged by "
                             + duration_text(now()));
    return true;
  });
}

/// By node; nothing if it is down, is stopped or does not answer. All are asked at once, so
/// that acts wait for one timeout at most, however many nodes there are.
std::vector<std::optional<api::status>> real_run::statuses(std::chrono::milliseconds timeout) {
  std::vector<std::optional<api::status>> answers(mesh_->size());
  std::vector<std::jthread> workers;
  for (std::uint16_t i = 0; i < mesh_->size(); ++i)
    if (mesh_->running(i) && !mesh_->stopped(i))
      workers.emplace_back([&, i] {
        client::connection connection(mesh_->gateway(i), {.timeout = timeout});
        if (auto status = connection.status()) answers[i] = std::move(*status);
      });
  // Destroying the threads waits for them.
  workers.clear();
  return answers;
}

/// Adds the height and view of every node to the timeline, once a second.
void real_run::log_progress() {
  if (clock::now() < reported_ + report_every) return;
  reported_ = clock::now();
  std::string text;
  const auto answers = statuses(300ms);
  for (std::uint16_t i = 0; i < mesh_->size(); ++i) {
    text += (i ? ", " : "") + mesh_->name_of(i) + ' ';
    if (!mesh_->running(i) || mesh_->stopped(i)) {
      text += mesh_->running(i) ? "stopped" : "down";
      continue;
    }
    const auto& status = answers[i];
    text += status ? "height " + std::to_string(status->executed_height) + " view "
                         + std::to_string(status->view)
                   : std::string("no answer");
  }
  const auto history = clients_->history();
  add_to_timeline(text + "; " + std::to_string(history.acknowledgements()) + " of "
                  + std::to_string(history.entries().size()) + " acknowledged");
}

void real_run::carry_out(const timed_act& scheduled) {
  if (healed_) return;
  tell("line " + std::to_string(scheduled.origin->line) + ": " + scheduled.origin->text);
  apply(*scheduled.does);
}

void real_run::apply(const act& action) {
  const auto targets = action.sets.empty() ? node_numbers{} : resolve(action.sets.front());
  switch (action.kind) {
  case verb::partition:
  case verb::one_way:
  case verb::cut:
    return break_lines(action);
  case verb::line:
    return set_lines(action);
  case verb::kill:
    return kill(targets, action.lasting);
  case verb::power_loss:
    // This only kills all nodes, so writes that are not synced survive. The test
    // `faults_power_loss` checks what a disk can lose.
    return kill(resolve({{node_selector::scope::all, 0}}), action.lasting);
  case verb::start:
    for (const auto each : targets)
      start(each);
    return;
  case verb::stop:
    for (const auto each : targets)
      mesh_->stop(each);
    return later(action.lasting, [this, targets] {
      for (const auto each : targets)
        mesh_->resume(each);
    });
  case verb::resume:
    for (const auto each : targets)
      mesh_->resume(each);
    return;
  case verb::disk:
    return break_disk(action, targets);
  case verb::clock: {
    const auto by_ms = action.time_span.count() / 1000;
    for (const auto each : targets)
      mesh_->control(each).clock_offset_ms += by_ms;
    return later(action.lasting, [this, targets, by_ms] {
      for (const auto each : targets)
        mesh_->control(each).clock_offset_ms -= by_ms;
    });
  }
  case verb::flood:
    for (const auto each : targets)
      flood(action, each);
    return;
  case verb::lose_vote_log:
    for (const auto each : targets) {
      mesh_->lose_vote_log(each);
      down_.insert(each);
      later(restarted_after, [this, each] { start(each); });
    }
    return;
  case verb::restore:
    return restore(action, targets);
  case verb::wipe:
    return wipe(action, targets);
  case verb::checkpoint:
    for (const auto each : targets)
      order_checkpoint(each);
    return;
  case verb::kill_actor:
    for (const auto each : targets)
      kill_actor(each, action.actor);
    return;
  case verb::pause_actor:
    for (const auto each : targets)
      pause_actor(each, action);
    return;
  case verb::crash_at:
    return crash_at(action, targets);
  case verb::add:
  case verb::remove:
  case verb::rekey:
    return decisions_.push_back(&action);
  case verb::live:
    return expect_live(action.time_span);
  case verb::converged:
  case verb::quiet:
  case verb::recover:
    return; // refused by simulation_only()
  case verb::byzantine:
    for (const auto each : targets)
      if (auto done = mesh_->make_byzantine(each, action.habit); !done)
        report(std::nullopt, done.error().context);
    return;
  case verb::heal:
    return;
  }
}

/// Sends the vote of one node on the oldest open decision; each call takes the next node. It
/// waits only briefly, because other acts must happen on time. A vote keeps its id unless it is
/// refused, so a later call gets the receipt.
void real_run::vote_on_decision() {
  if (decisions_.empty()) return;
  next_voter_ = (next_voter_ + 1) % admitted_;
  const auto voter = next_voter_;
  const auto verb = decisions_.front()->kind;
  const auto subject = decisions_.front()->sets[0][0].number;
  // The node that the decision is about does not vote, because it may lose its links before it
  // has the receipt.
  if (voter == subject || removed_.contains(voter) || !mesh_->running(voter)
      || mesh_->stopped(voter))
    return;
  const auto arguments = mesh_->prepare_decision(verb, subject);
  if (!arguments) return report(std::nullopt, arguments.error().context);
  auto& id = vote_ids_[voter];
  while (id.size() < 32)
    id += "0123456789abcdef"[chance_.below(16)];
  client::connection connection(mesh_->gateway(voter));
  const auto line = R"({"id":")" + id + R"(","contract":"mesh","action":")"
                    + std::string(to_string(verb)) + R"(_node","arguments":)" + *arguments
                    + "}\n";
  const auto answer =
      connection.submit_lines(line, {{"wait", "finalized"}, {"timeout_ms", 100}}, 500ms);
  if (!answer) return;
  last_vote_ = answer->body;
  const auto receipt = api::parse<api::receipt>(last_vote_);
  if (!receipt) return; // not final yet
  if (!receipt->ok) id.clear();
  const auto decides = [](const api::receipt::event& event) {
    return event.name == "node_vote" && tally::flag_at(event.what.json, "decided");
  };
  if (std::ranges::any_of(receipt->events, decides)) finish_decision();
}

void real_run::finish_decision() {
  const auto verb = decisions_.front()->kind;
  const auto node = decisions_.front()->sets[0][0].number;
  decisions_.pop_front();
  vote_ids_.clear();
  tell("decided: " + std::string(to_string(verb)) + ' ' + mesh_->name_of(node));
  if (verb == verb::remove) removed_.insert(node);
  if (verb == verb::add) ++admitted_;
  if (verb == verb::rekey)
    if (const auto done = mesh_->use_new_key(node); !done)
      report(std::nullopt, done.error().context);
  // An added node starts now. After `rekey`, `use_new_key` has ended the node, and it starts
  // again unless it was down before. A removed node still runs, so `start` does nothing.
  if (verb == verb::add || !down_.contains(node)) start(node);
}

node_numbers real_run::resolve(const node_set& set) {
  return faults::resolve(set,
                         {mesh_->size(), [this](auto each) { return mesh_->running(each); },
                          [this](auto each) { return mesh_->stopped(each); },
                          [this] { return leader(); }},
                         chance_);
}

std::optional<std::uint16_t> real_run::leader() {
  std::optional<std::uint16_t> found;
  std::uint64_t highest = 0;
  for (const auto& status : statuses(pace_.stretched(300ms))) {
    if (!status || status->view < highest) continue;
    for (std::uint16_t k = 0; k < mesh_->size(); ++k)
      if (mesh_->name_of(k) == status->leader) {
        found = k;
        highest = status->view;
      }
  }
  if (found)
    tell("the leader is " + mesh_->name_of(*found));
  else
    not_applied_.insert("an act on the leader was left out, because no node has named one");
  return found;
}

std::filesystem::path real_run::copy_of(std::uint16_t node, duration when) const {
  return mesh_->directory()
         / (mesh_->name_of(node) + "-at-" + std::to_string(when.count()) + "us");
}

void real_run::copy_disks(const act& action) {
  for (const auto each : resolve(action.sets.front()))
    if (auto done = mesh_->copy_disk(each, copy_of(each, action.time_span)); !done)
      report(std::nullopt, done.error().context);
}

void real_run::restore(const act& action, const node_numbers& targets) {
  for (const auto each : targets) {
    if (auto done = mesh_->restore(each, copy_of(each, action.time_span), action.with_votes);
        !done)
      report(std::nullopt, done.error().context);
    down_.insert(each);
  }
  later(action.lasting.value_or(duration(restarted_after)), [this, targets] {
    for (const auto each : targets)
      start(each);
  });
}

void real_run::wipe(const act& action, const node_numbers& targets) {
  // `kill` only schedules the restart, so the data is gone by then.
  kill(targets, action.lasting.value_or(duration(restarted_after)));
  for (const auto each : targets) {
    std::error_code code;
    fs::remove_all(mesh_->directory_of(each) / "data", code);
    if (code) report(std::nullopt, "cannot wipe a node: " + code.message());
    if (has_checkpoint_) joining_.insert(each);
  }
}

/// Waits until the checkpoint is certified, and so delays later acts. A node that is wiped
/// before that would execute all blocks instead of joining.
void real_run::order_checkpoint(std::uint16_t node) {
  const auto done = run_tally(mesh_->directory(), {"node", "checkpoint", "--now", "--timeout",
                                                   "120", "--node", mesh_->name_of(node)});
  if (!done) return report(std::nullopt, done.error().context);
  has_checkpoint_ = true;
  tell("the checkpoint is certified");
}

std::string real_run::why_not_joined(std::uint16_t node) {
  const auto name = mesh_->name_of(node);
  std::ostringstream log;
  log << std::ifstream(tally::log_file(mesh_->directory_of(node))).rdbuf();
  if (log.view().find("joined from the checkpoint") == std::string_view::npos)
    return name + " has not joined from a checkpoint";
  // We read the ledger only to see that the node can show all of it.
  const auto history = read_ledgers({{node, mesh_->gateway(node)}});
  return history ? "" : name + " lacks history: " + history.error().context;
}

void real_run::break_lines(const act& action) {
  std::vector<node_numbers> sides;
  for (const auto& each : action.sets)
    sides.push_back(resolve(each));
  const auto broken = interrupted_lines(action, std::move(sides), mesh_->size());
  for (const auto& [from, to] : broken)
    mesh_->network().cut(from, to);
  later(action.lasting, [this, broken] {
    for (const auto& [from, to] : broken)
      mesh_->network().mend(from, to);
  });
}

void real_run::set_lines(const act& action) {
  const auto some = resolve(action.sets[0]), others = resolve(action.sets[1]);
  const auto added = lines_.add(some, others, action.quality);
  for (const auto& each : added.lines)
    mesh_->network().set(each.first, each.second, action.quality);
  later(action.lasting, [this, added] {
    constexpr line_quality undisturbed{duration(0), duration(0), 0, 0, 0};
    lines_.remove(added);
    for (const auto& each : added.lines)
      mesh_->network().set(each.first, each.second, lines_.of(each).value_or(undisturbed));
  });
}

void real_run::start(std::uint16_t node) {
  // A newcomer starts only when it is admitted.
  if (node >= admitted_ || mesh_->running(node)) return;
  const auto disk = static_cast<disk_state>(mesh_->control(node).disk.load());
  const bool fails = disk != disk_state::well && disk != disk_state::slow;
  // From now on, an end of the node is an error, unless its disk still fails or a crash is
  // still planned.
  if (!fails && !armed_.contains(node)) may_die_.erase(node);
  down_.erase(node);
  if (auto up = mesh_->start(node); !up) report(std::nullopt, up.error().context);
}

void real_run::kill(const node_numbers& targets, const std::optional<duration>& lasting) {
  for (const auto each : targets) {
    mesh_->kill(each);
    down_.insert(each);
    tell(mesh_->name_of(each) + " killed");
  }
  later(lasting, [this, targets] {
    for (const auto each : targets)
      start(each);
  });
}

void real_run::pause_actor(std::uint16_t node, const act& pause) {
  const auto text = mesh_->name_of(node) + "'s " + pause.actor;
  if (!mesh_->running(node) || mesh_->stopped(node))
    return tell(text + " cannot be paused: the node does not run");
  const auto done = actor_killer_->pause(
      node, pause.actor, std::chrono::ceil<std::chrono::milliseconds>(*pause.lasting));
  if (!done) return report(std::nullopt, text + " cannot be paused: " + done.error().context);
  tell(text + " paused");
}

void real_run::kill_actor(std::uint16_t node, const std::string& actor) {
  const auto text = mesh_->name_of(node) + "'s " + actor;
  if (!mesh_->running(node) || mesh_->stopped(node))
    return tell(text + " cannot be killed: the node does not run");
  const auto done = actor_killer_->kill(node, actor);
  if (!done) return report(std::nullopt, text + " cannot be killed: " + done.error().context);
  tell(text + " killed");
  ++outcome_.actors_killed;
  ++actors_down_;
  check_actor(*done, mesh_->process_of(node), clock::now());
}

/// Repeats itself until the actor runs again or its node has ended. If that takes too long, the
/// run fails.
void real_run::check_actor(const actor_killer::killed& victim, pid_t process,
                           clock::time_point since) {
  const bool gone = !mesh_->running(victim.node) || mesh_->process_of(victim.node) != process;
  if (gone || actor_killer_->runs_again(victim)) {
    --actors_down_;
    if (!gone) tell(mesh_->name_of(victim.node) + "'s " + victim.actor + " runs again");
    return;
  }
  // A stopped node cannot restart its actor, so we keep waiting.
  if (clock::now() - since > pace_.stretched(clock::duration(actor_runs_within))
      && !mesh_->stopped(victim.node))
    return report(std::nullopt, mesh_->name_of(victim.node) + "'s " + victim.actor
                                    + " was killed and does not run again");
  at(clock::now() + actor_poll_interval,
     [this, victim, process, since] { check_actor(victim, process, since); });
}

disk_state disk_state_of(disk_fault fault) {
  switch (fault) {
  case disk_fault::full:
    return disk_state::full;
  case disk_fault::eio:
    return disk_state::eio;
  case disk_fault::torn:
    return disk_state::torn;
  case disk_fault::slow:
    break;
  }
  return disk_state::slow;
}

void real_run::break_disk(const act& action, const node_numbers& targets) {
  for (const auto each : targets) {
    auto& control = mesh_->control(each);
    control.slow_ms = slow_ms;
    control.disk = static_cast<std::uint32_t>(disk_state_of(action.disk));
    if (action.disk != disk_fault::slow) may_die_.insert(each);
  }
  later(action.lasting, [this, targets] {
    for (const auto each : targets) {
      mesh_->control(each).disk = static_cast<std::uint32_t>(disk_state::well);
      start(each); // if it ended because of its disk
    }
  });
}

void real_run::flood(const act& action, std::uint16_t node) {
  switch (action.flood) {
  case flood_of::operations:
    return malicious_clients_->flood_operations(node, action.rate_per_s, *action.lasting);
  case flood_of::garbage:
    return malicious_clients_->flood_garbage(mesh_->link_port(node), action.rate_per_s,
                                             *action.lasting);
  case flood_of::strangers:
    return malicious_clients_->flood_strangers(node, mesh_->link_port(node), action.rate_per_s,
                                               *action.lasting);
  case flood_of::slow_readers:
    return malicious_clients_->flood_slow_readers(node, action.rate_per_s, *action.lasting);
  }
}

void real_run::crash_at(const act& action, const node_numbers& targets) {
  for (const auto target : targets) {
    auto& control = mesh_->control(target);
    const auto nth = static_cast<std::int32_t>(action.count);
    if (action.crashes_at == crash_point::before_persist)
      control.before_sync = nth;
    else if (action.crashes_at == crash_point::after_persist)
      control.after_sync = nth;
    else if (action.crashes_at == crash_point::before_send)
      control.before_send = nth;
    else
      control.after_send = nth;
    may_die_.insert(target);
    armed_.insert(target);
  }
  later(action.lasting, [this, targets] {
    for (const auto each : targets)
      start(each);
  });
}

/// The run fails if a node ends without a reason in the script.
void real_run::check_processes() {
  for (std::uint16_t i = 0; i < admitted_; ++i) {
    if (down_.contains(i) || mesh_->running(i)) continue;
    down_.insert(i);
    // At a planned crash, the preloaded library sends SIGKILL, so it counts as a kill.
    outcome_.kills += armed_.erase(i);
    const auto last = tally::last_lines(tally::log_file(mesh_->directory_of(i)), 1);
    tell(mesh_->name_of(i) + " has ended: " + last);
    if (!may_die_.contains(i) && honest(i))
      report(std::nullopt, mesh_->name_of(i) + " ended by itself: " + last);
  }
}

// --- the end

void real_run::heal() {
  healed_ = true;
  may_die_.clear();
  armed_.clear();
  tell("healing: all lines work, all nodes run");
  mesh_->network().heal();
  mesh_->end_byzantine_nodes();
  for (std::uint16_t i = 0; i < mesh_->size(); ++i) {
    auto& control = mesh_->control(i);
    control.disk = static_cast<std::uint32_t>(disk_state::well);
    control.clock_offset_ms = 0;
    control.before_sync = control.after_sync = control.before_send = control.after_send = 0;
    if (!honest(i)) continue;
    mesh_->resume(i);
    start(i);
  }
}

/// This also checks `no_double_vote`, because the status of a node has its count of evidence.
/// So any call can make the run fail.
std::vector<real_run::node_height> real_run::heights() {
  std::vector<node_height> found;
  const auto answers = statuses(pace_.stretched(2000ms));
  for (std::uint16_t i = 0; i < mesh_->size(); ++i) {
    if (!has_all_blocks(i)) continue;
    const auto& status = answers[i];
    if (!status) return {};
    found.push_back({i, status->executed_height});
    // With Byzantine nodes, evidence is expected.
    if (status->evidence > 0 && script_.byzantine().empty())
      report(check::no_double_vote, mesh_->name_of(i) + " has evidence of contradicting votes");
  }
  return found;
}

/// Repeats heights() for a while, because a node on a loaded machine may answer late.
std::vector<real_run::node_height> real_run::heights_in_the_end() {
  const auto end = clock::now() + pace_.stretched(duration{std::chrono::seconds{20}});
  auto found = heights();
  while (found.empty() && clock::now() < end && !stopped()) {
    pace_.sleep_until(clock::now() + 4 * poll_interval);
    found = heights();
  }
  return found;
}

/// Empty if all operations are acknowledged, all honest nodes have the same height, and no
/// change of members or join is under way. It then notes the heights in `settled_`.
std::string real_run::why_not_settled() {
  if (!decisions_.empty()) return "a decision is not made; the last vote got: " + last_vote_;
  if (const auto open = clients_->open(); open > 0)
    return std::to_string(open) + " operations are not acknowledged";
  const auto all = heights();
  if (all.empty()) return "a node does not answer";
  for (const auto& each : all)
    if (each.height != all.front().height)
      return mesh_->name_of(all.front().node) + " is at height "
             + std::to_string(all.front().height) + ", " + mesh_->name_of(each.node) + " at "
             + std::to_string(each.height);
  // An epoch that is still due would add blocks.
  for (const auto& each : all) {
    client::connection connection(mesh_->gateway(each.node),
                                  {.timeout = pace_.stretched(2000ms)});
    const auto rows = connection.row_page("mesh.members", {{"limit", 100}});
    if (!rows) return rows.error().context;
    for (const auto* sign : {R"("candidate")", R"("leaving")", R"("rekeyed":true)"})
      if (api::to_json(*rows).find(sign) != std::string::npos)
        return std::string("a node is still ") + sign;
    const auto status = connection.status();
    if (!status) return status.error().context;
    const auto next = std::to_string(status->epoch + 1);
    if (connection.row_details("mesh.epochs", {next}))
      return "epoch " + next + " is sealed, but has not begun";
  }
  for (const auto each : joining_)
    if (auto why = has_all_blocks(each) ? why_not_joined(each) : ""; !why.empty()) return why;
  // The checks above take time, in which the heights may have changed.
  if (heights() != all) return "there are still new blocks";
  settled_ = all;
  return {};
}

/// Waits until all operations are final on all nodes. The time starts again as long as the mesh
/// makes progress.
void real_run::settle() {
  const auto began = clock::now();
  auto end = began + script_.settle_within();
  std::string why, before;
  int extensions = 0;
  while (!stopped() && outcome_.passed()) {
    check_processes();
    log_progress();
    vote_on_decision();
    why = why_not_settled();
    if (why.empty()) break;
    if (clock::now() > end) {
      // The text of the reason contains the heights or the number of open operations. So if it
      // differs from that at the last deadline, we assume that the mesh makes progress.
      if (why == before || extensions == max_extensions) break;
      ++extensions;
      before = why;
      end = clock::now() + pace_.stretched(script_.settle_within());
    }
    pace_.sleep_until(clock::now() + 4 * poll_interval);
  }
  if (stopped()) return report(std::nullopt, "interrupted");
  if (!outcome_.passed()) return;
  const duration took =
      std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - began);
  if (!why.empty())
    return report(check::converged,
                  "not within " + duration_text(took) + " after healing: " + why);
  tell("all operations are final on all nodes, " + duration_text(took) + " after healing");
  if (took > script_.settle_within())
    outcome_.slow.push_back("converged after " + duration_text(took) + " instead of "
                            + duration_text(script_.settle_within()));
}

/// Whether nodes may offer new vote keys (S21), which can happen after the clients are done.
bool may_change_keys(const script& script) {
  return std::ranges::any_of(script.statements, [](const auto& statement) {
    return makes_faulty(statement.does.kind) || changes_members(statement.does.kind);
  });
}

/// Checks that no node adds a block during the time of `after idle`. If keys may change, blocks
/// with operations start this time again.
void real_run::watch_silence() {
  duration idle{0};
  for (const auto& each : script_.statements)
    if (each.type == statement::kind::after_idle) idle = std::max(idle, each.when);
  for (int round = 0; round < max_idle_rounds; ++round) {
    const auto end = clock::now() + idle;
    while (clock::now() < end && !stopped())
      pace_.sleep_until(clock::now() + 4 * poll_interval);
    const auto after = heights_in_the_end();
    if (stopped()) return;
    if (after.empty()) return report(check::quiet, "a node does not answer");
    if (after == settled_) return;
    const auto operations =
        count_operations(mesh_->gateway(std::ranges::max(after, {}, &node_height::height).node),
                         settled_.front().height + 1);
    if (!operations) return report(check::quiet, operations.error().context);
    if (*operations == 0 || !may_change_keys(script_))
      return report(check::quiet, "there are new blocks without new operations of clients");
    tell(std::to_string(*operations) + " operations came after those of the clients");
    settle();
    if (!outcome_.passed()) return;
  }
  report(check::quiet, "there are still new operations");
}

std::vector<node_gateway> real_run::honest_gateways() const {
  std::vector<node_gateway> gateways;
  for (std::uint16_t node = 0; node < mesh_->size(); ++node) {
    if (!has_all_blocks(node)) continue;
    gateways.push_back({node, mesh_->gateway(node)});
    for (std::size_t party = 0; party < script_.parties.size(); ++party)
      if (script_.parties[party].node == node)
        gateways.back().authors.push_back({party_gateways_[party], clients_->calls_of(party)});
  }
  return gateways;
}

/// Only level 1 reads the balances of all parties. The other nodes have the same, because
/// check_ledgers() has compared the results of all blocks.
void real_run::check_balances() {
  for (const auto& gateway : honest_gateways()) {
    if (script_.parties[gateway.node].tier != "level1") continue;
    auto copy = read_settlement(gateway);
    if (!copy) return report(check::balances_zero, copy.error().context);
    for (const auto& each : judge_balances(*copy, settled_by_setup_ + clients_->settled()))
      report(each.violated, each.text);
    outcome_.settlement = std::move(*copy);
  }
}

void real_run::check_ledgers(int rounds_left) {
  std::set<std::string> called_contracts;
  for (const auto* each : script_.calls())
    called_contracts.insert(each->contract);
  const auto copies = read_ledgers(honest_gateways(), called_contracts);
  // Operations of the nodes themselves can add blocks while the ledgers are read. The copies
  // could then differ, or reading them could fail, so we let the mesh settle and read again.
  if (rounds_left > 1 && heights_in_the_end() != settled_) {
    settle();
    if (outcome_.passed()) check_ledgers(rounds_left - 1);
    return;
  }
  if (!copies) return report(std::nullopt, copies.error().context);
  for (const auto& each : *copies)
    outcome_.blocks = std::max<std::uint64_t>(outcome_.blocks, each.blocks.size());
  for (const auto& each : judge(clients_->history(), *copies))
    report(each.violated, each.text);
}

void real_run::check_memory() {
  for (std::uint16_t i = 0; i < mesh_->size(); ++i) {
    const auto peak = mesh_->peak_memory(i);
    outcome_.peak_memory_bytes = std::max(outcome_.peak_memory_bytes, peak);
    if (peak > max_memory_bytes)
      report(check::bounded_memory,
             mesh_->name_of(i) + " used " + std::to_string(peak / 1024 / 1024) + " MiB");
  }
}

/// Converts the local time at the start of a log line to seconds since the start of the script.
std::optional<double> real_run::when_logged(const std::string& line) const {
  std::tm parts{};
  const char* rest = ::strptime(line.c_str(), "%Y-%m-%d %H:%M:%S", &parts);
  if (!rest || *rest != '.') return std::nullopt;
  parts.tm_isdst = -1;
  const auto at = static_cast<double>(::mktime(&parts)) + std::strtod(rest, nullptr);
  const auto gone = std::chrono::duration<double>(clock::now() - began_).count();
  const auto now_s = std::chrono::duration<double>(wall_clock().time_since_epoch()).count();
  return at - (now_s - gone);
}

/// The timeline with the warnings and errors from all logs, sorted by time. Lines of a node
/// with a wrong clock are at the wrong place.
std::string real_run::timeline_with_logs() const {
  // Lines of both kinds begin with their time, which we replace.
  static constexpr std::size_t timeline_time_bytes = 10, log_time_bytes = 24;
  std::multimap<double, std::string> all;
  const auto each_line = [](std::istream& in, const auto& take) {
    for (std::string line; std::getline(in, line);)
      take(line);
  };
  std::istringstream lines(timeline_);
  each_line(lines, [&](const std::string& line) {
    all.emplace(std::strtod(line.c_str(), nullptr),
                line.substr(std::min(timeline_time_bytes, line.size())));
  });
  for (std::uint16_t i = 0; i < mesh_->size(); ++i) {
    std::ifstream log(tally::log_file(mesh_->directory_of(i)));
    each_line(log, [&](const std::string& line) {
      const auto at = when_logged(line);
      const auto text = line.substr(std::min(log_time_bytes, line.size()));
      for (const auto* level : {"warn", "error", "critical"})
        if (at && text.starts_with(level))
          all.emplace(*at, mesh_->name_of(i) + " logs " + text);
    });
  }
  std::string out;
  for (const auto& [at, text] : all) {
    char head[32];
    std::snprintf(head, sizeof head, "%8.3f  ", at);
    out += head + text + '\n';
  }
  return out;
}

/// Saves the log, the status and the blocks of a node, or the error if it does not answer.
void real_run::keep_dump(std::uint16_t node, const fs::path& folder) {
  const auto name = mesh_->name_of(node);
  std::error_code ignored;
  fs::copy_file(tally::log_file(mesh_->directory_of(node)), folder / (name + ".log"),
                fs::copy_options::overwrite_existing, ignored);
  client::connection connection(mesh_->gateway(node), {.timeout = 2000ms});
  const auto save = [&](const char* page, const auto& answer) {
    std::ofstream(folder / (name + '.' + page + ".json"))
        << (answer ? api::to_json(*answer) : answer.error().context) << '\n';
  };
  save("status", connection.status());
  save("blocks", connection.blocks({{"limit", 100}}));
}

/// Writes the folder of a failed run (FAULTS.md).
fs::path real_run::keep_failure() {
  const auto folder =
      options_.keep
      / (fs::path(script_.file).stem().string() + "-real-" + std::to_string(options_.seed));
  std::error_code ignored;
  fs::create_directories(folder, ignored);
  auto played = script_;
  played.seed = options_.seed;
  std::ofstream(folder / "script.fault") << played.text();
  std::ofstream verdict(folder / "verdict.txt");
  for (const auto& each : outcome_.findings)
    verdict << to_string(each) << '\n';
  std::ofstream(folder / "timeline.txt") << timeline_with_logs();
  std::ofstream clients_file(folder / "clients.txt");
  const auto history = clients_->history();
  for (const auto& [id, entry] : history.entries())
    clients_file << id << ' ' << mesh_->name_of(entry.node) << " submitted "
                 << duration_text(entry.submitted) << " acknowledged "
                 << (entry.acknowledged ? duration_text(*entry.acknowledged) : "never") << '\n';
  for (std::uint16_t i = 0; i < mesh_->size(); ++i)
    keep_dump(i, folder);
  return folder;
}

} // namespace

std::vector<std::string> simulation_only(const script& script) {
  std::vector<std::string> found;
  const auto refuse = [&](std::size_t line, std::size_t column, const std::string& why) {
    found.push_back(script.file + ':' + std::to_string(line) + ':' + std::to_string(column)
                    + ": " + why);
  };
  const auto refuse_word = [&](const statement& statement, std::string_view word,
                               const std::string& why) {
    const auto at = statement.text.find(word);
    refuse(statement.line, statement.column + (at == std::string::npos ? 0 : at), why);
  };
  if (script.nodes > 1 && script.nodes < 4)
    refuse(script.nodes_line, script.nodes_column,
           "a real mesh has 1 node or 4 and more: write n1..n4");
  for (const auto& statement : script.statements) {
    if (statement.does.kind == verb::converged || statement.does.kind == verb::quiet)
      refuse_word(statement, to_string(statement.does.kind),
                  "on real processes this is checked only after healing: delete this line");
    if (statement.does.kind == verb::recover)
      refuse_word(statement, "recover",
                  "on real processes, tests/end_to_end/recover does this");
    if (changes_members(statement.does.kind) && !script.byzantine().empty())
      refuse_word(statement, to_string(statement.does.kind),
                  "on real processes, Byzantine nodes need fixed keys: delete this line");
    if (statement.does.kind == verb::add && script.parties.size() > script.nodes)
      refuse_word(
          statement, "add",
          "the runner cannot add a node to a mesh with hosted parties: delete this line");
    if (statement.does.kind == verb::line && statement.does.quality.duplicated_ppm > 0)
      refuse_word(statement, "duplicate",
                  "TCP delivers everything once between real nodes: delete this");
  }
  return found;
}

/// Writes reduced.fault. Real runs differ, so a statement may be kept although it is not
/// needed.
static void write_reduced(const script& original, const real_options& options,
                          const real_outcome& failed) {
  const auto end = clock::now() + options.reduce_for;
  real_options quietly;
  quietly.seed = options.seed;
  quietly.stop = [&] { return clock::now() > end || (options.stop && options.stop()); };
  const auto broken = failed.findings.front().violated;
  const auto fails_too = [&](const script& shorter) {
    // Removing a statement can make the script invalid. For example, the parser refuses
    // balances_zero without calls.
    if (quietly.stop() || !parse_script(shorter.text(), shorter.file)) return false;
    if (options.tell)
      options.tell("trying with " + std::to_string(shorter.statements.size()) + " lines");
    const auto again = real_run(shorter, quietly).run();
    return again && !quietly.stop() && !again->passed()
           && again->findings.front().violated == broken;
  };
  std::ofstream(failed.folder / "reduced.fault") << reduce(original, fails_too).text();
}

result<real_outcome> run_real(const script& script, const real_options& options) {
  if (const auto why = simulation_only(script); !why.empty())
    return make_error(errc::unsupported, why.front());
  // With absolute paths, the scripts in the folder of a failed run find the contracts, too.
  auto located = script;
  std::error_code ignored; // `tally init` reports a file that it cannot read
  for (auto& each : located.contracts)
    each = fs::absolute(fs::path(script.file).parent_path() / each, ignored);
  auto done = real_run(located, options).run();
  if (done && !done->passed() && options.reduce_for.count() > 0 && !done->folder.empty()
      && !(options.stop && options.stop()))
    write_reduced(located, options, *done);
  return done;
}

} // namespace tallymesh::faults
