#include "actors/reconciler/reconciler.hpp"

#include "actors/runtime/child_process.hpp"
#include "actors/runtime/wiring.hpp"
#include "messages/base/clock.hpp"

#include "actors/runtime/log.hpp"
#include "messages/text/json_fields.hpp"
#include <boost/json.hpp>
#include <cstdlib>
#include <ctime>
#include <sys/resource.h>
#include <unistd.h>

namespace tallymesh::reconciler {

namespace {

namespace json = boost::json;
using node::child_end, node::child_limits, node::child_process, node::comparison;
using verdict = comparison::verdict;

constexpr child_limits allowed{std::chrono::hours(1), std::size_t{4} << 20};
constexpr std::int64_t minute_ms = 60'000;
constexpr std::int64_t not_ready_pause_ms = 5'000;
constexpr std::size_t max_causes = 100, max_text_bytes = 400;

constexpr int low_priority = 10;
/// How long the actor waits for the program before it reads its mailbox again.
constexpr std::chrono::milliseconds wait_slice{100};

/// From the actor to itself: start the next comparison, if one is due.
using schedule_atom = caf::atom_constant<caf::atom("schedule")>;
/// From the actor to itself: wait for the running comparison.
using follow_atom = caf::atom_constant<caf::atom("follow")>;

struct actor_state {
  static inline const char* name = "reconciler";
  node::context_ptr context;
  std::filesystem::path program;
  const configs::reconcile_config* running = nullptr;
  instant started;
  std::optional<child_process> process;
};
using self_ptr = introspector::inspected_actor<actor_state>*;

/// Text of another program, for a log line.
std::string one_line(std::string text) {
  text = text.substr(0, std::min(text.find('\n'), max_text_bytes));
  const bool valid = is_utf8(text);
  for (auto& c : text)
    if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f || (!valid && (c & 0x80) != 0))
      c = '?';
  return text;
}

comparison failed(std::string why) {
  comparison out;
  out.result = verdict::failed;
  out.failure = std::move(why);
  return out;
}

/// The first occurrence of this time of day after `since_ms`, in local time.
std::int64_t next_at(std::chrono::minutes at, std::int64_t since_ms) {
  const auto since = static_cast<std::time_t>(since_ms / 1000);
  for (int day = 0;; ++day) {
    std::tm local{};
    ::localtime_r(&since, &local);
    local.tm_mday += day;
    local.tm_hour = static_cast<int>(at.count() / 60);
    local.tm_min = static_cast<int>(at.count() % 60);
    local.tm_sec = 0;
    local.tm_isdst = -1;
    if (const auto found = std::mktime(&local); found > since || day > 1)
      return std::int64_t{found} * 1000;
  }
}

std::string why_not(const child_end& x) {
  switch (x.ending) {
  case child_end::way::exited:
  case child_end::way::not_started:
    return x.errors.empty() ? "exit code " + std::to_string(x.code) : one_line(x.errors);
  case child_end::way::crashed:
    return "tally was ended by signal " + std::to_string(x.code);
  case child_end::way::too_slow:
    return "took longer than an hour";
  case child_end::way::too_much_output:
    break;
  }
  return "tally printed more than 4 MiB";
}

/// Only what a program needs, and nothing that belongs to tallyd.
std::vector<std::string> environment_with(const std::string& token) {
  std::vector<std::string> out{"TALLYMESH_TOKEN=" + token};
  for (const auto* name : {"PATH", "HOME", "LANG", "LC_ALL", "TZ"})
    if (const auto* held = std::getenv(name)) out.push_back(std::string(name) + "=" + held);
  return out;
}

std::vector<std::string> arguments_of(const configs::reconcile_config& reconcile_config,
                                      const std::string& gateway) {
  std::vector<std::string> out{"reconcile", "--summary", "-o", "json", "--url", gateway};
  const auto add = [&](const char* option, const std::string& text) {
    if (!text.empty()) out.push_back(std::string(option) + "=" + text);
  };
  add("--map", reconcile_config.map.string());
  add("--db", reconcile_config.database);
  add("--query", reconcile_config.query);
  add("--db-password-file", reconcile_config.database_password_file.string());
  add("--where", reconcile_config.where);
  add("--ca", reconcile_config.ca.string());
  add("--open", reconcile_config.open_to);
  if (reconcile_config.days > 0) add("--days", std::to_string(reconcile_config.days));
  out.insert(out.end(), {"--", reconcile_config.table});
  if (!reconcile_config.file.empty()) out.push_back(reconcile_config.file.string());
  return out;
}

std::string stored_form(const comparison& x) {
  json::array causes;
  for (const auto& each : x.causes)
    causes.push_back({{"cause", each.description}, {"rows", each.rows}});
  return json::serialize(json::value{{"verdict", to_string(x.result)},
                                     {"started_ms", x.started_ms},
                                     {"duration_ms", x.duration_ms},
                                     {"height", x.height},
                                     {"different", x.differences},
                                     {"causes", std::move(causes)},
                                     {"failure", x.failure}});
}

std::filesystem::path file_of(const node::context& context, const std::string& name) {
  return context.config.data_directory / "reconcile" / (name + ".json");
}

void load_results(node::context& context) {
  for (const auto& each : context.config.reconciles) {
    const auto text = configs::read_bounded(file_of(context, each.name));
    auto last = text ? result_of(*text) : comparison{};
    if (text && last.started_ms == 0) last = {}; // the file is damaged
    last.name = each.name;
    last.table = each.table;
    context.comparisons.set(std::move(last));
  }
}

void finish(self_ptr self, comparison outcome) {
  auto& state = self->state;
  const auto& entry = *std::exchange(state.running, nullptr);
  state.process.reset();
  outcome.name = entry.name;
  outcome.table = entry.table;
  outcome.started_ms = state.started.wall_ms;
  outcome.duration_ms = node::now().monotonic_ms - state.started.monotonic_ms;
  if (outcome.result == verdict::failed)
    spdlog::error("reconcile {}: not compared with {}: {}", entry.name, entry.table,
                  outcome.failure);
  else if (outcome.result == verdict::different)
    spdlog::warn("reconcile {}: {} rows differ from {} at height {}", entry.name,
                 outcome.differences, entry.table, outcome.height);
  else
    spdlog::info("reconcile {}: equal to {} at height {}", entry.name, entry.table,
                 outcome.height);
  const auto file = file_of(*state.context, entry.name);
  std::error_code ignored; // replace_file reports it
  std::filesystem::create_directories(file.parent_path(), ignored);
  if (const auto kept = configs::replace_file(file, stored_form(outcome)); !kept)
    spdlog::error("reconcile {}: {}", entry.name, kept.error().context);
  state.context->comparisons.set(std::move(outcome));
  self->send(self, schedule_atom::value);
}

void follow(self_ptr self) {
  const auto ended = self->state.process->wait(wait_slice);
  if (!ended) return self->send(self, follow_atom::value);
  constexpr int equal = 0, different = 1;
  const bool has_compared = ended->ending == child_end::way::exited
                            && (ended->code == equal || ended->code == different);
  finish(self, has_compared ? result_of(ended->output) : failed(why_not(*ended)));
}

void begin_comparison(self_ptr self, const configs::reconcile_config& entry) {
  auto& state = self->state;
  state.running = &entry;
  state.started = node::now();
  auto token = configs::read_bounded(entry.token_file, 1024);
  if (!token) return finish(self, failed(token.error().context));
  token->resize(std::min(token->find_first_of(" \r\n"), token->size()));
  const auto& listen = state.context->config.gateway.listen;
  auto command =
      arguments_of(entry, entry.url.empty() ? "http://" + listen.to_text() : entry.url);
  command.insert(command.begin(), state.program.string());
  state.process.emplace(command, environment_with(*token), allowed);
  follow(self);
}

void schedule(self_ptr self) {
  const auto& context = *self->state.context;
  const auto now_ms = wall_clock_ms();
  const configs::reconcile_config* next = nullptr;
  std::int64_t next_ms = INT64_MAX;
  for (const auto& last : context.comparisons.all()) {
    const auto& entry = *std::ranges::find(context.config.reconciles, last.name,
                                           &configs::reconcile_config::name);
    const bool has_run = last.result != verdict::not_run;
    const auto at_ms = next_run_ms(
        entry, has_run, has_run ? std::min(last.started_ms, now_ms) : context.started.wall_ms);
    if (at_ms >= next_ms) continue;
    next = &entry;
    next_ms = at_ms;
  }
  if (!next) return;
  if (next_ms <= now_ms && context.status().ready && context.children.find("gateway"))
    return begin_comparison(self, *next);
  // At most a minute at once, because the clock can be changed.
  const auto pause_ms =
      next_ms <= now_ms ? not_ready_pause_ms : std::min(next_ms - now_ms, minute_ms);
  self->delayed_send(self, std::chrono::milliseconds(pause_ms), schedule_atom::value);
}

caf::behavior behaviour(self_ptr self, node::context_ptr context,
                        std::filesystem::path program) {
  self->state.context = std::move(context);
  self->state.program = std::move(program);
  node::prepare(self);
  // The program inherits it, and so has it from its first instruction.
  ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), low_priority);
  load_results(*self->state.context);
  self->send(self, schedule_atom::value);
  return {[=](schedule_atom) { schedule(self); }, [=](follow_atom) { follow(self); }};
}

} // namespace

