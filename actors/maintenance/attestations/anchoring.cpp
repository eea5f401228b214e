#include "actors/maintenance/attestations/anchoring.hpp"

#include "actors/audit/log.hpp"
#include "actors/runtime/log.hpp"
#include "contracts/builtin/audit.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/dates.hpp"

#include <fcntl.h>

namespace tallymesh::maintenance {

namespace {

/// The rows of audit.activity for some entries.
class activity_sums {
public:
  bool is_full() const { return sums_.size() == contracts::audit::max_activity_rows; }

  void add(const api::audit_entry& entry) {
    const bool is_result = entry.outcome == "equal" || entry.outcome == "different";
    // A request that has failed counts only if it has read some rows before.
    if (!is_activity(entry) || (entry.rows == 0 && entry.outcome != "ok" && !is_result)) return;
    auto group = entry.account + " " + entry.table + " " + entry.kind;
    // Each result of a comparison gets a row of its own. Beyond this many for one account and
    // table, a result replaces the last one, so that no account can add many rows.
    constexpr int max_results = 12;
    if (is_result) {
      const int result_number = ++results_[group];
      group += " " + std::to_string(std::min(result_number, max_results));
    }
    auto& sum = sums_[group];
    if (sum.empty() || is_result)
      sum = contracts::make_row({{"time", contracts::microseconds_text(entry.time_ms * 1000)},
                                 {"account", entry.account},
                                 {"subject", entry.table},
                                 {"kind", std::string(entry.kind)},
                                 {"result", is_result ? value(entry.outcome) : value()},
                                 {"name", entry.name ? value(*entry.name) : value()}});
    const auto increase = [&](const char* field, std::uint64_t amount) {
      // An edited line can have any number, and the sum must not overflow.
      constexpr std::uint64_t max_amount = std::uint64_t{1} << 40;
      put(sum, field,
          contracts::number_in(sum, field)
              + static_cast<std::int64_t>(std::min(amount, max_amount)));
    };
    increase("requests", entry.requests);
    increase("rows", entry.rows);
    increase("decrypted", entry.decrypted ? entry.decrypted->keys.size() : 0);
    if (entry.differences) increase("differences", *entry.differences);
  }

  value_list rows() const {
    value_list all;
    for (const auto& sum : sums_)
      all.emplace_back(sum.second);
    return all;
  }

private:
  /// Whether the entry belongs into audit.activity. Someone may have edited the file, and the
  /// contract would refuse the whole anchor for one invalid row. So such lines are left out.
  static bool is_activity(const api::audit_entry& entry) {
    constexpr std::string_view kinds[] = {"read",   "search",     "sql",
                                          "export", "comparison", "subscription"};
    // The contract takes accounts and tables of up to 130 characters (`long` in audit.lua).
    const auto fits = [](const std::string& name) {
      return !name.empty() && name.size() <= 130;
    };
    return std::ranges::count(kinds, std::string_view(entry.kind)) > 0 && fits(entry.account)
           && fits(entry.table) && (!entry.name || is_name(*entry.name, /*underscores=*/true))
           && entry.time_ms >= 0 && entry.time_ms <= contracts::max_datetime_ms;
  }

