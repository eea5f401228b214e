#include "tools/tables/source/notation.hpp"

#include "messages/base/clock.hpp"
#include "tools/cli/output.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/exports.hpp"

#include <boost/container_hash/hash.hpp>
#include <charconv>

namespace tallymesh::tally {

namespace {

using configs::day_order, configs::reading_as;

named_cell member_cell(const json::key_value_pair& member) {
  named_cell out{std::string(member.key()), {}};
  const auto& content = member.value();
  if (content.is_string()) out.type = text::cell_type::text;
  if (content.is_number()) out.type = text::cell_type::number;
  if (content.is_double()) {
    // The largest double has 309 digits, and the smallest more than 320 decimals.
    char digits[400];
    const auto written =
        std::to_chars(digits, std::end(digits), content.get_double(), std::chars_format::fixed);
    out.text.assign(digits, written.ptr);
  } else if (!content.is_null()) {
    out.text = shown(content);
  }
  return out;
}

/// Nothing at the end; no cells if the row is invalid.
result<std::optional<std::vector<named_cell>>> next_named_cells(row_reader& reader,
                                                                bool is_mapped) {
  std::vector<named_cell> cells;
  if (reader.has_columns() && !is_mapped) {
    TALLYMESH_TRY(const bool more, reader.next_cells());
    if (!more) return std::nullopt;
    const auto& row = reader.cells();
    if (!row.problem.empty()) return cells;
    for (const auto& [rule, column] : reader.rules())
      cells.push_back({rule.column, std::string(row.cells[column]), row.type(column)});
    return cells;
  }
  TALLYMESH_TRY(const auto row, reader.next());
  if (!row) return std::nullopt;
  if (!row->problem.empty()) return cells;
  TALLYMESH_TRY(const auto parsed, parse_json(row->object));
  for (const auto& member : parsed.as_object())
    cells.push_back(member_cell(member));
  return cells;
}

} // namespace

result<sample_summary>
sample_rows(const row_source& source, std::size_t max_rows,
            const std::function<void(const std::vector<named_cell>&)>& visit) {
  TALLYMESH_TRY(auto reader, row_reader::open(source));
  sample_summary out{0, 0, reader.has_columns(), reader.sheet()};
  while (out.rows < max_rows) {
    TALLYMESH_TRY(auto cells, next_named_cells(reader, !source.map.empty()));
    if (!cells) break;
    bool is_valid = !cells->empty();
    for (auto& each : *cells) {
      const bool is_unreadable =
          text::is_unreadable(each.type) || configs::is_rounded_number(each.text);
      if (is_unreadable || configs::is_blank(each.text)) each.text.clear();
      is_valid &= !is_unreadable;
    }
    out.invalid += is_valid ? 0 : 1;
    if (cells->empty()) continue;
    ++out.rows;
    visit(*cells);
  }
  out.footers = reader.footers();
  return out;
}

std::string guessed_rule::toml() const {
  const auto column = json_quoted(rule.column);
  if (rule.values) {
    std::vector<std::string> pairs;
    for (const auto& [text, choice] : *rule.values)
      pairs.push_back(json_quoted(text) + " = " + json_quoted(choice));
    return rule.field + " = { from = " + column + ", values = { " + joined(pairs) + " } }";
  }
  if (rule.as == reading_as::automatic) return rule.field + " = " + column;
  const char* as = "local_datetime";
  if (rule.as == reading_as::number)
    as = "number";
  else if (rule.as == reading_as::date)
    as = "date";
  else if (rule.as == reading_as::datetime)
    as = "datetime";
  auto out = rule.field + " = { from = " + column + ", as = \"" + as + '"';
  if (!rule.zone.empty()) out += ", zone = \"" + rule.zone + '"';
  if (rule.decimal_comma) out += R"(, decimal = ",")";
  if (is_order_open)
    out += R"(, order = "dmy or mdy")";
  else if (rule.order != day_order::ymd)
    out += rule.order == day_order::dmy ? R"(, order = "dmy")" : R"(, order = "mdy")";
  return out + " }";
}

std::optional<value> read_as_field(const configs::field_rule& rule,
                                   const contracts::field& target, const named_cell& cell) {
  bound_rule bound{rule, 0};
  drop_residues(bound.rule, target);
  const auto text = read_cell(bound, target.kind, {0, {cell.text}, {}, {cell.type}});
  if (!text || !*text) return std::nullopt;
  auto read = contracts::value_from_text(target, **text);
  return read ? std::optional(std::move(*read)) : std::nullopt;
}

notation_guess::notation_guess(contracts::field target, const std::string& column)
    : target_(std::move(target)) {
  const auto add_rule = [&](configs::field_rule rule) {
    rule.field = target_.name;
    rule.column = column;
    candidates_.push_back({std::move(rule)});
  };
  using contracts::field_kind;
  add_rule({});
  if (target_.is_exact_number() || target_.is_float())
    for (const bool comma : {false, true})
      add_rule({.as = reading_as::number, .decimal_comma = comma});
  for (const auto order : {day_order::ymd, day_order::dmy, day_order::mdy}) {
    if (target_.kind == field_kind::date) add_rule({.as = reading_as::date, .order = order});
    if (target_.kind == field_kind::local_datetime)
      add_rule({.as = reading_as::local_datetime, .order = order});
    if (target_.kind != field_kind::datetime) continue;
    for (const auto* zone : {"", "Z"}) // any zone shows that one is needed
      add_rule({.as = reading_as::datetime, .order = order, .zone = zone});
  }
}

void notation_guess::add(const named_cell& cell) {
  has_comma_ |= cell.text.find(',') != std::string::npos;
  for (auto& each : candidates_) {
    const auto read = read_as_field(each.rule, target_, cell);
    each.fits = read.has_value();
    if (read) boost::hash_combine(each.values_hash, read->to_text());
  }
  std::erase_if(candidates_, [](const auto& each) { return !each.fits; });
}

std::optional<guessed_rule> notation_guess::best() const {
  if (candidates_.empty()) return std::nullopt;
  guessed_rule out{candidates_.front().rule};
  const bool has_rival = std::ranges::any_of(candidates_, [&](const auto& each) {
    return each.values_hash != candidates_.front().values_hash;
  });
  out.is_order_open = has_rival && reads_date_or_time(out.rule.as);
  if (out.is_order_open)
    out.doubt = "is the day or the month first? Choose the order";
  else if (has_rival)
    out.doubt =
        R"(read with a decimal point; if 1.200 is 1200, use as = "number", decimal = ",")";
  else if (out.rule.decimal_comma && !has_comma_)
    out.doubt = "1.200 is read as 1200; or do some cells have too many decimals?";
  // Only a candidate for times without an offset has a zone, and its "Z" is a placeholder. It
  // is replaced by the zone in the heading, or else by the user's own, with a doubt.
  if (out.rule.zone.empty()) return out;
  out.rule.zone = split_heading(out.rule.column).zone;
  if (!out.rule.zone.empty()) return out;
  out.rule.zone = cli::zone();
  out.doubt +=
      (out.doubt.empty() ? "" : "; ") + ("are the times those of " + out.rule.zone + "?");
  return out;
}

} // namespace tallymesh::tally
