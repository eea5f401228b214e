#include "actors/gateway/routes.hpp"

#include "actors/gateway/console/browsers.hpp"
#include "actors/gateway/console/health.hpp"
#include "actors/gateway/console/jobs.hpp"
#include "actors/gateway/console/logins.hpp"
#include "actors/gateway/rest/handlers.hpp"
#include "actors/gateway/rest/openapi.hpp"
#include "actors/gateway/routing/router.hpp"
#include "actors/gateway/soap/adapter.hpp"
#include "actors/gateway/xml/adapter.hpp"
#include "configs/document.hpp"

namespace tallymesh::gateway {

namespace {

using enum access_rule::audience;
using session_use = access_rule::session_use;

constexpr access_rule diagnostic(access_rule rule) {
  rule.is_diagnostic = true;
  rule.is_read = false;
  return rule;
}
constexpr access_rule reading(access_rule rule) {
  rule.is_read = true;
  return rule;
}
constexpr access_rule for_monitors(access_rule rule) {
  rule.needs = contracts::permission::metrics;
  return rule;
}
constexpr access_rule without_scope(access_rule rule) {
  rule.needs = std::nullopt;
  return rule;
}

constexpr access_rule with_certificates(access_rule rule) {
  rule.takes_certificates = true;
  return rule;
}

// The rules that the table uses most. `writers` admits a session of the console only with its
// proof, and `programs` admits no session. `systems` are programs that may show a TLS
// certificate instead of a token. `strangers` are people who are about to log in.
constexpr access_rule probes{anyone};
constexpr access_rule strangers{anyone, session_use::starts};
constexpr access_rule readers = reading(accounts);
constexpr access_rule writers{accounts, session_use::needs_proof};
constexpr access_rule programs{accounts, session_use::refused};
constexpr access_rule systems = with_certificates(programs);
constexpr access_rule webhook_owners{party_admins, session_use::refused};
constexpr access_rule key_holders = reading({node_admins, session_use::refused});

constexpr audit_rule as_read{"read"}, as_search{"search"}, as_export{"export"},
    as_comparison{"comparison"}, as_subscription{"subscription"}, as_login{"login"},
    as_administration{"administration"};
// The second text says why a request of such a route normally gets no entry in the audit log.
constexpr audit_rule monitoring{"read", "it concerns the state of nodes, and programs poll it"};
constexpr audit_rule metadata{"read", "it shows no rows, but what all accounts may know"};
constexpr audit_rule submitting{"read", "its operations get entries of the kind write"};
constexpr audit_rule beside_login{"login", "it starts no session"};
constexpr audit_rule polling{"subscription", "a poll without rows shows nothing"};

/// The present row is one quick read. Its past is found through its history, so a request for
/// that counts as a page.
workload by_height(const call& handled) {
  return handled.find("at") || handled.find("last_change") ? workload::page : workload::quick;
}

} // namespace

std::vector<route> make_routes(const std::shared_ptr<console::sessions>& sessions,
                               const std::vector<configs::xml_config>& messages) {
  using enum workload;
  using namespace rest;
  using std::bind_front;
  const auto health = std::make_shared<console::health_reports>();
  const auto part_of_health = [&](auto part) {
    return bind_front(&console::health_reports::get, health, part);
  };
  const auto soap = std::make_shared<soap::adapter>();
  const auto description = std::make_shared<openapi_description>();
  // clang-format off
  std::vector<route> routes{
      {"GET", "/livez", {}, probes, monitoring, quick, is_alive,
       "isAlive", "Check whether the process responds"},
      {"GET", "/readyz", {}, probes, monitoring, quick, is_ready,
       "isReady", "Check whether the node accepts operations"},
      {"GET", "/metrics", {}, for_monitors(diagnostic(readers)), monitoring, quick, get_metrics,
       "getMetrics", "Metrics in Prometheus format"},
      {"GET", "/v1/status", {}, for_monitors(diagnostic(readers)), monitoring, quick, get_status,
       "getStatus", "Status of the node"},
      {"GET", "/v1/usage", {}, for_monitors(readers), monitoring, page, get_usage,
       "getUsage", "Which nodes and accounts use the mesh"},
      {"GET", "/v1/openapi.json", {"contract"}, readers, metadata, page,
       bind_front(&openapi_description::get, description),
       "getDescription", "This description"},

      {"POST", "/v1/operations",
       {"wait", "timeout_ms", "blank", "unchanged", "dry_run", "prepare", "consistency", "min_height"},
       writers, submitting, submission_workload,
       taking<api::operation>(returning<api::operation_status>(submit_operations)),
       "submitOperation", "Submit one operation, or several as NDJSON"},
      {"POST", "/v1/import", {"blank"}, programs, submitting, bulk,
       returning<api::import_report>(import_operations),
       "importOperations", "Execute any number of operations in order, while they arrive",
       {.takes_parts = true}},
      {"GET", "/v1/operations/{id}", {"author", "height", "wait"}, readers, as_read, quick,
       returning<api::operation_status>(get_receipt),
       "getReceipt", "Receipt of an operation"},
      {"GET", "/v1/operations/{id}/trace", {"author", "height", "calls"}, readers, as_read, page, get_trace,
       "traceOperation", "Receipt, block, batch, author and changes of an operation"},
      {"GET", "/v1/operations/{id}/proof", {"author", "height"}, readers, as_read, page, get_operation_proof,
       "proveOperation", "A proof of an operation, which anyone can verify"},
      {"POST", "/v1/proofs", {}, reading(programs), as_read, page, post_proofs,
       "proveOwnOperations", "One proof of many operations of the account in one block"},
      {"GET", "/v1/operations/{id}/erasure", {"author"}, readers, as_read, bulk, get_erasure,
       "getErasure", "How far the erasure by an operation has come, and its certificate"},

      {"GET", "/v1/tables", {}, readers, metadata, quick, get_tables,
       "listTables", "Tables that the account may read or change"},
      {"GET", "/v1/tables/{table}/rows",
       {"limit", "after", "at", "descending", "last_change", "*"}, readers,
       as_read, page, returning<api::row_page>(get_rows),
       "listRows", "Rows in the order of their keys"},
      {"GET", "/v1/tables/{table}/rows/{key}", {"at", "last_change"}, readers, as_read, by_height,
       get_one_row,
       "getRow", "One row"},
      {"GET", "/v1/tables/{table}/rows/{key}/history", {"limit", "before", "calls", "follow"}, readers, as_read, page,
       get_history,
       "getRowHistory", "Changes of a row, also under its earlier keys, newest first"},
      {"GET", "/v1/tables/{table}/rows/{key}/proof", {}, readers, as_read, page, get_row_proof,
       "proveRow", "A proof of the last change of a row"},
      {"GET", "/v1/tables/{table}/changes",
       {"limit", "before", "since_ms", "author", "field", "calls"}, readers, as_read, page, get_changes,
       "listChanges", "Changes of all rows of a table, newest first, including deleted rows"},
      {"GET", "/v1/tables/{table}/access", {"account"}, readers, metadata, page, get_access,
       "getTableAccess", "Rights of an account on a table"},
      {"GET", "/v1/tables/{table}/rows/{key}/access", {"account"}, readers, as_read, page, get_access,
       "getRowAccess", "Rights of an account on a row"},
      {"GET", "/v1/tables/{table}/snapshot", {"at", "after", "last_change", "keys"}, readers, as_export,
       scan, get_snapshot,
       "readSnapshot", "All rows as they were after one block"},
      {"POST", "/v1/tables/{table}/comparison", {}, reading(programs), as_comparison, scan, compare_table,
       "compareTable", "How a table differs from the data of the client"},
      {"POST", "/v1/tables/{table}/comparison/result", {}, programs, as_comparison, page,
       post_comparison_result,
       "reportComparison", "Tell the audit log and the mesh what a comparison has found"},
      {"GET", "/v1/digest", {"at", "after"}, readers, as_comparison, scan, get_digests,
       "getDigests", "Digests of all tables"},
      {"GET", "/v1/search", {"q"}, readers, as_search, page, get_search,
       "search", "Find keys, operations, blocks, accounts and tables"},

      {"GET", "/v1/blocks", {"from", "limit"}, readers, metadata, page, get_blocks,
       "listBlocks", "Blocks by ascending height; by default the newest"},
      {"GET", "/v1/blocks/{height}", {}, readers, metadata, page, get_block,
       "getBlock", "One block"},
      {"GET", "/v1/blocks/{height}/operations", {"from", "limit"}, readers, as_read, page, get_block_operations,
       "listBlockOperations", "The operations of a block that the account may know of"},
      {"GET", "/v1/epochs", {"after", "limit"}, readers, metadata, page, get_epochs,
       "listEpochs", "The proofs that lead from genesis to the present voters"},
      {"GET", "/v1/contracts", {}, readers, metadata, page, get_contracts,
       "listContracts", "Contracts in force, including the built-in ones"},
      {"GET", "/v1/contracts/{contract}", {}, readers, metadata, page, get_contract,
       "getContract", "A contract in force and its source"},

      {"GET", "/v1/session", {}, without_scope(diagnostic(readers)), metadata, quick, get_session,
       "getSession", "The account of this token, and what it takes to sign an operation"},
      {"GET", "/v1/parties", {"list"}, readers, metadata, page, get_parties,
       "listParties", "All present and former parties, and the changes that have votes"},
      {"GET", "/v1/accounts", {"party"}, readers, metadata, page, get_accounts,
       "listAccounts", "The accounts of a party"},
      {"POST", "/v1/accounts/{account}/token", {"last_day"}, without_scope(programs), as_administration, page, renew_token,
       "renewToken", "Create a new token for this node"},

      {"GET", "/v1/discrepancies", {"ended", "limit", "after"}, readers, as_read, page, get_discrepancies,
       "listDiscrepancies", "What differs between the party's own data and the chain"},
      {"GET", "/v1/discrepancies/{id}", {"after"}, readers, as_read, page, get_one_discrepancy,
       "getDiscrepancy", "One discrepancy, with the values of up to 100 of its rows"},
      {"POST", "/v1/comparisons/{name}", {}, diagnostic(programs), as_comparison, page, post_comparison,
       "recordComparison", "Keep the result of a comparison for the console and the metrics"},
      {"DELETE", "/v1/comparisons/{name}", {}, diagnostic(programs), as_administration, page, delete_comparison,
       "removeComparison", "Forget a comparison of this account; an administrator, of its party"},

      {"GET", "/v1/audit/entries",
       {"table", "key", "account", "kind", "since_ms", "until_ms", "limit", "before"},
       party_auditors, as_read, scan, get_audit_entries,
       "searchAuditLog", "Who has read what at this node; a hosted party sees its own accounts"},
      {"GET", "/v1/audit/verification", {"after"}, reading(node_auditors), as_read, scan,
       verify_audit_log,
       "verifyAuditLog", "Compare the audit log with its anchors on the chain"},
      {"GET", "/v1/audit/files", {}, node_auditors, as_read, page, get_audit_files,
       "listAuditFiles", "The files of the audit log"},
      {"GET", "/v1/audit/files/{file}", {"start"}, node_auditors, as_read, page, get_audit_file,
       "readAuditFile", "A part of one of these files"},

      {"GET", "/v1/encryption", {}, readers, monitoring, scan, get_encryption,
       "getEncryption", "Which nodes have the data keys of encrypted fields"},
      {"GET", "/v1/encryption/readers/{node}", {"all", "after"}, key_holders, monitoring, page,
       get_share_plan,
       "planSharing", "The next data keys that a reader lacks"},
      {"POST", "/v1/encryption/readers/{node}", {"all", "after", "reader_key"}, key_holders,
       as_administration, page, post_share,
       "shareKeys", "Give a reader the next data keys that it lacks"},
      {"GET", "/v1/tables/{table}/rows/{key}/disclosure", {"field", "at"}, readers, as_read, page,
       get_disclosure,
       "discloseValue", "One encrypted value, with the key that opens only this one"},
      {"POST", "/v1/encryption/disclosure", {}, reading(programs), as_read, page, check_disclosure,
       "checkDisclosure", "Open a value on the chain with the key of a disclosure"},

      {"GET", "/v1/deliveries", {"after", "limit", "wait_ms", "table"}, readers, polling, page,
       poll_deliveries,
       "listDeliveries", "Deliveries to the account's party that are not acknowledged"},
      {"POST", "/v1/deliveries/ack", {"timeout_ms"}, programs, submitting, by_body_length,
       taking<api::acknowledgement>(returning<api::operation_status>(acknowledge_deliveries)),
       "acknowledgeDeliveries", "Acknowledge deliveries. Can safely be sent again"},
      {"GET", "/v1/lateness", {"party"}, readers, as_read, page, get_lateness,
       "getLateness", "Late deliveries by recipient"},
      {"GET", "/v1/tables/{table}/rows/{key}/deliveries", {}, readers, as_read, page, get_row_deliveries,
       "listRowDeliveries", "Up to 1,000 deliveries of a row"},

      {"GET", "/v1/events", {"after", "kinds", "contract", "table", "record"}, readers, as_subscription, quick,
       stream_events,
       "streamEvents", "What happens on the chain, as server-sent events"},
      {"GET", "/v1/events/page", {"after", "kinds", "contract", "table", "record", "wait_ms"},
       readers, polling, quick, poll_events,
       "listEvents", "The next events, for a client that polls"},
      {"GET", "/v1/webhooks", {}, webhook_owners, monitoring, page, get_webhooks,
       "listWebhooks", "Webhooks of the account's party"},
      {"POST", "/v1/webhooks", {"url", "after", "kinds", "contract", "table", "record"}, webhook_owners,
       as_administration, page, returning<api::webhook>(post_webhook, 201),
       "addWebhook", "Add a webhook"},
      {"DELETE", "/v1/webhooks/{id}", {}, webhook_owners, as_administration, page, delete_webhook,
       "removeWebhook", "Remove a webhook"},
      {"POST", "/v1/webhooks/{id}/replay", {"from"}, webhook_owners, as_administration, page, replay,
       "replayWebhook", "Send events again, and enable the webhook if it is disabled"},
      {"POST", "/v1/webhooks/{id}/rotation", {}, webhook_owners, as_administration, page, rotate_key,
       "rotateWebhookKey", "Replace secret and key. For 24 hours, the former ones sign, too"},
      {"POST", "/v1/webhooks/{id}/test", {}, webhook_owners, as_administration, page, send_test,
       "testWebhook", "Send a test event"},

      {"GET", "/v1/copies", {}, diagnostic(readers), monitoring, page, get_copies,
       "listCopies", "Which databases and files of all parties are in sync with the chain"},
      {"GET", "/v1/syncs", {}, diagnostic(readers), monitoring, page, get_syncs,
       "listSyncs", "What the processes of `tally sync` have reported to this node"},
      {"POST", "/v1/syncs/{name}", {}, diagnostic(programs), monitoring, page, post_sync,
       "reportSync", "Report the state of a synchronisation"},
      {"DELETE", "/v1/syncs/{name}", {}, diagnostic(programs), as_administration, page, delete_sync,
       "removeSync", "Forget a synchronisation of this account; an administrator, a silent one of its party"},
      {"POST", "/v1/syncs/{name}/decisions", {},
       {party_admins, session_use::needs_proof}, as_administration, by_body_length,
       returning<api::nothing>(post_sync_decision, 202),
       "decideSyncEntry", "Ask a synchronisation to retry, overwrite or discard an entry"},

      {"GET", "/v1/mesh/links", {}, for_monitors(diagnostic(readers)), monitoring, page, get_links,
       "getLinks", "Round trip times between all nodes, as each has reported them"},
      {"GET", "/v1/mesh/load", {}, for_monitors(diagnostic(readers)), monitoring, page, get_load,
       "getLoad", "Throughput and latency of the last hour"},

      {"GET", "/v1/jobs", {}, diagnostic(readers), monitoring, quick, console::get_jobs,
       "getJobs", "Whether this node runs jobs for the console"},
      {"POST", "/v1/jobs/{kind}", {"timeout_ms"}, writers, as_read, bulk, console::run_job,
       "runJob", "Compare a file or run SQL in a sandbox; the response streams the progress",
       {.takes_parts = true}},

      {"POST", "/v1/session", {}, diagnostic({accounts, session_use::starts}), as_login, quick,
       returning<api::login>(bind_front(console::log_in, sessions)),
       "logIn", "Start a session of the console"},
      {"DELETE", "/v1/session", {}, without_scope(diagnostic(readers)), as_login, quick,
       returning<api::nothing>(bind_front(console::log_out, sessions)),
       "logOut", "End the session of the cookie"},
      {"POST", "/v1/session/link", {}, diagnostic(programs), as_login, quick,
       bind_front(console::log_in_link, sessions),
       "createLogInLink", "A link that logs in to the console once"},
      {"GET", "/v1/mesh", {}, for_monitors(diagnostic(readers)), monitoring, quick,
       returning<api::mesh_health>(part_of_health(&console::health_responses::mesh)),
       "getMesh", "Voters and observers, as this node sees them"},
      {"GET", "/v1/nodes", {}, for_monitors(diagnostic(readers)), monitoring, quick,
       returning<api::member_list>(part_of_health(&console::health_responses::nodes)),
       "listNodes", "All present, joining and former nodes"},
      {"GET", "/v1/why", {}, diagnostic(node_admins), monitoring, quick,
       returning<api::diagnosis>(part_of_health(&console::health_responses::why)),
       "getWhy", "What holds this node back; for its administrators"},

      {"POST", "/v1/login/redirect", {}, strangers, beside_login, workload::login,
       returning<api::oidc_redirect>(console::for_strangers(sessions, console::begin_oidc)),
       "beginOidcLogin", "Where a browser logs in by OpenID Connect"},
      {"POST", "/v1/login/oidc", {}, strangers, as_login, workload::login,
       console::login_step<api::oidc_return, api::login>(sessions, console::finish_oidc),
       "logInWithOidc", "Start a session with the code of the OpenID provider"},
      {"POST", "/v1/login/invitation", {}, strangers, beside_login, workload::login,
       console::login_step<api::invitation_secret, api::authenticator_key>(
           sessions, console::open_invitation),
       "openInvitation", "A new TOTP key for an invited account"},
      {"POST", "/v1/login/enrolment", {}, strangers, as_login, workload::login,
       console::login_step<api::enrolment, api::login>(sessions, console::accept_invitation),
       "acceptInvitation", "Set the password of an invited account, and start a session"},
      {"POST", "/v1/login/password", {}, strangers, as_login, workload::login,
       console::login_step<api::password_login, api::login>(sessions, console::check_password),
       "logInWithPassword", "Start a session with a password and a TOTP code"},
      {"POST", "/v1/session/activity", {}, diagnostic(writers), beside_login, quick,
       bind_front(console::note_activity, sessions),
       "noteActivity", "Report that the person of a session is not idle"},
      {"POST", "/v1/accounts/{account}/invitation", {},
       {party_admins, session_use::needs_proof}, as_administration, page,
       bind_front(console::invite, sessions),
       "inviteAccount", "A link that sets a password once. The former password and sessions end"},
      {"DELETE", "/v1/accounts/{account}/login", {},
       {party_admins, session_use::needs_proof}, as_administration, page,
       bind_front(console::reset_login, sessions),
       "resetLogin", "End the password, the invitation and the sessions of an account"},
      {"GET", "/v1/credentials", {}, reading(party_admins), monitoring, page,
       bind_front(console::get_credentials, sessions),
       "listCredentials", "Age and last use of the party's tokens, passwords and invitations"},

      {"GET", "/soap/{contract}", {"wsdl", "WSDL"}, systems, metadata, page,
       bind_front(&soap::adapter::get_wsdl, soap),
       "getWsdl", "The WSDL of a contract, for SOAP clients",
       {.find_token = soap::token_of, .name = "soap"}},
      {"POST", "/soap/{contract}", {"digest", "wait", "timeout_ms", "consistency", "min_height"},
       systems, as_read, by_body_length,
       bind_front(&soap::adapter::take_message, soap),
       "sendSoapMessage", "A SOAP 1.1 or 1.2 message",
       {.refuse = soap::refuse, .find_token = soap::token_of,
      .max_body_without_token = soap::max_body_without_token, .name = "soap"}},
  };
  // clang-format on
  for (auto& each : routes)
    if (each.access.is_read)
      each.query.insert(each.query.end(), freshness_keys.begin(), freshness_keys.end());
  description->describe(routes);
  for (const auto& exchange : messages)
    routes.push_back({"POST",
                      exchange.path,
                      {},
                      systems,
                      submitting,
                      by_body_length,
                      bind_front(xml::take_message, exchange.messages),
                      {},
                      {},
                      {.refuse = bind_front(xml::refuse, exchange.messages), .name = "xml"}});
  return routes;
}

result<void> check_message_paths(const std::vector<configs::xml_config>& messages) {
  // No handler is called, so the routes need no sessions.
  const auto routes = make_routes(nullptr, {});
  for (const auto& each : messages) {
    const auto match = match_route(routes, "POST", each.path);
    // Only not_found says that the path is free. The node may also have it for another method.
    if (match.found || match.parameters.error().code != errc::not_found)
      return make_error(errc::bad_config,
                        "xml.path: " + configs::in_quotes(each.path)
                            + " belongs to the node itself; choose another path");
  }
  return {};
}

} // namespace tallymesh::gateway
