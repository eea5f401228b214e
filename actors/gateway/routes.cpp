#include "actors/gateway/routes.hpp"

#include "actors/gateway/console/browsers.hpp"
#include "actors/gateway/console/health.hpp"
#include "actors/gateway/console/jobs.hpp"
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

constexpr access_rule probes{anyone};
constexpr access_rule readers{.is_read = true};
constexpr access_rule writers{accounts, session_use::needs_proof};
constexpr access_rule programs{accounts, session_use::refused};
constexpr access_rule admins{administrators, session_use::refused};
constexpr access_rule systems{.sessions = session_use::refused, .takes_certificates = true};
constexpr access_rule diagnostic(access_rule rule) {
  rule.is_diagnostic = true;
  rule.is_read = false;
  return rule;
}
constexpr access_rule reading(access_rule rule) {
  rule.is_read = true;
  return rule;
}

/// The past of a row is found through its history.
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
      {"GET", "/livez", {}, probes, quick, is_alive,
       "isAlive", "Check whether the process responds"},
      {"GET", "/readyz", {}, probes, quick, is_ready,
       "isReady", "Check whether the node accepts operations"},
      {"GET", "/metrics", {}, diagnostic(readers), quick, get_metrics,
       "getMetrics", "Metrics in Prometheus format"},
      {"GET", "/v1/status", {}, diagnostic(readers), quick, get_status,
       "getStatus", "Status of the node"},
      {"GET", "/v1/usage", {}, readers, page, get_usage,
       "getUsage", "Which nodes and accounts use the mesh"},
      {"GET", "/v1/openapi.json", {"contract"}, readers, page,
       bind_front(&openapi_description::get, description),
       "getDescription", "This description"},

      {"POST", "/v1/operations",
       {"wait", "timeout_ms", "blank", "unchanged", "dry_run", "prepare", "consistency", "min_height"},
       writers, submission_workload,
       taking<api::operation>(returning<api::operation_status>(submit_operations)),
       "submitOperation", "Submit one operation, or several as NDJSON"},
      {"POST", "/v1/import", {"blank"}, programs, bulk,
       returning<api::import_report>(import_operations),
       "importOperations", "Execute any number of operations in order, while they arrive",
       {.takes_parts = true}},
      {"GET", "/v1/operations/{id}", {"author", "wait"}, readers, quick,
       returning<api::operation_status>(get_receipt),
       "getReceipt", "Receipt of an operation"},
      {"GET", "/v1/operations/{id}/trace", {"author", "calls"}, readers, page, get_trace,
       "traceOperation", "Receipt, block, batch, author and changes of an operation"},
      {"GET", "/v1/operations/{id}/proof", {"author"}, readers, page, get_operation_proof,
       "proveOperation", "A proof of an operation, which anyone can verify"},
      {"POST", "/v1/proofs", {}, reading(programs), page, post_proofs,
       "proveOwnOperations", "One proof of many operations of the account in one block"},

      {"GET", "/v1/tables", {}, readers, quick, get_tables,
       "listTables", "Tables that the account may read or change"},
      {"GET", "/v1/tables/{table}/rows",
       {"limit", "after", "at", "descending", "last_change", "*"}, readers,
       page, returning<api::row_page>(get_rows),
       "listRows", "Rows in the order of their keys"},
      {"GET", "/v1/tables/{table}/rows/{key}", {"at", "last_change"}, readers, by_height,
       get_one_row,
       "getRow", "One row"},
      {"GET", "/v1/tables/{table}/rows/{key}/history", {"limit", "before", "calls"}, readers, page,
       get_history,
       "getRowHistory", "Changes of a row, newest first"},
      {"GET", "/v1/tables/{table}/rows/{key}/proof", {}, readers, page, get_row_proof,
       "proveRow", "A proof of the last change of a row"},
      {"GET", "/v1/tables/{table}/changes",
       {"limit", "before", "since_ms", "author", "field", "calls"}, readers, page, get_changes,
       "listChanges", "Changes of all rows of a table, newest first, including deleted rows"},
      {"GET", "/v1/tables/{table}/access", {"account"}, readers, page, get_access,
       "getTableAccess", "Rights of an account on a table"},
      {"GET", "/v1/tables/{table}/rows/{key}/access", {"account"}, readers, page, get_access,
       "getRowAccess", "Rights of an account on a row"},
      {"GET", "/v1/tables/{table}/snapshot", {"at", "after", "last_change"}, readers, scan,
       get_snapshot,
       "readSnapshot", "All rows as they were after one block"},
      {"POST", "/v1/tables/{table}/comparison", {}, reading(programs), scan, compare_table,
       "compareTable", "How a table differs from the data of the client"},
      {"GET", "/v1/digest", {"at", "after"}, readers, scan, get_digests,
       "getDigests", "Digests of all tables"},
      {"GET", "/v1/search", {"q"}, readers, page, get_search,
       "search", "Find keys, operations, blocks, accounts and tables"},

      {"GET", "/v1/blocks", {"from", "limit"}, readers, page, get_blocks,
       "listBlocks", "Blocks by ascending height; by default the newest"},
      {"GET", "/v1/blocks/{height}", {}, readers, quick, get_block,
       "getBlock", "One block"},
      {"GET", "/v1/epochs", {"after", "limit"}, readers, page, get_epochs,
       "listEpochs", "The proofs that lead from genesis to the present voters"},
      {"GET", "/v1/contracts", {}, readers, page, get_contracts,
       "listContracts", "Contracts in force, including the built-in ones"},
      {"GET", "/v1/contracts/{contract}", {}, readers, page, get_contract,
       "getContract", "A contract in force and its source"},

      {"GET", "/v1/session", {}, diagnostic(readers), quick, get_session,
       "getSession", "The account of this token, and what it takes to sign an operation"},
      {"GET", "/v1/accounts", {"node"}, readers, page, get_accounts,
       "listAccounts", "The accounts of a node"},
      {"POST", "/v1/accounts/{account}/token", {"last_day"}, programs, page, renew_token,
       "renewToken", "Create a new token for this node"},

      {"GET", "/v1/discrepancies", {"ended", "limit", "after"}, readers, page, get_discrepancies,
       "listDiscrepancies", "What differs between this node's own data and the chain"},
      {"GET", "/v1/discrepancies/{id}", {"after"}, readers, page, get_one_discrepancy,
       "getDiscrepancy", "One discrepancy, with the values of up to 100 of its rows"},
      {"POST", "/v1/comparisons/{name}", {}, diagnostic(programs), page, post_comparison,
       "recordComparison", "Keep the result of a comparison for the console and the metrics"},
      {"DELETE", "/v1/comparisons/{name}", {}, diagnostic(programs), page, delete_comparison,
       "removeComparison", "Forget a comparison of this account; an administrator, of all"},

      {"GET", "/v1/encryption", {}, readers, scan, get_encryption,
       "getEncryption", "Which nodes have the data keys of encrypted fields"},
      {"GET", "/v1/encryption/readers/{node}", {"all", "after"}, reading(admins), page,
       get_share_plan,
       "planSharing", "The next data keys that a reader lacks"},
      {"POST", "/v1/encryption/readers/{node}", {"all", "after", "reader_key"}, reading(admins),
       page, post_share,
       "shareKeys", "Give a reader the next data keys that it lacks"},
      {"GET", "/v1/tables/{table}/rows/{key}/disclosure", {"field", "at"}, readers, page,
       get_disclosure,
       "discloseValue", "One encrypted value, with the key that opens only this one"},
      {"POST", "/v1/encryption/disclosure", {}, reading(programs), page, check_disclosure,
       "checkDisclosure", "Open a value on the chain with the key of a disclosure"},

      {"GET", "/v1/deliveries", {"after", "limit", "wait_ms", "table"}, readers, page,
       poll_deliveries,
       "listDeliveries", "Deliveries to this node that are not acknowledged"},
      {"POST", "/v1/deliveries/ack", {"timeout_ms"}, programs, by_body_length,
       taking<api::acknowledgement>(returning<api::operation_status>(acknowledge_deliveries)),
       "acknowledgeDeliveries", "Acknowledge deliveries. Can safely be sent again"},
      {"GET", "/v1/lateness", {"node"}, readers, page, get_lateness,
       "getLateness", "Late deliveries by recipient"},
      {"GET", "/v1/tables/{table}/rows/{key}/deliveries", {}, readers, page, get_row_deliveries,
       "listRowDeliveries", "Up to 1,000 deliveries of a row"},

      {"GET", "/v1/events", {"after", "kinds", "contract", "table", "record"}, readers, quick,
       stream_events,
       "streamEvents", "What happens on the chain, as server-sent events"},
      {"GET", "/v1/events/page", {"after", "kinds", "contract", "table", "record", "wait_ms"},
       readers, quick, poll_events,
       "listEvents", "The next events, for a client that polls"},
      {"GET", "/v1/webhooks", {}, admins, page, get_webhooks,
       "listWebhooks", "Webhooks of this node"},
      {"POST", "/v1/webhooks", {"url", "after", "kinds", "contract", "table", "record"}, admins,
       page, returning<api::webhook>(post_webhook, 201),
       "addWebhook", "Add a webhook"},
      {"DELETE", "/v1/webhooks/{id}", {}, admins, page, delete_webhook,
       "removeWebhook", "Remove a webhook"},
      {"POST", "/v1/webhooks/{id}/replay", {"from"}, admins, page, replay,
       "replayWebhook", "Send events again, and enable the webhook if it is disabled"},
      {"POST", "/v1/webhooks/{id}/rotation", {}, admins, page, rotate_key,
       "rotateWebhookKey", "Replace secret and key. For 24 hours, the former ones sign, too"},
      {"POST", "/v1/webhooks/{id}/test", {}, admins, page, send_test,
       "testWebhook", "Send a test event"},

      {"GET", "/v1/syncs", {}, diagnostic(readers), page, get_syncs,
       "listSyncs", "What the processes of `tally sync` have reported to this node"},
      {"POST", "/v1/syncs/{name}", {}, diagnostic(programs), by_body_length, post_sync,
       "reportSync", "Report the state of a synchronisation"},
      {"DELETE", "/v1/syncs/{name}", {}, diagnostic(programs), quick, delete_sync,
       "removeSync", "Forget a synchronisation of this account"},
      {"POST", "/v1/syncs/{name}/decisions", {},
       {administrators, session_use::needs_proof}, by_body_length,
       returning<api::nothing>(post_sync_decision, 202),
       "decideSyncEntry", "Ask a synchronisation to retry, overwrite or discard an entry"},

      {"GET", "/v1/mesh/links", {}, diagnostic(readers), page, get_links,
       "getLinks", "Round trip times between all nodes, as each has reported them"},
      {"GET", "/v1/mesh/load", {}, diagnostic(readers), page, get_load,
       "getLoad", "Throughput and latency of the last hour"},

      {"GET", "/v1/jobs", {}, diagnostic(readers), quick, console::get_jobs,
       "getJobs", "Whether this node runs jobs for the console"},
      {"POST", "/v1/jobs/{kind}", {"timeout_ms"}, writers, bulk, console::run_job,
       "runJob", "Compare a file or run SQL in a sandbox; the response streams the progress",
       {.takes_parts = true}},

      {"POST", "/v1/session", {}, diagnostic({accounts, session_use::starts}), quick,
       returning<api::login>(bind_front(console::log_in, sessions)),
       "logIn", "Start a session of the console"},
      {"DELETE", "/v1/session", {}, diagnostic(readers), quick,
       returning<api::nothing>(bind_front(console::log_out, sessions)),
       "logOut", "End the session of the cookie"},
      {"POST", "/v1/session/link", {}, diagnostic(programs), quick,
       bind_front(console::log_in_link, sessions),
       "createLogInLink", "A link that logs in to the console once"},
      {"GET", "/v1/mesh", {}, diagnostic(readers), quick,
       returning<api::mesh_health>(part_of_health(&console::health_responses::mesh)),
       "getMesh", "Voters and observers, as this node sees them"},
      {"GET", "/v1/nodes", {}, diagnostic(readers), quick,
       returning<api::member_list>(part_of_health(&console::health_responses::nodes)),
       "listNodes", "All present, joining and former nodes"},
      {"GET", "/v1/why", {}, diagnostic({administrators}), quick,
       returning<api::diagnosis>(part_of_health(&console::health_responses::why)),
       "getWhy", "What holds this node back; for its administrators"},

      {"GET", "/soap/{contract}", {"wsdl", "WSDL"}, systems, page,
       bind_front(&soap::adapter::get_wsdl, soap),
       "getWsdl", "The WSDL of a contract, for SOAP clients",
       {.find_token = soap::token_of}},
      {"POST", "/soap/{contract}", {"digest", "wait", "timeout_ms", "consistency", "min_height"},
       systems, by_body_length,
       bind_front(&soap::adapter::take_message, soap),
       "sendSoapMessage", "A SOAP 1.1 or 1.2 message",
       {soap::refuse, soap::token_of, soap::max_body_without_token}},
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
                      by_body_length,
                      bind_front(xml::take_message, exchange.messages),
                      {},
                      {},
                      {bind_front(xml::refuse, exchange.messages)}});
  return routes;
}

result<void> check_message_paths(const std::vector<configs::xml_config>& messages) {
  const auto routes = make_routes(nullptr, {});
  for (const auto& each : messages) {
    const auto match = match_route(routes, "POST", each.path);
    if (match.found || match.parameters.error().code != errc::not_found)
      return make_error(errc::bad_config,
                        "xml.path: " + configs::in_quotes(each.path)
                            + " belongs to the node itself; choose another path");
  }
  return {};
}

} // namespace tallymesh::gateway
