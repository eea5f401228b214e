// How the chain and a database behave.
#include "tests/simulation/sync/model.hpp"

namespace tallymesh::sync_simulation {

static int number_of(const value& field) {
  return field.is_null() ? 0 : static_cast<int>(*field.as<std::int64_t>());
}

value_map fields_of(row_id row, const record& content, column_set columns) {
  value_map fields;
  for (const auto field : all_columns) {
    const std::int64_t cell = content.cells[field];
    if (columns[field]) fields.emplace_back(column_names[field], cell ? value(cell) : value());
  }
  put(fields, "id", std::int64_t{row});
  return fields;
}

record with_fields(record content, const value_map& fields) {
  for (const auto field : all_columns)
    if (const auto* found = find(fields, column_names[field]))
      content.cells[field] = number_of(*found);
  return content;
}

row_id row_of(const step& change) {
  const auto* key = change.arguments.as<value_list>();
  return number_of(key ? key->front() : *find(*change.arguments.as<value_map>(), "id"));
}

std::ostream& operator<<(std::ostream& out, const std::optional<record>& content) {
  if (!content) return out << "none";
  out << '{';
  for (const auto field : all_columns)
    if (content->cells[field])
      out << ' ' << column_names[field] << '=' << content->cells[field];
  return out << " }";
}

bool has_children(const records& rows, row_id row) {
  return std::ranges::any_of(rows,
                             [&](auto& other) { return other.second.cells[parent] == row; });
}

static sending::receipt::outcome check_condition(const step& change, row_id row,
                                                 const records& rows, bool hides) {
  using enum sending::receipt::outcome;
  const auto old = lookup(rows, row);
  if (change.expect.is_null() || change.expect == value("not_erased")) return done;
  if (hides && is_restricted(row)) return refused;
  if (old.has_value()
      == (change.expect.as<std::string>() != nullptr && change.expect != value("present")))
    return conflict;
  const auto* expected = change.expect.as<value_map>();
  return expected != nullptr && with_fields(*old, *expected) != *old ? conflict : done;
}

namespace {

/// One operation on a copy of the rows.
struct operation_run {
  using outcome = sending::receipt::outcome;
  records rows;
  bool hides = false;
  std::vector<version> versions{};
  struct moving_row {
    row_id from = 0;
    record content;
    std::size_t step = 0;
  };
  std::map<row_id, moving_row> moving{}; ///< by new key

  outcome execute(const step& change, std::size_t number) {
    const auto row = row_of(change);
    const bool is_rekey = change.action == entry_action::rekey;
    const auto subject = is_rekey ? number_of(change.old_key.as<value_list>()->front()) : row;
    if (const auto met = check_condition(change, subject, rows, hides); met != outcome::done)
      return met;
    const auto old = lookup(rows, subject);
    if (!old && change.action != entry_action::store) return outcome::not_found;
    if (change.action != entry_action::store) {
      write(subject, std::nullopt, is_rekey ? row : 0);
      admit(subject);
    }
    if (change.action == entry_action::remove) return outcome::done;
    auto stored = with_fields(old.value_or(record()), *change.arguments.as<value_map>());
    if (!change.add.empty() && hides && is_restricted(row)) return outcome::refused;
    stored.cells[stock] += with_fields({}, change.add).cells[stock];
    if (stored.cells[amount] % 10 == 9) return outcome::refused;
    if (!is_rekey) {
      if (stored != old) write(row, stored, 0);
      return outcome::done;
    }
    if (!moving.try_emplace(row, moving_row{subject, stored, number}).second)
      return outcome::conflict;
    if (!rows.contains(row)) admit(row);
    return outcome::done;
  }

  void admit(row_id row) {
    if (const auto waiting = moving.extract(row))
      write(row, waiting.mapped().content, waiting.mapped().from);
  }

  void write(row_id row, std::optional<record> content, row_id other_key) {
    versions.push_back(
        {.row = row, .before = lookup(rows, row), .after = content, .other_key = other_key});
    rows.erase(row);
    if (content) rows[row] = *content;
  }

