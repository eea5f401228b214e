#include "tools/tables/reconcile/corrections.hpp"

#include "contracts/json/json_in.hpp"
#include "tools/common/cli.hpp"
#include "tools/tables/reconcile/report.hpp"
#include "tools/tables/source/column_form.hpp"

#include <map>

namespace tallymesh::tally {

namespace {

bool is_text_cell(text::cell_type type) {
  return type == text::cell_type::untyped || type == text::cell_type::text;
}

using new_values = std::vector<std::pair<std::string, value>>;

/// What to write into the row; nothing if it needs no correction.
new_values corrected_values(const reconcile_result& outcome, const row_difference& row) {
  new_values out;
  if (row.type == row_difference::kind::different)
    for (const auto& each : row.fields)
      out.emplace_back(each.field, each.chain);
  if (row.type == row_difference::kind::only_chain)
    for (const auto& name : outcome.compared) {
      const auto* content = find(row.chain, name);
      out.emplace_back(name, content == nullptr ? value() : *content);
    }
  // A value that cannot be decrypted is no correction. A row that the user has keeps its own
  // value there. A new row would have none, so it is left out.
  const auto unreadable = std::erase_if(
      out, [](const auto& each) { return !unreadable_cause(each.second).empty(); });
  if (unreadable > 0 && row.type == row_difference::kind::only_chain) out.clear();
  return out;
}

/// The source is read once more, so a line may hold another row now.
result<void> check_same_row(const reconcile_result& outcome, const contracts::table& table,
                            const row_difference& row, std::string_view object) {
  json::object key_fields;
  const auto parsed = parse_json(object);
  for (const auto number : table.key)
    if (const auto* content = parsed ? member(*parsed, table.fields[number].name) : nullptr)
      key_fields[table.fields[number].name] = *content;
  value_map typed;
  if (contracts::read_fields(table, json::serialize(key_fields), /*blank_is_missing=*/false,
                             typed))
    if (const auto key = contracts::key_of(table, typed); key && *key == row.encoded_key)
      return {};
  return error{errc::conflict,
               "no corrections: the rows of " + outcome.file
                   + " or their order have changed; use ORDER BY in a "
                     "query, or compare an export",
               "no_corrections"};
}

/// Whether a spreadsheet would run the cell. A single sign, which many exports have for "none",
/// does not count.
bool is_formula(const std::string& text) {
  return text.size() > 1 && spreadsheet_cell(text) != csv_cell(printable_lines(text));
}

/// For sources with columns.
class csv_corrections {
public:
  csv_corrections(const reconcile_result& outcome, const row_source& source,
                  const contracts::table& table, row_reader reader)
      : outcome_(outcome), source_(source), table_(table), reader_(std::move(reader)),
        form_(reader_.form()),
        types_(reader_.columns().size(),
               reader_.is_query() ? cell_type::text : cell_type::untyped) {
    for (const auto& each : reader_.rules())
      columns_.push_back({column_form(each.rule), each.column});
  }

  result<corrections> make() {
    TALLYMESH_CHECK(read_local());
    begin();
    for (const auto& row : outcome_.differences) {
      const auto corrected = corrected_values(outcome_, row);
      if (corrected.empty()) continue;
      local_cells cells(types_.size());
      if (row.type == row_difference::kind::different) {
        TALLYMESH_CHECK(check_same_row(outcome_, table_, row, local_records_[row.line].object));
        cells = std::move(local_records_[row.line].cells);
      }
      if (row.type == row_difference::kind::different)
        ++out_.changed;
      else
        ++out_.added;
      TALLYMESH_CHECK(correct(cells, corrected, row.key));
      TALLYMESH_CHECK(adapt_to_database(cells));
      add(cells);
    }
    TALLYMESH_TRY(out_.text, text::encoded(out_.text, form_.encoding));
    return std::move(out_);
  }

private:
  using cell_type = text::cell_type;
  using local_cells = std::vector<std::optional<std::string>>; ///< nothing: no value

  struct used_column {
    column_form form;
    std::size_t number;
  };
  struct local_record {
    std::string object;
    local_cells cells;
  };