std::int64_t next_run_ms(const configs::reconcile_config& x, bool has_run,
                         std::int64_t since_ms) {
  if (x.at) return next_at(*x.at, since_ms);
  return has_run ? since_ms + x.every.count() * minute_ms : since_ms;
}

comparison result_of(const std::string& output) {
  const auto parsed = text::parse_json(output);
  if (!parsed) return failed("tally printed no valid result");
  const auto& summary = *parsed;
  const auto count = [](const json::value& object, std::string_view key) {
    return std::max<std::int64_t>(text::number_at(object, key), 0);
  };
  comparison out;
  for (const auto each : {verdict::equal, verdict::different, verdict::failed})
    if (text::text_at(summary, "verdict") == to_string(each)) out.result = each;
  if (out.result == verdict::not_run) return failed("tally printed no valid result");
  out.started_ms = count(summary, "started_ms");
  out.duration_ms = count(summary, "duration_ms");
  out.height = count(summary, "height");
  out.differences = count(summary, "different");
  out.failure = one_line(text::text_at(summary, "failure"));
  for (const auto& each : text::list_at(summary, "causes"))
    if (each.is_object() && out.causes.size() < max_causes)
      out.causes.push_back({one_line(text::text_at(each, "cause")),
                            static_cast<std::uint64_t>(count(each, "rows"))});
  return out;
}

caf::actor spawn_reconciler(caf::actor_system& system, node::context_ptr context,
                            std::filesystem::path program) {
  return system.spawn<caf::detached>(behaviour, std::move(context), std::move(program));
}

} // namespace tallymesh::reconciler
