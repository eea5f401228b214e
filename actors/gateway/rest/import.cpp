// Imports: any number of operations, executed in order while they arrive. An import submits its
// lines in slices, and keeps several in flight, so that its rate does not depend on the round
// trip time of the mesh.
#include "actors/gateway/rest/forms.hpp"

#include <algorithm>
#include <deque>
#include <mutex>

namespace tallymesh::gateway::rest {

namespace {

constexpr std::size_t max_import_line_bytes = 1024 * 1024;
constexpr std::size_t max_listed_refusals = 1000;
/// So many bytes count as one operation, so the limits of operations also bound the memory.
constexpr std::size_t import_place_bytes = 512;

/// The results of an import's lines, from the first one on.
struct import_counter : api::import_report {
  /// Stops at the first operation without a result. Returns how many it has counted.
  std::size_t count(const submission_result& submitted,
                    const std::vector<std::size_t>& numbers) {
    for (std::size_t i = 0; i < numbers.size(); ++i) {
      if (!submitted.operations[i].has_result()) return i;
      const auto& [id, state, refusal, receipt, events_left_out] = submitted.operations[i];
      lines = numbers[i];
      if (receipt && receipt->ok() && receipt->step == 0)
        ++ok;
      else if (++refused > max_listed_refusals)
        continue;
      else if (receipt && receipt->ok())
        refusals.push_back({lines, "rows_refused",
                            "row " + std::to_string(receipt->step)
                                + " is the first; /v1/operations/" + receipt->id.hex()
                                + " names all. The others have taken effect"});
      else
        refusals.push_back(
            {lines, std::string(receipt ? to_string(receipt->result) : refusal.name()),
             valid_utf8(receipt ? detail_with_step(*receipt) : refusal.context)});
    }
    return numbers.size();
  }

  response to_response(const std::optional<error>& failure) const {
    const api::import_report& report = *this;
    if (!failure) return json_response(report);
    const auto status = status_of(*failure);
    const api::import_problem body{problem_of(status, failure->name(), failure->context),
                                   report};
    return with_status_headers({status, problem_type, api::to_json(body)});
  }
};

/// The lines of one submission.
struct import_slice {
  std::string
      text; ///< kept for a second attempt, because that is cheaper than a copy of `lines`
  std::size_t lines_before = 0, last_line = 0;
  operation_lines lines; ///< without the operations once they are submitted
  bool runs_alone = false;
  bool is_ahead = false; ///< it was submitted while earlier slices were in flight
  fair_quota::share share;
  std::optional<result<submission_result>> outcome;

  std::size_t places() const {
    return std::max(lines.numbers.size(), text.size() / import_place_bytes);
  }
};
using import_slice_ptr = std::shared_ptr<import_slice>;

/// Encryption reads the rows that earlier lines store, and can wait for keys. The contract
/// `mesh` changes the rules by which later lines are read.
bool must_run_alone(const contracts::checked_operation& checked) {
  if (!checked.content) return false;
  if (checked.encrypted_values > 0) return true;
  if (!is_transaction(*checked.content)) return checked.content->contract == "mesh";
  return std::ranges::any_of(steps_of(*checked.content), [](const operation_step& step) {
    return step.contract == "mesh";
  });
}

/// One import. Parts and results arrive on any thread, and become events. Bulk workers handle
/// these one at a time, and submit at most one new slice for each, so accounts take turns.
class importer : public std::enable_shared_from_this<importer> {
public:
  importer(node_api& api, requester author, bool blank_is_missing)
      : api_(api), author_(std::move(author)), blank_is_missing_(blank_is_missing) {}

  void add_part(const call_ptr& handled, const responder& respond) {
    post([this, handled, respond] {
      respond_ = respond;
      is_last_part_ = !handled->request.is_partial;
      if (const auto caller = api_.reauthenticate(handled->token); !caller)
        input_error_ = caller.error();
      else
        unread_ += handled->request.body;
    });
  }

private:
  void post(std::function<void()> event) {
    std::unique_lock lock(mutex_);
    events_.push_back(std::move(event));
    if (std::exchange(is_scheduled_, true)) return;
    lock.unlock();
    schedule();
  }

  /// With a callback, the import also ends if its task is dropped.
  void schedule() {
    const callback<void> turn = [self = shared_from_this()](const result<void>& started) {
      if (!started) self->failure_ = started.error();
      self->handle_event();
    };
    api_.offload(author_.full_name(), [turn] { turn({}); });
  }

  void handle_event() {
    std::unique_lock lock(mutex_);
    const auto event = std::move(events_.front());
    events_.pop_front();
    lock.unlock();
    try {
      event();
      if (!failure_) count_results();
      if (!failure_) advance();
    } catch (...) {
      failure_ = report_exception();
    }
    if (failure_) {
      in_flight_.clear();
      answer(report_.to_response(failure_));
    }
    lock.lock();
    is_scheduled_ = !events_.empty();
    if (!is_scheduled_) return;
    lock.unlock();
    schedule();
  }

  /// Does nothing while the import waits for the client.
  void answer(response given) { std::exchange(respond_, {})(std::move(given)); }

  void count_results() {
    while (!in_flight_.empty() && in_flight_.front()->outcome) {
      auto& slice = *in_flight_.front();
      const auto& outcome = *slice.outcome;
      const auto counted = outcome ? report_.count(*outcome, slice.lines.numbers) : 0;
      if (counted < slice.lines.numbers.size()) return repeat_or_fail(counted);
      report_.lines = slice.last_line;
      in_flight_.pop_front();
    }
  }

