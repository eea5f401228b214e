#include "tools/sync/sources/held_store.hpp"

#include "messages/base/clock.hpp"
#include "messages/encoding/encoding.hpp"
#include "tools/sync/operation_text.hpp"

namespace tallymesh::tally::sync {

namespace {

using streaming::held_row, streaming::held_rows, streaming::row_version;

std::string packed_text(const value_map& values) {
  return values.empty() ? "" : to_base64(encode(values));
}

value_map values_in_text(const std::string& text) {
  auto values = decode<value_map>(from_base64(text).value_or(bytes()));
  return values ? std::move(*values) : value_map();
}

std::optional<std::uint64_t> height_in_text(const std::string& text) {
  return text.empty() ? std::nullopt : std::optional(number_in(text));
}

/// Packs a version into one word. tally_held has columns only for the last version of a row, so
/// earlier and deleted ones are stored in this form.
std::string version_text(const row_version& version) {
  return packed_text(
      {{"columns", version.columns},
       {"erased_at", std::to_string(version.erased.height)},
       {"erased_key", version.erased.key.to_text()},
       {"image", version.image},
       {"is_inserted", version.is_inserted},
       {"moved_since", version.moved_since ? std::to_string(*version.moved_since) : ""},
       {"number", std::to_string(version.number)},
       {"origin", version.origin.to_text()}});
}

std::optional<row_version> version_in(const std::string& word) {
  const auto members = values_in_text(word);
  // The members are sorted by their names, as in `version_text`.
  enum : std::size_t {
    at_columns,
    at_erased_at,
    at_erased_key,
    at_image,
    at_is_inserted,
    at_moved_since,
    at_number,
    at_origin,
    member_count
  };
  if (members.size() != member_count || !members[at_columns].second.as<value_map>())
    return std::nullopt;
  const auto text = [&](std::size_t index) { return members[index].second.to_text(); };
  return row_version{
      .number = number_in(text(at_number)),
      .origin = row_key::from_text(text(at_origin)),
      .is_inserted = members[at_is_inserted].second == value(true),
      .erased = {row_key::from_text(text(at_erased_key)), number_in(text(at_erased_at))},
      .image = text(at_image),
      .columns = *members[at_columns].second.as<value_map>(),
      .moved_since = height_in_text(text(at_moved_since))};
}

/// All versions but the last.
std::string duplicates_text(const held_row& row) {
  std::string text;
  for (std::size_t i = 0; i + 1 < row.versions.size(); ++i)
    text += version_text(row.versions[i]) + " ";
  return text;
}

held_row held_row_in(const text_row& stored) {
  held_row row{stored.number("number"),
               stored.number("last_change"),
               stored.number("group_id"),
               enum_named<entry_status>(stored["status"]).value_or(entry_status::waiting),
               stored["reason"],
               stored["detail"],
               enum_named<decision>(stored["decision"]).value_or(decision::none),
               stored.is_true("has_left")};
  for (const auto& word : words_in(stored["duplicates"]))
    if (auto version = version_in(word)) row.versions.push_back(std::move(*version));
  if (!stored["deleted"].empty()) row.deleted = version_in(stored["deleted"]);
  std::ranges::sort(row.versions, {}, &row_version::number);
  if (stored.number("written") > 0)
    row.versions.push_back(
        {stored.number("written"),
         row_key::from_text(stored["origin_key"]),
         stored.is_true("is_inserted"),
         {row_key::from_text(stored["erased_key"]), stored.number("erased_at")},
         stored["row_digest"],
         values_in_text(stored["row_values"]),
         height_in_text(stored["moved_since"])});
  return row;
}

/// The status names a refused row by this step.
std::string request_text(const table_binding* binding, const row_key& key,
                         const held_row& row) {
  if (binding == nullptr || row.status != entry_status::refused) return {};
  auto values = key_values(*binding->declared, key);
  if (!values) return {};
  return steps_text({{entry_action::store, key.table, std::move(*values)}});
}

} // namespace

/// The text of a key begins with its table and a colon, and ";" is the character after ":".
sql_arguments key_range_of(const dialect& sql, const std::string& table) {
  return {{"first_key", sql.text(table + ":")}, {"end_key", sql.text(table + ";")}};
}

result<held_store::header> held_store::read_header() {
  TALLYMESH_TRY(const auto rows, ours_.select("held_state"));
  header found;
  for (const auto& row : rows) {
    const auto key = enum_named<state_key>(row["name"]);
    if (key == state_key::held_digest) found.digest = row["value"];
    if (key == state_key::staged_digest) found.staged_digest = row["value"];
    if (key == state_key::held_number) found.last_number = row.number("value");
    if (key == state_key::suspected_ms) found.suspected_ms = row.number("value");
  }
  return found;
}

result<held_rows> held_store::look_up(const std::set<row_key>& keys, bool only_staged) {
  const auto& sql = ours_.sql();
  held_rows found;
  TALLYMESH_CHECK(in_parts(keys, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  ours_.select("held_rows_with_keys",
                               {{"keys", sql.key_list(part)},
                                {"condition", only_staged ? sql.fill("is_staged") : "true"}}));
    // A key can have a kept row and a staged one. The staged one comes second, and replaces it.
    for (const auto& row : rows)
      found[row_key::from_text(row["row_key"])] = held_row_in(row);
    return {};
  }));
  return found;
}

