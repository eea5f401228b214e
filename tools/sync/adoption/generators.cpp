#include "tools/sync/adoption/generators.hpp"

namespace tallymesh::tally::sync {

namespace {

struct generator_state {
  std::int64_t last_key = 0, final_key = INT64_MAX;
  bool is_descending = false;

  bool is_beyond(std::int64_t key, std::int64_t other) const {
    return is_descending ? key < other : key > other;
  }
  /// R7.4: a partner could insert a huge key, and so exhaust our generator if we followed it.
  /// So we do not follow keys in the last sixteenth of its range. A generator with fewer than
  /// 32 bits can fill up in ordinary use, so there we follow all keys within its range.
  bool is_reserved(std::int64_t key) const {
    const bool is_narrow = final_key > INT32_MIN && final_key < INT32_MAX;
    return is_beyond(key, is_narrow ? final_key : final_key - final_key / 16);
  }
};

std::int64_t key_in(const std::string& text) { return std::strtoll(text.c_str(), nullptr, 10); }

sql_arguments arguments_of(const dialect& sql, const generator& subject) {
  if (subject.sequence.empty())
    return {{"table", subject.binding->table.sql_name},
            {"table_name", sql.quoted(subject.binding->table.name)}};
  return {{"sequence", subject.sequence},
          {"sequence_literal", sql.quoted(subject.sequence.text())}};
}

result<generator_state> read_generator(local_database& local, const generator& subject) {
  const auto arguments = arguments_of(local.sql(), subject);
  if (!subject.sequence.empty()) {
    TALLYMESH_TRY(const auto rows, local.select("read_sequence", arguments));
    const auto& row = rows.at(0);
    return generator_state{key_in(row["last_key"]), key_in(row["final_key"]),
                           row.is_true("is_descending")};
  }
  TALLYMESH_TRY(const auto last_key, local.number("read_counter", arguments));
  const auto type = field_for(local.session().kind(), *subject.column);
  return generator_state{
      static_cast<std::int64_t>(std::min<std::uint64_t>(last_key, INT64_MAX)),
      type.kind == contracts::field_kind::int64 ? type.max : INT64_MAX};
}

} // namespace

result<std::vector<generator>> free_sequences(local_database& local) {
  std::vector<generator> generators;
  if (local.sql().fill("free_sequences").empty()) return generators;
  TALLYMESH_TRY(const auto rows, local.select("free_sequences"));
  for (const auto& row : rows)
    generators.push_back({"sequence " + row["name"], trusted_sql(row["sql_name"])});
  return generators;
}

result<std::vector<generator>> generators_of(local_database& local, const plan& planned,
                                             const std::string& contract) {
  TALLYMESH_CHECK(local.execute("refresh_counters"));
  TALLYMESH_TRY(auto generators, free_sequences(local));
  for (const auto& binding : planned.tables) {
    if (binding.contract->name != contract || binding.settings.is_mirror()) continue;
    for (const auto* shared : binding.columns()) {
      const auto& column = shared->column;
      generator next{"column " + binding.declared->name + "." + shared->field->name,
                     column.sequence, &binding, &column};
      // A serial column without a sequence has the counter of its table. But SQLite keeps one
      // only with AUTOINCREMENT. Otherwise a new row follows the greatest key, so there is
      // nothing to move.
      const bool may_have_counter = column.is_serial && column.sequence.empty();
      bool exists = !column.sequence.empty();
      if (may_have_counter) {
        TALLYMESH_TRY(exists, local.exists("has_counter", arguments_of(local.sql(), next)));
      }
      if (exists) generators.push_back(std::move(next));
    }
  }
  return generators;
}

result<std::int64_t> last_key_of(local_database& local, const generator& source) {
  TALLYMESH_TRY(const auto state, read_generator(local, source));
  return state.last_key;
}

result<void> move_past(local_database& local, const generator& target, std::int64_t key) {
  TALLYMESH_TRY(const auto state, read_generator(local, target));
  const bool is_behind = state.is_beyond(key, state.last_key);
  if (is_behind && state.is_reserved(key))
    return make_error(errc::refused, "the former writer has reached " + std::to_string(key)
                                         + " with the " + target.name
                                         + ", which would nearly use it up here. If that is "
                                           "right, move it there yourself");
  auto arguments = arguments_of(local.sql(), target);
  arguments.emplace_back("key", sql_number(key));
  // A sequence is moved even if it seems to be ahead. MariaDB shows only the end of its cache,
  // so it can be behind unnoticed.
  if (!target.sequence.empty()) return local.execute("move_sequence", arguments);
  arguments.emplace_back("next_key", static_cast<std::uint64_t>(key) + 1);
  return is_behind ? local.execute("move_counter", arguments) : result<void>();
}

} // namespace tallymesh::tally::sync