  /// Learns the notations of the columns, and keeps the rows that differ.
  result<void> read_local() {
    // An empty entry marks each line that is to be kept.
    for (const auto& each : outcome_.differences)
      if (each.type == row_difference::kind::different) local_records_[each.line];
    for (;;) {
      TALLYMESH_TRY(const bool any, reader_.next_cells());
      if (!any) return {};
      const auto& row = reader_.cells();
      if (!row.problem.empty()) continue;
      // A database takes back what it has given; a file is read with the mapping again.
      const auto cells =
          reader_.is_query() ? untyped_cells({}, row) : untyped_cells(reader_.rules(), row);
      for (auto& [form, number] : columns_)
        if (!form.rule().column.empty() && is_text_cell(row.type(number)))
          form.learn(cells[number]);
      const auto record = local_records_.find(row.line);
      if (record != local_records_.end()) record->second.object = reader_.read(row).object;
      for (std::size_t i = 0; i < cells.size(); ++i) {
        const bool is_null = row.type(i) == cell_type::null;
        // A query tells the type of a column only through its values.
        if (reader_.is_query() && !is_null && !text::is_unreadable(row.type(i)))
          types_[i] = row.type(i);
        if (record != local_records_.end())
          record->second.cells.push_back(is_null ? std::nullopt : std::optional(cells[i]));
      }
    }
  }

  result<std::string> written(const used_column& column, const value& content) const {
    const auto type = types_[column.number];
    if (is_text_cell(type)) return column.form.write(content.to_text());
    // This is a typed column of a database, so it takes the plain form of the value, whatever
    // notation the mapping has for texts.
    if (type == cell_type::datetime) return content.to_text();
    if (const auto* flag = content.as<bool>();
        flag && type == cell_type::number && !column.form.rule().values)
      return *flag ? "1" : "0";
    auto plain = column.form.rule();
    plain.order = day_order::ymd;
    plain.decimal_comma = false;
    auto text = column_form(plain).write(content.to_text());
    // `column_form` falls back to UTC for a local time that occurs twice, when clocks are put
    // back. A column without a time zone cannot hold that.
    if (text && type == cell_type::local_datetime && text->ends_with('Z'))
      return make_error(errc::bad_config, "its local time occurs twice");
    return text;
  }

  result<void> correct(local_cells& cells, const new_values& corrected,
                       const std::string& key) const {
    for (const auto& [name, content] : corrected)
      for (const auto& column : columns_) {
        if (column.form.rule().field != name || column.form.rule().column.empty()) continue;
        cells[column.number].reset();
        if (content.is_null()) continue;
        auto text = written(column, content);
        if (!text) return failure(name, content, key, text.error().context);
        cells[column.number] = std::move(*text);
      }
    return check(cells, corrected, key);
  }

  /// Cells have bytes as hexadecimal digits, which a database would load as that text.
  /// PostgreSQL reads them as bytes after \x; for the others we write no file.
  result<void> adapt_to_database(local_cells& cells) const {
    for (std::size_t i = 0; reader_.is_query() && i < cells.size(); ++i) {
      if (types_[i] != cell_type::bytes || !cells[i]) continue;
      if (!source_.query.connection.starts_with("postgres"))
        return error{errc::unsupported,
                     "no corrections: this database cannot load the bytes "
                     "of column "
                         + reader_.columns()[i] + " from CSV; select hex(...) of it instead",
                     "no_corrections"};
      cells[i]->insert(0, "\\x");
    }
    return {};
  }

  /// Whether the mapping reads the row as the chain has it.
  result<void> check(const local_cells& cells, const new_values& corrected,
                     const std::string& key) const {
    text::text_row typed;
    for (std::size_t i = 0; i < cells.size(); ++i) {
      typed.cells.push_back(cells[i] ? std::string_view(*cells[i]) : "");
      typed.types.push_back(cells[i] || !reader_.is_query() ? types_[i] : cell_type::null);
    }
    const auto row = reader_.read(typed);
    value_map found;
    auto problem = row.problem;
    if (problem.empty())
      if (const auto valid =
              contracts::read_fields(table_, row.object, /*blank_is_missing=*/false, found);
          !valid)
        problem = valid.error().context;
    for (const auto& [name, content] : corrected) {
      const auto* read = find(found, name);
      if ((read == nullptr ? value() : *read) == content) continue;
      if (problem.empty())
        problem = "the file would mean "
                  + (read == nullptr || read->is_null() ? "that it is missing"
                                                        : configs::in_quotes(read->to_text()));
      return failure(name, content, key, problem);
    }
    return {};
  }