  /// The import's own earlier slices may have taken the room that the first one needed.
  void repeat_or_fail(std::size_t counted) {
    const auto& slice = in_flight_.front();
    const auto outcome = std::move(*slice->outcome);
    slice->outcome.reset();
    const bool is_refused =
        !outcome || outcome->operations[counted].state == operation_state::refused;
    const auto& refusal = outcome ? outcome->operations[counted].refusal : outcome.error();
    if (slice->is_ahead && is_refused && refusal.code == errc::overloaded) {
      read_again(*slice, outcome, counted);
      return submit(slice, false);
    }
    failure_ = !outcome
                   ? refusal
                   : make_error(errc::unavailable,
                                "the mesh is busy or makes no progress; send the lines from "
                                    + std::to_string(report_.lines + 1) + " on again");
  }

  /// Keeps the ids, because a mempool that stops also refuses operations that it has stored.
  void read_again(import_slice& slice, const result<submission_result>& first,
                  std::size_t counted) const {
    auto reader = api_.make_reader(author_, blank_is_missing_);
    std::string_view text = slice.text;
    auto line = slice.lines_before;
    slice.lines = take_lines(reader, text, line, SIZE_MAX);
    auto& [operations, numbers] = slice.lines;
    for (std::size_t i = counted; first && i < operations.size(); ++i)
      if (const auto& id = first->operations[i].id; id && operations[i].content)
        operations[i].client_id = operations[i].content->id = *id;
    operations.erase(operations.begin(), operations.begin() + counted);
    numbers.erase(numbers.begin(), numbers.begin() + counted);
  }

  /// Submits the next slice, asks for the next part, or ends the import.
  void advance() {
    if (!in_flight_.empty() && (is_interrupted_ || in_flight_.back()->runs_alone)) return;
    if (!next_ && !input_error_) read_next();
    if (next_) return submit_next();
    if (!is_last_part_ && !input_error_) return answer(response{100});
    if (!in_flight_.empty()) return;
    report_.lines = read_lines_;
    answer(report_.to_response(input_error_));
  }

  void read_next() {
    std::string_view text = unread_;
    if (!is_last_part_) text = text.substr(0, text.rfind('\n') + 1);
    const auto complete_bytes = text.size();
    auto slice = std::make_shared<import_slice>();
    auto reader = api_.make_reader(author_, blank_is_missing_);
    slice->lines_before = read_lines_;
    slice->lines = take_lines(reader, text, read_lines_, api_.limits.import_slice_operations);
    slice->last_line = read_lines_;
    slice->text = unread_.substr(0, complete_bytes - text.size());
    slice->runs_alone = std::ranges::any_of(slice->lines.operations, must_run_alone);
    unread_.erase(0, slice->text.size());
    if (!slice->lines.numbers.empty())
      next_ = std::move(slice);
    else if (unread_.size() > max_import_line_bytes)
      input_error_ = make_error(errc::too_large, "line " + std::to_string(read_lines_ + 1)
                                                     + " has more than 1 MiB");
  }

  void submit_next() {
    const bool is_ahead = !in_flight_.empty();
    if (is_ahead && !reserve_room(*next_)) return;
    is_interrupted_ = false;
    in_flight_.push_back(std::move(next_));
    submit(in_flight_.back(), is_ahead);
    post([] {}); // continues after an immediate refusal has been handled
  }

  bool reserve_room(import_slice& slice) {
    auto places = slice.places();
    for (const auto& each : in_flight_)
      places += each->places();
    return !slice.runs_alone && places <= api_.limits.import_window_operations
           && api_.import_places.take(slice.share, author_.full_name(), slice.places());
  }

  void submit(const import_slice_ptr& slice, bool is_ahead) {
    slice->is_ahead = is_ahead;
    if (!is_ahead) sequence_ = std::make_shared<submission_sequence>();
    api_.submit(author_, std::move(slice->lines.operations), {.sequence = sequence_},
                [self = shared_from_this(), slice](result<submission_result> finished) {
                  self->post(
                      [target = self.get(), slice, outcome = std::move(finished)]() mutable {
                        target->keep_result(*slice, std::move(outcome));
                      });
                });
  }

  void keep_result(import_slice& slice, result<submission_result> outcome) {
    if (!outcome || !std::ranges::all_of(outcome->operations, &operation_status::has_result))
      is_interrupted_ = true;
    slice.outcome.emplace(std::move(outcome));
  }

  node_api& api_;
  const requester author_;
  const bool blank_is_missing_;

  std::mutex mutex_; // guards the two below
  std::deque<std::function<void()>> events_;
  bool is_scheduled_ = false;

  responder respond_;  ///< of the current part; no other part is read until it is called
  std::string unread_; ///< begins with line `read_lines_` + 1
  std::size_t read_lines_ = 0;
  bool is_last_part_ = false;
  import_slice_ptr next_;                  ///< read, but without room so far
  std::deque<import_slice_ptr> in_flight_; ///< submitted and not counted, in their order
  std::shared_ptr<submission_sequence> sequence_;
  bool is_interrupted_ = false; ///< no slice is added until `in_flight_` is empty
  import_counter report_;
  std::optional<error> input_error_; ///< ends the import when the earlier lines have results
  std::optional<error> failure_;     ///< ends it at once
};

} // namespace

result<void> import_operations(const call_ptr& handled, const responder& respond) {
  TALLYMESH_TRY(const bool blank_is_missing, handled->flag("blank", "missing"));
  if (!handled->request.content_type.starts_with(ndjson_type)) {
    respond(problem(415, "unsupported", "the Content-Type must be application/x-ndjson"));
    return {};
  }
  auto& progress = *handled->progress;
  if (!progress.has_value())
    progress = std::make_shared<importer>(handled->api, handled->caller, blank_is_missing);
  std::any_cast<const std::shared_ptr<importer>&>(progress)->add_part(handled, respond);
  return {};
}

} // namespace tallymesh::gateway::rest
