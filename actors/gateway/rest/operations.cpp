// Operations: one as JSON, many as NDJSON, and their receipts.
#include "actors/gateway/rest/forms.hpp"
#include "messages/base/ascii.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>

namespace tallymesh::gateway::rest {

namespace {

/// A store that is not submitted, because its row had these values at `height`.
struct skipped_line {
  std::size_t number;
  operation_id id;
  block_height height;
};

result<operation_lines> read_operations(const call& handled, bool is_ndjson,
                                        bool is_before_signing) {
  TALLYMESH_TRY(const bool blank_is_missing, handled.flag("blank", "missing"));
  auto reader = handled.api.make_reader(handled.caller, blank_is_missing, is_before_signing);
  std::string_view text = handled.request.body;
  operation_lines lines;
  if (!is_ndjson) {
    lines.numbers = {0};
    handled.api.warn_if_executed(handled.caller,
                                 lines.operations.emplace_back(reader.read_json(text)));
    const auto& only = lines.operations.front().content;
    if (!only) return only.error();
    if (handled.restriction) {
      TALLYMESH_CHECK(handled.restriction(*only));
    }
    return lines;
  }
  const auto limit = handled.api.limits.request_operations;
  std::size_t line = 0;
  lines = take_lines(reader, text, line, limit);
  for (const auto& each : lines.operations)
    if (handled.restriction && each.content) {
      TALLYMESH_CHECK(handled.restriction(*each.content));
    }
  // `take_lines` has removed what it has read from `text`, so any rest is beyond the limit.
  if (text.empty()) return lines;
  return make_error(errc::too_large, "more than " + std::to_string(limit)
                                         + " lines; split them into several requests");
}

api::refused_line refused_line(const std::optional<operation_id>& id, const error& refusal,
                               std::size_t line, std::optional<std::uint64_t> step) {
  return {.id = if_set(id ? id->hex() : ""),
          .code = std::string(refusal.name()),
          .detail = valid_utf8(refusal.context),
          .line = line,
          .step = step};
}

void add_line(response& lines, const auto& line) {
  text::json_out out(lines.body);
  api::write(out, line);
  out.end_line();
}

response result_lines(const contracts::mesh_facts& mesh, const submission_result& result,
                      const std::vector<std::size_t>& numbers,
                      const std::vector<std::optional<std::uint64_t>>& refused_steps,
                      std::span<const skipped_line> skipped) {
  constexpr std::size_t usual_line_bytes = 384;
  response out{result.is_stopping ? 503u : 200u, ndjson_type};
  out.body.reserve(numbers.size() * usual_line_bytes);
  bool is_busy = result.is_stopping;
  const auto add_skipped_before = [&](std::size_t number) {
    for (; !skipped.empty() && skipped.front().number < number; skipped = skipped.subspan(1))
      add_line(out, api::skipped_line{.id = skipped.front().id.hex(),
                                      .height = skipped.front().height});
  };
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    add_skipped_before(numbers[i]);
    const auto& status = result.operations[i];
    if (status.state == operation_state::refused) {
      is_busy = is_busy || status.refusal.code == errc::overloaded;
      add_line(out, refused_line(status.id, status.refusal, numbers[i], refused_steps[i]));
    } else {
      add_line(out, published_status(mesh, status));
    }
  }
  add_skipped_before(SIZE_MAX);
  if (is_busy) out.headers.emplace_back("Retry-After", "1");
  return out;
}

void submit_lines(const call& handled, operation_lines lines, wait_options wait,
                  const responder& respond, std::vector<skipped_line> skipped = {}) {
  std::vector<std::optional<std::uint64_t>> refused_steps;
  for (const auto& each : lines.operations)
    refused_steps.push_back(each.refused_step);
  handled.api.submit(handled.caller, std::move(lines.operations), wait,
                     respond.after<submission_result>(
                         [&api = handled.api, numbers = std::move(lines.numbers),
                          refused_steps = std::move(refused_steps),
                          skipped = std::move(skipped)](const submission_result& result) {
                           return result_lines(api.node.rules()->mesh(), result, numbers,
                                               refused_steps, skipped);
                         }));
}

std::vector<skipped_line> take_unchanged(operation_lines& lines,
                                         const unchanged_rows& unchanged) {
  std::vector<skipped_line> skipped;
  operation_lines rest;
  for (std::size_t i = 0; i < lines.numbers.size(); ++i)
    if (std::ranges::binary_search(unchanged.indexes, i)) {
      skipped.push_back({lines.numbers[i], lines.operations[i].content->id, unchanged.height});
    } else {
      rest.operations.push_back(std::move(lines.operations[i]));
      rest.numbers.push_back(lines.numbers[i]);
    }
  lines = std::move(rest);
  return skipped;
}

result<unchanged_rows> unchanged_among(const query_context& context,
                                       const operation_lines& lines, std::size_t max_found) {
  if (std::ranges::none_of(lines.operations, has_clear_values))
    return find_unchanged(context, lines.operations, max_found);
  TALLYMESH_TRY(auto encrypted, encrypted_for_dry_run(context, lines.operations));
  // An operation that could not be encrypted for the dry run will still be submitted, and may
  // change a row that a later one names. So we judge only the operations before it.
  for (std::size_t i = 0; i < encrypted.size(); ++i)
    if (!encrypted[i].content && lines.operations[i].content) encrypted.resize(i);
  return find_unchanged(context, encrypted, max_found);
}

/// For unchanged=skip. This node's tables can be behind, so a row that is equal here may
/// already differ on the chain. Before we skip any, we therefore ask a quorum for the newest
/// height, and compare again. We do so only if some row is equal here, so that new rows do not
/// wait for the quorum. If it does not answer, all rows are submitted.
result<void> submit_changed_lines(const call_ptr& handled, operation_lines lines,
                                  wait_options wait, const responder& respond) {
  TALLYMESH_TRY(const auto locally_unchanged, unchanged_among(handled->context(), lines, 1));
  // Whether we now wait for the quorum tells the client if it has guessed the values of a row.
  // So the audit log must have the read first.
  TALLYMESH_CHECK(handled->caller.trail->commit());
  if (locally_unchanged.indexes.empty()) {
    submit_lines(*handled, std::move(lines), wait, respond);
    return {};
  }
  const auto waiting = std::make_shared<operation_lines>(std::move(lines));
  handled->api.await_tables({consistency::latest}, [=](const result<void>& fresh) {
    continue_on(workload::bulk, handled, respond, [=]() -> result<void> {
      TALLYMESH_TRY(const auto renewed, reauthenticated(*handled));
      // If the tables are not known to be fresh, the limit 0 finds no row, so none is skipped.
      TALLYMESH_TRY(const auto unchanged,
                    unchanged_among(renewed->context(), *waiting, fresh ? SIZE_MAX : 0));
      // To skip a row reveals its values. If that cannot be logged, all rows are submitted.
      auto skipped = take_unchanged(
          *waiting, renewed->caller.trail->commit() ? unchanged : unchanged_rows());
      submit_lines(*renewed, std::move(*waiting), wait, respond, std::move(skipped));
      return {};
    });
  });
  return {};
}

result<response> try_out(const call& handled, const operation_lines& lines) {
  const auto context = handled.context();
  TALLYMESH_TRY(const auto encrypted, encrypted_for_dry_run(context, lines.operations));
  TALLYMESH_TRY(const auto effects, try_operations(context, encrypted));
  response out{200, ndjson_type};
  for (std::size_t i = 0; i < effects.size(); ++i) {
    const auto& [content, client_id, encrypted_values, refused_step] = lines.operations[i];
    if (effects[i])
      add_line(out, api::tried_line{.id = content->id.hex(), .effect = *effects[i]});
    else
      add_line(out, refused_line(content ? content->id : client_id, effects[i].error(),
                                 lines.numbers[i], refused_step));
  }
  return out;
}

result<response> prepared_lines(const encrypted_operations& prepared,
                                const std::vector<std::size_t>& numbers, bool is_ndjson) {
  response out{200, is_ndjson ? ndjson_type : "application/json"};
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    const auto& checked = prepared.operations[i];
    if (!checked.content) {
      if (!is_ndjson) return checked.content.error();
      add_line(out, refused_line(checked.client_id, checked.content.error(), numbers[i],
                                 checked.refused_step));
      continue;
    }
    api::prepared_line line{.id = checked.content->id.hex()};
    for (const auto& encrypted : prepared.values[i])
      line.values.push_back(
          {encrypted.pointer, to_hex(encrypted.ciphertext), to_hex(encrypted.value_key)});
    add_line(out, line);
  }
  return out;
}

