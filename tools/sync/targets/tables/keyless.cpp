#include "tools/sync/targets/tables/keyless.hpp"

#include "tools/sync/outbox/entries.hpp"

namespace tallymesh::tally::sync {

result<sent_rows> read_sent_rows(const table_binding& binding, local_database& local,
                                 std::uint64_t head) {
  const auto& sql = local.sql();
  sent_rows rows{row_counts(binding)};
  const auto read = [&]() -> result<void> {
    TALLYMESH_TRY(const auto state, local.state());
    TALLYMESH_TRY(rows.height, binding.receives ? state.local_height.value_or(0)
                                                : height_to_compare(local, head));
    TALLYMESH_CHECK(
        local.each_row("read_rows", binding.arguments(sql), [&](database::session::row row) {
          rows.counts.add(binding.read(sql.restored(row["row_json"].value_or(""))).values);
        }));
    // The table has these rows, but the chain did not have them at this height.
    TALLYMESH_CHECK(each_unsent_insert(local, binding, rows.height, [&](const entry& change) {
      rows.counts.take(change.after->values);
      rows.open.insert(change.key);
    }));
    TALLYMESH_TRY(
        const auto held,
        local.select("inbox_rows_of_tables",
                     {{"targets", sql.text_list(std::array{binding.settings.chain})}}));
    for (const auto& row : held)
      rows.open.insert(row_key::from_text(row["row_key"]));
    return {};
  };
  TALLYMESH_CHECK(local.transaction(read, "begin_snapshot"));
  return rows;
}

static result<void> match_initial_load(const table_binding& binding, std::uint64_t height,
                                       local_database& local, chain_view& chain) {
  row_counts on_chain(binding);
  const auto keep_alive = [&](std::size_t) { return local.execute("keep_alive"); };
  const auto add = [&](const row_key&, const value_map& row) {
    on_chain.add(row);
    return result<void>();
  };
  if (binding.rules.may_read)
    TALLYMESH_CHECK(each_chain_row(chain.node, binding, height, keep_alive, add));
  std::vector<std::uint64_t> duplicates;
  TALLYMESH_CHECK(each_unsent_insert(local, binding, height, [&](const entry& change) {
    if (change.action == entry_action::load && on_chain.take(change.after->values))
      duplicates.push_back(change.number);
  }));
  return local.transaction([&]() -> result<void> {
    TALLYMESH_CHECK(in_parts(duplicates, [&](const auto& part) {
      return local.execute("delete_entries", {{"numbers", number_list(part)}});
    }));
    return local.change_table(binding.settings.local, table_events::load_finished{});
  });
}

result<void> match_initial_loads(const plan& planned, local_database& local,
                                 chain_view& chain) {
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& binding : planned.tables) {
    const auto& table = state.table(binding.settings.local);
    if (table.sending != sending_phase::matching) continue;
    // The rows that the chain gets above this height arrive as changes, so they must not be
    // matched. A table that has received for some time has all rows up to the applier's height.
    const auto height = table.receives_from
                            ? std::max(*table.receives_from, state.local_height.value_or(0))
                            : planned.height;
    TALLYMESH_CHECK(match_initial_load(binding, height, local, chain));
  }
  return {};
}

} // namespace tallymesh::tally::sync
