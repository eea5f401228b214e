#include "tools/tally/reconcile/corrections.hpp"

#include "actors/gateway/json/json_in.hpp"
#include "tools/tally/output.hpp"
#include "tools/tally/reconcile/report.hpp"
#include "tools/tally/source/column_form.hpp"

#include <map>

namespace tallymesh::tally {

namespace {

using kind = row_difference::kind;
using new_values = std::vector<std::pair<std::string, value>>;

/// What to write into the row; nothing if it needs no correction.
new_values wanted_in(const reconcile_result& x, const row_difference& row) {
  new_values out;
  if (row.what == kind::different)
    for (const auto& each : row.fields)
      out.emplace_back(each.field, each.chain);
  if (row.what == kind::only_chain)
    for (const auto& name : x.compared) {
      const auto* held = find(row.chain, name);
      out.emplace_back(name, held == nullptr ? value() : *held);
    }
  return out;
}

/// For sources with columns.
class csv_corrections {
public:
  csv_corrections(const reconcile_result& x, const contracts::table& table, row_reader reader)
      : x_(x), table_(table), reader_(std::move(reader)), form_(reader_.form()) {
    for (const auto& each : reader_.rules())
      columns_.push_back({column_form(each.rule), each.column});
  }

  result<corrections> make() {
    TALLYMESH_CHECK(read_own());
    begin();
    for (const auto& row : x_.differences) {
      const auto wanted = wanted_in(x_, row);
      if (wanted.empty()) continue;
      ++(row.what == kind::different ? out_.changed : out_.added);
      auto cells = row.what == kind::different ? std::move(own_[row.line])
                                               : own_cells(reader_.columns().size());
      TALLYMESH_CHECK(correct(cells, wanted, row.key));
      add(cells);
    }
    TALLYMESH_TRY(out_.text, text::encoded(out_.text, form_.encoding));
    return std::move(out_);
  }

private:
  using own_cells = std::vector<std::optional<std::string>>; ///< nothing: no value

  struct used_column {
    column_form form;
    std::size_t number;
    text::cell_type type = text::cell_type::untyped; ///< of its last value
  };

  /// Learns the notations of the columns, and keeps the rows that differ.
  result<void> read_own() {
    for (const auto& each : x_.differences)
      if (each.what == kind::different) own_[each.line];
    for (;;) {
      TALLYMESH_TRY(const bool any, reader_.next_cells());
      if (!any) return {};
      const auto& row = reader_.cells();
      if (!row.problem.empty()) continue;
      const auto cells = untyped_cells(reader_.rules(), row);
      for (auto& [form, number, type] : columns_) {
        if (form.rule().column.empty() || row.type(number) == text::cell_type::null) continue;
        type = row.type(number);
        if (type <= text::cell_type::number) form.learn(cells[number]);
      }
      const auto kept = own_.find(row.line);
      for (std::size_t i = 0; kept != own_.end() && i < cells.size(); ++i)
        kept->second.push_back(row.type(i) == text::cell_type::null ? std::nullopt
                                                                    : std::optional(cells[i]));
    }
  }

  result<void> correct(own_cells& cells, const new_values& wanted,
                       const std::string& key) const {
    for (const auto& [name, held] : wanted)
      for (const auto& [form, number, type] : columns_) {
        if (form.rule().field != name || form.rule().column.empty()) continue;
        cells[number].reset();
        if (held.is_null()) continue;
        auto text = form.write(held.to_text());
        if (!text) return failure(name, held, key, text.error().context);
        cells[number] = std::move(*text);
      }
    TALLYMESH_CHECK(check(cells, wanted, key));
    for (const auto& [form, number, type] : columns_) { // a database would read `true` as 0
      auto& cell = cells[number];
      if (type == text::cell_type::number && (cell == "true" || cell == "false"))
        cell = cell == "true" ? "1" : "0";
    }
    return {};
  }

