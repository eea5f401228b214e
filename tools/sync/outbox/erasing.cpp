#include "tools/sync/outbox/erasing.hpp"

#include "contracts/rows/digests.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// Takes members out of rows in JSON, and remembers their values.
struct member_remover {
  std::set<std::string> names;
  std::set<std::string> values{};

  /// Returns whether the row had one of them.
  bool remove_from(json::value& row) {
    if (!row.is_object()) return false;
    // A condition can have the digest of a field's value under a name of its own. That goes
    // too, because it would confirm a guess.
    json::object remaining;
    for (const auto& [key, content] : row.get_object())
      if (const std::string name(key);
          !names.contains(contracts::digested_field(name).value_or(name)))
        remaining[name] = content;
      else
        remember(content);
    const bool has_removed = remaining.size() < row.get_object().size();
    row = std::move(remaining);
    return has_removed;
  }

  void remember(const json::value& content) {
    if (content.is_object())
      for (const auto& part : content.get_object())
        remember(part.value());
    else if (!content.is_null())
      values.insert(shown(content));
  }

  /// A text that is no row, such as "absent", stays.
  std::string without(const std::string& text) {
    auto row = parse_exactly(text);
    return row && remove_from(*row) ? json::serialize(*row) : text;
  }

  void remove_from_steps(std::string& request) {
    auto steps = parse_exactly(request);
    if (!steps || !steps->is_array()) return;
    for (auto& sent : steps->get_array()) {
      auto* arguments = sent.is_object() ? sent.get_object().if_contains("arguments") : nullptr;
      if (arguments == nullptr || !arguments->is_object()) continue;
      for (auto& part : arguments->get_object())
        remove_from(part.value());
    }
    request = json::serialize(*steps);
  }

  bool is_quoted_in(const dialect& sql, const std::string& text) const {
    return std::ranges::any_of(values, [&](const std::string& removed) {
      return !removed.empty() && text.find(sql.portable(removed)) != text.npos;
    });
  }
};

bool is_finished(const stored_entry& row) {
  return row.status == entry_status::done || row.status == entry_status::discarded;
}
bool is_unsent(const stored_entry& row) {
  return row.status == entry_status::pending || row.status == entry_status::loading;
}
bool may_have_taken_effect(const stored_entry& row) {
  return is_unsent(row) ? !row.change.operation.empty() : row.reason == "outcome_unknown";
}

/// Whether it is of a row that MariaDB's UPDATE IGNORE has skipped; see `check_ignored_update`
/// in sql/mysql/capture.sql. The table lacks this change, unlike one that a person discards.
bool is_ignored_update(const stored_entry& row) {
  return row.change.is_given_up() && row.stored.transaction.ends_with(" ignored");
}

/// Whether this entry is the cause of a failure, so that its transaction can succeed without
/// it. Not so if it has only failed with its transaction, or if nobody knows whether it has
/// taken effect (E5).
bool has_failed_by_itself(const stored_entry& row) {
  return (row.status == entry_status::refused || row.status == entry_status::conflict)
         && row.reason != "transaction" && !may_have_taken_effect(row);
}

} // namespace

result<std::map<row_key, std::vector<stored_entry>>>
read_entries_of_rows(local_database& local, const plan& planned,
                     const contracts::contract* contract, const std::set<row_key>& keys,
                     std::uint64_t at) {
  const auto& sql = local.sql();
  std::map<row_key, std::vector<stored_entry>> found;
  const auto add = [&](database::session::row values) {
    stored_entry row{
        .stored = outbox_row::from(sql, values),
        .status = enum_named<entry_status>(*values["status"]).value_or(entry_status::refused),
        .reason = std::string(values["reason"].value_or("")),
        .detail = std::string(values["detail"].value_or(""))};
    row.change = decode_entry(row.stored, planned.of_local(row.stored.local_table), contract);
    if (!row.stored.key.empty()) { // also of an entry that cannot be decoded
      row.change.key = row_key::from_text(row.stored.key);
      row.change.old_key = row_key::from_text(row.stored.old_key);
    }
    each_key(row.change, [&](const row_key& key) {
      if (keys.contains(key)) found[key].push_back(row);
    });
  };
  TALLYMESH_CHECK(local.each_row(
      "entries_of_rows",
      {{"target", sql.text(keys.begin()->table)}, {"keys", sql.key_list(keys)}, {"height", at}},
      add));
  return found;
}

