#include "tools/client/loader.hpp"

#include "messages/base/limits.hpp"
#include "tools/client/request_signer.hpp"
#include "tools/client/set_builder.hpp"

#include <algorithm>

namespace tallymesh::client {

namespace {

constexpr std::size_t max_request_bytes = 2 * 1024 * 1024;
// The next five constants steer a window that adapts (`adapt_window`). Small requests do not
// widen it, because they would need too many connections.
constexpr std::size_t first_window = 2, large_request_rows = 1000;
constexpr std::size_t max_window_rows = 16'000, max_window_bytes = 8 * 1024 * 1024;
constexpr auto quick_answer = std::chrono::seconds(1);
constexpr std::size_t envelope_bytes = 256; // of an operation around its row
constexpr std::size_t rows_before_sets = 1000;
constexpr std::size_t max_first_stored = 100;
constexpr auto wait_for_receipts = std::chrono::milliseconds(20'000);
constexpr auto first_pause = std::chrono::milliseconds(50);
constexpr auto max_pause = std::chrono::milliseconds(2'000);
constexpr auto tick = std::chrono::milliseconds(100);

/// A temporary refusal that does not concern the row itself.
bool is_temporary_refusal(std::string_view code) {
  return code == "overloaded" || code == "unavailable" || code == "archived";
}

/// We name the line of the file instead of the step, which means nothing to its author.
std::string detail_without_step(const api::refused_line& refused) {
  const auto prefix = "step " + std::to_string(refused.step.value_or(0)) + ": ";
  return refused.detail.substr(refused.detail.starts_with(prefix) ? prefix.size() : 0);
}

/// The counter for a row of a dry run. `stored` counts the rows that could not be tried.
std::uint64_t& dry_run_counter(load_summary& summary, const api::tried_line& tried) {
  if (tried.effect == "new") return summary.created;
  if (tried.effect == "changed") return summary.changed;
  if (tried.effect == "returned") return summary.returned;
  if (tried.effect == "unchanged") return summary.unchanged;
  return summary.stored;
}

/// Reads the number of a row, which a result has as a text. 0 if it is no text.
std::size_t row_number(const json::value& text) {
  return text.is_string() ? std::strtoull(text.get_string().c_str(), nullptr, 10) : 0;
}

/// Finds rows that were executed out of order, in the answer to one request.
///
/// Suppose that rows A and B have the same key. The node postpones A, which is large, and
/// executes B. We send both again with their ids. Now A is executed and overwrites B, while B
/// gets its old receipt. That receipt is earlier on the chain than A's, which shows that B must
/// be executed again.
class order_check {
public:
  void postponed(std::uint64_t key_hash) { last_by_key_[key_hash] = not_final; }
  bool follows_postponed(std::uint64_t key_hash) const {
    const auto found = last_by_key_.find(key_hash);
    return key_hash != 0 && found != last_by_key_.end() && found->second == not_final;
  }
  /// False if the row was executed before an earlier one with its key.
  bool is_in_order(std::uint64_t key_hash, const receipt& executed) {
    if (key_hash == 0) return true;
    const chain_position reached{executed.height, executed.position};
    auto& last = last_by_key_[key_hash];
    // A row that is out of order will be executed again. So it counts as postponed, and the
    // later rows with its key must follow it.
    last = reached < last ? not_final : reached;
    return last == reached;
  }

private:
  using chain_position = std::pair<std::uint64_t, std::uint64_t>;
  static constexpr chain_position not_final{UINT64_MAX, 0};
  std::unordered_map<std::uint64_t, chain_position> last_by_key_;
};

} // namespace

loader::loader(const std::vector<http_target>& gateways, table_name table,
               load_settings settings)
    : table_(std::move(table)), settings_(settings) {
  for (const auto& each : gateways) {
    lanes_.push_back(std::make_unique<lane>());
    lanes_.back()->gateway = each;
    lanes_.back()->last_receipt = started_;
  }
  const std::lock_guard lock(mutex_);
  for (auto& each : lanes_)
    set_window(*each, settings_.window == 0 ? first_window : settings_.window);
}

void loader::set_window(lane& gateway_lane, std::size_t window) {
  gateway_lane.window = window;
  for (; gateway_lane.threads < window; ++gateway_lane.threads)
    threads_.emplace_back([this, &gateway_lane] { work(gateway_lane); });
}

/// Widens or narrows the window by one request, after a chunk is finished. A distant node needs
/// many rows in flight to be busy. At a slow node, they would only wait and time out.
void loader::adapt_window(lane& gateway_lane, std::size_t rows, std::size_t size_bytes,
                          bool was_quick) {
  // After a failure, the destructor may be joining the threads.
  if (settings_.window != 0 || settings_.is_dry_run || failure_) return;
  auto window = gateway_lane.window;
  if (!was_quick)
    --window;
  else if (rows >= large_request_rows && !gateway_lane.queue.empty())
    ++window;
  window = std::min({window, max_window_rows / rows, max_window_bytes / size_bytes});
  set_window(gateway_lane, std::max(window, first_window));
}

loader::~loader() {
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
    if (!failure_) failure_ = make_error(errc::unavailable, "stopped");
  }
  changed_.notify_all();
  for (auto& each : threads_)
    if (each.joinable()) each.join();
}

std::uint64_t loader::done() const {
  const std::lock_guard lock(mutex_);
  return summary_.all();
}

void loader::close(lane& gateway_lane) {
  if (gateway_lane.filling.empty()) return;
  gateway_lane.queue.push_back(std::move(gateway_lane.filling));
  gateway_lane.filling = {};
  gateway_lane.filling_bytes = 0;
}

/// Like operation::to_json, but the row is not parsed, and the braces are left out.
void loader::append_step(std::string& text, const input_row& row) const {
  const auto& table = row.is_line ? settings_.lines_table : table_;
  text.append(R"("contract":)").append(text::json_quoted(table.contract));
  if (settings_.calls && !row.is_line) {
    text.append(R"(,"action":)").append(text::json_quoted(table.table));
    text.append(R"(,"arguments":)").append(row.object);
    return;
  }
  text.append(R"(,"action":"store","arguments":{"table":)")
      .append(text::json_quoted(table.table));
  if (!row.expect.empty()) text.append(R"(,"expect":)").append(row.expect);
  text.append(R"(,"row":)").append(row.object) += '}';
}

loader::pending loader::single(const input_row& row) const {
  pending entry{new_operation_id(), {{row.line, row.is_line}}, {}, row.key_hash};
  entry.text.reserve(envelope_bytes + row.object.size());
  entry.text.append(R"({"id":")").append(entry.id).append(R"(",)");
  append_step(entry.text, row);
  entry.text += '}';
  return entry;
}

/// Neighbours with the same fields become a set.
loader::chunk loader::make_operations(chunk rows, std::size_t set_rows) const {
  chunk operations;
  for (auto next = rows.begin(); next != rows.end();) {
    set_builder builder;
    auto end = next;
    while (std::cmp_less(end - next, set_rows) && end != rows.end() && end->row
           && !end->row->is_line && builder.add(end->row->object, end->row->expect))
      ++end;
    // A window of 1 promises the order of the rows. The rows of a refused set are sent again
    // after the rest of its request, so a set is allowed only if nothing follows it.
    // Once one is ruled out, all the rest goes singly too.
    if (settings_.window == 1 && end != rows.end()) set_rows = 0;
    if (end - next < 2 || set_rows == 0) {
      operations.push_back(next->row ? single(*next->row) : std::move(*next));
      ++next;
      continue;
    }
    auto& set = operations.emplace_back(pending{new_operation_id()});
    set.text = builder.operation_text(set.id, table_);
    for (; next != end; ++next)
      set.members.push_back(std::move(*next->row));
  }
  return operations;
}

bool loader::add(std::size_t to, input_row row, const std::function<void()>& while_waiting) {
  pending entry{.rows = {{row.line, row.is_line}}, .key_hash = row.key_hash};
  if (!row.problem.empty()) {
    const std::lock_guard lock(mutex_);
    refuse(entry, 1, std::move(row.problem));
    return !failure_;
  }
  entry.row = std::move(row);
  return enqueue(*lanes_[to], std::move(entry), while_waiting);
}

bool loader::add_transaction(std::size_t to, const std::vector<input_row>& rows,
                             const std::function<void()>& while_waiting) {
  if (rows.empty()) {
    const std::lock_guard lock(mutex_);
    return !failure_;
  }
  pending entry{new_operation_id()};
  entry.text = R"({"id":")" + entry.id + R"(","steps":[)";
  for (const auto& row : rows) {
    entry.text += entry.rows.empty() ? "{" : ",{";
    append_step(entry.text, row);
    entry.text += '}';
    entry.rows.push_back({row.line, row.is_line});
  }
  entry.text += "]}";
  const auto invalid =
      std::ranges::find_if(rows, [](const auto& x) { return !x.problem.empty(); });
  // We refuse only what would not fit into a request. The node enforces the lower limit of an
  // operation, which the message below names.
  if (invalid == rows.end() && rows.size() <= limits::max_transaction_steps
      && entry.text.size() <= max_request_bytes)
    return enqueue(*lanes_[to], std::move(entry), while_waiting);
  const std::lock_guard lock(mutex_);
  if (invalid != rows.end())
    refuse(entry, invalid - rows.begin() + 1, invalid->problem);
  else
    refuse(entry, 0, "a transaction has at most 1000 rows and 256 KiB");
  return !failure_;
}

bool loader::enqueue(lane& gateway_lane, pending entry,
                     const std::function<void()>& while_waiting) {
  std::unique_lock lock(mutex_);
  const auto wait_while = [&](const auto& must_wait) {
    while (!failure_ && must_wait()) {
      changed_.wait_for(lock, tick);
      lock.unlock();
      while_waiting();
      lock.lock();
    }
  };
  const auto size_bytes =
      entry.row ? envelope_bytes + entry.row->object.size() + entry.row->expect.size()
                : entry.text.size();
  if (gateway_lane.filling.size() >= settings_.request_rows
      || gateway_lane.filling_bytes + size_bytes > max_request_bytes) {
    // The caller may be two windows ahead of the threads. This bounds the memory.
    wait_while([&] { return gateway_lane.queue.size() >= 2 * gateway_lane.window; });
    close(gateway_lane);
    changed_.notify_all();
  }
  if (gateway_lane.filling.empty()) gateway_lane.filling_number = ++chunks_;
  // Concurrent requests have no order. So if an unfinished chunk has this key, we wait for it.
  // It may still be filling at another lane, where nobody would send it while we wait, so we
  // close those chunks first.
  if (entry.key_hash != 0
      && open_keys_.try_emplace(entry.key_hash, gateway_lane.filling_number).first->second
             != gateway_lane.filling_number) {
    for (auto& other : lanes_)
      if (other.get() != &gateway_lane) close(*other);
    changed_.notify_all();
    wait_while([&] { return open_keys_.contains(entry.key_hash); });
    open_keys_[entry.key_hash] = gateway_lane.filling_number;
  }
  // The extra byte is the line break after the operation.
  gateway_lane.filling_bytes += size_bytes + 1;
  gateway_lane.filling.push_back(std::move(entry));
  return !failure_;
}

result<load_summary> loader::finish(const std::function<void()>& while_waiting) {
  std::unique_lock lock(mutex_);
  for (auto& each : lanes_)
    close(*each);
  closing_ = true;
  changed_.notify_all();
  const auto all_sent = [&] {
    return std::all_of(lanes_.begin(), lanes_.end(),
                       [](const auto& x) { return x->busy == 0 && x->queue.empty(); });
  };
  while (!failure_ && !all_sent()) {
    changed_.wait_for(lock, tick);
    lock.unlock();
    while_waiting();
    lock.lock();
  }
  if (failure_) return *failure_;
  summary_.took =
      std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - started_);
  for (auto& [line, row] : refused_)
    summary_.first_refused.push_back(std::move(row));
  return summary_;
}

void loader::work(lane& gateway_lane) {
  connection node(gateway_lane.gateway);
  for (;;) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] {
      return failure_
             || (gateway_lane.queue.empty() ? closing_
                                            : gateway_lane.busy < gateway_lane.window);
    });
    if (failure_ || gateway_lane.queue.empty()) return;
    auto rows = std::move(gateway_lane.queue.front());
    gateway_lane.queue.pop_front();
    // Do not count idle time as time without an answer.
    if (gateway_lane.busy == 0) gateway_lane.last_receipt = clock::now();
    ++gateway_lane.busy;
    // A set can only store rows, not call an action. A verifier needs a receipt for each row.
    const bool uses_sets = stored_in_a_row_ >= rows_before_sets && !settings_.calls
                           && !gateway_lane.gateway.verifier;
    auto set_rows = uses_sets ? set_rows_ : 0;
    lock.unlock();
    changed_.notify_all();
    std::vector<std::uint64_t> keys;
    const auto count = rows.size();
    for (const auto& each : rows)
      if (each.key_hash != 0) keys.push_back(each.key_hash);
    // Only single operations are kept in the order of their keys when some are sent again.
    std::ranges::sort(keys);
    if (std::ranges::adjacent_find(keys) != keys.end()) set_rows = 0;
    rows = make_operations(std::move(rows), set_rows);
    std::size_t size_bytes = 0;
    for (const auto& each : rows)
      size_bytes += each.text.size();
    const auto sent_at = clock::now();
    // If this fails, `failure_` is set, which ends the loop in its next round.
    send(gateway_lane, node, rows);
    const bool was_quick = clock::now() - sent_at < quick_answer;
    lock.lock();
    adapt_window(gateway_lane, count, size_bytes, was_quick);
    for (const auto key : keys)
      open_keys_.erase(key);
    --gateway_lane.busy;
    lock.unlock();
    changed_.notify_all();
  }
}

