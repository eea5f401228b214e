#include "tools/job/compare/request.hpp"

#include "tools/client/declaration.hpp"
#include "tools/job/compare/faults.hpp"
#include "tools/tables/reconcile/lost_zeros.hpp"
#include "tools/tables/reconcile/report.hpp"

#include <algorithm>
#include <boost/algorithm/string/predicate.hpp>

namespace tallymesh::tally::job {

namespace {

using configs::day_order, configs::reading_as, contracts::field_kind;

constexpr std::int64_t max_unit_decimals = 9;

result<std::vector<configs::field_rule>> rules_of(const json::value& request,
                                                  const contracts::table& table) {
  std::vector<configs::field_rule> rules;
  for (const auto& each : list_at(request, "rules")) {
    const auto* field = table.find_field(text_at(each, "field"));
    if (field == nullptr)
      return error{errc::malformed, "a rule names no field of the table", "unknown_field"};
    if (std::ranges::count(rules, field->name, &configs::field_rule::field) > 0)
      return make_error(errc::malformed, "there are two rules for " + field->name);
    TALLYMESH_TRY(rules.emplace_back(), rule_of(each, *field));
    // A blank cell in a column of the key, as in a row of totals, means that the row has no
    // key. `rule_of` may have made it an empty text.
    if (std::ranges::count(table.key, field - table.fields.data()) > 0)
      rules.back().blank = configs::blank_as::missing;
  }
  if (rules.empty()) return error{errc::malformed, "the request has no rules", "missing_key"};
  return rules;
}

/// Null if all texts mean themselves. Then choices that the preview has not seen are valid too.
std::shared_ptr<const configs::translation> values_of(const json::value& rule) {
  configs::translation values;
  for (const auto& each : list_at(rule, "values"))
    if (const auto meaning = text_at(each, "value"); !meaning.empty())
      values.emplace(text_at(each, "text"), meaning);
  if (std::ranges::all_of(values, [](const auto& x) { return x.first == x.second; }))
    return nullptr;
  return std::make_shared<const configs::translation>(std::move(values));
}

} // namespace

result<chosen_table> table_of(const input& task) {
  TALLYMESH_TRY(auto node, find_gateway(task.where));
  TALLYMESH_TRY(auto name, table_name::from_text(text_at(task.request, "table")));
  client::connection client(node.target);
  TALLYMESH_TRY(const auto contract, client::contract_in_force(client, name.contract));
  const auto* table = contract.find_table(name.table);
  if (table == nullptr)
    return error{errc::not_found, "there is no table " + name.table, "unknown_table"};
  return chosen_table{std::move(node), std::move(name), *table, contract.author_signs};
}

row_source source_of(const json::value& request) {
  row_source out;
  out.file = uploaded_file;
  // The upload is stored without its name, so the reader cannot see the extension.
  if (boost::iends_with(text_at(request, "name"), ".csv")) out.format = "csv";
  out.sheet = text_at(request, "sheet");
  out.encoding = text_at(request, "encoding");
  // With //IGNORE, iconv would drop invalid characters.
  out.encoding.resize(std::min(out.encoding.size(), out.encoding.find('/')));
  out.header_row = static_cast<std::uint64_t>(
      std::clamp<std::int64_t>(number_at(request, "header_row"), 0, UINT32_MAX));
  out.keeps_footers = flag_at(request, "keeps_footers");
  out.footer_rows = static_cast<std::uint64_t>(
      std::clamp<std::int64_t>(number_at(request, "footer_rows"), 0, configs::max_footer_rows));
  return out;
}

result<configs::field_rule> rule_of(const json::value& rule, const contracts::field& field) {
  configs::field_rule out{.field = field.name, .column = text_at(rule, "column")};
  const auto invalid = [&](const char* setting) {
    return make_error(errc::malformed,
                      "the rule for " + field.name + " has no valid " + setting);
  };
  if (out.column.empty()) return invalid("column");
  if (field.is_exact_number()) {
    const auto decimals = number_at(rule, "decimals");
    if (decimals < 0 || decimals > max_unit_decimals) return invalid("unit");
    const auto mark = text_at(rule, "decimal", ".");
    if (mark != "." && mark != ",") return invalid("decimal mark");
    out.as = reading_as::number;
    out.decimal_comma = mark == ",";
    out.decimals = static_cast<std::size_t>(decimals);
  } else if (field.is_date_or_time()) {
    const auto order = text_at(rule, "order", "ymd");
    if (order != "ymd" && order != "dmy" && order != "mdy") return invalid("order");
    out.order = day_order::ymd;
    if (order == "dmy") out.order = day_order::dmy;
    if (order == "mdy") out.order = day_order::mdy;
    out.as = reading_as::local_datetime;
    if (field.kind == field_kind::date) out.as = reading_as::date;
    if (field.kind == field_kind::datetime) out.as = reading_as::datetime;
    if (out.as != reading_as::datetime) return out;
    out.zone = text_at(rule, "zone", zone());
    if (!configs::is_time_zone(out.zone)) return invalid("zone");
  } else if (field.kind == field_kind::one_of || field.kind == field_kind::boolean) {
    out.values = values_of(rule);
  } else {
    out.trim = flag_at(rule, "trim");
    if (!field.takes_blank_as_null()) out.blank = configs::blank_as::empty;
  }
  return out;
}

result<compared_file> compare_file(const input& task, bool keeps_rows) {
  TALLYMESH_TRY(auto table, table_of(task));
  reconcile_request request{.table = table.declared.full_name,
                            .source = source_of(task.request),
                            .keeps_rows = keeps_rows};
  TALLYMESH_TRY(request.source.rules, rules_of(task.request, table.declared));
  request.source.set_target(table.declared);
  if (const auto height = number_at(task.request, "height"); height > 0)
    request.height = static_cast<std::uint64_t>(height);
  // The console names a height only to continue a comparison that the audit log has already.
  request.is_repeated = request.height.has_value();
  for (const auto& each : list_at(task.request, "where"))
    request.where.emplace_back(text_at(each, "field"), text_at(each, "value"));
  client::connection client(table.node.target);
  auto outcome = reconcile(client, request);
  if (!outcome) return with_code(outcome.error());
  name_lost_zeros(*outcome);
  outcome->file = text_at(task.request, "name", uploaded_file);
  return compared_file{std::move(table), std::move(request), std::move(*outcome)};
}

result<compared_file> compare_again(const input& task, bool keeps_rows) {
  if (number_at(task.request, "height") <= 0)
    return make_error(errc::malformed, "the request needs the height of the comparison");
  return compare_file(task, keeps_rows);
}

json::value exact_json(const value& content) {
  return content.as<std::int64_t>() ? json::value(content.to_text()) : json_of(content);
}

json::array key_json(const row_difference& row) {
  if (row.encoded_key.empty()) return {};
  const auto parts = key_parts(row.key);
  return json::array(parts.begin(), parts.end());
}

} // namespace tallymesh::tally::job