void prepare_lines(const call& handled, operation_lines lines, wait_options wait,
                   bool is_ndjson, const responder& respond) {
  handled.api.encrypt(
      handled.caller, std::move(lines.operations), wait.timeout, /*is_for_signing=*/true,
      respond.after<encrypted_operations>(
          [is_ndjson, numbers = std::move(lines.numbers)](const auto& prepared) {
            return prepared_lines(prepared, numbers, is_ndjson);
          }));
}

} // namespace

workload submission_workload(const call& handled) {
  if (handled.find("dry_run")) return workload::scan;
  const auto is_short =
      by_body_length(handled) == workload::quick
      && std::cmp_less(std::ranges::count(handled.request.body, '\n'), max_quick_operations);
  return is_short ? workload::quick : workload::bulk;
}

static result<void> submit_or_try(const call_ptr& handled, const responder& respond) {
  const std::string_view header = handled->request.content_type;
  TALLYMESH_TRY(const auto wait, handled->wait(wait_for::accepted));
  TALLYMESH_TRY(const bool is_dry_run, handled->flag("dry_run"));
  const auto type = trim(header.substr(0, header.find(';')));
  if (type != ndjson_type && type != "application/json") {
    respond(problem(415, "unsupported",
                    "the Content-Type must be application/json for one operation, or "
                    "application/x-ndjson for one operation a line"));
    return {};
  }
  TALLYMESH_TRY(const bool skips_unchanged, handled->flag("unchanged", "skip"));
  if (skips_unchanged && type != ndjson_type)
    return make_error(errc::malformed, "unchanged=skip needs application/x-ndjson");
  TALLYMESH_TRY(const bool prepares, handled->flag("prepare"));
  if (prepares && (is_dry_run || skips_unchanged))
    return make_error(errc::malformed,
                      "prepare=true cannot be combined with dry_run or unchanged");
  TALLYMESH_TRY(auto lines, read_operations(*handled, type == ndjson_type, prepares));
  if (prepares)
    prepare_lines(*handled, std::move(lines), wait, type == ndjson_type, respond);
  else if (is_dry_run)
    respond(try_out(*handled, lines));
  else if (type != ndjson_type)
    handled->api.submit_one(handled->caller, std::move(lines.operations.front()), wait,
                            sending_status(*handled, respond));
  else if (skips_unchanged)
    return submit_changed_lines(handled, std::move(lines), wait, respond);
  else
    submit_lines(*handled, std::move(lines), wait, respond);
  return {};
}