  std::map<std::string, value_map> sums_;
  std::map<std::string, int> results_; ///< of comparisons, by account and table
};

/// Where the last anchor of this file on the chain ends; 0 if it has none.
result<std::uint64_t> anchored_bytes(const node::context& context, const std::string& file) {
  const auto rules = context.in_force.current();
  const auto& table = *rules->find_table(contracts::audit::anchors_table);
  const auto key_at = [&](std::int64_t start) {
    return encode_key(table, table.key, value_list{context.config.node, file, start});
  };
  TALLYMESH_TRY(const auto last, context.ledger->tables.rows_at(
                                     table.full_name, UINT64_MAX, {}, SIZE_MAX,
                                     {key_at(0), key_at(INT64_MAX), /*descending=*/true}, 1));
  if (last.rows.empty()) return 0u;
  const auto row = contracts::stored_row(last.rows.front().row);
  return static_cast<std::uint64_t>(contracts::number_in(row, "start")
                                    + contracts::number_in(row, "size_bytes"));
}

/// Nothing if the file has no whole line after `start`. Errors: not_found, storage.
result<std::optional<pending_operation>>
next_anchor(const audit::log& log, const api::audit_file& file, std::uint64_t start) {
  if (start >= file.size_bytes) return std::optional<pending_operation>();
  TALLYMESH_TRY(auto text,
                audit::read_span(log.directory, file.name, start, file.size_bytes - start));
  // The lines must be on disk before they are anchored. Otherwise a loss of power could take
  // them, and the file would look as if someone had cut it.
  const file_descriptor opened(
      ::open((log.directory / file.name).c_str(), O_RDONLY | O_CLOEXEC));
  if (::fdatasync(opened.get()) != 0) return make_error(errc::storage, std::strerror(errno));
  activity_sums sums;
  std::int64_t lines = 0;
  std::string_view rest = text;
  for (; !sums.is_full(); ++lines) {
    const auto line = audit::take_line(rest);
    if (!line) break;
    if (const auto entry = audit::parse_entry(*line)) sums.add(*entry);
  }
  if (lines == 0) return std::optional<pending_operation>();
  text.resize(text.size() - rest.size());
  const auto sha256 = plain_sha256(as_bytes(text));
  return std::optional(
      pending_operation{"audit", "anchor",
                        contracts::make_row({{"file", file.name},
                                             {"start", static_cast<std::int64_t>(start)},
                                             {"size_bytes", std::ssize(text)},
                                             {"lines", lines},
                                             {"sha256", to_bytes(sha256.raw)},
                                             {"keep_days", log.settings.keep_days},
                                             {"activity", sums.rows()}}),
                        file.name + " " + std::to_string(start) + " " + sha256.hex()});
}

/// A round anchors what the files have when it begins, with one operation at a time.
struct anchoring_state {
  std::int64_t next_round_ms = 0;             ///< monotonic
  std::deque<api::audit_file> files{};        ///< the rest of the round
  std::optional<pending_operation> pending{}; ///< for the first of them

  result<std::vector<pending_operation>> run(const node::context& context, std::size_t limit) {
    auto& log = *context.audit;
    if (const auto now_ms = node::now().monotonic_ms; now_ms >= next_round_ms) {
      next_round_ms = now_ms + log.settings.anchor_interval.count();
      log.flush();
      // If the last round has not ended yet, it goes on with its own list.
      if (const auto listed = audit::list_files(log.directory); listed && files.empty())
        files.assign(listed->begin(), listed->end());
    }
    for (; limit > 0 && !files.empty(); files.pop_front()) {
      TALLYMESH_TRY(const auto start, anchored_bytes(context, files.front().name));
      // We return the same anchor until the chain has it, which moves `start`. The loop goes on
      // to the next file only when this one has nothing more to anchor, or cannot be read.
      if (!pending
          || std::cmp_not_equal(contracts::number_in(pending->arguments, "start"), start)) {
        auto next = next_anchor(log, files.front(), start);
        // Unlike a failure of the ledger, this must not end the process.
        if (!next)
          spdlog::error("audit: cannot anchor {}: {}", files.front().name,
                        next.error().context);
        pending = next ? std::move(*next) : std::nullopt;
      }
      if (pending) return std::vector{*pending};
    }
    return std::vector<pending_operation>();
  }
};

} // namespace

task anchoring(const node::context& context) {
  const auto state = std::make_shared<anchoring_state>();
  state->next_round_ms =
      node::now().monotonic_ms + context.config.audit.anchor_interval.count();
  return {.name = "anchor the audit log",
          .tables = {contracts::audit::anchors_table},
          .run = std::bind_front(&anchoring_state::run, state),
          .resume_at_ms = [state] { return state->next_round_ms; },
          .has_local_work = true};
}

} // namespace tallymesh::maintenance
