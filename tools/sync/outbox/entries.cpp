#include "tools/sync/outbox/entries.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

error unreadable_entry(std::string why) { return make_error(errc::malformed, std::move(why)); }

/// Converts JSON from `parse_exactly`. That has made texts of all numbers, so there is no case
/// for them.
value value_of(const json::value& content) {
  if (content.is_bool()) return content.get_bool();
  if (content.is_string()) return std::string(content.get_string());
  if (content.is_array()) {
    value_list items;
    for (const auto& item : content.get_array())
      items.push_back(value_of(item));
    return items;
  }
  if (!content.is_object()) return {};
  value_map members;
  for (const auto& [name, item] : content.get_object())
    members.emplace_back(name, value_of(item));
  std::ranges::sort(members, {}, &value_map::value_type::first);
  return members;
}

/// MySQL and SQLite write true as 1.
void convert_booleans(json::value& object, const std::vector<contracts::field>& fields) {
  if (!object.is_object()) return;
  for (auto& [name, content] : object.get_object()) {
    const auto* field = contracts::find_field(fields, name);
    if (field == nullptr) continue;
    if (field->kind == contracts::field_kind::boolean && (content == "0" || content == "1"))
      content = content == "1";
    convert_booleans(content, field->members);
    if (content.is_array() && field->kind == contracts::field_kind::list)
      for (auto& item : content.get_array())
        convert_booleans(item, field->members.front().members);
  }
}

result<json::value> object_in(const std::string& text, const std::string& column,
                              const std::vector<contracts::field>& fields) {
  auto object = parse_exactly(text.empty() ? "{}" : text);
  if (!object) return unreadable_entry(column + " " + object.error().context);
  if (!object->is_object()) return unreadable_entry(column + " must be a JSON object");
  convert_booleans(*object, fields);
  return object;
}

/// Reads a store or a delete that an application has written into the outbox itself.
result<void> decode_change(entry& written, const outbox_row& stored,
                           const contracts::table& declared) {
  TALLYMESH_TRY(const auto row, object_in(stored.arguments, "arguments", declared.fields));
  json::array key;
  for (const auto number : declared.key) {
    const auto* part = member(row, declared.fields[number].name);
    if (part == nullptr)
      return unreadable_entry("arguments lacks the key field " + declared.fields[number].name);
    key.push_back(*part);
  }
  TALLYMESH_TRY(const auto typed, typed_key(declared, key));
  TALLYMESH_TRY(written.key, row_key_of(declared, typed));
  written.is_ordered =
      written.is_delete() || !declared.references.empty() || !declared.unique.empty();
  step change{written.action, stored.target, value_of(written.is_delete() ? key : row)};
  if (stored.expect == "absent" || stored.expect == "present") {
    change.expect = stored.expect;
  } else if (!stored.expect.empty()) {
    TALLYMESH_TRY(const auto expected, object_in(stored.expect, "expect", declared.fields));
    change.expect = value_of(expected);
  }
  if (written.overwrites()) change.expect = {};
  written.steps = {std::move(change)};
  return {};
}

result<void> decode_written(entry& written, const outbox_row& stored,
                            const contracts::contract* contract) {
  const bool is_call = written.action == entry_action::call;
  const bool is_allowed = is_call || written.action == entry_action::store
                          || written.action == entry_action::remove;
  if (name_of(written.action) != stored.action || !is_allowed)
    return unreadable_entry("action must be store, delete or call");
  const auto dot = stored.target.find('.');
  const auto name = dot == stored.target.npos ? "" : stored.target.substr(dot + 1);
  const auto* table = contract != nullptr && !is_call ? contract->find_table(name) : nullptr;
  const auto* action = contract != nullptr && is_call ? contract->find_action(name) : nullptr;
  if (table != nullptr) return decode_change(written, stored, *table);
  if (action == nullptr)
    return unreadable_entry(
        std::string("target must name ")
        + (is_call ? "an action: CONTRACT.ACTION" : "a table: CONTRACT.TABLE"));
  if (!stored.expect.empty()) return unreadable_entry("a call cannot have expect");
  TALLYMESH_TRY(const auto arguments, object_in(stored.arguments, "arguments", action->params));
  written.steps = {{entry_action::call, stored.target, value_of(arguments)}};
  return {};
}

