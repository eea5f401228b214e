#include "tools/sync/operation_text.hpp"

#include "messages/text/json_out.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

void write_members(text::json_out& out, const step& change) {
  const auto dot = change.target.find('.');
  const auto name = change.target.substr(dot + 1);
  out.field("contract", change.target.substr(0, dot));
  if (change.action == entry_action::call) {
    out.field("action", name).key("arguments").typed(change.arguments);
    return;
  }
  out.field("action", name_of(change.action))
      .key("arguments")
      .begin_object()
      .field("table", name);
  if (change.action == entry_action::rekey) out.key("key").typed(change.old_key);
  out.key(change.action == entry_action::remove ? "key" : "row").typed(change.arguments);
  if (!change.expect.is_null()) out.key("expect").typed(change.expect);
  if (!change.add.empty()) out.key("add").typed(change.add);
  out.end_object();
}

/// Whether both delete from one table, or store the same fields in it.
bool fit_into_set(const step& first, const step& other) {
  constexpr auto name = &value_map::value_type::first;
  if (other.action != first.action || other.target != first.target || !other.add.empty())
    return false;
  const auto* row = other.arguments.as<value_map>();
  return other.action == entry_action::remove
         || (other.action == entry_action::store && row != nullptr
             && std::ranges::equal(*row, *first.arguments.as<value_map>(), {}, name, name));
}

/// Whether a set can begin with this step. Rekeys, calls and stores with additions go alone.
bool can_begin_set(const step& change) { return fit_into_set(change, change); }

void write_rows(text::json_out& out, const std::vector<const step*>& steps) {
  if (steps.front()->action == entry_action::remove) {
    out.key("keys").begin_array();
    for (const auto* change : steps)
      out.typed(change->arguments);
  } else {
    out.key("fields").begin_array();
    for (const auto& field : *steps.front()->arguments.as<value_map>())
      out.typed(value(field.first));
    out.end_array().key("rows").begin_array();
    for (const auto* change : steps) {
      out.begin_array();
      for (const auto& field : *change->arguments.as<value_map>())
        out.typed(field.second);
      out.end_array();
    }
  }
  out.end_array();
}

void write_set(text::json_out& out, const std::vector<const step*>& steps,
               bool is_independent) {
  const auto& first = *steps.front();
  const auto dot = first.target.find('.');
  out.field("contract", first.target.substr(0, dot));
  out.field("action", name_of(first.action)).key("arguments").begin_object();
  out.field("table", first.target.substr(dot + 1)).field("independent", is_independent);
  write_rows(out, steps);
  // One word, such as "absent", can be the condition of all rows of a set. Any other conditions
  // go into an array, with one for each row.
  const auto has_same_word = [&](const step* change) {
    return change->expect == first.expect && !first.expect.as<value_map>();
  };
  if (std::ranges::all_of(steps, has_same_word)) {
    out.key("expect").typed(first.expect).end_object();
    return;
  }
  out.key("expect").begin_array();
  for (const auto* change : steps)
    out.typed(change->expect);
  out.end_array().end_object();
}

/// `whole`: see whole_of.
std::string transaction_text(const std::string& id, const std::vector<const step*>& steps,
                             const std::string& whole = {}) {
  std::string text;
  text::json_out out(text);
  out.begin_object().field("id", id);
  if (!whole.empty()) out.field("part_of", whole);
  out.key("steps").begin_array();
  for (const auto* change : steps) {
    write_members(out.begin_object(), *change);
    out.end_object();
  }
  out.end_array().end_object().end_line();
  return text;
}

/// `code`: the node's, for an operation that has not taken effect.
sending::receipt::outcome outcome_named(std::string_view code) {
  using enum sending::receipt::outcome;
  static constexpr std::pair<std::string_view, sending::receipt::outcome> outcomes[] = {
      {"conflict", conflict},
      {"not_found", not_found},
      {"retired", retired},
      {"too_large", too_large},
      {"out_of_gas", too_large},
      {"missing_reference", needs_other_row},
      {"referenced", needs_other_row},
      {"not_unique", needs_other_row},
      {"out_of_range", needs_other_row},
      {"expired", postponed},
      {"valid_too_long", postponed},
      {"block_full", postponed},
      {"frozen", postponed},
      {"overloaded", unknown},
      {"archived", unknown},
      {"unavailable", unknown}};
  for (const auto& [name, outcome] : outcomes)
    if (name == code) return outcome;
  return refused;
}

} // namespace

