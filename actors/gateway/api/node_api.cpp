#include "actors/gateway/api/node_api.hpp"

#include "contracts/builtin/audit.hpp"
#include "contracts/builtin/distribution.hpp"
#include "messages/base/clock.hpp"
#include "messages/results/action_result.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

/// Whether this node may accept operations. S25: a node that leaves could lose what it accepts,
/// so it takes only those that vote on nodes.
result<void> check_role(const backend& node,
                        const std::vector<contracts::checked_operation>& operations) {
  using contracts::node_role;
  const auto role = node.rules()->mesh().parties.at(node.lane).role;
  // A retired node must not advise to try again later, so it gets its own error below.
  if (role != node_role::retired && node.is_replaying())
    return make_error(errc::unavailable,
                      "this node is catching up; try again later, or use another node");
  if (role == node_role::voter || role == node_role::observer) return {};
  if (role == node_role::retired)
    return make_error(errc::unavailable, "this node has left the mesh; use another node");
  if (role != node_role::leaving)
    return make_error(errc::unavailable,
                      "this node is still joining the mesh; try again later");
  // An operation without content holds an error, and never reaches the mempool.
  const auto is_allowed = [](const contracts::checked_operation& each) {
    return !each.content
           || (each.content->contract == "mesh" && each.content->action.ends_with("_node"));
  };
  if (std::ranges::all_of(operations, is_allowed)) return {};
  return make_error(errc::unavailable, "this node is leaving the mesh; use another node");
}

/// An auditor can only order certificates, and run a synchronisation that receives.
bool is_open_to_auditors(std::string_view contract, std::string_view action) {
  return (contract == "reconciliation" && action == "certify")
         || (contract == "erasure" && (action == "start_copy" || action == "confirm"));
}

/// Replaces the operations that an auditor may not send by errors. An auditor who is also an
/// administrator is exempt, because it could remove the role anyway.
void refuse_for_auditor(const principal& author,
                        std::vector<contracts::checked_operation>& operations) {
  if (author.is_admin || !author.roles.contains(contracts::audit::auditor_role)) return;
  for (auto& checked : operations) {
    auto& sent = checked.content;
    const bool is_forbidden = sent && !is_open_to_auditors(sent->contract, sent->action);
    // We also replace this error, because no scope would help an auditor.
    const bool lacks_scope = !sent && sent.error().reason == "missing_scope";
    if (is_forbidden || lacks_scope)
      sent =
          make_error(errc::forbidden,
                     author.full_name()
                         + " has the role auditor, so it changes nothing; use another account");
  }
}

/// Turns the result for a single operation into its status. A refusal becomes an error, and so
/// does a wait that the gateway has ended early.
result<operation_status> only_status(submission_result result) {
  auto& status = result.operations.front();
  if (status.state == operation_state::refused) return std::move(status.refusal);
  if (!result.is_stopping || status.receipt) return std::move(status);
  return make_error(errc::unavailable, "the gateway is stopping or restarts; operation "
                                           + status.id->hex()
                                           + " may still be executed, so ask for it later");
}

error stopping() { return make_error(errc::unavailable, "the node is stopping"); }

} // namespace

error too_busy() {
  return {errc::unavailable, "too many requests are waiting; try again", "overloaded"};
}

void api_counters::set_webhooks(std::vector<webhook_counts> counts) {
  const std::lock_guard lock(mutex_);
  webhooks_ = std::move(counts);
}

std::vector<webhook_counts> api_counters::webhooks() const {
  const std::lock_guard lock(mutex_);
  return webhooks_;
}

node_api::node_api(backend backing, api_limits chosen, api_ports ports)
    : node(std::move(backing)), limits(chosen), ports_(std::move(ports)),
      of_node_(limits.requests_in_flight), of_hosted_(limits.requests_in_flight) {}

contracts::operation_reader node_api::make_reader(const principal& author,
                                                  bool blank_is_missing,
                                                  bool is_before_signing) const {
  return contracts::operation_reader(
      {[rules = node.rules()](std::string_view name) { return rules->find_contract(name); },
       author, node.lane, node.chain, wall_clock_ms(), blank_is_missing,
       [this] { return node.status().clock; }, is_before_signing});
}