namespace {

/// Retries the entry with the others of its operation.
result<void> retry(local_database& local, const stored_entry& row) {
  const auto& sql = local.sql();
  const auto transaction =
      row.stored.operation.empty()
          ? sql.fill("is_failed_with_numbers",
                     {{"numbers", number_list(std::set{row.change.number})}})
          : sql.fill("is_failed_in_operations",
                     {{"operations", sql.text_list(std::set{row.stored.operation})}});
  TALLYMESH_CHECK(local.execute(
      "decide_entries", {{"condition", transaction}, {"decision", constant(decision::retry)}}));
  return local.execute("release_waiting");
}

/// Discards the entry of an erased row, and removes its values. If it has made its transaction
/// fail, the rest of that is retried without it.
result<void> discard(local_database& local, const stored_entry& row) {
  const auto& sql = local.sql();
  const auto& change = row.change;
  if (has_failed_by_itself(row)) TALLYMESH_CHECK(retry(local, row));
  TALLYMESH_CHECK(
      local.execute("discard_erased_entry",
                    {{"number", change.number},
                     {"key", sql.text(stored_key(change))},
                     {"old_key", sql.parameter(text_or_null(change.old_key.to_text()))}}));
  return local.execute(
      "purge_entries",
      {{"condition",
        sql.fill("has_numbers", {{"numbers", number_list(std::set{change.number})}})}});
}

/// An entry that may have failed because of these fields is sent again without them. Returns
/// whether it had one.
result<bool> remove_fields(local_database& local, const plan& planned, const stored_entry& row,
                           const field_names& fields) {
  const auto& sql = local.sql();
  const auto& change = row.change;
  const auto* binding = planned.of_local(row.stored.local_table);
  if (change.is_captured
      && (binding == nullptr || binding->settings.chain != change.key.table)) {
    TALLYMESH_CHECK(discard(local, row)); // nothing says which columns had the fields
    return true;
  }
  member_remover of_chain{fields}, of_entry{change.is_captured ? field_names() : fields};
  if (change.is_captured)
    for (const auto& column : binding->column_names_of(fields))
      of_entry.names.insert({column, no_unicode_mark + column, too_long_mark + column});
  auto stored = row.stored;
  stored.arguments = of_entry.without(stored.arguments);
  stored.expect = of_entry.without(stored.expect);
  // If the condition had only erased fields, the row must at least exist.
  if (stored.expect == "{}" && stored.expect != row.stored.expect) stored.expect = "present";
  stored.chain_row = of_chain.without(stored.chain_row);
  of_chain.remove_from_steps(stored.request);
  if (of_entry.values.empty() && of_chain.values.empty()) return false;
  // The message of a failure can quote the value that has caused it.
  const bool hides_detail =
      has_failed_by_itself(row)
      && (of_entry.is_quoted_in(sql, row.detail) || of_chain.is_quoted_in(sql, row.detail));
  const auto text = [&](const std::string& content) {
    return sql.parameter(text_or_null(sql.portable(content)));
  };
  // A link is a digest of values, so it could reveal an erased one. We derive the links again
  // from what is left.
  const auto links =
      is_unsent(row) ? link_ids() : decode_entry(stored, binding, nullptr).provides;
  TALLYMESH_CHECK(local.execute(
      "replace_entry_values",
      {{"number", change.number},
       {"arguments", text(stored.arguments)},
       {"expect", text(stored.expect)},
       {"request", text(stored.request)},
       {"chain_row", text(stored.chain_row)},
       {"links", text(join(links, std::identity(), " "))},
       {"detail", text(hides_detail ? "its row was anonymised; retry it to see the cause"
                                    : row.detail)}}));
  if (has_failed_by_itself(row)) TALLYMESH_CHECK(retry(local, row));
  return true;
}

/// Walks along the entries of one row, and purges them. They have the order of its changes,
/// because each change has locked the row. When the row gets another key, the walk goes on with
/// the entries of that key. It ends when another row has taken the key, or at an entry that may
/// be on its way to the chain. `erased_row` records how far it has come.
class row_follower {
public:
  row_follower(local_database& local, const plan& planned, contract_ptr contract,
               erased_row& row)
      : local_(local), plan_(planned), contract_(std::move(contract)), row_(row),
        binding_(planned.of_local(row.local_table)), fields_(row.scope.fields) {
    if (binding_ != nullptr) fields_ = present_names(*binding_->declared, fields_);
  }