std::string steps_text(const std::vector<step>& steps) {
  std::string text;
  if (steps.empty()) return text;
  text::json_out out(text);
  out.begin_array();
  for (const auto& change : steps) {
    write_members(out.begin_object(), change);
    out.end_object();
  }
  out.end_array();
  return text;
}

std::string operation_text(const std::string& id, const std::vector<const step*>& steps,
                           bool is_load) {
  const auto fits = [&](const step* change) { return fit_into_set(*steps.front(), *change); };
  if (steps.size() > 1 && !std::ranges::all_of(steps, fits)) return transaction_text(id, steps);
  std::string text;
  text::json_out out(text);
  out.begin_object().field("id", id);
  if (steps.size() > 1)
    write_set(out, steps, is_load);
  else
    write_members(out, *steps.front());
  out.end_object().end_line();
  return text;
}

std::string operation_text(const unit& entries, const std::string& instance) {
  std::vector<const step*> steps;
  for (const auto* change : entries)
    for (const auto& part : change->steps)
      steps.push_back(&part);
  const auto& first = *entries.front();
  return first.is_split ? transaction_text(first.operation, steps, whole_of(first, instance))
                        : operation_text(first.operation, steps, is_load(entries));
}

std::string ordered_text(const std::string& id,
                         const std::vector<std::vector<const step*>>& transactions,
                         const std::string& whole) {
  std::vector<std::vector<const step*>> steps;
  std::multimap<std::string_view, std::size_t> sets; // by table, their indexes in `steps`
  std::string text;
  text::json_out out(text);
  out.begin_object().field("id", id);
  if (!whole.empty()) out.field("part_of", whole);
  out.key("order").begin_array();
  for (const auto& transaction : transactions) {
    out.begin_array();
    for (const auto* change : transaction) {
      const auto [first, last] = sets.equal_range(change->target);
      const auto set = std::find_if(first, last, [&](const auto& candidate) {
        return fit_into_set(*steps[candidate.second].front(), *change);
      });
      const auto index = set == last ? steps.size() : set->second;
      if (set == last) steps.emplace_back();
      if (set == last && can_begin_set(*change)) sets.emplace(change->target, index);
      steps[index].push_back(change);
      // The order counts the steps from 1.
      out.number(index + 1);
    }
    out.end_array();
  }
  out.end_array().key("steps").begin_array();
  for (const auto& rows : steps) {
    if (can_begin_set(*rows.front()))
      write_set(out.begin_object(), rows, /*is_independent=*/false);
    else
      write_members(out.begin_object(), *rows.front());
    out.end_object();
  }
  out.end_array().end_object().end_line();
  return text;
}

sending::receipt receipt_in(const api::result_line& response) {
  using outcome = sending::receipt::outcome;
  sending::receipt receipt{outcome::unknown};
  if (const auto* refused = std::get_if<api::refused_line>(&response)) {
    // E5: this is no refusal. The operation was executed, and its receipt is lost.
    if (refused->code == "given_up")
      return {
          outcome::forgotten, "outcome_unknown",
          "it may have taken effect in a block that the mesh has given up; look at the row, "
          "then discard or retry it"};
    receipt = {outcome_named(refused->code), refused->code, refused->detail};
  } else if (const auto* executed = std::get_if<api::receipt>(&response)) {
    receipt = {executed->result == "no_change" ? outcome::no_change : outcome::done,
               executed->result, executed->detail, executed->height};
    if (executed->ok) return receipt;
    receipt.result = outcome_named(receipt.reason);
    receipt.step = executed->step.value_or(0);
    receipt.subject = executed->detail;
    receipt.detail =
        executed->description + (receipt.detail.empty() ? "" : " (" + receipt.detail + ")");
  }
  if (receipt.detail.empty()) receipt.detail = "the mesh does not finalize operations";
  return receipt;
}

} // namespace tallymesh::tally::sync
