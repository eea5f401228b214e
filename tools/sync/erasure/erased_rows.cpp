#include "tools/sync/erasure/erased_rows.hpp"

#include "messages/encoding/encoding.hpp"
#include "messages/results/erasure.hpp"

namespace tallymesh::tally::sync {

namespace {

std::uint64_t count_at(const json::value& row, std::string_view name) {
  return static_cast<std::uint64_t>(number_at(row, name));
}

result<erased_row> order_in(const json::value& row) {
  TALLYMESH_TRY(const auto reach,
                decode<erasure_reach>(from_hex(text_at(row, "reach")).value_or(bytes())));
  erased_row order{.height = count_at(row, "height"),
                   .position = count_at(row, "position"),
                   .key = {text_at(row, "table"), text_at(row, "row_key")},
                   .scope = {.identity = reach.identity ? to_text(*reach.identity) : "",
                             .is_earlier_key = reach.is_earlier_key,
                             .fields = {reach.fields.begin(), reach.fields.end()}}};
  for (const auto& other : reach.spared)
    order.scope.spared.insert(to_text(other));
  return order;
}

} // namespace

/// An order names only the last row of its key. It also covers an earlier row that had ended
/// under that key, but not a row that has got the key after the order.
result<bool> covers(chain_view& chain, const erased_row& order, const std::string& identity) {
  if (identity.empty() || identity == order.scope.identity) return true;
  // An order without a position comes from `reopen`, and concerns only its own row. An identity
  // begins with the height at which its row was created.
  if (!order.position || !order.scope.covers(identity) || number_in(identity) > order.height)
    return false;
  TALLYMESH_TRY(const auto* declared, chain.table(order.key.table));
  if (declared == nullptr) return true;
  // An older row can have moved to this key after the order. So we look for a change of it
  // under the key before the order, back to the block that has created it. If we cannot read
  // any history, the row counts as covered.
  bool has_history = false, is_found = false;
  TALLYMESH_CHECK(each_change(
      chain.node, *declared, order.key, order.height, [&](const api::row_change& change) {
        has_history = true;
        is_found = change.identity == identity
                   && (change.height < order.height || change.action == "delete");
        return !is_found && change.height >= number_in(identity);
      }));
  return is_found || !has_history;
}

value_map erased_row::erased_values(const table_binding& binding, const value_map& row) const {
  const auto names = present_names(*binding.declared, scope.fields);
  auto values = row;
  std::erase_if(values, [&](const auto& field) {
    const auto* shared = binding.column_of(field.first);
    return shared == nullptr || shared->column.is_key || shared->column.is_generated
           || shared->is_blank(field.second) || (!is_whole() && !names.contains(field.first));
  });
  return values;
}

bool may_be_erased(const value_map& row, const last_change& on_chain,
                   std::span<const erased_row> orders, const table_binding& binding) {
  const auto& declared = *binding.declared;
  const bool compares_only_personal_fields =
      on_chain.state == chain_row::presence::present && !declared.personal.empty();
  chain_row theirs;
  if (auto values = typed_row(declared, on_chain.row)) theirs.values = std::move(*values);
  return std::ranges::any_of(orders, [&](const erased_row& order) {
    auto values = order.erased_values(binding, row);
    std::erase_if(values, [&](const auto& field) {
      return on_chain.anonymised.contains(field.first)
             || (compares_only_personal_fields
                 && !declared.find_field(field.first)->is_personal);
    });
    return !has_values(theirs, values);
  });
}

bool erased_rows::can_concern_sender() const {
  return std::ranges::any_of(plan_.tables, [](const table_binding& binding) {
    return binding.settings.sends()
           && (!binding.declared->erasers.empty() || !binding.declared->personal.empty());
  });
}

/// Adds a row for each local table that shares the order's table. Without any, it adds one all
/// the same, because our own tables can still have values of the row.
result<void> erased_rows::insert(const erased_row& order, const sync_state& state) {
  std::set<std::string> tables;
  for (const auto* bindings : {&plan_.tables, &plan_.blocked})
    for (const auto& binding : *bindings)
      if (binding.settings.chain == order.key.table) tables.insert(binding.settings.local);
  for (const auto& [name, table] : state.tables)
    if (table.role == table_role::mirror && table.chain == order.key.table) tables.insert(name);
  if (tables.empty()) tables.insert("");
  const auto key = order.key.to_text();
  std::vector<cell_row> rows;
  for (const auto& name : tables)
    rows.push_back({number_cell(order.height),
                    order.position ? number_cell(*order.position) : database::cell(),
                    text_or_null(name), text_or_null(order.key.table), text_or_null(key),
                    text_or_null(order.scope.identity),
                    number_cell(order.scope.is_earlier_key ? 1 : 0),
                    text_or_null(join(order.scope.spared, std::identity(), " ")),
                    text_or_null(join(order.scope.fields, std::identity(), " ")),
                    text_or_null(name_of(erasure_stage::open)), text_or_null(key)});
  return ours_.sql().insert(
      ours_.session(),
      ours_.sql().table("tally_erasures")
          + " (height, place, local_table, chain_table, row_key, row_identity, "
            "is_earlier_key, spared, fields, stage, local_key)",
      rows);
}

result<void> erased_rows::add(std::span<const json::value> orders) {
  TALLYMESH_TRY(const auto state, ours_.state());
  for (const auto& row : orders) {
    TALLYMESH_TRY(const auto order, order_in(row));
    TALLYMESH_CHECK(insert(order, state));
  }
  return {};
}

result<std::uint64_t> erased_rows::read_new_orders() {
  constexpr std::size_t max_orders = 10'000;
  TALLYMESH_TRY(auto through, ours_.number("erased_through"));
  for (;;) {
    std::vector<json::value> orders;
    const auto add_order = [&](const client::row& order) {
      // A part ends only with a block, because the next one begins above the height `through`.
      const auto height = count_at(order.fields, "height");
      if (orders.size() >= max_orders && height > through) return false;
      through = height;
      orders.push_back(order.fields);
      return true;
    };
    TALLYMESH_CHECK(
        chain_.node.each_row("erasure.erasures", {{"height.gt", through}}, add_order));
    if (orders.empty()) return through;
    const auto store = [&]() -> result<void> {
      TALLYMESH_CHECK(add(orders));
      return ours_.set_state({{state_key::erased_through, std::to_string(through)}});
    };
    TALLYMESH_CHECK(ours_.transaction(store));
    if (orders.size() < max_orders) return through;
  }
}

result<void> erased_rows::reopen(const row_key& key) {
  TALLYMESH_TRY(const auto* declared, chain_.table(key.table));
  if (declared == nullptr) return {};
  TALLYMESH_TRY(const auto last, last_change_of(chain_.node, *declared, key));
  if (last.anonymised.empty()) return {};
  TALLYMESH_TRY(const auto open, open_under({key}));
  for (const auto& row : open)
    if (row.scope.identity == last.identity && row.scope.fields == last.anonymised
        && row.stage != erasure_stage::replaced)
      return {};
  TALLYMESH_TRY(const auto state, ours_.state());
  return insert({.height = last.height,
                 .key = key,
                 .scope = {.identity = last.identity, .fields = last.anonymised}},
                state);
}

result<std::vector<erased_row>> erased_rows::read(const sql_fragment& condition) {
  TALLYMESH_TRY(const auto rows, ours_.select("read_erasures", {{"condition", condition}}));
  std::vector<erased_row> found;
  for (const auto& row : rows)
    found.push_back({row.number("number"),
                     row.number("height"),
                     row.optional_number("place"),
                     row["local_table"],
                     row_key::from_text(row["row_key"]),
                     {row["row_identity"], row.is_true("is_earlier_key"),
                      words_in(row["spared"]), words_in(row["fields"])},
                     enum_named<erasure_stage>(row["stage"]).value_or(erasure_stage::open),
                     row_key::from_text(row["local_key"]),
                     row.number("last_entry"),
                     row["old_values"],
                     row["problem"]});
  return found;
}

result<std::vector<erased_row>> erased_rows::open_under(const std::set<row_key>& keys) {
  const auto& sql = ours_.sql();
  std::vector<erased_row> found;
  TALLYMESH_CHECK(in_parts(keys, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  read(sql.fill("is_erasure_under_keys", {{"keys", sql.key_list(part)}})));
    found.insert(found.end(), rows.begin(), rows.end());
    return {};
  }));
  return found;
}