result<void> held_store::each_page(const std::string& table, std::optional<std::uint64_t> group,
                                   std::string_view condition, const page_visitor& visit) {
  constexpr std::size_t page_rows = 500;
  const auto& sql = ours_.sql();
  auto arguments = key_range_of(sql, table);
  arguments.insert(
      arguments.end(),
      {{"group_condition", group ? sql.fill("is_in_group", {{"group", *group}}) : "true"},
       {"condition", condition.empty() ? "true" : sql.fill(condition)},
       {"count", page_rows}});
  for (;;) {
    TALLYMESH_TRY(const auto rows, ours_.select("page_of_held_rows", arguments));
    held_rows page;
    for (const auto& row : rows)
      page[row_key::from_text(row["row_key"])] = held_row_in(row);
    if (!page.empty()) TALLYMESH_CHECK(visit(std::move(page)));
    if (rows.size() < page_rows) return {};
    // The next page begins just after the last key. `first_key` is the first argument.
    arguments.front().sql = sql.text(rows.back()["row_key"] + " "); // sorts before any digit
  }
}

error awaits_repair(const table_binding& binding) {
  return make_error(
      errc::conflict,
      binding.settings.local
          + " was truncated or altered, and `tally sync run` has not repaired it yet");
}

result<std::set<row_key>> held_store::keys_of(const table_binding& binding) {
  const auto& table = binding.settings.chain;
  std::set<row_key> keys;
  TALLYMESH_CHECK(each_page(table, std::nullopt, {}, [&](const held_rows& page) {
    for (const auto& [key, row] : page)
      if (row.group != 0) keys.insert(key);
    return result<void>();
  }));
  if (keys.contains(streaming::all_rows_of(table))) return awaits_repair(binding);
  return keys;
}

result<void> held_store::insert(const held_rows& rows, const std::string& stage,
                                std::uint64_t height) {
  constexpr std::size_t rows_at_once = 500;
  static const row_version none;
  return in_parts(
      rows,
      [&](const auto& part) {
        std::vector<cell_row> all;
        for (const auto& [key, row] : part) {
          const auto& version = row.version() ? *row.version() : none;
          const bool is_row =
              key.table != streaming::link_table && key.table != streaming::open_table;
          // A row that was only now found to be erased gets `height` as its `erased_at`.
          all.push_back(
              {text_or_null(key.to_text()),
               text_or_null(is_row ? key.table : ""),
               text_or_null(stage),
               number_cell(row.number),
               number_cell(row.last_change),
               number_cell(row.group),
               number_cell(height),
               text_or_null(name_of(row.status)),
               text_or_null(row.reason),
               text_or_null(ours_.sql().portable(row.detail)),
               text_or_null(name_of(row.decision)),
               text_or_null(
                   ours_.sql().portable(request_text(plan_.sender_of(key.table), key, row))),
               number_cell(row.has_left ? 1 : 0),
               row.version() ? number_cell(version.number) : database::cell(),
               text_or_null(version.origin.to_text()),
               version.moved_since ? number_cell(*version.moved_since) : database::cell(),
               number_cell(version.is_inserted ? 1 : 0),
               text_or_null(version.erased.key.to_text()),
               number_cell(version.erased.height != 0 || !version.is_erased()
                               ? version.erased.height
                               : height),
               text_or_null(version.image),
               text_or_null(packed_text(version.columns)),
               text_or_null(duplicates_text(row)),
               text_or_null(row.deleted ? version_text(*row.deleted) : "")});
        }
        return ours_.sql().insert(
            ours_.session(),
            ours_.sql().table("tally_held")
                + " (row_key, chain_table, stage, number, last_change, "
                  "group_id, height, status, "
                  "reason, detail, decision, request, has_left, written, "
                  "origin_key, moved_since, is_inserted, "
                  "erased_key, erased_at, row_digest, row_values, duplicates, deleted)",
            all);
      },
      rows_at_once);
}

