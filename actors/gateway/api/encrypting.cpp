// The parts of node_api that encrypt operations, and that recognise repeated ones.
#include "actors/gateway/api/node_api.hpp"
#include "actors/gateway/backend/executed_operations.hpp"
#include "contracts/execution/builtin_rows.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::gateway {

namespace {

/// How long a request waits for a reader that has not published its key. A running reader
/// publishes it within a few blocks.
constexpr std::chrono::seconds reader_patience{3};
/// The chain refuses a new key if its readers change before it is shared, and we then create
/// another one. This limits the attempts.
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
  // The job may first wait for readers. After that, it has the client's timeout to share its
  // keys, but at least `reader_patience`, however short that timeout is.
  const auto job = std::make_shared<encryption_job>(encryption_job{
      author,
      is_for_signing,
      now + reader_patience + std::max<std::chrono::milliseconds>(timeout, reader_patience),
      now + reader_patience,
      {std::move(operations)}});
  continue_encrypting(job, done);
}

/// One attempt to encrypt the operations of the job. A worker must not block, so if the attempt
/// has to wait, we discard it and start a new one afterwards. There are three reasons to wait:
/// - A reader has not published its key. We try again after each block, until
///   `readers_deadline`, and then leave this reader out.
/// - A value of `expect` differs from the stored one. The executor compares ciphertexts, so the
///   operation would fail even if only this node is behind. We wait once for the latest tables.
/// - A data key is new. It must be on the chain before any value that uses it, or a crash of
///   this node would leave values that nobody can decrypt.
///
/// Only the attempt that succeeds changes the operations.
void node_api::continue_encrypting(const std::shared_ptr<encryption_job>& job,
                                   const callback<encrypted_operations>& done) {
  // We ignore how a wait has ended. After a timeout, the next attempt goes on without the
  // reader's key, or with the tables that we have.
  const auto resume = [=, this](const auto&) {
    run(workload::bulk, job->author.share_name(), done,
        [=, this] { continue_encrypting(job, done); });
  };
  // We read the height before the tables, so that we do not miss a block that is stored during
  // the attempt.
  const auto height = node.height();
  const auto context = query_as(job->author);
  auto& [operations, requests, values] = job->output;
  encryptor attempt(context, &author_keys_,
                    std::chrono::steady_clock::now() >= job->readers_deadline || is_stopping);
  auto refusals = attempt.add(operations);
  if (!refusals) return done(refusals.error());
  if (attempt.awaits_reader()) return await_height(height + 1, job->readers_deadline, resume);
  if (attempt.expects_other_value() && !job->is_latest) {
    job->is_latest = true;
    return await_tables({consistency::latest}, resume);
  }
  if (auto sharings = attempt.take_sharings(); !sharings.empty()) {
    ++job->sharing_rounds;
    if (job->sharing_rounds > max_sharing_rounds)
      return done(unshared_key("they keep changing"));
    return share_keys(
        job->author, std::move(sharings), job->deadline,
        [=](const result<void>& shared) { shared ? resume(shared) : done(shared.error()); });
  }
  for (auto& [index, refusal] : *refusals)
    operations[index].content = std::move(refusal);
  // These digests need the clear values, so they come before `apply`. Only a signed operation
  // already has ciphertexts, which clear_request_digest decrypts.
  requests.resize(operations.size());
  for (std::size_t i = 0; i < operations.size(); ++i)
    if (auto& each = operations[i]; each.content && each.client_id && each.encrypted_values > 0)
      requests[i] = clear_request_digest(context, *each.content, !has_clear_values(each));
  std::map<const operation*, std::vector<prepared_value>> prepared;
  attempt.apply(job->is_for_signing ? &prepared : nullptr);
  for (std::size_t i = 0; job->is_for_signing && i < operations.size(); ++i)
    values.push_back(operations[i].content ? std::move(prepared[&*operations[i].content])
                                           : std::vector<prepared_value>());
  // clear_request_digest has decrypted the values of signed operations, which the audit log
  // must have before we go on.
  if (const auto logged = job->author.trail->commit(); !logged) return done(logged.error());
  done(std::move(job->output));
}

/// Submits the operations that give new keys to their readers, as the node's own account, and
/// waits for their receipts. Requests that need the same key submit the same operation, so it
/// is executed once.
///
/// That operation is charged to the account that needed the key first, and is refused while
/// this account is over its limit. Others must not depend on that. So if they meet a refusal,
/// we drop the key, and their next attempt creates one at their own cost.
void node_api::share_keys(const requester& author, std::vector<operation> sharings,
                          time_point deadline, const callback<void>& done) {
  encrypted_operations encrypted_sharings;
  std::set<operation_id> paid_by_others;
  for (auto& each : sharings) {
    const auto id = each.id;
    const auto arguments = each.arguments.decoded();
    if (contracts::text_in(arguments, "payer") != author.full_name()) paid_by_others.insert(id);
    encrypted_sharings.operations.push_back({std::move(each), id});
  }
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  submit_encrypted(
      author.with_rights({.name = std::string(contracts::node_account),
                          .party = node.name,
                          .home = node.lane}),
      std::move(encrypted_sharings), {wait_for::finalized, left},
      done.after<submission_result>([this, paid_by_others](const submission_result& shared) {
        result<void> all;
        for (const auto& each : shared.operations)
          if (each.receipt)
            author_keys_.shared(*each.id, each.receipt->ok());
          else if (each.state != operation_state::refused)
            all = unshared_key("the mesh makes no progress");
          else if (paid_by_others.contains(*each.id))
            author_keys_.shared(*each.id, /*is_done=*/false);
          else
            all = each.refusal;
        return all;
      }));
}

/// An id has a receipt, but of another attempt. Either the client has sent the same operation
/// again and must get that receipt, or it has used the id for another operation and must be
/// refused. The receipt cannot tell: its digest covers a salt and ciphertexts, which differ in
/// each attempt. So we read the first operation from its batch, and compare the two without the
/// salt and with clear values.
void node_api::check_repeated(const requester& author, submission_result& result) const {
  const auto context = query_as(author);
  executed_operations executed(node, max_repeated_batch_bytes);
  // We read only a limited amount of batches, and refuse the rest for now. The oldest go first,
  // so that a client that sends its operations in order advances with each attempt.
  std::ranges::sort(result.repeated, {}, [&](const auto& each) {
    return result.operations[each.first].receipt->seq;
  });
  for (const auto& [index, request] : std::exchange(result.repeated, {})) {
    auto& status = result.operations[index];
    const operation* first_attempt = nullptr;
    const auto searched = attempt([&]() -> tallymesh::result<void> {
      first_attempt = executed.find(*status.receipt);
      return {};
    });
    if (!searched) {
      status = {status.id, operation_state::refused, unreadable_receipt(searched.error())};
      continue;
    }
    if (!first_attempt) {
      status = {status.id, operation_state::refused, not_compared("read it now")};
      continue;
    }
    // If the arguments were erased, any repetition gets the receipt. Refusing only those that
    // differ could confirm a guess of the erased values.
    if (first_attempt->erased) continue;
    bool lacks_key = false;
    const auto first_digest =
        request.is_encrypted
            ? clear_request_digest(context, *first_attempt, /*is_encrypted=*/true, &lacks_key)
            : unsalted_request_digest(*first_attempt);
    if (request.content == first_digest) continue;
    status = {status.id, operation_state::refused,
              lacks_key ? not_compared("decrypt it") : id_taken(*status.id)};
  }
}

} // namespace tallymesh::gateway