result<std::vector<erased_row>> erased_rows::open_in(const table_binding& binding) {
  const auto& sql = ours_.sql();
  return read(
      sql.fill("is_erasure_in_table", {{"table_name", sql.text(binding.settings.local)}}));
}

result<void> erased_rows::save(const erased_row& row) {
  const auto& sql = ours_.sql();
  const auto text = [&](const std::string& content) {
    return sql.parameter(text_or_null(sql.portable(content)));
  };
  return ours_.execute("update_erasure", {{"number", row.number},
                                          {"stage", constant(row.stage)},
                                          {"local_key", text(row.local_key.to_text())},
                                          {"last_entry", row.last_entry},
                                          {"old_values", text(row.old_values)},
                                          {"problem", text(row.problem)}});
}

result<void> erased_rows::set_stage(const std::vector<std::uint64_t>& numbers,
                                    erasure_stage stage) {
  return in_parts(numbers, [&](const auto& part) {
    return ours_.execute("set_erasure_stage",
                         {{"numbers", number_list(part)}, {"stage", constant(stage)}});
  });
}

/// Keys are used again, and a database can lag behind the chain or be ahead of it. So the local
/// row under the key of an order need not be the erased one. If a change of that key waits in
/// the inbox, it names the local row. Otherwise that is the row of the last change which the
/// table has: the last one that was applied, or in a table that only sends, its own last one.
///
/// The outbox keeps each change, so a row is followed through it once. A log keeps only the net
/// effect of those that wait, so there the way begins at the key of the order each time.
result<whereabouts> erased_rows::locate(erased_row& row, const table_binding& binding) {
  using enum whereabouts;
  if (row.stage == erasure_stage::replaced) return elsewhere;
  if (binding.is_logged(row.key)) row.local_key = row.key;
  const bool receives = binding.receives && !binding.is_logged(row.local_key);
  // Once the row has been followed through the outbox, the outbox shows its local changes.
  const bool is_followed = row.last_entry > 0;
  std::uint64_t through = UINT64_MAX;
  if (receives) {
    // We read the height before the inbox, because the applier holds rows as it moves its
    // height.
    TALLYMESH_TRY(const auto state, ours_.state());
    through = binding.settings.is_mirror() ? state.height : state.local_height.value_or(0);
    TALLYMESH_TRY(const auto inbox,
                  ours_.select("inbox_rows_of_keys",
                               {{"keys", ours_.sql().key_list(std::array{row.local_key})}}));
    for (const auto& waiting : inbox) {
      if (!waiting["row_identity"].empty()) {
        TALLYMESH_TRY(const bool is_covered, covers(chain_, row, waiting["row_identity"]));
        return is_covered ? here : elsewhere;
      }
      if (words_in(waiting["fields"]).contains(binding.rules.key.front())
          && waiting["action"] == name_of(change_action::refresh) && !is_followed)
        return row.scope.is_earlier_key ? elsewhere : here; // an insert waits
    }
  }
  // Walks back through the history of the key. `newest` is the last change that the local table
  // has, `of_row` the last such change of the erased row, and `of_anyone` also counts changes
  // of others that the table does not receive.
  std::optional<api::row_change> newest, of_row, of_anyone;
  const auto note_change = [&](const api::row_change& change) {
    if (is_followed && change.height <= row.height) return false;
    // The change that the order itself has made can have our account as its author. But it has
    // not come from the local table, so it counts like the change of a partner.
    const bool is_of_order =
        change.height == row.height && !change.new_key
        && (change.anonymises || (change.erased && change.action == "delete"));
    const bool is_own = change.author == chain_.self.account && !is_of_order;
    if (!is_own && change.height > through) return true;
    if (!of_anyone) of_anyone = change;
    // We skip our own changes if the outbox shows them, and those of others if the table does
    // not receive them.
    if (is_own ? is_followed : !receives) return true;
    if (!newest) newest = change;
    if (change.identity == row.scope.identity) of_row = change;
    return !of_row && change.height > row.height;
  };
  std::set<row_key> seen;
  for (std::optional next = row.local_key; next && seen.insert(*next).second;) {
    row.local_key = *next;
    next.reset();
    newest = of_row = of_anyone = std::nullopt;
    // The table has its own changes before it applies their blocks. The outbox shows only those
    // after the order.
    TALLYMESH_CHECK(each_change(chain_.node, *binding.declared, row.local_key,
                                std::max(through, row.height), note_change));
    // If this database has given the row a new key since the order, we go on under that key,
    // because the local row has taken its values along. We need not follow a move by a partner,
    // because applying that rewrites all shared columns.
    if (of_row && of_row->new_key && of_row->height >= row.height
        && !(of_row->erased && row.is_whole()) && of_row->author == chain_.self.account)
      next = key_of(binding, of_row->new_key->json);
  }
  // The history has no change that the table has sent or received. The table can have the row
  // all the same, because a load sends no row that the chain has already.
  if (!newest) {
    const bool has_other_row = of_anyone && of_anyone->identity != row.scope.identity;
    return row.scope.is_earlier_key && !is_followed && has_other_row ? elsewhere : here;
  }
  TALLYMESH_TRY(const bool is_covered, covers(chain_, row, newest->identity));
  if (!is_covered) return elsewhere;
  // The row counts as deleted only if this database has sent that delete. A delete in the block
  // of the order can be the erasure itself.
  if (newest->action != "delete" || newest->author != chain_.self.account
      || newest->height == row.height)
    return here;
  return newest->height > row.height ? deleted_since : deleted;
}

} // namespace tallymesh::tally::sync