result<http_response> loader::post(connection& node, const chunk& rows, bool is_first) const {
  const auto& signer = node.target().signer;
  std::string lines;
  for (const auto& each : rows)
    (lines += each.text) += '\n';
  if (signer) {
    TALLYMESH_TRY(lines, signer->sign(node, lines, settings_.blank_is_missing));
  }
  const auto& verifier = node.target().verifier;
  if (verifier) TALLYMESH_CHECK(verifier->expect(node, lines, settings_.blank_is_missing));
  parameters query{{"wait", "finalized"}, {"timeout_ms", wait_for_receipts.count()}};
  if (settings_.blank_is_missing) query.emplace_back("blank", "missing");
  if (settings_.is_dry_run) {
    query.emplace_back("dry_run", "true");
    query.emplace_back("consistency", to_string(node.target().consistency));
  }
  // Only the first attempt may skip rows. After that, an earlier attempt may still be executed,
  // so we need its receipt. A verifier needs a receipt for each row.
  if (settings_.skips_unchanged && is_first && !verifier)
    query.emplace_back("unchanged", "skip");
  auto answer =
      node.submit_lines(std::move(lines), query, wait_for_receipts + std::chrono::seconds(10));
  if (verifier && answer && answer->status == 200)
    TALLYMESH_CHECK(verifier->check(node, answer->body));
  return answer;
}

