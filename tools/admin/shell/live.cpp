// Shell commands that run until q, Ctrl-C or a time limit.
#include "messages/base/clock.hpp"
#include "tools/admin/shell/session.hpp"

#include <csignal>
#include <cstdio>
#include <ctime>
#include <iostream>
#include <poll.h>
#include <sstream>
#include <termios.h>
#include <unistd.h>

namespace tallymesh::tally {

using namespace introspection;
using steady = std::chrono::steady_clock;

namespace {

volatile std::sig_atomic_t interrupted = 0;

/// A century, which the steady clock can still count in nanoseconds.
constexpr std::int64_t no_timeout_ms = milliseconds(std::chrono::years(100)).count();

/// Reads single keys without echo. Ctrl-C ends the command, not the shell.
class live_mode {
public:
  live_mode() {
    interrupted = 0;
    struct sigaction act {};
    act.sa_handler = [](int) { interrupted = 1; };
    ::sigaction(SIGINT, &act, &before_);
    reads_keys_ = ::isatty(STDIN_FILENO) == 1 && ::tcgetattr(STDIN_FILENO, &terminal_) == 0;
    if (!reads_keys_) return;
    auto raw = terminal_;
    raw.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
    ::tcsetattr(STDIN_FILENO, TCSANOW, &raw);
  }
  ~live_mode() {
    if (reads_keys_) ::tcsetattr(STDIN_FILENO, TCSANOW, &terminal_);
    ::sigaction(SIGINT, &before_, nullptr);
  }
  live_mode(const live_mode&) = delete;
  live_mode& operator=(const live_mode&) = delete;