/// A dry run is a read, so it takes the same parameters of freshness, and waits for the tables.
result<void> submit_operations(const call_ptr& handled, const responder& respond) {
  if (handled->find("dry_run")) {
    TALLYMESH_TRY(const auto required, handled->freshness());
    return when_fresh(
        required, workload::scan, handled, respond,
        [respond](const call_ptr& fresh) { return submit_or_try(fresh, respond); });
  }
  if (handled->find("consistency") || handled->find("min_height"))
    return make_error(errc::malformed,
                      "consistency and min_height are for reads, and for dry_run=true");
  return submit_or_try(handled, respond);
}

result<void> get_receipt(const call_ptr& handled, const responder& respond) {
  TALLYMESH_TRY(const auto name, operation_in(*handled));
  TALLYMESH_TRY(const auto wait, handled->wait(wait_for::accepted));
  const auto author = name.author.value_or(handled->caller.id());
  if (!name.height) {
    handled->api.find_operation(handled->caller, author, name.id, wait,
                                sending_status(*handled, respond, 200));
    return {};
  }
  // With a height, we read the results of a whole block, which is too slow for a quick worker.
  continue_on(workload::page, handled, respond, [=]() -> result<void> {
    const auto context = handled->context();
    TALLYMESH_TRY(const auto executed, receipt_named(context, {name.id, author, name.height}));
    if (result_among(executed.events)) context.reader.trail->add_action_result();
    respond(json_response(published(executed, party_name(context.mesh(), executed.lane))));
    return {};
  });
  return {};
}

} // namespace tallymesh::gateway::rest
