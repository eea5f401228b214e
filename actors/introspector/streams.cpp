// Streams: `logs --follow` and `trace`.
#include "actors/introspector/sessions.hpp"
#include "actors/runtime/inspection/log_tap.hpp"

#include "actors/runtime/log.hpp"
#include <span>

namespace tallymesh::introspector {

using namespace introspection;

static constexpr std::chrono::milliseconds tick_every{200};
static constexpr std::size_t max_streams_per_session = 4;
static constexpr std::int64_t max_trace_ms = 60'000;
static constexpr std::size_t max_lines_per_answer = 200, max_messages_per_answer = 500;

static void keep_ticking(self_ptr self) {
  if (self->state.streams.empty() || self->state.ticking) return;
  self->state.ticking = true;
  self->delayed_send(self, tick_every, tick_atom::value);
}

static bool add_stream(const requester& requester, stream added) {
  auto& streams = requester.self->state.streams;
  const auto of_session =
      std::count_if(streams.begin(), streams.end(),
                    [&](const stream& each) { return each.session == requester.session; });
  if (static_cast<std::size_t>(of_session) >= max_streams_per_session) {
    requester.refuse("this connection has 4 streams, which is the maximum; stop one first");
    return false;
  }
  added.session = requester.session;
  added.number = requester.number;
  streams.push_back(added);
  keep_ticking(requester.self);
  return true;
}

static value_map describe_lines(const std::vector<log_line>& lines) {
  logs_report out;
  for (const auto& each : lines) {
    auto& line = out.lines.emplace_back();
    line.number = each.number;
    line.time_ms = each.wall_ms;
    const auto level =
        spdlog::level::to_string_view(static_cast<spdlog::level::level_enum>(each.level));
    line.level.assign(level.data(), level.size());
    line.text = is_utf8(each.text) ? each.text : std::string("(not UTF-8)");
  }
  return to_map(out);
}

std::optional<int> log_level_named(const std::string& name) {
  const auto level = spdlog::level::from_str(name); // off if unknown
  if (level == spdlog::level::off) return std::nullopt;
  return static_cast<int>(level);
}

void show_logs(const requester& requester, const logs_arguments& arguments) {
  const auto tap = the_log_tap();
  if (!tap) return requester.refuse("this process keeps no log lines");
  const auto level = log_level_named(arguments.level);
  if (!level)
    return requester.refuse(
        "unknown level; the levels are trace, debug, info, warning and error");
  const auto max_lines = std::clamp<std::int64_t>(arguments.lines, 0, max_lines_per_answer);
  // The answer ends exactly where the stream begins, although other threads log meanwhile.
  const auto newest = tap->after(/*number=*/0, /*max_count=*/1, /*level=*/0);
  auto lines = tap->after(0, static_cast<std::size_t>(max_lines), *level);
  const bool follow = arguments.follow;
  if (follow) {
    stream stream;
    stream.about = topic::logs;
    stream.level = *level;
    stream.last_line = newest.empty() ? 0 : newest.back().number;
    std::erase_if(lines, [&](const log_line& each) { return each.number > stream.last_line; });
    stream.ends_ms = INT64_MAX;
    if (!add_stream(requester, stream)) return;
  }
  send_answer(requester.self, requester.session,
              {.number = requester.number, .last = !follow, .body = describe_lines(lines)});
}

void begin_trace(const requester& requester, const trace_arguments& arguments) {
  const auto self = requester.self;
  const auto child = find_child(*self->state.context, arguments.actor);
  if (!child) return requester.refuse(child.error().context);
  const auto max =
      static_cast<std::size_t>(std::clamp<std::int64_t>(arguments.max, 1, trace::max_entries));
  const auto for_ms = std::clamp<std::int64_t>(arguments.for_ms, 100, max_trace_ms);
  stream stream;
  stream.about = topic::trace;
  stream.ends_ms = node::now().monotonic_ms + for_ms;
  if (!the_trace.begin(child->id, max))
    return requester.refuse("another trace is running in this process; try again later");
  if (!add_stream(requester, stream)) return the_trace.end();
  self->state.tracing = true;
  log_limited(self, requester.current_session(), "trace",
              fmt::format("trace {} for {} ms", child->name, for_ms));
}

static std::string name_of_actor(const node::context& context, std::uint64_t id) {
  for (const auto& each : context.children.all())
    if (each.id == id) return each.name;
  return id == 0 ? "-" : "#" + std::to_string(id);
}

static value_map describe_trace(const node::context& context,
                                std::span<traced_message> messages) {
  const auto wall_less_steady_us = node::now().wall_ms * 1000 - steady_ns() / 1000;
  std::map<std::uint64_t, std::string> names;
  trace_report out;
  for (auto& message : messages) {
    auto name = std::move(message.peer);
    if (name.empty()) {
      auto& cached_name = names[message.other];
      if (cached_name.empty()) cached_name = name_of_actor(context, message.other);
      name = cached_name;
    }
    auto& one = out.messages.emplace_back();
    one.time_us = message.at_ns / 1000 + wall_less_steady_us;
    one.way = message.out ? "out" : "in";
    one.other = std::move(name);
    one.kind = std::move(message.kind);
    one.bytes = message.bytes;
    one.took_us = message.took_ns < 0 ? -1 : message.took_ns / 1000;
  }
  return to_map(out);
}

/// False if the stream has ended.
static bool serve(self_ptr self, stream& stream) {
  const bool over = node::now().monotonic_ms >= stream.ends_ms;
  if (stream.about == topic::logs) {
    const auto lines =
        the_log_tap()->follow(stream.last_line, max_lines_per_answer, stream.level);
    if (lines.empty()) return true;
    send_answer(self, stream.session,
                {.number = stream.number, .last = false, .body = describe_lines(lines)});
    return true;
  }
  const bool ends = over || the_trace.full();
  if (ends) {
    the_trace.end();
    self->state.tracing = false;
  }
  auto messages = the_trace.take();
  std::span<traced_message> left(messages);
  // A trace that ends needs a last answer even if it has no more messages.
  do {
    const auto part = left.first(std::min(left.size(), max_messages_per_answer));
    left = left.subspan(part.size());
    if (ends || !part.empty())
      send_answer(self, stream.session,
                  {.number = stream.number,
                   .last = ends && left.empty(),
                   .body = describe_trace(*self->state.context, part)});
  } while (!left.empty());
  return !ends;
}

static void end_stream(self_ptr self, const stream& stream) {
  if (stream.about != topic::trace) return;
  the_trace.end();
  self->state.tracing = false;
}

void end_streams_of(self_ptr self, std::uint64_t session) {
  std::erase_if(self->state.streams, [&](const stream& each) {
    if (each.session != session) return false;
    end_stream(self, each);
    return true;
  });
}

void serve_streams(self_ptr self) {
  auto& state = self->state;
  state.ticking = false;
  {
    const charged cost(self);
    std::erase_if(state.streams, [&](stream& each) { return !serve(self, each); });
  }
  keep_ticking(self);
}

void stop_stream(const requester& requester, const stop_arguments& arguments) {
  std::erase_if(requester.self->state.streams, [&](const stream& each) {
    if (each.session != requester.session || each.number != arguments.question) return false;
    end_stream(requester.self, each);
    send_answer(requester.self, requester.session, {.number = each.number, .last = true});
    return true;
  });
  requester.answer();
}

} // namespace tallymesh::introspector