/// Sends a chunk until each operation has its result. False if this or another gateway failed
/// permanently.
bool loader::send(lane& gateway_lane, connection& node, chunk& rows) {
  auto pause = first_pause;
  const auto& signer = gateway_lane.gateway.signer;
  bool has_signed_again = false;
  for (bool is_first = true; !rows.empty(); is_first = false) {
    const auto answer = post(node, rows, is_first);
    if (answer && answer->status == 200) {
      // If the signer had an outdated contract, we send the chunk once more. But a window of 1
      // promises the order of the rows, so there no other row may have been executed.
      const auto badly_signed = signer ? signer->note_refusals(answer->body) : std::size_t{0};
      if (badly_signed > 0 && (settings_.window != 1 || badly_signed == rows.size())
          && !std::exchange(has_signed_again, true))
        continue;
      const auto before = rows.size();
      if (account(gateway_lane, rows, answer->body)) continue;
      if (rows.size() < before) pause = first_pause;
      if (!wait_before_resend(
              gateway_lane, pause,
              make_error(errc::overloaded,
                         gateway_lane.gateway.url()
                             + ": the node is overloaded or does not finalize operations")))
        return false;
      pause = std::min(2 * pause, max_pause);
      continue;
    }
    const auto why = answer ? error_in(*answer, gateway_lane.gateway) : answer.error();
    // Retry if the gateway is overloaded or restarting. Other refusals are permanent.
    const bool is_permanent_status =
        answer && why.code != errc::overloaded && answer->status < 500;
    const bool is_permanent_error =
        !answer
        && (why.code == errc::forbidden || why.code == errc::refused
            || why.code == errc::damaged || why.code == errc::unauthenticated
            || why.code == errc::bad_config);
    if (is_permanent_status || is_permanent_error) {
      const std::lock_guard lock(mutex_);
      if (!failure_) failure_ = why;
      changed_.notify_all();
      return false;
    }
    const auto next_pause =
        answer && answer->retry_after ? std::chrono::milliseconds(*answer->retry_after) : pause;
    if (!wait_before_resend(gateway_lane, next_pause, why)) return false;
    pause = std::min(2 * pause, max_pause);
  }
  return true;
}