/// The client sends an operation again if it was refused for now, so later ones must not
/// overtake it. The mempool sees to that after its own refusals, but never gets those of the
/// encryptor.
static void
refuse_after_temporary_refusal(std::vector<contracts::checked_operation>& operations) {
  std::optional<error> refusal;
  for (auto& each : operations) {
    if (refusal)
      each.content = error(*refusal);
    else if (!each.content
             && (each.content.error().code == errc::overloaded
                 || each.content.error().code == errc::unavailable))
      refusal = each.content.error();
  }
}

void node_api::submit(const requester& author,
                      std::vector<contracts::checked_operation> operations, wait_options wait,
                      callback<submission_result> done) {
  if (auto allowed = check_role(node, operations); !allowed) return done(allowed.error());
  refuse_for_auditor(author, operations);
  author.trail->log_operations(operations);
  if (std::ranges::all_of(operations,
                          [](const auto& each) { return each.encrypted_values == 0; }))
    return submit_encrypted(author, {std::move(operations)}, wait, std::move(done));
  encrypt(author, std::move(operations), wait.timeout, /*is_for_signing=*/false,
          [=, this](result<encrypted_operations> encrypted) {
            if (!encrypted) return done(encrypted.error());
            if (wait.is_ordered) refuse_after_temporary_refusal(encrypted->operations);
            submit_encrypted(author, std::move(*encrypted), wait, done);
          });
}

void node_api::submit_encrypted(const requester& author, encrypted_operations encrypted,
                                wait_options wait, callback<submission_result> done) {
  auto& operations = encrypted.operations;
  const auto client = std::make_shared<waiting_client>();
  encrypted.clear_requests.resize(operations.size());
  bytes salts(operations.size() * sizeof(content_salt));
  random_bytes(salts);
  client->author = author.id();
  client->result.operations.resize(operations.size());
  client->requests.resize(operations.size());
  client->operations.resize(operations.size());
  for (std::size_t i = 0; i < operations.size(); ++i) {
    warn_if_executed(author, operations[i]);
    auto& [content, client_id, encrypted_values, refused_step] = operations[i];
    auto& status = client->result.operations[i];
    if (!content) {
      if (content.error().code == errc::forbidden) author.trail->fail(content.error());
      status = {client_id, operation_state::refused, std::move(content).error()};
      continue;
    }
    status.id = content->id;
    std::copy_n(&salts[i * sizeof(content_salt)], sizeof(content_salt), content->salt.begin());
    // A client that has chosen the id may have used it before. The first digest tells whether a
    // receipt belongs to this attempt. The second is the same in all attempts, and tells a
    // repetition from another operation with the same id.
    if (const auto& clear = encrypted.clear_requests[i]; client_id)
      client->requests[i] = {
          request_digest(*content),
          {clear ? *clear : unsalted_request_digest(*content), clear.has_value()}};
    client->operations[i] = std::move(*content);
  }
  hand_over(author, client, wait, std::move(done));
}

void node_api::warn_if_executed(const principal& author,
                                contracts::checked_operation& sent) const {
  if (sent.content || !sent.client_id) return;
  const auto was_executed =
      node.ledger.receipts.executed(author.id(), std::span(&*sent.client_id, 1));
  if (!was_executed || !was_executed->front()) return;
  auto refusal = sent.content.error();
  refusal.context += ". But an operation with this id has been executed before; ask for its "
                     "receipt before you send it with a new id";
  sent.content = std::move(refusal);
}

void node_api::submit_one(const requester& author, contracts::checked_operation operation,
                          wait_options wait, const callback<operation_status>& done) {
  if (!operation.content) {
    warn_if_executed(author, operation);
    // The dispatcher would miss this failure, because an XML message gets 200 also for errors.
    author.trail->fail(operation.content.error());
    return done(operation.content.error());
  }
  std::vector<contracts::checked_operation> operations;
  operations.push_back(std::move(operation));
  submit(author, std::move(operations), wait, done.after<submission_result>(only_status));
}