result<void> decode_captured(entry& change, const outbox_row& stored,
                             const table_binding* binding) {
  if (binding == nullptr || !binding->settings.sends()
      || binding->settings.chain != stored.target)
    return unreadable_entry(stored.local_table + " is no longer captured for " + stored.target);
  const bool needs_old_row = change.action == entry_action::update || change.is_delete();
  if ((needs_old_row && stored.expect.empty())
      || (!change.is_delete() && stored.arguments.empty()))
    return advised_error(
        errc::malformed, advice::unreadable_change,
        "the trigger could not read this change; discard it, and run `tally sync verify`");
  if (!stored.expect.empty()) change.before = binding->read(stored.expect);
  if (!stored.arguments.empty()) change.after = binding->read(stored.arguments);
  binding->complete(change);
  return {};
}

/// Reads the steps back from the column `request`, where they were stored before they were
/// sent.
std::vector<step> steps_in(const std::string& request) {
  std::vector<step> steps;
  const auto parsed = parse_exactly(request);
  if (!parsed) return steps;
  for (const auto& item : list_of(*parsed)) {
    const auto* arguments = member(item, "arguments");
    if (arguments == nullptr) continue;
    const auto part = [&](std::string_view name) {
      return member(*arguments, name) ? value_of(*member(*arguments, name)) : value();
    };
    const auto contract = text_at(item, "contract") + ".", action = text_at(item, "action");
    const auto kind = enum_named<entry_action>(action);
    const auto added = part("add").as<value_map>() ? part("add") : value();
    if (kind == entry_action::store || kind == entry_action::remove
        || kind == entry_action::rekey)
      steps.push_back({*kind, contract + text_at(*arguments, "table"),
                       part(kind == entry_action::remove ? "key" : "row"), part("expect"),
                       added.is_null() ? value_map() : *added.as<value_map>(),
                       kind == entry_action::rekey ? part("key") : value()});
    else
      steps.push_back({entry_action::call, contract + action, value_of(*arguments)});
  }
  return steps;
}

/// Visits the entries that `section` selects, with little more than their keys. It must be a
/// query for key_columns. An entry that the sender has not read yet has no stored key, so we
/// derive that from its rows.
result<void> each_entry(local_database& local, const plan& planned, std::string_view section,
                        const sql_arguments& arguments,
                        const std::function<void(const entry&)>& visit) {
  return local.each_row(section, arguments, [&](database::session::row row) {
    entry change{
        number_in(*row["number"]),
        enum_named<entry_action>(row["action"].value_or("")).value_or(entry_action::store)};
    change.key = row_key::from_text(row["row_key"].value_or(""));
    change.old_key = row_key::from_text(row["old_key"].value_or(""));
    if (const auto* binding = planned.of_local(row["local_table"].value_or(""));
        binding != nullptr && !row["row_key"]) {
      change.table = &binding->rules;
      if (const auto image = row["new_row"])
        change.after = binding->read(local.sql().restored(*image));
      if (const auto image = row["old_row"])
        change.before = binding->read(local.sql().restored(*image));
      change.derive_keys();
    }
    visit(change);
  });
}

} // namespace

outbox_row outbox_row::from(const dialect& sql, database::session::row values) {
  const auto text = [&](std::string_view column) {
    return sql.restored(values[column].value_or(""));
  };
  return {.number = text("number"),
          .local_table = text("local_table"),
          .target = text("target"),
          .action = text("action"),
          .arguments = text("arguments"),
          .expect = text("expect"),
          .transaction = text("transaction_id"),
          .operation = text("operation_id"),
          .request = text("request"),
          .key = text("row_key"),
          .old_key = text("old_key"),
          .decision = text("decision"),
          .is_split = text("is_split"),
          .is_in_doubt = text("is_in_doubt"),
          .attempts = text("attempts"),
          .height = text("height"),
          .created_ms = text("created_ms"),
          .chain_row = text("chain_row"),
          .is_reversal = text("is_reversal"),
          .is_judged = text("is_judged")};
}

entry decode_entry(const outbox_row& stored, const table_binding* binding,
                   const contracts::contract* contract) {
  entry change{.number = number_in(stored.number),
               .action = enum_named<entry_action>(stored.action).value_or(entry_action::store),
               .is_captured = !stored.local_table.empty(),
               .transaction = stored.transaction,
               .operation = stored.operation,
               .decision = enum_named<decision>(stored.decision).value_or(decision::none),
               .is_split = stored.is_split == "1",
               .is_reversal = stored.is_reversal == "1",
               .is_judged = stored.is_judged == "1",
               .is_in_doubt = stored.is_in_doubt == "1",
               .attempts = number_in(stored.attempts),
               .height = number_in(stored.height),
               .created_ms = number_in(stored.created_ms),
               .size_bytes = stored.arguments.size() + stored.expect.size()};
  // SQLite's triggers write "~" and a counter instead of a transaction; see transaction_namer.
  if (change.is_captured && stored.transaction.starts_with('~'))
    change.change_counter = number_in(stored.transaction.substr(1));
  if (change.decision == decision::replace) // without the row, it is only a retry
    if (const auto seen = parse_exactly(stored.chain_row); seen && seen->is_object())
      change.seen = *value_of(*seen).as<value_map>();
  const auto decoded = change.is_captured ? decode_captured(change, stored, binding)
                                          : decode_written(change, stored, contract);
  if (!decoded) change.problem = decoded.error();
  if (change.operation.empty()) return change;
  // E1: what may have been sent stays as it was, whatever contract and file say now.
  change.steps = steps_in(stored.request);
  change.key = row_key::from_text(stored.key);
  change.old_key = row_key::from_text(stored.old_key);
  return change;
}

