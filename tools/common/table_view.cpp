#include "tools/common/table_view.hpp"

#include "configs/mapping/times.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/base/clock.hpp"

#include <iostream>

#include <charconv>

namespace tallymesh::tally {

table_view::table_view(const api::table_list& tables, std::string_view name) {
  for (const auto& summary : tables) {
    if (summary.table != name) continue;
    for (const auto& [field, type] : summary.fields) {
      fields_.emplace_back(field);
      if (type == "datetime{}" || type == "optional(datetime{})"
          || type == "encrypted(datetime{})" || type == "optional(encrypted(datetime{}))")
        times_.emplace_back(field);
    }
  }
}

result<table_view> table_view::ask(const gateway_options& where, std::string_view name) {
  TALLYMESH_CHECK(table_name::from_text(name));
  TALLYMESH_TRY(const auto tables, ask_one(where, &client::connection::tables));
  return table_view(tables, name);
}

void table_view::localize(json::value& row) const {
  if (!row.is_object()) return;
  for (const auto& name : times_)
    if (auto* time = row.get_object().if_contains(name);
        time && unreadable_cause(*time).empty())
      *time = local_datetime(shown(*time));
}

void table_view::name_zone() const {
  if (!times_.empty()) std::cerr << "times are in " << zone() << '\n';
}

result<std::int64_t> moment_of(std::string_view text, int days_later) {
  using namespace std::chrono;
  TALLYMESH_TRY(auto time, configs::parse_time(text, configs::day_order::ymd));
  auto& civil = time.civil;
  const year_month_day date(sys_days(year(civil.year) / civil.month / civil.day)
                            + days(days_later));
  civil.year = int(date.year());
  civil.month = static_cast<int>(unsigned(date.month()));
  civil.day = static_cast<int>(unsigned(date.day()));
  TALLYMESH_TRY(const auto utc, configs::to_utc(time, zone()));
  if (const auto us = contracts::microseconds_from_text(utc.text() + "Z")) return *us;
  return make_error(errc::malformed, "is outside the years 1 to 9999");
}

/// `relation`: eq, lt, lte, gt or gte.
static result<void> add_time_condition(client::parameters& out, const std::string& field,
                                       const std::string& relation, const std::string& text) {
  const auto add = [&](const std::string& name, int days_later) -> result<void> {
    const auto us = moment_of(text, days_later);
    if (!us)
      return make_error(errc::bad_config,
                        "--where " + field + ": " + text + " " + us.error().context);
    out.emplace_back(field + "." + name, contracts::microseconds_text(*us));
    return {};
  };
  const auto time = configs::parse_time(text, configs::day_order::ymd);
  // A day has at most eight digits. With more, the text has a time, even if that is midnight.
  const auto digits = std::ranges::count_if(text, [](char c) { return c >= '0' && c <= '9'; });
  const bool is_day =
      time && time->civil.is_midnight() && digits <= 8 && text.find(':') == text.npos;
  // "Up to this day" normally becomes "before the next day". But databases write "for ever" as
  // 9999-12-31, which has no next day. For this day, we compare with its last microsecond.
  if (is_day && relation == "lte" && moment_of(text, 0) && !moment_of(text, 1)) {
    out.emplace_back(field + ".lte",
                     contracts::microseconds_text(contracts::max_datetime_ms * 1000 + 999));
    return {};
  }
  // A day stands for all times from its start to before the start of the next day.
  if (!is_day || relation == "lt" || relation == "gte") return add(relation, /*days_later=*/0);
  if (relation == "gt") return add("gte", /*days_later=*/1);
  if (relation == "eq") TALLYMESH_CHECK(add("gte", /*days_later=*/0));
  return add("lt", /*days_later=*/1);
}

result<client::parameters> table_view::conditions(const std::vector<std::string>& texts) const {
  client::parameters out;
  for (const auto& assignment : texts) {
    const auto at = assignment.find_first_of("=<>");
    if (at == assignment.npos || at == 0)
      return make_error(errc::bad_config, "--where is " + assignment
                                              + ", expected FIELD=VALUE of an indexed field, "
                                                "or a range such as 'FIELD>=VALUE'");
    const bool or_equal = assignment[at] != '=' && assignment[at + 1] == '=';
    const auto field = assignment.substr(0, at),
               text = assignment.substr(at + (or_equal ? 2 : 1));
    std::string relation = "eq";
    if (assignment[at] == '<') relation = or_equal ? "lte" : "lt";
    if (assignment[at] == '>') relation = or_equal ? "gte" : "gt";
    if (text.empty() || std::ranges::count(times_, field) == 0)
      out.emplace_back(field + "." + relation, text);
    else
      TALLYMESH_CHECK(add_time_condition(out, field, relation, text));
  }
  return out;
}

// Nothing if the text has none of the forms of `time_option`.
static std::optional<std::int64_t> time_in(const std::string& text) {
  const auto now = wall_clock();
  std::uint32_t count = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), count);
  const std::string_view unit(end, text.data() + text.size());
  for (const auto& [name, minutes] : {std::pair{"m", 1}, {"h", 60}, {"d", 24 * 60}})
    if (failure == std::errc{} && unit == name)
      return (now - std::chrono::minutes(std::int64_t{count} * minutes))
          .time_since_epoch()
          .count();
  const auto us = moment_of(text == "today" ? time_text(wall_clock_ms()).substr(0, 10) : text);
  return us ? std::optional(*us / 1000) : std::nullopt;
}

result<std::optional<std::int64_t>> time_option(std::string_view option,
                                                const std::string& text) {
  const auto time_ms = time_in(text);
  // The comparison is also false if `time_ms` is empty. So it refuses both an invalid text and
  // a time before 1970.
  if (text.empty() || time_ms >= 0) return time_ms;
  return make_error(
      errc::bad_config,
      std::string(option) + " is " + text.substr(0, 80)
          + ", expected today, a date (2026-12-01), or a time ago (30m, 12h, 7d)");
}

} // namespace tallymesh::tally