  /// Waits for a key or a timeout; true if the command must end.
  bool wait(milliseconds limit) const {
    if (!reads_keys_) {
      ::poll(nullptr, 0, static_cast<int>(limit.count()));
      return interrupted != 0;
    }
    pollfd input{STDIN_FILENO, POLLIN, 0};
    if (::poll(&input, 1, static_cast<int>(limit.count())) == 1) {
      char key = 0;
      if (::read(STDIN_FILENO, &key, 1) != 1 || key == 'q') return true;
    }
    return interrupted != 0;
  }

private:
  struct sigaction before_ {};
  termios terminal_{};
  bool reads_keys_ = false;
};

std::string clock_text(std::int64_t wall_ms) {
  if (wall_ms < 0) wall_ms = 0; // answers of a node are untrusted
  const auto seconds = static_cast<std::time_t>(wall_ms / 1000);
  std::tm at{};
  ::localtime_r(&seconds, &at);
  char text[48];
  std::snprintf(text, sizeof text, "%02d:%02d:%02d.%03d", at.tm_hour, at.tm_min, at.tm_sec,
                static_cast<int>(wall_ms % 1000));
  return text;
}

std::string microseconds_text(std::int64_t wall_us) {
  char text[16];
  std::snprintf(text, sizeof text, "%03d",
                static_cast<int>(std::max<std::int64_t>(wall_us, 0) % 1000));
  return clock_text(wall_us / 1000) + text;
}

void print_notices(shell_session& session) {
  for (const auto& each : session.client.take_notices())
    std::cout << painted(colour::yellow, "* " + printable(each)) << '\n';
}

/// A stream of answers from one node; no number if it has ended.
struct answer_stream {
  node_index node;
  std::optional<std::uint32_t> number;
  bool lost = false; ///< the connection was lost
};

void print_received(shell_session& session, answer_stream& stream,
                    const std::function<void(node_index, const answer&)>& print) {
  constexpr int max_answers = 8; // check for keys even if a node sends continuously
  for (int i = 0; i < max_answers && stream.number; ++i) {
    const auto received = session.client.next(*stream.number, milliseconds(0));
    if (!received) return;
    print(stream.node, *received);
    if (!received->last) continue;
    stream.number.reset();
    stream.lost = received->is_link_lost;
  }
}

/// Reads all streams until the user quits, the time limit is reached, or they end. `restart`
/// begins a new stream for a node that has reconnected; without it the stream ends.
void follow(shell_session& session, std::vector<answer_stream> streams, milliseconds limit,
            const std::function<void(node_index, const answer&)>& print,
            const std::function<std::uint32_t(node_index)>& restart = {}) {
  const live_mode keys;
  const auto end = steady::now() + limit;
  const auto is_active = [&](const answer_stream& stream) {
    return stream.number || (stream.lost && restart);
  };
  while (steady::now() < end) {
    for (auto& each : streams) {
      print_received(session, each, print);
      if (each.lost && restart && session.client.is_up(each.node))
        each = {each.node, restart(each.node)};
    }
    if (std::none_of(streams.begin(), streams.end(), is_active)) break;
    if (!session.json) print_notices(session);
    std::cout << std::flush;
    if (!std::cout || keys.wait(milliseconds(100))) break;
  }
  for (const auto& each : streams)
    if (each.number) session.client.end(each.node, *each.number);
}

void print_lines(shell_session& session, node_index node, const value_map& body) {
  const auto report = from_map<logs_report>(body);
  for (const auto& line : report.lines) {
    if (session.json) {
      auto one = to_json(to_map(line));
      one.as_object()["node"] = session.name_of(node);
      print_json(one);
      continue;
    }
    const auto level = line.level;
    auto level_colour = colour::none;
    if (level == "warning") level_colour = colour::yellow;
    if (level == "error" || level == "critical") level_colour = colour::red;
    std::cout << clock_text(line.time_ms) << ' '
              << (session.selected_nodes.size() > 1 ? session.name_of(node) + " " : "")
              << painted(level_colour, printable(level)) << ' ' << printable(line.text) << '\n';
  }
}

std::string plain(const value& field_value) { return shown(to_json(field_value)); }

/// Whether an element of a list is the actor, link or table with this name.
bool is_named(const value& element, std::string_view name) {
  const auto* map = element.as<value_map>();
  return map
         && (from_map<actor_report>(*map).name == name
             || from_map<link_report>(*map).peer == name
             || from_map<table_report>(*map).table == name);
}

/// Finds a value in an answer. `path` does not include the topic, and is like "peers.0.up".
const value* at_path(const value_map& body, std::string_view path) {
  const value* at = nullptr;
  const value_map* map = &body;
  const value_list* list = nullptr;
  while (!path.empty()) {
    const auto step = path.substr(0, path.find('.'));
    path.remove_prefix(std::min(step.size() + 1, path.size()));
    if (map != nullptr) {
      at = find(*map, step);
    } else if (list != nullptr) {
      at = nullptr;
      for (const auto& each : *list) // by name or by index
        if (is_named(each, step)) at = &each;
      if (at == nullptr && !step.empty() && step.find_first_not_of("0123456789") == step.npos
          && step.size() < 6) {
        const auto index = static_cast<std::size_t>(std::stoul(std::string(step)));
        if (index < list->size()) at = &(*list)[index];
      }
    }
    if (at == nullptr) return nullptr;
    map = at->as<value_map>();
    list = at->as<value_list>();
  }
  return at;
}

struct watched {
  topic about{};
  value_map arguments;
  std::string path;
};

std::optional<watched> parsed_watch(const std::string& text) {
  const auto dot = text.find('.');
  if (dot == text.npos || dot + 1 == text.size()) return std::nullopt;
  const auto head = text.substr(0, dot);
  const auto rest = text.substr(dot + 1);
  for (const auto each :
       {topic::consensus, topic::mempool, topic::ledger, topic::links, topic::tree})
    if (head == to_string(each)) return watched{each, {}, rest};
  // Other names are actors, with the counters that `info` shows.
  return watched{topic::actor, to_map(actor_arguments{head}), rest};
}

} // namespace

namespace {

using tree_reports = std::vector<result<tree_report>>;

void print_top_of(std::ostream& out, shell_session& session, const std::string& name,
                  const std::string& sort, const tree_report& tree, const tree_report* before,
                  double seconds) {
  const auto per_second = [&](std::int64_t now, std::int64_t then) {
    return before != nullptr && seconds > 0 ? static_cast<double>(now - then) / seconds : 0.0;
  };
  static const tree_report nothing;
  const auto& earlier = before != nullptr ? *before : nothing;
  // 1000 ms of processor time in a second are 100 %.
  char line[96];
  std::snprintf(line, sizeof line, "%.0f operations/s, processor %.0f %%",
                per_second(tree.operations_executed, earlier.operations_executed),
                per_second(tree.process.cpu_ms, earlier.process.cpu_ms) / 10);
  out << painted(colour::bold, name) << "  height "
      << grouped(static_cast<std::uint64_t>(tree.height)) << ", " << line << '\n';
  print_actors(out, session, tree, sort, before, seconds);
}

/// One page of `top`.
std::string top_page(shell_session& session, const std::string& sort, const tree_reports& now,
                     const tree_reports& before, double seconds) {
  std::ostringstream out;
  for (std::size_t n = 0; n < now.size(); ++n) {
    const auto& name = session.name_of(session.selected_nodes[n]);
    if (now[n])
      print_top_of(out, session, name, sort, *now[n], before[n] ? &*before[n] : nullptr,
                   seconds);
    else
      out << painted(colour::bold, name) << "  "
          << painted(colour::red, printable(now[n].error().context)) << '\n';
    if (n + 1 < now.size()) out << '\n';
  }
  return out.str();
}

/// Draws over the previous page and cuts it at the end of the screen, so that it does not
/// scroll.
void draw(const std::string& page) {
  const auto lines = size_of_screen().lines;
  std::size_t end = 0, drawn = 0;
  // `lines` is 0 if the size is unknown. We keep two lines free, for the status line below and
  // a margin.
  while (end < page.size() && (lines == 0 || drawn + 2 < lines)) {
    end = std::min(page.find('\n', end), page.size() - 1) + 1;
    ++drawn;
  }
  std::fputs("\033[H\033[J", stdout); // bypasses the terminal_filter
  std::cout << page.substr(0, end) << (end < page.size() ? "(more) " : "")
            << "updated every second; q quits" << std::flush;
}

} // namespace

bool live_top(shell_session& session, const words& command_words) {
  auto args = command_words;
  const auto sort = take_option(args, "--sort").value_or("time");
  const auto times_text = take_option(args, "--times");
  if (!args.empty() || !is_sort_key(sort))
    return fail("usage: top [--sort mailbox|time|rate|restarts|name] [--times N]");
  const bool screen = session.terminal && !session.json;
  // On a terminal, `top` runs until the user quits. For a script, it prints one page.
  std::size_t times = screen ? SIZE_MAX : 1;
  if (times_text)
    times = static_cast<std::size_t>(std::strtoul(times_text->c_str(), nullptr, 10));
  const live_mode keys;
  // Rates are differences of counters, so the first page needs a sample before it.
  auto before = session.client.ask_all<tree_report>(session.selected_nodes);
  auto sampled_at = steady::now();
  for (std::size_t i = 0; i < times; ++i) {
    if (keys.wait(milliseconds(1000))) break;
    auto now = session.client.ask_all<tree_report>(session.selected_nodes);
    const auto seconds = std::chrono::duration<double>(steady::now() - sampled_at).count();
    sampled_at = steady::now();
    if (session.json) {
      for (std::size_t n = 0; n < now.size(); ++n)
        if (now[n])
          print_json(json::value{{"node", session.name_of(session.selected_nodes[n])},
                                 {"tree", to_json(to_map(*now[n]))}});
    } else if (screen) {
      draw(top_page(session, sort, now, before, seconds));
    } else {
      std::cout << top_page(session, sort, now, before, seconds) << std::flush;
    }
    before = std::move(now);
  }
  if (screen) std::cout << '\n';
  return true;
}

bool live_logs(shell_session& session, const words& command_words) {
  auto args = command_words;
  logs_arguments arguments;
  const bool follows = take_flag(args, "--follow");
  arguments.follow = follows;
  if (const auto level = take_option(args, "--level")) arguments.level = *level;
  const auto limit = take_option(args, "--timeout");
  const auto limit_ms = limit ? duration_ms(*limit) : std::optional(no_timeout_ms);
  if (args.size() > 1 || !limit_ms)
    return fail("usage: logs [LINES] [--follow] [--level warning] [--timeout 30s]");
  if (!args.empty()) arguments.lines = std::strtol(args[0].c_str(), nullptr, 10);
  if (!follows) {
    bool succeeded = true;
    const auto answers =
        session.client.ask_all(session.selected_nodes, topic::logs, to_map(arguments));
    for (std::size_t i = 0; i < answers.size(); ++i)
      if (answers[i])
        print_lines(session, session.selected_nodes[i], *answers[i]);
      else
        succeeded = fail(session.name_of(session.selected_nodes[i]) + ": "
                         + answers[i].error().context);
    return succeeded;
  }
  std::vector<answer_stream> streams;
  for (const auto each : session.selected_nodes)
    streams.push_back({each, session.client.begin(each, topic::logs, to_map(arguments))});
  bool succeeded = true;
  auto later = arguments; // after reconnecting only new lines
  later.lines = 0;
  follow(
      session, std::move(streams), milliseconds(*limit_ms),
      [&](node_index node, const answer& response) {
        if (!response.failure.empty())
          succeeded = fail(session.name_of(node) + ": " + response.failure);
        print_lines(session, node, response.body);
      },
      [&](node_index node) { return session.client.begin(node, topic::logs, to_map(later)); });
  return succeeded;
}

bool live_trace(shell_session& session, const words& command_words) {
  auto args = command_words;
  const auto max = take_option(args, "--limit").value_or("100");
  const auto limit_ms = duration_ms(take_option(args, "--timeout").value_or("10s"));
  if (args.size() != 1 || !limit_ms || session.selected_nodes.size() != 1)
    return fail(
        "usage: trace ACTOR [--limit 100] [--timeout 10s]   (one node: `use NODE` first)");
  trace_arguments arguments;
  arguments.actor = args[0];
  arguments.max = std::strtol(max.c_str(), nullptr, 10);
  arguments.for_ms = *limit_ms;
  const auto node = session.selected_nodes[0];
  bool succeeded = true;
  std::size_t shown_messages = 0;
  if (!session.json)
    std::cout << painted(colour::bold, "time             way  with               message")
              << '\n';
  // The node ends the trace after `for_ms`. We wait longer, to get its last answer.
  follow(session, {{node, session.client.begin(node, topic::trace, to_map(arguments))}},
         milliseconds(*limit_ms + 2000), [&](node_index, const answer& answer) {
           if (!answer.failure.empty()) succeeded = fail(answer.failure);
           const auto report = from_map<trace_report>(answer.body);
           for (const auto& message : report.messages) {
             ++shown_messages;
             if (session.json) {
               print_json(to_json(to_map(message)));
               continue;
             }
             const bool out = message.way == "out";
             char text[160];
             std::snprintf(text, sizeof text, "%s  %s  %-17.17s  ",
                           microseconds_text(message.time_us).c_str(), out ? "->" : "<-",
                           message.other.c_str());
             std::cout << printable(text) << ' ' << printable(message.kind);
             if (const auto bytes = message.bytes; bytes > 0)
               std::cout << ", " << grouped(static_cast<std::uint64_t>(bytes)) << " bytes";
             if (!out) std::cout << ", " << message.took_us << " us";
             std::cout << '\n';
           }
         });
  if (!session.json) std::cout << shown_messages << " messages\n";
  return succeeded;
}

bool live_watch(shell_session& session, const words& command_words) {
  auto args = command_words;
  const auto limit = take_option(args, "--timeout");
  const auto limit_ms = limit ? duration_ms(*limit) : std::optional(no_timeout_ms);
  const auto watched = args.size() == 1 ? parsed_watch(args[0]) : std::nullopt;
  if (!watched || !limit_ms)
    return fail(
        "usage: watch TOPIC.FIELD [--timeout 10s], as in: watch consensus.view, "
        "watch ledger.height, watch mempool.queued_operations, watch links.peers.coop.up");
  const live_mode keys;
  const auto end = steady::now() + milliseconds(*limit_ms);
  std::map<node_index, std::string> last;
  for (;;) {
    const auto answers =
        session.client.ask_all(session.selected_nodes, watched->about, watched->arguments);
    for (std::size_t i = 0; i < answers.size(); ++i) {
      const auto node = session.selected_nodes[i];
      const auto* found = answers[i] ? at_path(*answers[i], watched->path) : nullptr;
      if (answers[i] && found == nullptr)
        return fail("there is no " + watched->path + " in what " + session.name_of(node)
                    + " answers; `-o json` shows all fields");
      const auto text = answers[i] ? plain(*found) : answers[i].error().context;
      auto& before = last[node];
      if (text == before) continue;
      before = text;
      const auto now = wall_clock_ms();
      if (session.json)
        print_json(
            json::value{{"time_ms", now}, {"node", session.name_of(node)}, {"value", text}});
      else
        std::cout << clock_text(now) << ' '
                  << (session.selected_nodes.size() > 1 ? session.name_of(node) + " " : "")
                  << printable(text) << '\n';
    }
    std::cout << std::flush;
    const auto left = std::chrono::duration_cast<milliseconds>(end - steady::now());
    if (!std::cout || left.count() <= 0 || keys.wait(std::min(left, milliseconds(500))))
      return true;
  }
}

} // namespace tallymesh::tally