result<void> each_captured(local_database& local, const plan& planned,
                           const sql_fragment& condition,
                           const std::function<void(const entry&)>& visit) {
  return each_entry(local, planned, "captured_keys", {{"condition", condition}}, visit);
}

result<applying::local_row> read_local_row(local_database& local, const table_binding& binding,
                                           const row_key& key, const sql_fragment& lock) {
  using applying::local_row;
  const auto values = key_values(*binding.declared, key);
  if (!values) return make_error(errc::refused, values.error().context);
  TALLYMESH_TRY(
      const auto found,
      local.select("read_row",
                   binding.arguments(
                       local.sql(), {{"condition", binding.key_condition(local.sql(), *values)},
                                     {"lock", lock}})));
  if (found.empty()) return local_row();
  if (found.size() > 1) return local_row{local_row::presence::duplicated};
  auto image = binding.read(found.front()["row_json"]);
  // The database can take two keys for equal that differ on the chain, such as "a" and "A".
  if (image.key != key) return local_row{local_row::presence::ambiguous};
  return local_row{local_row::presence::present, std::move(image.values)};
}

result<bool> knows_operation(local_database& local, const std::string& id,
                             std::uint64_t height) {
  return local.exists("knows_operation",
                      {{"operation", local.sql().text(id)}, {"height", height}});
}

result<unsent_rows> unsent_among(local_database& local, const plan& planned, std::uint64_t at,
                                 const std::set<row_key>& keys) {
  using outbox = applying::local_row::outbox;
  constexpr std::size_t max_entries = 25'000;
  unsent_rows unsent;
  const auto look_up = [&](const auto& part) -> result<void> {
    std::set<std::string> tables;
    for (const auto& key : part)
      if (const auto* binding = planned.receiver_of(key.table);
          binding->settings.sends() && !binding->sends_by_log && !binding->rules.is_keyless)
        tables.insert(binding->settings.local);
    if (tables.empty()) return {};
    const sql_arguments arguments{{"height", at},
                                  {"table_names", local.sql().text_list(tables)},
                                  {"keys", local.sql().key_list(part)},
                                  {"count", max_entries}};
    std::size_t count = 0;
    TALLYMESH_CHECK(
        each_entry(local, planned, "unsent_among_keys", arguments, [&](const entry& change) {
          ++count;
          each_key(change,
                   [&](const row_key& key) { unsent.try_emplace(key, outbox::changed); });
          if (change.is_new_row() || !change.old_key.empty())
            unsent[change.key] = outbox::created;
        }));
    // If the query has reached its limit, it can have left out an entry of any of these rows.
    if (count < max_entries) return {};
    for (const auto& key : part)
      unsent[key] = outbox::created;
    return {};
  };
  TALLYMESH_CHECK(in_parts(keys, look_up));
  return unsent;
}

result<void> each_unsent_insert(local_database& local, const table_binding& binding,
                                std::uint64_t at,
                                const std::function<void(const entry&)>& visit) {
  const auto& sql = local.sql();
  return local.each_row(
      "unsent_inserts", binding.arguments(sql, {{"height", at}}),
      [&](database::session::row values) {
        if (const auto change = decode_entry(outbox_row::from(sql, values), &binding, nullptr);
            change.after)
          visit(change);
      });
}

result<std::set<row_key>> all_unsent(local_database& local, const plan& planned,
                                     std::uint64_t at) {
  std::set<row_key> keys;
  TALLYMESH_CHECK(
      each_entry(local, planned, "unsent_keys", {{"height", at}}, [&](const entry& change) {
        each_key(change, [&](const row_key& key) { keys.insert(key); });
      }));
  return keys;
}

result<std::uint64_t> height_to_compare(local_database& local, std::uint64_t head) {
  TALLYMESH_TRY(const auto newest, local.number("newest_finished_height"));
  return std::max(head, newest);
}

} // namespace tallymesh::tally::sync
