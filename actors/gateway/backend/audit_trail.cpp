#include "actors/gateway/backend/audit_trail.hpp"

#include "contracts/rows/row.hpp"
#include "messages/base/clock.hpp"
#include "messages/protocol/row_set.hpp"
#include "messages/text/percent.hpp"

#include <sodium.h>

namespace tallymesh::gateway {

namespace {

/// A response with more rows is not summed, so that no kill loses its entry.
constexpr std::uint64_t max_summed_rows = 100;
/// With these two limits, a line usually fits into the 8 KiB of a syslog message.
constexpr std::size_t max_selection_bytes = 2048, max_entry_key_bytes = 4096;

/// A literal can be personal data, which must not reach the log. Our clients replace each by
/// "?". This catches other clients that do not.
bool has_sql_literal(std::string_view sql) {
  bool is_in_word = false;
  for (const unsigned char letter : sql) {
    const bool is_digit = std::isdigit(letter) != 0;
    if (letter < ' ' || letter > '~' || letter == '\'' || letter == '"' || letter == '\\'
        || (is_digit && !is_in_word))
      return true;
    is_in_word = is_digit || std::isalpha(letter) != 0 || letter == '_';
  }
  return false;
}

/// Random bytes in hexadecimal. They come from a pool, to save a system call for each entry.
std::string next_salt() {
  thread_local std::array<std::uint8_t, 4096> pool;
  thread_local std::size_t used = pool.size();
  constexpr std::size_t salt_bytes = 16;
  if (used == pool.size()) {
    randombytes_buf(pool.data(), pool.size());
    used = 0;
  }
  const auto salt = std::span(pool).subspan(used, salt_bytes);
  used += salt_bytes;
  return to_hex(salt);
}

/// Adds the entry with the keys of its decrypted rows. If these are too many for one line, it
/// is split. The parts must add up to the whole: only the first counts the request, each counts
/// the rows of its keys, and the last one counts the remaining rows.
void add_with_keys(std::vector<api::audit_entry>& entries, api::audit_entry entry,
                   api::audit_entry::decryption decrypted) {
  constexpr std::size_t json_framing_bytes = 3; // two quotes and a comma
  auto& keys = decrypted.keys;
  std::ranges::sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  for (auto key = keys.begin(); key != keys.end(); entry.requests = 0) {
    auto& part = entries.emplace_back(entry);
    part.decrypted = {decrypted.fields, {}, next_salt()};
    for (std::size_t size = 0; key != keys.end() && size < max_entry_key_bytes; ++key)
      size += part.decrypted->keys.emplace_back(std::move(*key)).size() + json_framing_bytes;
    if (key != keys.end()) part.rows = std::min(entry.rows, part.decrypted->keys.size());
    entry.rows -= part.rows;
  }
}

/// Whether this read gets no entry. Programs poll the public tables of nodes, accounts,
/// contracts and copies all the time, and ask for new erasures.
bool is_routine_poll(std::string_view table, std::uint64_t rows) {
  if (table == "erasure.copies") return true;
  if (table.starts_with("mesh.")) return table != "mesh.invalid_rows";
  return table == "erasure.erasures" && rows == 0;
}

/// Sets `last` to this key. False if it was this key already, so that a row that is reported
/// for each of its fields counts once.
bool move_to(std::optional<bytes>& last, bytes_view key) {
  if (last && std::ranges::equal(*last, key)) return false;
  if (!last) last.emplace();
  last->assign(key.begin(), key.end());
  return true;
}

} // namespace

std::string logged_key(const contracts::table& table, bytes_view key) {
  const auto values = contracts::decode_key(table, table.key, key);
  if (!values) return to_hex(key); // of an earlier version
  std::string text;
  for (const auto& part : *values)
    contracts::append_key_part(text, &part == values->data(), part.to_text());
  return text;
}

void audit_trail::identify(std::string account, std::string_view interface) {
  const std::lock_guard lock(mutex_);
  request_.account = std::move(account);
  if (!interface.empty()) request_.interface = interface;
}

void audit_trail::state_purpose(std::string_view header) {
  const auto purpose = header.substr(0, header.find(' '));
  if (purpose != "sql" && purpose != "export") return;
  const std::lock_guard lock(mutex_);
  // Only a read, an SQL query or an export takes the stated kind, and only if it is not quiet.
  // A search or a login, for example, keeps its own.
  if (is_quiet_ || (request_.kind != "read" && request_.kind != "sql" && !is_export_)) return;
  request_.kind = purpose;
  is_export_ |= purpose == "export";
  const auto sql =
      text::percent_decoded(header.substr(purpose.size()), /*plus_is_space=*/false);
  if (!sql || sql->empty() || has_sql_literal(*sql)) return;
  auto& selection = request_.selection;
  // The text begins with the space behind the purpose.
  selection = sql->substr(1, max_selection_bytes) + (selection.empty() ? "" : "; ") + selection;
}

audit_trail::table_use& audit_trail::use_of(const contracts::table& table) {
  const auto known = std::ranges::find(uses_, table.full_name, &table_use::table);
  return known != uses_.end() ? *known : uses_.emplace_back(table_use{table.full_name});
}

void audit_trail::name_table(const contracts::table& table) {
  const std::lock_guard lock(mutex_);
  if (request_.kind != "search") use_of(table); // a search looks at all tables
}

void audit_trail::select(std::string_view term) {
  const std::lock_guard lock(mutex_);
  auto& selection = request_.selection;
  // The client's SQL text can fill `max_selection_bytes`, so our own terms get room beyond it.
  if (request_.kind == "search" || selection.size() > max_selection_bytes + 1024) return;
  // A term is added only if the selection does not have it yet. The spaces make the search
  // match only at the start of a word.
  if (selection.empty())
    selection = term;
  else if ((" " + selection).find(" " + std::string(term)) == selection.npos)
    selection.append("; ").append(term);
}

void audit_trail::add_row(const contracts::table& table, bytes_view key) {
  const std::lock_guard lock(mutex_);
  // The log is anchored by rows of these tables. If a subscriber's read of an anchor were
  // logged, the new entry would need the next anchor, and so on without end.
  if (request_.kind == "subscription" && table.full_name.starts_with("audit.")) return;
  if (auto& use = use_of(table); move_to(use.last_row, key)) ++use.rows;
}

void audit_trail::add_decryption(const contracts::table& table, const std::string& field,
                                 bytes_view key) {
  const std::lock_guard lock(mutex_);
  auto& use = use_of(table);
  if (move_to(use.last_row, key)) ++use.rows;
  if (move_to(use.last_decrypted, key)) use.decrypted.keys.push_back(logged_key(table, key));
  if (std::ranges::count(use.decrypted.fields, field) == 0)
    use.decrypted.fields.push_back(field);
}

void audit_trail::add_action_result() {
  select("result of an action");
  const std::lock_guard lock(mutex_);
  is_quiet_ = false;
}

void audit_trail::log_operations(std::span<const contracts::checked_operation> operations) {
  std::map<std::string, std::uint64_t> rows; // by table or action
  for (const auto& checked : operations) {
    if (!checked.content || checked.content->contract == "mesh") continue;
    for (const auto& step : steps_of(*checked.content)) {
      const auto table =
          is_native_action(step.action) ? map_view(step.arguments).find("table") : bytes_view();
      const auto name = holds<std::string>(table) ? as_text(content_of(table))
                                                  : std::string_view(step.action);
      const auto set = row_set_of(step.action, step.arguments);
      rows[std::string(step.contract).append(".").append(name)] += set ? set->rows.size() : 1;
    }
  }
  const std::lock_guard lock(mutex_);
  for (const auto& [name, count] : rows)
    log_.add({.time_ms = wall_clock_ms(),
              .kind = "write",
              .account = request_.account,
              .address = request_.address,
              .interface = request_.interface,
              .action = request_.action,
              .table = name,
              .selection = {},
              .rows = count,
              .outcome = "ok",
              .differences = {},
              .name = {},
              .decrypted = {}});
}

void audit_trail::set_result(const api::comparison_result& compared) {
  const std::lock_guard lock(mutex_);
  request_.outcome = compared.differences == 0 ? "equal" : "different";
  request_.rows = compared.rows;
  request_.differences = compared.differences;
  request_.name = compared.name;
}

void audit_trail::fail(const error& failure) {
  const std::lock_guard lock(mutex_);
  if (is_refused_) return; // the first cause is the most exact one
  // A client without a valid token gets the reason "forbidden". The log says "unauthenticated"
  // instead, to tell it from an account that lacks a right.
  const bool is_stranger = failure.code == errc::unauthenticated;
  request_.outcome =
      is_stranger && failure.reason == "forbidden" ? to_string(failure.code) : failure.name();
  if (!is_stranger && failure.code != errc::forbidden) return;
  is_refused_ = true;
  is_quiet_ = false;
}

/// The entries for what has happened since the last call, by table. A stream calls it for each
/// part, but counts as one request for each table.
std::vector<api::audit_entry> audit_trail::take_entries() {
  std::vector<api::audit_entry> entries;
  // Later parts of a response get an entry only if they have rows.
  const bool is_quiet = std::exchange(is_quiet_, true);
  // A request that has named no table gets one entry without a table.
  if (!is_quiet && uses_.empty()) uses_.emplace_back();
  for (auto& use : uses_) {
    if ((is_quiet && use.rows == 0) || (!is_refused_ && is_routine_poll(use.table, use.rows)))
      continue;
    auto entry = request_;
    entry.time_ms = wall_clock_ms();
    entry.table = use.table;
    entry.requests = use.is_logged ? 0 : 1;
    entry.rows += use.rows;
    if (entry.outcome.empty()) entry.outcome = "ok";
    if (is_refused_ && use.rows == 0 && entry.kind != "login") entry.kind = "refusal";
    if (entry.account.empty()) { // a stranger gets one sum, whatever it asks for
      entry.selection.clear();
      if (entry.kind == "refusal") entry.action.clear();
    }
    if (use.decrypted.keys.empty())
      entries.push_back(std::move(entry));
    else
      add_with_keys(entries, std::move(entry), std::move(use.decrypted));
    use = {.table = std::move(use.table), .is_logged = true};
  }
  return entries;
}

result<void> audit_trail::commit() {
  const std::lock_guard lock(mutex_);
  if (!decryptions_logged_) return decryptions_logged_;
  auto entries = take_entries();
  // An entry with `differences` is the result of a comparison. Its `rows` is a number that the
  // client has reported, and no read.
  const bool must_write = std::ranges::any_of(entries, [&](const api::audit_entry& entry) {
    return entry.decrypted || (is_export_ && entry.outcome == "ok")
           || (entry.rows > max_summed_rows && !entry.differences);
  });
  auto written = must_write ? log_.write(entries) : result<void>();
  if (must_write && written) return {};
  for (auto& entry : entries) {
    if (!written) {
      // The client will not get these rows, so the sum notes a refusal instead.
      if (entry.decrypted) decryptions_logged_ = written;
      entry.kind = "refusal";
      entry.outcome = written.error().name();
      entry.rows = 0;
    }
    // Successful logins and administration are written at once if possible. They have taken
    // effect by now, so a failure of the log must not refuse them.
    if (entry.outcome == "ok" && !entry.account.empty()
        && (entry.kind == "login" || entry.kind == "administration"))
      log_.write_or_add(std::move(entry));
    else
      log_.add(std::move(entry));
  }
  return written;
}

} // namespace tallymesh::gateway