void node_api::find_operation(const requester& reader, const account_id& author,
                              const operation_id& id, wait_options wait,
                              const callback<operation_status>& done) {
  const auto client = std::make_shared<waiting_client>();
  client->author = author;
  client->is_lookup = true;
  client->result.operations = {{id}};
  client->requests.resize(1);
  // `submissions` knows no names of accounts, so we replace its not_found by this text.
  auto unknown = no_such_operation(account_name(node.rules()->mesh(), author), id);
  hand_over(reader, client, wait,
            [done, unknown = std::move(unknown)](result<submission_result> found) {
              if (found) return done(only_status(std::move(*found)));
              done(found.error().code == errc::not_found ? unknown : found.error());
            });
}

/// Fills in the receipts that the ledger already has, and passes the client on. A repeated
/// request can have thousands of them, so the worker reads them, and not `submissions`, for
/// which all clients wait. The head is read first: a block that is stored meanwhile is then
/// above `checked_height`, and `submissions` checks it.
void node_api::hand_over(const requester& caller, const waiting_client_ptr& client,
                         wait_options wait, callback<submission_result> done) {
  const auto head = node.ledger.head();
  if (!head) return done(head.error());
  client->account = caller.share_name();
  client->checked_height = head->height;
  client->until = wait.until;
  client->deadline = std::chrono::steady_clock::now() + wait.timeout;
  client->is_ordered = wait.is_ordered;
  read(client->account, done, [=, this]() -> result<void> {
    TALLYMESH_CHECK(client->find_executed(
        node.ledger, /*all=*/false, [&](std::size_t index, const receipt& executed) {
          client->keep(index, executed, limits.submissions.event_bytes);
        }));
    await_receipts(caller, client, done);
    return {};
  });
}

/// Sets what happens when the wait ends, and passes the client to `submissions` if any of its
/// operations is still open. That actor calls `client->done` on its own thread. So only a short
/// result is completed there, and one that is long or needs further reads goes to a worker.
void node_api::await_receipts(const requester& caller, const waiting_client_ptr& client,
                              const callback<submission_result>& done) {
  // The receipts that we have by now come from the ledger, and can be old. complete_receipts
  // may read one again if it has events, and check_repeated may read its batch. Both can need
  // the archive.
  bool has_earlier_events = false, has_archived = false;
  for (const auto& status : client->result.operations) {
    if (!status.receipt) continue;
    has_earlier_events = has_earlier_events || !status.receipt->events.empty();
    has_archived =
        has_archived
        || status.receipt->height <= node.ledger.catalogue.archived_through().value();
  }
  const auto kind = has_archived && (has_earlier_events || !client->result.repeated.empty())
                        ? workload::archive
                        : workload::bulk;
  client->done = [this, done, caller, has_earlier_events, kind,
                  author = client->author](result<submission_result> finished) {
    if (!finished) return done(std::move(finished));
    const bool is_long = finished->operations.size() > max_quick_operations
                         || finished->event_bytes > max_quick_bytes
                         || !finished->repeated.empty() || has_earlier_events;
    const auto answer = [this, done, caller, author,
                         moved = std::make_shared<submission_result>(std::move(*finished))] {
      done.guard([&] {
        if (!moved->repeated.empty()) check_repeated(caller, *moved);
        complete_receipts(author, *moved);
        for (auto& status : moved->operations) {
          if (!status.receipt) continue;
          contracts::withhold_from(caller, *status.receipt);
          // What an action returns can contain rows, so the audit log counts it as a read.
          if (result_among(status.receipt->events)) caller.trail->add_action_result();
        }
        done(std::move(*moved));
      });
    };
    if (is_long) return offload(caller.share_name(), answer, kind);
    answer();
  };
  for (std::size_t i = 0; i < client->requests.size(); ++i)
    if (client->is_open(i)) return ports_.submissions(client);
  client->done(std::move(client->result));
}