/// The merging of groups is not staged, but takes effect at once. That does no harm: if the
/// operation fails, the same transaction is held again, and merges the same groups.
result<std::string> held_store::stage(const streaming::held_update& update,
                                      std::uint64_t operation, std::uint64_t height) {
  const auto& sql = ours_.sql();
  std::string staged;
  const auto write = [&]() -> result<void> {
    TALLYMESH_TRY(const auto before, read_header());
    // The digest need not cover the content of the rows. It only has to differ from that of
    // every other update, so it covers the earlier digests and the number of the operation.
    auto content = before.digest + before.staged_digest + " " + std::to_string(operation);
    std::vector<row_key> keys;
    for (const auto& [key, row] : update.rows)
      content += " " + keys.emplace_back(key).to_text();
    TALLYMESH_CHECK(in_parts(keys, [&](const auto& part) {
      return ours_.execute("delete_staged_rows", {{"keys", sql.key_list(part)}});
    }));
    for (const auto& [group, joined] : update.merged) {
      TALLYMESH_CHECK(ours_.execute(
          "merge_groups", {{"group", joined}, {"groups", number_list(std::array{group})}}));
    }
    TALLYMESH_CHECK(in_parts(update.released, [&](const auto& part) {
      return ours_.execute("stage_removal_of_groups", {{"groups", number_list(part)}});
    }));
    TALLYMESH_CHECK(insert(update.rows, "added", height));
    TALLYMESH_TRY(const bool holds_rows, ours_.exists("has_any_held_row"));
    staged = holds_rows ? hash(digest_kind::record, as_bytes(content)).hex().substr(0, 32)
                        : nothing_held;
    return ours_.set_state(
        {{state_key::staged_digest, staged},
         {state_key::held_number,
          std::to_string(std::max(before.last_number, update.last_number))}});
  };
  TALLYMESH_CHECK(ours_.transaction(write));
  return staged;
}

result<void> held_store::keep_staged(std::uint64_t height) {
  return ours_.transaction([&]() -> result<void> {
    TALLYMESH_TRY(const auto before, read_header());
    TALLYMESH_CHECK(ours_.execute("keep_staged_rows", {{"height", height}}));
    return ours_.set_state(
        {{state_key::held_digest, before.staged_digest}, {state_key::staged_digest, ""}});
  });
}

result<void> held_store::drop_staged() {
  return ours_.transaction([&]() -> result<void> {
    TALLYMESH_CHECK(ours_.execute("drop_staged_rows"));
    return ours_.set_state({{state_key::staged_digest, ""}});
  });
}

result<void> held_store::start_over(bool has_lost_rows) {
  TALLYMESH_CHECK(drop_staged());
  const auto drop_rows = [&]() -> result<void> {
    // If rows are lost, those that are marked as erased stay, so that their local rows are
    // still not sent. The word "lost" equals no digest that a position can have.
    TALLYMESH_CHECK(ours_.execute(
        "drop_doubtful_rows",
        {{"condition", has_lost_rows ? sql_fragment("erased_key is null") : "true"}}));
    return ours_.set_state({{state_key::held_digest, has_lost_rows ? "lost" : nothing_held}});
  };
  TALLYMESH_CHECK(ours_.transaction(drop_rows));
  // In SQLite, the write-ahead log would keep the values of the dropped rows.
  return ours_.execute("forget_old_pages");
}

result<void> held_store::suspect(const std::string& table, const std::string& cause,
                                 std::uint64_t seen_ms) {
  TALLYMESH_CHECK(ours_.suspect(table, cause));
  TALLYMESH_TRY(const auto before, read_header());
  // A start compares these times, so the new one must be higher even if the clock has gone
  // back.
  const auto time_ms = std::max(
      {static_cast<std::uint64_t>(wall_clock_ms()), before.suspected_ms + 1, seen_ms + 1});
  return ours_.set_state({{state_key::suspected_ms, std::to_string(time_ms)}});
}