  result<outbox_trail> run(whereabouts where) {
    if (where == whereabouts::elsewhere) TALLYMESH_CHECK(purge_finished(row_.local_key));
    // Each pass reads the entries of one key. `take` changes `local_key` when the row moves,
    // and then another pass follows.
    for (row_key key; where != whereabouts::elsewhere && key != row_.local_key;) {
      key = row_.local_key;
      TALLYMESH_TRY(auto entries,
                    read_entries_of_rows(local_, plan_, contract_.get(), {key}, row_.height));
      unsent_delete_ = nullptr;
      for (const auto& stored : entries[key]) {
        if (key != row_.local_key || trail_.state != finding::followed || !row_.is_open()
            || row_.stage == erasure_stage::replaced)
          break;
        TALLYMESH_CHECK(take(stored));
      }
      TALLYMESH_CHECK(find_discarded_insert());
      TALLYMESH_CHECK(purge_finished(key));
    }
    // A call does not show which rows it concerns, so all that are done lose their arguments.
    TALLYMESH_CHECK(local_.execute("forget_finished_calls", {{"height", row_.height}}));
    return trail_;
  }

private:
  using finding = row_trail::finding;

  result<void> take(const stored_entry& stored) {
    const auto& change = stored.change;
    const bool is_of_table = change.is_captured && binding_ != nullptr
                             && stored.stored.local_table == row_.local_table;
    const bool is_of_other_table = change.is_captured && binding_ != nullptr && !is_of_table;
    if (is_of_other_table || (is_of_table && change.number <= row_.last_entry)) return {};
    if (is_unsent(stored) && !change.operation.empty()) { // E1: what may have been sent stays
      trail_.state = finding::unsettled;
      return {};
    }
    // An entry that an application has written itself has only a key, so it does not tell which
    // row it means. If it is still unsent and the whole row is erased, it can be meant for a
    // new row, and stays.
    if (!is_of_table)
      return row_.is_whole() && is_unsent(stored) ? result<void>() : purge(stored);
    if (is_ignored_update(stored)) return take_ignored_update(stored);
    if (change.adds_row() && change.key == row_.local_key) return take_arrival(stored);
    row_.last_entry = change.number;
    if (!change.old_key.empty()) row_.local_key = change.key;
    if (change.is_delete()) {
      row_.stage = erasure_stage::deleted;
      row_.old_values = change.before ? digest_of(*change.before) : "";
      if (!is_finished(stored)) unsent_delete_ = &stored;
    }
    return purge(stored);
  }

  /// It has neither moved the row nor brought another one, but it can have the erased values.
  /// The trigger can be wrong about it, so a discard makes the table unverified here too.
  result<void> take_ignored_update(const stored_entry& stored) {
    TALLYMESH_CHECK(purge(stored));
    if (!row_.is_whole() || is_finished(stored)) return {};
    return local_.suspect(row_.local_table, "changes of it were discarded");
  }

  /// R4.8: an insert brings the deleted row back if it is in the same transaction, or has the
  /// same values. Any other row that takes the key shows that the erased one has gone.
  result<void> take_arrival(const stored_entry& stored) {
    const auto& change = stored.change;
    const bool is_deleted = row_.stage == erasure_stage::deleted;
    if (!is_deleted && binding_->rules.has_deferred_key) { // both can have the key (R6.5)
      trail_.state = is_finished(stored) ? finding::followed : finding::unsettled;
      if (stored.status == entry_status::done) row_.stage = erasure_stage::replaced;
      if (stored.status == entry_status::discarded) take_discarded_arrival();
      return {};
    }
    const auto values = change.after ? digest_of(*change.after) : "";
    const bool knows_transactions = local_.sql().traits.knows_transactions;
    // SQLite does not show transactions. There, an insert that follows an unsent delete counts
    // as the same row if it has none of the values that `digest_of` covers.
    const bool is_replace =
        unsent_delete_ != nullptr
        && (knows_transactions ? unsent_delete_->change.transaction == change.transaction
                               : values.empty());
    row_.last_entry = change.number;
    if (is_deleted && change.old_key.empty()
        && (is_replace || (!values.empty() && values == row_.old_values))) {
      row_.stage =
          stored.status == entry_status::done ? erasure_stage::kept : erasure_stage::open;
      if (!row_.is_open()) row_.problem = "its application has sent the row again";
      return row_.is_whole() || is_finished(stored) ? purge(stored) : join_with_delete(stored);
    }
    row_.stage = erasure_stage::replaced;
    if (unsent_delete_ == nullptr || knows_transactions || row_.is_whole()) return {};
    // This is a new row, but SQLite's entries may be sent in one transaction with the delete.
    // The chain would then take it for the anonymised row, so we begin another transaction.
    trail_.has_changed_entries = true;
    return local_.execute("begin_another_transaction",
                          {{"number", change.number},
                           {"transaction", local_.sql().text(stored.stored.transaction)}});
  }