void node_api::complete_receipts(const account_id& author, submission_result& result) const {
  std::optional<tallymesh::result<block_height>> erased_through;
  std::optional<std::string> clock_problem;
  for (auto& status : result.operations) {
    if (!status.receipt) continue;
    auto& executed = *status.receipt;
    // This node may have set valid_until by a wrong clock. So the detail tells the client what
    // the node knows of a problem with its clock.
    if (executed.lane == node.lane
        && (executed.result == outcome::expired
            || executed.result == outcome::valid_too_long)) {
      if (!clock_problem) clock_problem = node.status().clock;
      executed.detail = *clock_problem;
    }
    // A client can wait for minutes with the receipts of its first operations. If a row was
    // erased meanwhile, our copy of its events may still have the values. So we ask the ledger
    // again, unless no erasure was ordered since the receipt's block.
    if (executed.events.empty()) continue;
    if (!erased_through) erased_through = node.ledger.erasures.unreadable_through();
    if (*erased_through && **erased_through < executed.height) continue;
    const auto stored = node.ledger.receipts.find(executed.id, author);
    if (!stored && storage::is_archived(stored.error())) {
      status = {status.id, operation_state::refused, unreadable_receipt(stored.error())};
      continue;
    }
    if (!stored || stored->events_erased) erase_events(executed);
    if (stored && has_concealed_result(stored->events)) conceal_result(executed.events);
  }
}

result<void> node_api::check_staleness(consistency level) const {
  const auto age = level == consistency::local ? std::nullopt : node.stale_for();
  if (!age || *age < limits.max_staleness) return {};
  return error{errc::unavailable,
               "this node has been cut off or behind for " + std::to_string(age->count() / 1000)
                   + " s, so its data may be old; use another node, or consistency=local",
               "stale"};
}

result<bool> node_api::is_fresh(const freshness& required) const {
  if (required.level == consistency::latest) return false;
  TALLYMESH_CHECK(check_staleness(required.level));
  return required.min_height <= node.height();
}

void node_api::await_tables(const freshness& required, const callback<void>& done) {
  const auto deadline = std::chrono::steady_clock::now() + required.timeout;
  // For consistency=latest, we first wait for a round of S35, whose end is reported as
  // `wakeup::reason::block`. Then we wait for `min_height`, within the same deadline.
  if (required.level != consistency::latest)
    return await_height(required.min_height, deadline, done);
  const auto on_wakeup = [=, this](result<wakeup> woken) {
    if (!woken) return done(woken.error());
    if (woken->cause == wakeup::reason::stopping) return done(stopping());
    if (woken->cause == wakeup::reason::block)
      return await_height(required.min_height, deadline, done);
    done(error{errc::unavailable,
               "no quorum has confirmed within " + std::to_string(required.timeout.count())
                   + " ms that this node is up to date; use another node, or consistency=local",
               "no_quorum"});
  };
  ports_.reads({deadline, on_wakeup});
}

void node_api::await_height(block_height height, time_point deadline,
                            const callback<void>& done) {
  if (height <= node.height()) return done({});
  const auto on_wakeup = [=, this](result<wakeup> woken) {
    if (!woken) return done(woken.error());
    if (woken->cause == wakeup::reason::stopping) return done(stopping());
    const auto stored = node.height();
    if (woken->cause == wakeup::reason::block || height <= stored) return done({});
    done(error{errc::unavailable,
               "this node is at height " + std::to_string(stored) + " and has no block "
                   + std::to_string(height) + " yet; try again later, or use another node",
               "behind"});
  };
  ports_.subscriptions({.account = {},
                        .is_poll = false,
                        .height = height,
                        .is_concerned = [](const auto&) { return true; },
                        .deadline = deadline,
                        .wake = on_wakeup});
}

result<principal> node_api::reauthenticate(const std::string& token,
                                           const std::string& certificate) const {
  auto account =
      token.empty() ? node.owner_of_certificate(certificate) : node.authenticate(token);
  if (account && account->barred.empty()) return std::move(*account);
  return error{errc::unauthenticated,
               account ? account->barred : "the token is no longer valid", "forbidden"};
}

void node_api::next_events(std::shared_ptr<event_subscription> subscription,
                           callback<event_batch> done) {
  const auto wait = subscription->poll_for.value_or(limits.heartbeat);
  read_events(subscription, std::chrono::steady_clock::now() + wait, done);
}