  error failure(const std::string& field, const value& content, const std::string& key,
                const std::string& why) const {
    std::string subject = field;
    for (const auto& each : columns_)
      if (each.form.rule().field == field)
        subject = each.form.rule().column.empty() ? field + ", which is a constant,"
                                                  : "column " + each.form.rule().column;
    return error{errc::bad_config,
                 "no corrections: " + subject + " cannot be written for row " + key
                     + ", where the chain has "
                     + (content.is_null() ? "no value" : configs::in_quotes(content.to_text()))
                     + ": " + why,
                 "no_corrections"};
  }

  void begin() {
    if (form_.is_marked) out_.text = "\xEF\xBB\xBF";
    // csv_reader recognises only these separators by itself. Any other must be declared.
    if (std::string_view(",;\t|^~\x01\x1F").find(form_.separator) == std::string_view::npos)
      out_.text += "sep=" + std::string(1, form_.separator) + form_.line_end;
    add({reader_.columns().begin(), reader_.columns().end()});
  }

  /// As in PostgreSQL's CSV, the empty text of a database has quotes, and NULL has none.
  void add(const local_cells& cells) {
    for (const auto& each : cells) {
      if (&each != cells.data()) out_.text += form_.separator;
      if (each && out_.formula.empty() && is_formula(*each)) out_.formula = *each;
      if (each)
        out_.text +=
            each->empty() && reader_.is_query() ? R"("")" : csv_cell(*each, form_.separator);
    }
    out_.text += form_.line_end;
  }

  const reconcile_result& outcome_;
  const row_source& source_;
  const contracts::table& table_;
  row_reader reader_;
  text::csv_form form_;
  std::vector<cell_type> types_; ///< of the columns of a database; otherwise untyped
  std::vector<used_column> columns_;
  std::map<std::size_t, local_record> local_records_; ///< by line
  corrections out_;
};

result<corrections> json_corrections(const reconcile_result& outcome,
                                     const contracts::table& table, row_reader reader) {
  std::map<std::size_t, json::object> local_objects;
  // An empty entry marks each line that is to be kept.
  for (const auto& each : outcome.differences)
    if (each.type == row_difference::kind::different) local_objects[each.line];
  for (;;) {
    TALLYMESH_TRY(const auto row, reader.next());
    if (!row) break;
    const auto record = local_objects.find(row->line);
    if (record == local_objects.end()) continue;
    TALLYMESH_TRY(auto parsed, parse_json(row->object));
    record->second = std::move(parsed.as_object());
  }
  corrections out;
  for (const auto& row : outcome.differences) {
    const auto corrected = corrected_values(outcome, row);
    if (corrected.empty()) continue;
    const bool is_change = row.type == row_difference::kind::different;
    if (is_change)
      ++out.changed;
    else
      ++out.added;
    auto object = is_change ? std::move(local_objects[row.line]) : json::object();
    if (is_change)
      TALLYMESH_CHECK(check_same_row(outcome, table, row, json::serialize(object)));
    for (const auto& [name, content] : corrected)
      if (content.is_null())
        object.erase(name);
      else
        object[name] = json_of(content);
    out.text += json::serialize(object) + "\n";
  }
  return out;
}

} // namespace

result<corrections> corrections_of(const reconcile_result& outcome, const row_source& original,
                                   const contracts::table& table) {
  // A row whose key cannot be read may be one of those that seem to be only on the chain.
  // Adding that one would give the user the row twice.
  for (const auto& row : outcome.differences)
    if (row.type == row_difference::kind::unreadable && row.encoded_key.empty()
        && row.fault.code != unclear_footer
        && outcome.count(row_difference::kind::only_chain) > 0)
      return error{errc::malformed,
                   "no corrections: the key in line " + std::to_string(row.line)
                       + " cannot be read, so it is not known which rows you lack",
                   "no_corrections"};
  auto source = original;
  source.set_target(table);
  TALLYMESH_TRY(auto reader, row_reader::open(source));
  if (!reader.has_columns()) return json_corrections(outcome, table, std::move(reader));
  return csv_corrections(outcome, source, table, std::move(reader)).make();
}

} // namespace tallymesh::tally