  /// Whether the mapping reads the row as the chain has it.
  result<void> check(const own_cells& cells, const new_values& wanted,
                     const std::string& key) const {
    text::text_row written;
    for (const auto& each : cells) {
      written.cells.push_back(each ? std::string_view(*each) : "");
      if (reader_.is_query())
        written.types.push_back(each ? text::cell_type::text : text::cell_type::null);
    }
    const auto row = reader_.read(written);
    value_map found;
    auto problem = row.problem;
    if (problem.empty())
      if (const auto refused = tallymesh::gateway::read_fields(
              table_, row.object, reader_.has_blank_cells(), found))
        problem = refused->detail;
    for (const auto& [name, held] : wanted) {
      const auto* read = find(found, name);
      if ((read == nullptr ? value() : *read) == held) continue;
      if (problem.empty())
        problem = "the file would mean "
                  + (read == nullptr || read->is_null() ? "that it is missing"
                                                        : configs::in_quotes(read->to_text()));
      return failure(name, held, key, problem);
    }
    return {};
  }

  error failure(const std::string& field, const value& held, const std::string& key,
                const std::string& why) const {
    std::string place = field;
    for (const auto& each : columns_)
      if (each.form.rule().field == field)
        place = each.form.rule().column.empty() ? field + ", which is a constant,"
                                                : "column " + each.form.rule().column;
    return make_error(errc::bad_config,
                      "no corrections: " + place + " cannot be written for row " + key
                          + ", where the chain has "
                          + (held.is_null() ? "no value" : configs::in_quotes(held.to_text()))
                          + ": " + why);
  }

  void begin() {
    if (form_.is_marked) out_.text = "\xEF\xBB\xBF";
    if (std::string_view(",;\t").find(form_.separator) == std::string_view::npos)
      out_.text += "sep=" + std::string(1, form_.separator) + form_.line_end;
    add({reader_.columns().begin(), reader_.columns().end()});
  }

  /// As in PostgreSQL's CSV, the empty text of a database has quotes, and NULL has none.
  void add(const own_cells& cells) {
    for (const auto& each : cells) {
      if (&each != cells.data()) out_.text += form_.separator;
      if (each)
        out_.text +=
            each->empty() && reader_.is_query() ? R"("")" : csv_cell(*each, form_.separator);
    }
    out_.text += form_.line_end;
  }

  const reconcile_result& x_;
  const contracts::table& table_;
  row_reader reader_;
  text::csv_form form_;
  std::vector<used_column> columns_;
  std::map<std::size_t, own_cells> own_; ///< by line
  corrections out_;
};

result<corrections> json_corrections(const reconcile_result& x, row_reader reader) {
  std::map<std::size_t, json::object> own;
  for (const auto& each : x.differences)
    if (each.what == kind::different) own[each.line];
  for (;;) {
    TALLYMESH_TRY(const auto row, reader.next());
    if (!row) break;
    const auto kept = own.find(row->line);
    if (kept == own.end()) continue;
    TALLYMESH_TRY(auto parsed, parse_json(row->object));
    kept->second = std::move(parsed.as_object());
  }
  corrections out;
  for (const auto& row : x.differences) {
    const auto wanted = wanted_in(x, row);
    if (wanted.empty()) continue;
    ++(row.what == kind::different ? out.changed : out.added);
    auto object = row.what == kind::different ? std::move(own[row.line]) : json::object();
    for (const auto& [name, held] : wanted)
      if (held.is_null())
        object.erase(name);
      else
        object[name] = json_of(held);
    out.text += json::serialize(object) + "\n";
  }
  return out;
}

} // namespace

result<corrections> corrections_of(const reconcile_result& x, const row_source& from,
                                   const contracts::table& table) {
  for (const auto& row : x.differences)
    if (row.what == kind::unreadable && row.encoded_key.empty()
        && x.count(kind::only_chain) > 0)
      return make_error(errc::malformed,
                        "no corrections: the key in line " + std::to_string(row.line)
                            + " cannot be read, so it is not known which rows you lack");
  auto source = from;
  source.fields = table.fields;
  TALLYMESH_TRY(auto reader, row_reader::open(source));
  if (!reader.has_columns()) return json_corrections(x, std::move(reader));
  return csv_corrections(x, table, std::move(reader)).make();
}

} // namespace tallymesh::tally