bool loader::wait_before_resend(lane& gateway_lane, std::chrono::milliseconds pause,
                                const error& why) {
  std::unique_lock lock(mutex_);
  ++summary_.resent;
  if (!failure_ && clock::now() - gateway_lane.last_receipt > settings_.give_up_after) {
    const auto cause = gateway_lane.postponed_because.empty()
                           ? why.context
                           : gateway_lane.gateway.url() + ": " + gateway_lane.postponed_because;
    // A row that is stored again is unchanged. But calls get new ids in each load, so the mesh
    // cannot recognise them.
    const auto advice =
        settings_.calls && !settings_.is_dry_run
            ? "the calls of at least " + std::to_string(summary_.stored + summary_.unchanged)
                  + " rows were executed, and the same file would execute them again; find "
                    "out which rows are missing, and send only these"
            : std::string("you can safely store the same file again");
    failure_ = make_error(why.code,
                          cause + "; gave up after "
                              + std::to_string(settings_.give_up_after.count() / 1000)
                              + " s without a receipt from "
                              + (gateway_lane.gateway.node.empty() ? gateway_lane.gateway.url()
                                                                   : gateway_lane.gateway.node)
                              + "; " + advice);
    changed_.notify_all();
  }
  changed_.wait_for(lock, pause, [&] { return failure_.has_value(); });
  return !failure_;
}

