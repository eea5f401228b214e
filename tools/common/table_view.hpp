// How the rows of a table are shown to people: fields in their declared order, and times in the
// zone of the command. Main thread.
#pragma once

#include "tools/common/mesh.hpp"

namespace tallymesh::tally {

class table_view {
public:
  /// If `tables` lacks this one, nothing is known of its fields.
  table_view(const api::table_list& tables, std::string_view name);
  /// Asks the gateway of `where`. Errors: those of client::connection.
  static result<table_view> ask(const gateway_options& where, std::string_view name);

  const std::vector<std::string>& fields() const { return fields_; }

  /// Rewrites the times in a row, which can be null.
  void localize(json::value& row) const;
  void localize_change(auto& change) const {
    localize(change.before.json);
    localize(change.after.json);
  }

  /// Reads conditions such as "day>=2026-11-01". A time without an offset is in the zone, and a
  /// day stands for all its times. Errors: bad_config.
  result<client::parameters> conditions(const std::vector<std::string>& texts) const;

  /// Names the zone on standard error, if the table has times.
  void name_zone() const;

private:
  std::vector<std::string> fields_, times_;
};

/// Microseconds since 1970 of a day or a time, which is in the zone unless it has an offset.
/// `days_later`: on the calendar. Errors: malformed.
result<std::int64_t> moment_of(std::string_view text, int days_later = 0);
/// Milliseconds since 1970 of "today", "2026-12-01" or "2026-12-01 14:30" in the zone, or of a
/// time ago: "30m", "12h", "7d". Nothing for an empty text. Errors: bad_config.
result<std::optional<std::int64_t>> time_option(std::string_view option,
                                                const std::string& text);

} // namespace tallymesh::tally