result<void> held_store::correct_origin(const row_key& key, const row_key& former,
                                        const row_key& origin, std::uint64_t height) {
  const auto& sql = ours_.sql();
  return ours_.transaction([&] {
    return ours_.execute("correct_origin",
                         {{"key", sql.text(key.to_text())},
                          {"former", sql.text(former.to_text())},
                          {"origin", origin.empty() ? "null" : sql.text(origin.to_text())},
                          {"height", height}});
  });
}

result<void> held_store::add_compared(const std::set<row_key>& keys) {
  if (keys.empty()) return {};
  TALLYMESH_TRY(auto stored, read_header());
  TALLYMESH_TRY(const auto stored_rows, look_up(keys));
  const auto group = ++stored.last_number;
  held_rows rows;
  std::vector<row_key> replaced;
  for (const auto& key : keys) {
    const auto found = stored_rows.find(key);
    // A row that waits already is left to the repair of its own group.
    if (found != stored_rows.end() && found->second.group != 0) continue;
    if (found != stored_rows.end()) replaced.push_back(key);
    const auto number = ++stored.last_number;
    rows[key] = {.number = number,
                 .last_change = number,
                 .group = group,
                 .reason = compared_reason,
                 .decision = decision::confirm,
                 .has_left = true};
    // L7: only `retry --overwrite` sends an erased row, so it is refused again.
    if (found != stored_rows.end() && found->second.is_erased())
      rows[key] = {.number = number,
                   .last_change = number,
                   .group = group,
                   .versions = found->second.versions};
  }
  TALLYMESH_CHECK(in_parts(replaced, [&](const auto& part) {
    return ours_.execute("delete_held_rows", {{"keys", ours_.sql().key_list(part)}});
  }));
  TALLYMESH_CHECK(insert(rows, "kept", 0));
  return ours_.set_state({{state_key::held_number, std::to_string(stored.last_number)}});
}

/// The detail of a refusal can quote an erased value. So a refused row also loses its detail
/// and becomes waiting, and the next repair judges it anew. An anonymised row that was held
/// after the order stays refused.
result<void> held_store::purge(const erased_row& order, chain_view& chain) {
  const auto* binding = plan_.of_local(order.local_table);
  if (binding == nullptr || !binding->sends_by_log) return {};
  const auto& sql = ours_.sql();
  TALLYMESH_TRY(const auto rows,
                ours_.select("held_rows_from_keys",
                             {{"keys", sql.key_list(std::set{order.key, order.local_key})}}));
  TALLYMESH_TRY(
      const auto marked,
      ours_.select("erased_held_rows", {{"keys", sql.key_list(std::array{order.key})}}));
  // Whether a held row is known to be the erased one: it comes from the order's key, or was
  // marked as erased since the order.
  const bool is_found =
      std::ranges::any_of(
          rows,
          [&](const text_row& stored) { return stored["origin_key"] == order.key.to_text(); })
      || std::ranges::any_of(marked, [&](const text_row& stored) {
           return stored.number("erased_at") >= order.height;
         });
  for (const auto& stored : rows) {
    const auto key = row_key::from_text(stored["row_key"]);
    auto row = held_row_in(stored);
    auto version = row.versions.back();
    // R4.8: held transactions have deleted the row, and have inserted its key again.
    const bool is_new = version.is_inserted && version.origin.empty();
    const bool is_in_doubt = is_new && row.has_left && key == order.key && !is_found
                             && !order.scope.is_earlier_key
                             && row.decision != decision::overwrite;
    if (is_new && !is_in_doubt) continue;
    const auto chain_key = version.origin.empty() ? key : version.origin;
    TALLYMESH_TRY(const auto last, last_change_of(chain.node, *binding->declared, chain_key));
    TALLYMESH_TRY(const bool is_covered, covers(chain, order, last.identity));
    if (!is_covered || (last.identity.empty() && chain_key != order.key)) continue;
    const auto names =
        binding->column_names_of(present_names(*binding->declared, order.scope.fields));
    for (auto& [name, content] : version.columns)
      if (names.contains(name)) content = streaming::unavailable_value;
    if (order.is_whole() || is_in_doubt)
      version = {.number = version.number,
                 .is_inserted = is_in_doubt,
                 .erased = {order.key, order.height}};
    const auto held_at = stored.number("height");
    const bool is_judged = held_at >= order.height && !version.is_erased();
    if (is_judged && version.columns == row.version()->columns) continue;
    version.image.clear();
    row.versions = {version};
    if (row.status == entry_status::refused && !is_judged) {
      row.status = entry_status::waiting;
      row.reason = row.detail = {};
    }
    const auto replace_row = [&]() -> result<void> {
      TALLYMESH_CHECK(
          ours_.execute("delete_held_rows", {{"keys", sql.key_list(std::array{key})}}));
      return insert({{key, row}}, "kept", std::max(order.height, held_at));
    };
    TALLYMESH_CHECK(ours_.transaction(replace_row));
  }
  return {};
}