void loader::refuse(const pending& entry, std::size_t step, std::string why,
                    std::string outcome) {
  const auto& rows = entry.rows;
  const auto& cause = rows[std::clamp<std::size_t>(step, 1, rows.size()) - 1];
  summary_.refused += rows.size();
  if (rows.size() > 1)
    why += "; so none of the " + std::to_string(rows.size())
           + " rows of its transaction is stored";
  refused_.emplace(cause.line,
                   refused_row{cause.line, std::move(why), std::move(outcome), cause.is_line});
  // The other rows of the transaction are listed only if the list has no limit. In a short
  // list, they would push out the rows that have caused refusals.
  for (const auto& each : rows)
    if (&each != &cause && settings_.refused_kept == SIZE_MAX)
      refused_.emplace(each.line, refused_row{each.line,
                                              "its transaction was refused at line "
                                                  + std::to_string(cause.line),
                                              {},
                                              each.is_line,
                                              /*is_cause=*/false});
  if (refused_.size() > settings_.refused_kept) refused_.erase(std::prev(refused_.end()));
}

void loader::count_receipt(const pending& entry, const receipt& executed) {
  if (!executed.ok) {
    auto why = executed.description;
    if (!executed.detail.empty()) why += " (" + executed.detail + ")";
    return refuse(entry, executed.step.value_or(0), std::move(why), executed.result);
  }
  std::uint64_t stored = executed.result == "no_change" ? 0 : entry.rows.size();
  // Some rows of a transaction can be unchanged, and the receipt counts only the others. An
  // action can store any number of rows, so its count says nothing about ours.
  if (stored > 1 && !settings_.calls) stored = std::min(stored, executed.effects.stored);
  count_stored(entry.id, stored, entry.rows.size() - stored);
}

void loader::count_stored(const std::string& id, std::uint64_t stored,
                          std::uint64_t unchanged) {
  summary_.stored += stored;
  summary_.unchanged += unchanged;
  stored_in_a_row_ = unchanged > 0 ? 0 : stored_in_a_row_ + stored;
  if (stored > 0 && summary_.first_stored.size() < max_first_stored)
    summary_.first_stored.push_back(id);
}