/// Reads on a worker. If the subscriber has reached the head and got no events, it waits at
/// `subscriptions`, and reads again when a block may concern it. The wake-up says how many
/// blocks did not, so those are never read. At `heartbeat`, the subscriber gets an empty batch.
void node_api::read_events(const std::shared_ptr<event_subscription>& subscription,
                           time_point heartbeat, const callback<event_batch>& done) {
  constexpr block_height far_behind = 100;
  const auto on_wakeup = [=, this](result<wakeup> woken) {
    if (!woken) return done(woken.error());
    subscription->at = std::max(subscription->at, event_place{woken->height, 0});
    if (woken->cause == wakeup::reason::block)
      return read_events(subscription, heartbeat, done);
    done(event_batch{.is_last = woken->cause == wakeup::reason::stopping});
  };
  const auto read_batch = [=, this]() -> result<void> {
    auto& [subscriber, token, filter, at, level, poll_for] = *subscription;
    // We only check that the token is still valid. `events.read` looks up the present rights.
    TALLYMESH_CHECK(reauthenticate(token));
    TALLYMESH_CHECK(check_staleness(level));
    const auto height = node.height();
    event_batch batch;
    if (at.height <= height && height - at.height >= far_behind)
      batch.blocks_behind = height + 1 - at.height;
    TALLYMESH_TRY(batch.events,
                  events.read(subscriber, filter, at,
                              poll_for ? limits.poll_bytes : limits.stream_part_bytes));
    // An empty batch leaves at once if the subscriber is far behind, or if the read has stopped
    // before the head. It moves the subscriber's position.
    if (!batch.events.empty() || batch.blocks_behind > 0 || at.height <= height)
      done(std::move(batch));
    else
      ports_.subscriptions({subscriber.share_name(), poll_for.has_value(), at.height,
                            std::bind_front(&event_filter::may_match, filter), heartbeat,
                            on_wakeup});
    return {};
  };
  const auto account = subscription->subscriber.share_name();
  run(workload::page, account, done, [=, this] { read(account, done, read_batch); });
}

/// Each call checks the account again: while the subscriber waits, its token can be
/// replaced, and its account can be changed or disabled.
void node_api::poll_inbox(const requester& subscriber, const std::string& token,
                          const inbox_query& query, time_point deadline,
                          callback<inbox_page> done) {
  const auto account = subscriber.share_name();
  const auto present = reauthenticate(token);
  if (!present) return done(present.error());
  const auto head = node.ledger.head();
  if (!head) return done(head.error());
  // The head is read before the page. A block that is stored in between then wakes us below.
  auto page = read_inbox(query_as(subscriber.with_rights(*present)), query);
  if (!page && needs_archive_worker(page.error()))
    return run(workload::archive, account, done,
               [=, this] { poll_inbox(subscriber, token, query, deadline, done); });
  if (!page || page->is_news || deadline <= std::chrono::steady_clock::now())
    return done(std::move(page));
  const auto on_wakeup = [=, this](result<wakeup> woken) {
    if (!woken) return done(woken.error());
    // After the deadline, or if the node is stopping, we read once more and wait no longer.
    const auto end = woken->cause == wakeup::reason::block ? deadline : time_point::min();
    run(workload::page, account, done,
        [=, this] { poll_inbox(subscriber, token, query, end, done); });
  };
  const auto has_deliveries = [](const std::set<std::string>& tables) {
    return tables.contains(contracts::distribution::deliveries_table);
  };
  ports_.subscriptions({.account = account,
                        .is_poll = true,
                        .height = head->height + 1,
                        .is_concerned = has_deliveries,
                        .deadline = deadline,
                        .wake = on_wakeup});
}

result<void> node_api::attempt(const std::function<result<void>()>& step) try {
  return step();
} catch (const request_failure& failure) {
  return failure.cause;
}

bool node_api::needs_archive_worker(const error& failure) {
  return storage::would_wait(failure);
}

result<std::shared_ptr<fair_quota::share>> node_api::reserve(workload kind,
                                                             const std::string& account) {
  if (kind != workload::page && kind != workload::scan) return nullptr;
  auto slot = std::make_shared<fair_quota::share>();
  auto& quotas = account.starts_with('@') ? of_hosted_ : of_node_; // principal::share_name
  if (!(kind == workload::page ? quotas.pages : quotas.scans).take(*slot, account, 1))
    return too_busy();
  return slot;
}

} // namespace tallymesh::gateway
