#include "tools/sync/outbox/end_marks.hpp"

namespace tallymesh::tally::sync {

result<void> end_marks::load() {
  if (waiting_) return {};
  TALLYMESH_TRY(const auto marks, local_.select("waiting_end_marks"));
  waiting_.emplace();
  for (const auto& mark : marks)
    waiting_->emplace(mark["transaction_id"].substr(1), mark.number("number"));
  return {};
}

/// The sender has named the group after its first entry, and has seen only its window.
result<void> end_marks::name_counted_entries(const entry& part) {
  const auto first = number_in(part.transaction.substr(1));
  std::uint64_t last = first, counter = 0;
  bool has_ended = false;
  TALLYMESH_CHECK(
      local_.each_row("counted_entries", {{"first", first}}, [&](database::session::row row) {
        const auto number = number_in(*row["number"]),
                   next = number_in(row["transaction_id"]->substr(1));
        has_ended = has_ended || (number != first && next <= counter);
        if (!has_ended) last = number;
        counter = next;
      }));
  return local_.execute(
      "name_counted_entries",
      {{"transaction", local_.sql().text(part.transaction)}, {"first", first}, {"last", last}});
}

result<void> end_marks::add_for(const entry& part) {
  if (!part.is_split || part.decision == decision::discard) return {};
  TALLYMESH_CHECK(load());
  if (waiting_->contains(part.transaction)) return {};
  const auto& sql = local_.sql();
  if (part.change_counter) TALLYMESH_CHECK(name_counted_entries(part));
  TALLYMESH_CHECK(local_.execute("split_transaction",
                                 {{"transaction", sql.text(part.transaction)},
                                  {"is_captured", part.is_captured ? "true" : "false"}}));
  forget();
  return local_.execute(
      "add_end_mark",
      {{"arguments", sql.text(R"({"id": ")" + whole_of(part, instance_) + "\"}")},
       {"mark_name", sql.text("$" + part.transaction)}});
}

result<bool> end_marks::release() {
  TALLYMESH_CHECK(load());
  for (const auto& [transaction, number] : *waiting_) {
    TALLYMESH_TRY(const bool has_parts,
                  local_.exists("has_unfinished_parts",
                                {{"transaction", local_.sql().text(transaction)}}));
    if (has_parts) continue;
    const sql_arguments mark{{"number", number}};
    forget();
    TALLYMESH_CHECK(local_.execute("release_end_mark", mark));
    return true;
  }
  return false;
}

} // namespace tallymesh::tally::sync