/// Counts the result of a set. A set is not atomic, so some of its rows can be stored and
/// others refused. Refused rows go to `again` as single operations, which gives each its own
/// explanation. So do all rows if the set has not run. `executed`: null if the gateway has
/// refused the set.
void loader::count_set(const pending& set, const receipt* executed, std::string_view code,
                       chunk& again) {
  const auto size = set.members.size();
  const bool has_run = executed && (executed->ok || code == "rows_refused");
  const auto first_refused = executed ? executed->step.value_or(0) : 0;
  // A row is open if it must be sent again. The result numbers the refused rows from 1.
  std::vector<bool> is_open(size, !has_run);
  if (has_run && first_refused > 0 && executed->returned) {
    for (const auto& group : text::list_at(executed->returned->json, "refused"))
      for (const auto& row : text::list_at(group, "rows"))
        if (const auto number = row_number(row); number > 0 && number <= size)
          is_open[number - 1] = true;
  } else if (code == "rows_refused" || (!executed && code == "conflict")) {
    // An earlier attempt has run, but we cannot learn which rows it has refused: since then,
    // a row was erased or the contract has changed.
    failure_ = make_error(errc::unavailable,
                          "it is unknown which rows the operation " + set.id
                              + " has stored; you can safely store the same file again");
    return;
  } else if (executed && executed->events_erased && !has_run) {
    // Rows of it were erased while it waited, and another attempt would bring them back.
    for (const auto& row : set.members)
      refuse(single(row), 1,
             "it was sent together with a row that has been erased; store it again",
             executed->result);
    return;
  }
  for (std::size_t i = 0; i < size; ++i)
    if (is_open[i]) again.push_back(single(set.members[i]));
  if (code == "too_large" || code == "out_of_gas") set_rows_ = std::min(set_rows_, size / 2);
  if (!has_run) return;
  const std::uint64_t finished = std::ranges::count(is_open, false),
                      stored = std::min(finished, executed->effects.stored);
  count_stored(set.id, stored, finished - stored);
  summary_.last_height = std::max(summary_.last_height, executed->height);
}

bool loader::account(lane& gateway_lane, chunk& rows, std::string_view answer) {
  chunk again, of_sets;
  order_check order;
  std::size_t at = 0;
  const std::lock_guard lock(mutex_);
  for (; at < rows.size() && !answer.empty(); ++at) {
    const auto line = answer.substr(0, answer.find('\n'));
    answer.remove_prefix(std::min(line.size() + 1, answer.size()));
    const auto parsed = api::parse<api::result_line>(line);
    if (!parsed) break;
    const auto* executed = std::get_if<receipt>(&*parsed);
    const auto* refused = std::get_if<api::refused_line>(&*parsed);
    // If an operation was refused before its id was read, the answer has only its line number.
    const bool by_line = refused && !refused->id && refused->line == at + 1;
    // If the answer is for another row, the request was truncated: repeat the rest.
    const auto has_id = [&](const auto& alternative) { return alternative.id == rows[at].id; };
    if (!by_line && !std::visit(has_id, *parsed)) break;
    // An earlier row with this key has no result yet. So we ignore the answer for this one, and
    // ask again, when we can compare the two receipts.
    if (auto& row = rows[at]; order.follows_postponed(row.key_hash)) {
      again.push_back(std::move(row));
      continue;
    } else if (executed && !order.is_in_order(row.key_hash, *executed)) {
      // See `order_check`. With its old id, the row would only get the same receipt again.
      const auto former_id = std::exchange(row.id, new_operation_id());
      row.text.replace(row.text.find(former_id), former_id.size(), row.id);
      again.push_back(std::move(row));
      continue;
    }
    const bool is_refused = refused && !is_temporary_refusal(refused->code);
    if (!rows[at].members.empty() && (executed || is_refused)) {
      count_set(rows[at], executed, executed ? executed->result : refused->code, of_sets);
    } else if (is_refused) {
      refuse(rows[at], refused->step.value_or(0), detail_without_step(*refused), refused->code);
    } else if (const auto* tried = std::get_if<api::tried_line>(&*parsed)) {
      ++dry_run_counter(summary_, *tried);
    } else if (const auto* skipped = std::get_if<api::skipped_line>(&*parsed)) {
      count_stored(skipped->id, 0, 1);
      summary_.last_height = std::max(summary_.last_height, skipped->height);
    } else if (executed == nullptr) {
      if (refused) gateway_lane.postponed_because = refused->detail;
      order.postponed(rows[at].key_hash);
      again.push_back(std::move(rows[at]));
      continue;
    } else {
      count_receipt(rows[at], *executed);
      summary_.last_height = std::max(summary_.last_height, executed->height);
    }
    gateway_lane.last_receipt = clock::now();
    gateway_lane.postponed_because.clear();
  }
  std::move(rows.begin() + static_cast<std::ptrdiff_t>(at), rows.end(),
            std::back_inserter(again));
  // The single rows from a set are new operations, and need no pause before they are sent.
  const bool is_answered = again.empty();
  rows = std::move(of_sets);
  std::ranges::move(again, std::back_inserter(rows));
  return is_answered;
}

} // namespace tallymesh::client