  /// The application has deleted an anonymised row and inserted it again. The chain would lose
  /// that row with the delete, so the two entries become one update, without the erased fields.
  /// If the delete is sent already, only the insert is left. That cannot go without a field
  /// that its table requires, so it is then discarded, and the table becomes unverified.
  result<void> join_with_delete(const stored_entry& insert) {
    trail_.has_changed_entries = true;
    const auto is_required = [&](const std::string& name) {
      const auto* field = binding_->declared->find_field(name);
      return field != nullptr && field->needs_value();
    };
    const auto* removal = std::exchange(unsent_delete_, nullptr);
    if (removal == nullptr && std::ranges::any_of(fields_, is_required)) {
      TALLYMESH_CHECK(discard(local_, insert));
      return local_.suspect(row_.local_table, "changes of erased rows were discarded");
    }
    TALLYMESH_CHECK(purge(insert));
    if (removal == nullptr) return {};
    TALLYMESH_CHECK(local_.execute("take_over_old_row", {{"earlier", removal->change.number},
                                                         {"later", insert.change.number}}));
    TALLYMESH_CHECK(local_.execute(
        "drop_entries", {{"numbers", number_list(std::set{removal->change.number})}}));
    return local_.execute("release_waiting");
  }

  /// R1.5. The application can have inserted a row of its own under this key, and a person can
  /// have discarded that entry. The local row is then not the erased one, and must stay.
  result<void> find_discarded_insert() {
    if (row_.last_entry > 0 || row_.stage != erasure_stage::open || !row_.is_whole()) return {};
    TALLYMESH_TRY(const bool is_inserted,
                  local_.exists("has_insert_discarded_since",
                                {{"key", local_.sql().text(row_.local_key.to_text())},
                                 {"height", row_.height}}));
    if (is_inserted) take_discarded_arrival();
    return {};
  }

  /// Another row has come to the key, and a person has discarded that change. If an index
  /// enforces the key, the erased row must have left it. A declared key (R7.10) can have both
  /// rows now, and later changes do not show which of them they concern. So we can never
  /// confirm that the erased one has gone (R4.9).
  void take_discarded_arrival() {
    if (binding_ == nullptr || !binding_->rules.has_declared_key) {
      row_.stage = erasure_stage::replaced;
      return;
    }
    row_.stage = erasure_stage::kept;
    row_.problem = "a person has discarded another row with its key, which no index enforces";
  }

  /// A digest of the row's erased values, by which we know it again if it is deleted and
  /// inserted. If the table declares personal fields, only these count. Empty if the row has no
  /// such value.
  std::string digest_of(const row_image& image) const {
    auto values = row_.erased_values(*binding_, image.values);
    if (!binding_->declared->personal.empty())
      std::erase_if(values, [&](const auto& field) {
        return !binding_->column_of(field.first)->field->is_personal;
      });
    return values.empty() ? "" : hash(digest_kind::record, encode(values)).hex();
  }

  result<void> purge(const stored_entry& stored) {
    // `purge_finished` clears the finished entries, all at once.
    if (is_finished(stored)) return {};
    if (row_.is_whole()) TALLYMESH_CHECK(discard(local_, stored));
    TALLYMESH_TRY(const bool has_changed,
                  row_.is_whole() ? true : remove_fields(local_, plan_, stored, fields_));
    trail_.has_changed_entries = trail_.has_changed_entries || has_changed;
    return {};
  }

  /// Nothing needs the values of finished entries, so it does not matter whose they are.
  result<void> purge_finished(const row_key& key) {
    const auto& sql = local_.sql();
    const sql_arguments arguments{{"keys", sql.key_list(std::set{key, row_.key})},
                                  {"height", row_.height}};
    TALLYMESH_CHECK(local_.execute("forget_chain_rows", arguments));
    if (row_.scope.removes_row())
      TALLYMESH_CHECK(local_.execute(
          "purge_entries", {{"condition", sql.fill("is_finished_before_erasure", arguments)}}));
    return local_.execute("forget_finished_values", arguments);
  }

  local_database& local_;
  const plan& plan_;
  const contract_ptr contract_;
  erased_row& row_;
  const table_binding* const binding_; ///< null if the file has none
  field_names fields_;
  outbox_trail trail_;
  const stored_entry* unsent_delete_ = nullptr;
};

} // namespace

result<outbox_trail> purge_outbox(local_database& local, chain_view& chain, const plan& planned,
                                  erased_row& row, whereabouts where) {
  outbox_trail trail;
  if (row.key.hex.empty()) return trail;
  TALLYMESH_TRY(const auto contract, chain.contract_of(row.key.table));
  auto followed = row;
  TALLYMESH_CHECK(local.transaction([&]() -> result<void> {
    TALLYMESH_TRY(trail, row_follower(local, planned, contract, followed).run(where));
    return erased_rows(planned, local, chain).save(followed);
  }));
  row = std::move(followed);
  return trail;
}

} // namespace tallymesh::tally::sync
