// The parts of node_api that encrypt operations, and that recognise repeated ones.
#include "actors/gateway/api/node_api.hpp"
#include "actors/gateway/backend/executed_operations.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

/// A reader that runs publishes its key within a few blocks.
constexpr std::chrono::seconds reader_patience{3};
/// A key is refused if its readers change before it is shared.
constexpr int max_sharing_rounds = 5;
constexpr std::size_t max_repeated_batch_bytes = std::size_t{256} << 20;

error unshared_key(const std::string& cause) {
  return make_error(errc::unavailable, "a new data key has not reached its readers (" + cause
                                           + "), so nothing was submitted; try again later");
}

error not_compared(const std::string& cause) {
  return make_error(errc::unavailable,
                    "an operation with this id has been executed, and this node cannot " + cause
                        + " to compare; ask for its receipt");
}

} // namespace

struct node_api::encryption_job {
  requester author;
  bool is_for_signing;
  time_point deadline, readers_deadline;
  encrypted_operations output;
  int sharing_rounds = 0;
  bool is_latest = false; ///< it has waited for consistency=latest
};

void node_api::encrypt(const requester& author,
                       std::vector<contracts::checked_operation> operations,
                       std::chrono::milliseconds timeout, bool is_for_signing,
                       const callback<encrypted_operations>& done) {
  const auto now = std::chrono::steady_clock::now();
  const auto job = std::make_shared<encryption_job>(encryption_job{
      author,
      is_for_signing,
      now + reader_patience + std::max<std::chrono::milliseconds>(timeout, reader_patience),
      now + reader_patience,
      {std::move(operations)}});
  continue_encrypting(job, done);
}

void node_api::continue_encrypting(const std::shared_ptr<encryption_job>& job,
                                   const callback<encrypted_operations>& done) {
  const auto resume = [=, this](const auto&) {
    run(workload::bulk, job->author.share_name(), done,
        [=, this] { continue_encrypting(job, done); });
  };
  const auto height = node.height();
  const auto context = query_as(job->author);
  auto& [operations, requests, values] = job->output;
  encryptor attempt(context, &author_keys_,
                    std::chrono::steady_clock::now() >= job->readers_deadline || is_stopping);
  auto refusals = attempt.add(operations);
  if (!refusals) return done(refusals.error());
  if (attempt.awaits_reader()) return await_height(height + 1, job->readers_deadline, resume);
  if (attempt.expects_other_value() && !std::exchange(job->is_latest, true))
    return await_tables({consistency::latest}, resume);
  if (auto sharings = attempt.take_sharings(); !sharings.empty()) {
    if (++job->sharing_rounds > max_sharing_rounds)
      return done(unshared_key("they keep changing"));
    return share_keys(
        job->author, std::move(sharings), job->deadline,
        [=](const result<void>& shared) { shared ? resume(shared) : done(shared.error()); });
  }
  for (auto& [index, refusal] : *refusals)
    operations[index].content = std::move(refusal);
  requests.resize(operations.size());
  for (std::size_t i = 0; i < operations.size(); ++i)
    if (auto& each = operations[i]; each.content && each.client_id && each.encrypted_values > 0)
      requests[i] = clear_request_digest(context, *each.content, !has_clear_values(each));
  std::map<const operation*, std::vector<prepared_value>> prepared;
  attempt.apply(job->is_for_signing ? &prepared : nullptr);
  for (std::size_t i = 0; job->is_for_signing && i < operations.size(); ++i)
    values.push_back(operations[i].content ? std::move(prepared[&*operations[i].content])
                                           : std::vector<prepared_value>());
  // For the ciphertexts of signed operations, which clear_request_digest has opened.
  if (const auto logged = job->author.trail->commit(); !logged) return done(logged.error());
  done(std::move(job->output));
}

/// Requests that need the same key submit the same operation, so it is executed once.
void node_api::share_keys(const requester& author, std::vector<operation> sharings,
                          time_point deadline, const callback<void>& done) {
  encrypted_operations encrypted_sharings;
  for (auto& each : sharings) {
    const auto id = each.id;
    encrypted_sharings.operations.push_back({std::move(each), id});
  }
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  submit_encrypted(author.with_rights({.name = std::string(contracts::node_account),
                                       .party = node.name,
                                       .home = node.lane}),
                   std::move(encrypted_sharings), {wait_for::finalized, left},
                   done.after<submission_result>([this](const submission_result& shared) {
                     result<void> all;
                     for (const auto& each : shared.operations)
                       if (each.receipt)
                         author_keys_.shared(*each.id, each.receipt->ok());
                       else if (each.state == operation_state::refused)
                         all = each.refusal;
                       else
                         all = unshared_key("the mesh makes no progress");
                     return all;
                   }));
}

void node_api::check_repeated(const requester& author, submission_result& result) const {
  const auto context = query_as(author);
  executed_operations executed(node, max_repeated_batch_bytes);
  // The oldest first: if there are too many, a client that keeps their order still advances.
  std::ranges::sort(result.repeated, {}, [&](const auto& each) {
    return result.operations[each.first].receipt->seq;
  });
  for (const auto& [index, request] : std::exchange(result.repeated, {})) {
    auto& status = result.operations[index];
    const operation* found = nullptr;
    const auto searched = attempt([&]() -> tallymesh::result<void> {
      found = executed.find(*status.receipt);
      return {};
    });
    if (!searched) {
      status = {status.id, operation_state::refused, unreadable_receipt(searched.error())};
      continue;
    }
    // A refusal could confirm a guess of the erased arguments.
    if (found && found->erased) continue;
    bool is_unknown = !found;
    if (found
        && request.content
               == (request.is_encrypted
                       ? clear_request_digest(context, *found, true, &is_unknown)
                       : unsalted_request_digest(*found)))
      continue;
    status = {status.id, operation_state::refused,
              !is_unknown ? id_taken(*status.id)
              : found     ? not_compared("decrypt it")
                          : not_compared("read it now")};
  }
}

} // namespace tallymesh::gateway