  /// References are checked at the end.
  bool breaks_reference(const step& change) const {
    const auto row = row_of(change);
    const auto left =
        change.old_key.is_null() ? row : number_of(change.old_key.as<value_list>()->front());
    const auto referred = lookup(rows, row).value_or(record()).cells[parent];
    return (referred != 0 && !rows.contains(referred))
           || (!rows.contains(left) && has_children(rows, left));
  }
};

} // namespace

bool chain_model::allows(const step& change, const records& now) {
  const auto row = row_of(change);
  if (change.expect == value("deleted"))
    return !history[row].empty() && !history[row].back().is_erasure;
  if (now.contains(row) || history[row].empty()) return true;
  return change.expect != value("new")
         && (change.expect != value("not_erased") || !history[row].back().is_erasure);
}

sending::receipt chain_model::execute(const std::string& id, const std::vector<step>& steps,
                                      bool hides) {
  using enum sending::receipt::outcome;
  auto& answer = receipts[id] = {.result = no_change, .height = ++height};
  if (has_one_writer) return answer = {.result = refused, .height = height, .step = 1};
  if (steps.size() > max_id) return answer = {.result = too_large, .height = height};
  operation_run run{rows, hides};
  for (std::size_t i = 0; i < steps.size(); ++i)
    if (const auto result =
            allows(steps[i], run.rows) ? run.execute(steps[i], i + 1) : conflict;
        result != done)
      return answer = {.result = result, .height = height, .step = i + 1};
  if (!run.moving.empty())
    return answer = {
               .result = conflict, .height = height, .step = run.moving.begin()->second.step};
  for (std::size_t i = 0; i < steps.size(); ++i)
    if (has_references && run.breaks_reference(steps[i]))
      return answer = {.result = needs_other_row, .height = height, .step = i + 1};
  rows = std::move(run.rows);
  for (auto& change : run.versions) {
    change.height = height;
    change.operation = id;
    history[change.row].push_back(log.emplace_back(change));
    answer.result = done;
  }
  return answer;
}

sending::receipt chain_model::execute(const ordered_request& request) {
  using enum sending::receipt::outcome;
  ++height;
  const auto& steps = request.steps;
  operation_run run{rows};
  for (std::size_t i = 0; i < steps.size(); ++i) {
    const auto is_changed = [&](const version& other) { return other.row == row_of(steps[i]); };
    const bool is_allowed =
        std::ranges::any_of(run.versions, is_changed) || allows(steps[i], run.rows);
    const auto result = is_allowed ? run.execute(steps[i], i + 1) : conflict;
    if (result != done) return {.result = result, .height = height, .step = i + 1};
  }
  if (!run.moving.empty())
    return {.result = conflict, .height = height, .step = run.moving.begin()->second.step};
  for (std::size_t i = 0; i < steps.size(); ++i)
    if (has_references && run.breaks_reference(steps[i]))
      return {.result = needs_other_row, .height = height, .step = i + 1};
  for (auto& change : run.versions) {
    change.height = height;
    change.is_part = !request.part_of.empty();
    change.operation = change.is_part ? request.part_of : std::to_string(height) + "/1";
  }
  rows = std::move(run.rows);
  if (request.ends_part_of) ends[request.part_of] = height;
  for (const auto& change : run.versions)
    history[change.row].push_back(log.emplace_back(change));
  return {.result = done, .height = height};
}

void chain_model::erase(row_id row) {
  erased_at[row] = ++height;
  history[row].push_back(log.emplace_back(
      version{row, height, "erasure " + std::to_string(height), lookup(rows, row), {}, true}));
  rows.erase(row);
}

bool chain_model::was_erased_later(const version& departure) {
  if (departure.after || departure.other_key == 0) return false;
  const auto& later = history[departure.other_key];
  const auto arrival = std::ranges::find_if(later, [&](const version& change) {
    return change.height == departure.height && change.after
           && change.other_key == departure.row;
  });
  const auto end =
      std::find_if(arrival, later.end(), [](auto& change) { return !change.after; });
  return end != later.end()
         && (end->other_key != 0 ? was_erased_later(*end) : end->height <= erased_at[end->row]);
}

bool chain_model::has_lost_erased_row(row_id row, std::uint64_t above) {
  return std::ranges::any_of(history[row], [&](const version& change) {
    return change.height > above && was_erased_later(change);
  });
}

bool chain_model::had(row_id row, const record& content, column_set columns) {
  return std::ranges::any_of(history[row], [&](const version& change) {
    return change.after
           && fields_of(row, *change.after, columns) == fields_of(row, content, columns);
  });
}

const version* chain_model::version_at(row_id row, std::uint64_t at) {
  const version* last = nullptr;
  for (const auto& change : history[row])
    if (change.height <= at) last = &change;
  return last;
}

chain_row chain_model::fetch(row_id row, std::uint64_t at, column_set columns,
                             bool with_history) {
  const auto* last = version_at(row, at);
  if (last == nullptr) return {};
  if (last->height <= erased_at[row])
    return {with_history ? presence::erased : presence::unknown};
  chain_row found{last->after    ? presence::present
                  : with_history ? presence::deleted
                                 : presence::unknown};
  if (last->after) found.values = fields_of(row, *last->after, columns);
  for (const auto& change : history[row])
    if (with_history && change.after && change.height > erased_at[row] && change.height <= at)
      found.past.push_back(fields_of(row, *change.after, columns));
  return found;
}

bool database::is_locked(row_id row, const transaction& asking) const {
  return std::ranges::any_of(
      std::array{&sessions[0], &sessions[1], &applying},
      [&](auto* other) { return other != &asking && other->rows.contains(row); });
}

bool database::has_in_inbox(row_id row) const {
  return std::ranges::any_of(data.inbox,
                             [&](auto& held) { return id_of(held.second.key) == row; });
}

applying::local_row::outbox database::unsent(row_id row, std::uint64_t height) const {
  using enum applying::local_row::outbox;
  auto found = none;
  for (const auto& [number, change] : data.outbox) {
    if (!change.touches(row)
        || (change.status >= entry_status::done && change.stored.height <= height))
      continue;
    if (change.write.from != row && change.stored.action != entry_action::load) return created;
    found = changed;
  }
  return found;
}

std::vector<const outbox_row*> database::unsent_entries(row_id row,
                                                        std::uint64_t height) const {
  std::vector<const outbox_row*> found;
  for (const auto& [number, change] : data.outbox)
    if (change.touches(row)
        && (change.status < entry_status::done || change.stored.height > height))
      found.push_back(&change);
  return found;
}

void database::append(row_change change) {
  const auto number = ++data.last_number;
  change.number = number;
  change.values = change.before = {};
  change.parents.clear();
  change.new_key = {};
  change.is_own = change.ends_rekey = false;
  data.inbox[number] = std::move(change);
}

void database::release_waiting() {
  for (auto& [number, change] : data.outbox)
    if (change.status == entry_status::waiting && !change.was_postponed)
      change.status = entry_status::pending;
}

void commit_rows(const transaction& changes, records& rows, std::set<row_id>& notes) {
  for (const auto& [row, content] : changes.rows) {
    rows.erase(row);
    if (content) rows[row] = *content;
  }
  for (const auto row : changes.cascaded)
    notes.erase(row);
  for (const auto& [from, to] : changes.followed)
    notes.erase(from);
  for (const auto& [from, to] : changes.followed)
    notes.insert(to);
}

std::map<row_key, applying::violation> database::violations(const transaction& changes,
                                                            const transaction& earlier) const {
  auto rows = data.rows;
  auto notes = data.notes;
  commit_rows(earlier, rows, notes);
  commit_rows(changes, rows, notes);
  std::map<row_key, applying::violation> found;
  for (const auto& change : changes.rows) {
    const auto& row = change.first;
    if (!change.second) {
      if (notes.contains(row) || (has_foreign_key && has_children(rows, row)))
        found[key_of(row)] = {applying::violation::kind::referenced, "other rows refer to it"};
      continue;
    }
    const auto& cells = change.second->cells;
    const auto has_same_code = [&](const auto& other) {
      return other.first != row && other.second.cells[code] == cells[code];
    };
    if (cells[amount] % 10 > max_length
        || (has_foreign_key && cells[parent] && !rows.contains(cells[parent]))
        || (has_unique_code && cells[code] && std::ranges::any_of(rows, has_same_code)))
      found[key_of(row)] = {.problem = "constraint"};
  }
  return found;
}

} // namespace tallymesh::sync_simulation
