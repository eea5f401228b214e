// Imports: any number of operations, executed in order while they arrive. An import submits its
// lines in slices, each when the one before is final.
//
// With two slices in flight, the mempool could refuse the first as busy and accept the second,
// and a later line would overtake an earlier one. For the same reason, a slice is ordered:
// after a temporary refusal, the mempool refuses the rest of it. The import then ends, and
// tells the client from which line on to send again.
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

namespace {

constexpr std::size_t max_import_line_bytes = 1024 * 1024;
constexpr std::size_t max_listed_refusals = 1000;
/// About ten sets of rows, so that the round trips of the mesh take little of the time.
constexpr std::size_t min_slice_bytes = 1024 * 1024;

/// The results of an import's lines, from the first one on.
struct import_counter : api::import_report {
  /// Stops at the first operation without a result. Returns true if all have one.
  bool count(const submission_result& submitted, const std::vector<std::size_t>& numbers) {
    for (std::size_t i = 0; i < numbers.size(); ++i) {
      if (!submitted.operations[i].has_result()) return false;
      const auto& [id, state, refusal, receipt, events_left_out] = submitted.operations[i];
      lines = numbers[i];
      // A set that is not atomic is "ok" even if some of its rows were refused. `step` then
      // names the first of them.
      if (receipt && receipt->ok() && receipt->step == 0) {
        ++ok;
        continue;
      }
      ++refused;
      if (refused > max_listed_refusals) continue;
      if (receipt && receipt->ok())
        refusals.push_back({lines, "rows_refused",
                            "row " + std::to_string(receipt->step)
                                + " is the first; /v1/operations/" + receipt->id.hex()
                                + " names all. The others have taken effect"});
      else
        refusals.push_back(
            {lines, std::string(receipt ? to_string(receipt->result) : refusal.name()),
             valid_utf8(receipt ? detail_with_step(*receipt) : refusal.context)});
    }
    return true;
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

/// One import. The server reads the next part of the body when the last one is answered, so one
/// thread uses it at a time.
class importer : public std::enable_shared_from_this<importer> {
public:
  explicit importer(bool blank_is_missing) : blank_is_missing_(blank_is_missing) {}

  void add_part(const call_ptr& part, const responder& respond) {
    unread_ += part->request.body;
    advance(part, respond);
  }

private:
  /// Submits the next slice, asks for the next part, or ends the import.
  void advance(const call_ptr& received, const responder& respond) {
    // An import can last long, so we check the account again for each slice.
    const auto renewed = reauthenticated(*received);
    if (!renewed) return respond(report_.to_response(renewed.error()));
    const auto& part = *renewed;
    const bool has_more = part->request.is_partial;
    // Status 100 asks the server for the next part of the body (route::takes_parts).
    if (has_more && unread_.size() < min_slice_bytes) return respond(response{100});
    auto slice = take_slice(*part);
    if (!slice.numbers.empty()) return submit(std::move(slice), part, respond);
    // No operation is left, so `unread_` has at most the beginning of one line. The report also
    // counts the empty lines after the last operation.
    report_.lines = read_lines_;
    if (unread_.size() > max_import_line_bytes)
      return respond(report_.to_response(
          make_error(errc::too_large,
                     "line " + std::to_string(read_lines_ + 1) + " has more than 1 MiB")));
    respond(has_more ? response{100} : report_.to_response(std::nullopt));
  }

  operation_lines take_slice(const call& part) {
    std::string_view text = unread_;
    // The last line may continue in the next part, so it stays in `unread_`.
    if (part.request.is_partial) text = text.substr(0, text.rfind('\n') + 1);
    const auto complete_bytes = text.size();
    auto reader = part.api.make_reader(part.caller, blank_is_missing_);
    auto slice = take_lines(reader, text, read_lines_, part.api.limits.import_slice_operations);
    unread_.erase(0, complete_bytes - text.size());
    return slice;
  }

  void submit(operation_lines slice, const call_ptr& part, const responder& respond) {
    const auto next = [self = shared_from_this(), part, respond,
                       numbers =
                           std::move(slice.numbers)](const result<submission_result>& done) {
      auto& report = self->report_;
      if (!done) return respond(report.to_response(done.error()));
      if (!report.count(*done, numbers))
        return respond(report.to_response(make_error(
            errc::unavailable, "the mesh is busy or makes no progress; send the lines from "
                                   + std::to_string(report.lines + 1) + " on again")));
      part->api.offload(part->caller.share_name(), [self, part, respond] {
        respond.guard([&] { self->advance(part, respond); });
      });
    };
    part->api.submit(part->caller, std::move(slice.operations), {.is_ordered = true}, next);
  }

  const bool blank_is_missing_;
  std::string unread_; ///< begins with line `read_lines_` + 1
  std::size_t read_lines_ = 0;
  import_counter report_;
};

} // namespace

result<void> import_operations(const call_ptr& handled, const responder& respond) {
  TALLYMESH_TRY(const bool blank_is_missing, handled->flag("blank", "missing"));
  if (!handled->request.content_type.starts_with(ndjson_type)) {
    respond(problem(415, "unsupported", "the Content-Type must be application/x-ndjson"));
    return {};
  }
  auto& progress = *handled->progress;
  if (!progress.has_value()) progress = std::make_shared<importer>(blank_is_missing);
  std::any_cast<const std::shared_ptr<importer>&>(progress)->add_part(handled, respond);
  return {};
}

} // namespace tallymesh::gateway::rest