result<bool> held_store::has_lost_track_of(const erased_row& order) {
  const std::array key{streaming::lost_rows_of(order.key.table)};
  TALLYMESH_TRY(const auto rows,
                ours_.select("held_rows_with_keys",
                             {{"keys", ours_.sql().key_list(key)}, {"condition", "true"}}));
  return !rows.empty() && rows.front().number("height") >= order.height;
}

result<void> held_store::mark_in_doubt(const row_key& key, std::uint64_t height) {
  const auto& sql = ours_.sql();
  return ours_.execute("mark_row_in_doubt",
                       {{"key", sql.text(key.to_text())},
                        {"erased_key", sql.text(streaming::all_rows_of(key.table).to_text())},
                        {"height", height}});
}

/// The chain says where the row was at our position, and the held changes can have moved it on.
/// We look in three places:
///
/// - Held rows that are marked as erased, which remember their key on the chain. That key can
///   have had several erased rows, and the order means the first that was marked after it.
/// - Other held rows, which remember their origin.
/// - What is held under the key itself: another row can have taken it, or the row is deleted.
result<row_trail> held_store::follow(erased_row& row, whereabouts where) {
  using finding = row_trail::finding;
  const auto& sql = ours_.sql();
  const auto chain_key = row.local_key, any_row = streaming::all_rows_of(row.key.table);
  TALLYMESH_TRY(const auto marked,
                ours_.select("erased_held_rows",
                             {{"keys", sql.key_list(std::set{row.key, chain_key, any_row})}}));
  TALLYMESH_TRY(const bool is_lost, has_lost_track_of(row));
  row_trail trail{is_lost ? finding::lost : finding::followed};
  std::optional<row_key> marked_key;
  for (const auto& stored : marked) {
    const auto key = row_key::from_text(stored["row_key"]);
    const bool is_later = stored.number("erased_at") >= row.height;
    if (stored["erased_key"] == any_row.to_text()) {
      const bool has_left_key = row.scope.is_earlier_key && where != whereabouts::here;
      // After a gap, any row can be under a key that the erased one has left. It must stay
      // until a person decides; the order for the last key waits for that.
      if (has_left_key && key == chain_key) trail.where = whereabouts::elsewhere;
      if (has_left_key || (!is_later && key != chain_key)) continue;
      if (trail.state != finding::given_up) trail.state = finding::lost;
    } else if (!marked_key && (is_later || row.scope.identity.empty())) {
      marked_key = key;
      if (!stored.is_true("is_inserted")) continue;
      if (trail.state == finding::followed) trail.state = finding::in_doubt;
    } else {
      continue;
    }
    if (stored["status"] == name_of(entry_status::discarded)) trail.state = finding::given_up;
  }
  if (marked_key) {
    row.local_key = *marked_key;
    trail.where = whereabouts::here;
    return trail;
  }

  TALLYMESH_TRY(
      const auto changed,
      ours_.select("held_rows_from_keys", {{"keys", sql.key_list(std::array{chain_key})}}));
  for (const auto& stored : changed)
    if (where == whereabouts::here && stored["origin_key"] == chain_key.to_text()
        && (stored.number("group_id") > 0 || stored["row_key"] == stored["origin_key"])) {
      row.local_key = row_key::from_text(stored["row_key"]);
      return trail;
    }
  TALLYMESH_TRY(const auto stored_rows, look_up({chain_key}));
  if (stored_rows.empty() || stored_rows.begin()->second.is_erased()) return trail;
  const auto& held = stored_rows.begin()->second;
  if (held.version() != nullptr)
    trail.where = whereabouts::elsewhere;
  else if (where == whereabouts::here && held.has_left && held.reason != compared_reason)
    trail.where = whereabouts::deleted_since;
  return trail;
}

} // namespace tallymesh::tally::sync
