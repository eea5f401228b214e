#include "tools/sql/tables/selection.hpp"

#include "contracts/rows/row.hpp"

namespace tallymesh::tally::sql {

namespace {

using contracts::field_kind;

const char* suffix_of(relation op) {
  switch (op) {
  case relation::gt:
    return ".gt";
  case relation::gte:
    return ".gte";
  case relation::lt:
    return ".lt";
  case relation::lte:
    return ".lte";
  case relation::eq:
    break;
  }
  return ".eq";
}

/// The value in the notation of the field. Nothing if `compare` would not accept the two.
std::optional<std::string> field_text(const contracts::field& field, datum_view value) {
  const auto type = kind_of(value);
  if (field.is_float()) return std::nullopt; // the node would round the value
  if (field.kind == field_kind::local_datetime) {
    // Here and for times below, we call `compare` only to learn whether it accepts the value.
    const auto local = is_number(type) ? make_error(errc::malformed, "") : local_text(value);
    return local && compare(make_datum(kind::local_time, *local), value) ? std::optional(*local)
                                                                         : std::nullopt;
  }
  if (field.is_exact_number()) {
    const auto exact =
        is_number(type) ? with_scale(number_of(value), field.scale) : std::nullopt;
    return exact ? std::optional(exact->to_text()) : std::nullopt;
  }
  if (field.kind == field_kind::datetime) {
    const auto utc = utc_text(value);
    if (!utc || !compare(make_datum(kind::time, *utc), value)) return std::nullopt;
    return *utc;
  }
  bool fits = is_text(type);
  if (field.kind == field_kind::boolean) fits = type == kind::boolean;
  if (field.kind == field_kind::date) fits = type == kind::date || type == kind::text;
  if (field.kind == field_kind::bytes) fits = type == kind::bytes;
  return fits ? std::optional(to_text(value)) : std::nullopt;
}

/// Nothing if the node would refuse the value, or read it differently.
std::optional<std::string> node_text(const contracts::field& field,
                                     const condition& predicate) {
  const auto text = field_text(field, predicate.value);
  // For the node, an empty text stands for a missing value.
  if (!text || text->empty() || text->find('\0') != text->npos) return std::nullopt;
  // The bound of a range of texts need not be a valid value itself: it may be too long.
  const bool is_text_bound = field.kind == field_kind::text && predicate.op != relation::eq;
  const auto typed = contracts::value_from_text(field, *text);
  // The node would normalise a UUID, for example one in upper case. We compare it as a text.
  if (typed && field.kind == field_kind::uuid && typed->to_text() != *text) return std::nullopt;
  return is_text_bound || typed ? text : std::nullopt;
}

/// Adds conditions on one column: an equality, or else its bounds. True for an equality.
bool add_conditions(selection& selected, const table_schema& schema, std::size_t column,
                    const std::vector<condition>& conditions) {
  const auto& field = schema.columns[column].field;
  client::parameters bounds;
  for (const auto& each : conditions) {
    const auto text = each.column == column ? node_text(field, each) : std::nullopt;
    if (!text) continue;
    const auto name = field.name + suffix_of(each.op);
    if (each.op == relation::eq) {
      selected.query.emplace_back(name, *text);
      selected.equal.push_back(*text);
      return true;
    }
    // Of two bounds with the same operator, we send the first. The cursor checks the other.
    if (std::ranges::count(bounds, name, &client::parameter::name) == 0)
      bounds.emplace_back(name, *text);
  }
  selected.query.insert(selected.query.end(), bounds.begin(), bounds.end());
  return false;
}

/// A key or an index helps for equalities on its first fields, and for bounds on the next one.
selection selection_by(const table_schema& schema, const column_numbers& columns,
                       const std::vector<condition>& conditions) {
  selection selected{.uses_index = &columns != &schema.key};
  for (const auto column : columns)
    if (!add_conditions(selected, schema, column, conditions)) break;
  return selected;
}

} // namespace

bool condition::holds_for(int order) const {
  if (order == 0) return op != relation::gt && op != relation::lt;
  if (order > 0) return op == relation::gt || op == relation::gte;
  return op == relation::lt || op == relation::lte;
}

std::optional<selection> best_selection(const table_schema& schema,
                                        const std::vector<condition>& conditions) {
  auto best = selection_by(schema, schema.key, conditions);
  if (best.equal.size() == schema.key.size()) return best;
  // The node lists the changes of one whole key or of the whole table, but not of a range.
  if (schema.source.is_history) return std::nullopt;
  const auto merit = [](const selection& each) {
    return std::pair(each.equal.size(), each.query.size());
  };
  for (const auto& index : schema.indexes)
    if (auto other = selection_by(schema, index, conditions); merit(other) > merit(best))
      best = std::move(other);
  return best.query.empty() ? std::nullopt : std::optional(best);
}

double estimated_rows(const table_schema& schema, const std::vector<condition>& conditions) {
  const auto is_fixed = [&](std::size_t column) {
    return std::ranges::any_of(conditions, [&](const condition& each) {
      return each.column == column && each.op == relation::eq;
    });
  };
  if (std::ranges::all_of(schema.key, is_fixed)) return 1;
  // A table that is small now may have been large at the height of the query.
  auto rows = static_cast<double>(schema.rows) + 1000;
  for (const auto& each : conditions) {
    const auto leads = [&](const column_numbers& index) {
      return index.front() == each.column;
    };
    const bool is_indexed = leads(schema.key) || std::ranges::any_of(schema.indexes, leads);
    // We guess that a bound keeps a third of the rows, and an equality 1 % or 10 %.
    if (each.op == relation::eq)
      rows /= is_indexed ? 100 : 10;
    else
      rows /= 3;
  }
  // At least 2, so that a lookup by the whole key always looks cheaper.
  return std::max(rows, 2.0);
}

} // namespace tallymesh::tally::sql
