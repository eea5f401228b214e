// The REST interface of a mesh, as methods. A connection knows one or more gateways: if one is
// unavailable or overloaded, a request goes to the next, and is repeated for a while. Calls
// block. Each object belongs to one thread at a time.
//
// Errors of all requests: unavailable, overloaded, unauthenticated, forbidden, not_found,
// conflict, too_large, malformed (also a response that lacks a member), bad_config (a
// certificate file), unsupported (the node does not know the path). `error::reason` has the
// node's own code, such as "unknown_field".
#pragma once

#include "messages/api/copies.hpp"
#include "messages/api/erasures.hpp"
#include "tools/client/http_client.hpp"
#include "tools/client/types.hpp"

namespace tallymesh::client {

struct connection_options {
  /// Of one attempt. Requests that wait for the chain or read whole tables have longer ones.
  std::chrono::milliseconds timeout{10'000};
  /// How long to go on after all gateways have failed. A node that is catching up always gets
  /// the request's timeout.
  std::chrono::seconds retry_for{0};
  /// Called when a request begins to wait for a gateway.
  std::function<void(const error&)> on_waiting{};
};

class connection {
public:
  explicit connection(http_target gateway, connection_options options = {});
  /// At least one gateway. To submit, all tokens must be those of one account, and the first
  /// gateway that of its own node.
  explicit connection(const std::vector<http_target>& gateways,
                      connection_options options = {});

  /// The gateway that the next query goes to.
  const http_target& target() const { return gateways_[current_].target(); }

  /// Queries wait until their node has this block. It is that of the newest receipt, so a
  /// connection reads its own writes at every gateway.
  std::uint64_t min_height() const { return min_height_; }
  /// Also read the writes up to this height, such as those of a loader or another connection.
  void read_after(std::uint64_t height) { min_height_ = std::max(min_height_, height); }

  /// Tells the audit log what later queries are for. `purpose`: "sql" or "export". `sql` must
  /// have no values.
  void state_purpose(std::string_view purpose, std::string_view sql);

  // --- Operations

  /// Waits until the operation is final. Check `ok`: a refused one has a receipt, too. Only a
  /// signed operation can go to another gateway than the first. After an error the operation
  /// may still be executed; to find out, submit the same one again. The reason is "pending" if
  /// it was not final within 30 s.
  result<receipt> submit(const operation& request);
  /// One attempt at the first gateway, with an operation in each line. Any status is a
  /// response.
  result<http_response> submit_lines(std::string lines, const parameters& query,
                                     std::chrono::milliseconds timeout);

  /// Asks a node to encrypt the values of operations, one in each line, and returns a line for
  /// each. There is no fail-over: request_signer has just checked with `whoami` that the
  /// current gateway may see these values, and the next one may not.
  result<std::string> prepare(std::string lines, bool blank_is_missing);

  // --- Rows. `table` is "contract.table".

  /// Nothing if there is no such row.
  result<std::optional<row>> find_row(std::string_view table, const row_key& key);
  /// Calls `visit` until it returns false. `conditions` are values of the first fields of the
  /// key or of an index, or bounds such as {"day.gte", "2026-11-01"}. A list cannot continue at
  /// another gateway: if its gateway fails between two pages, call this again.
  result<void> each_row(std::string_view table, parameters conditions,
                        const std::function<bool(const row&)>& visit,
                        std::size_t page_rows = max_page_rows);
  static constexpr std::size_t max_page_rows = 1000;

  // --- Events

  /// Calls `visit` for each event, in order and once, until it returns false. If the stream
  /// breaks, it continues at the next gateway.
  result<void> follow(event_filter filter, const std::function<bool(const event&)>& visit);
  /// The next events after `filter.after`. Waits up to `wait` if there are none.
  result<event_page> poll_events(const event_filter& filter, std::chrono::milliseconds wait);

  // --- Other queries. /v1/openapi.json of a node describes their parameters and answers.

  bool is_ready();
  result<session> whoami();
  result<api::status> status();
  result<api::diagnosis> why();
  result<api::member_list> nodes();
  result<api::usage> usage();
  /// Those of the account's party.
  result<api::account_list> accounts();
  /// `list`: of the undecided changes, only those whose digest begins like this.
  result<api::party_list> parties(const std::string& list = {});
  result<api::table_list> tables();
  result<api::epoch_page> epochs(std::uint64_t after);
  result<api::block_page> blocks(const parameters& query);
  result<api::block> block(std::uint64_t height);
  result<api::contract_list> contracts();
  result<api::contract_with_source> contract(std::string_view name);
  /// The receipt or the state of an operation of this account.
  result<api::operation_status> operation_status(std::string_view id);
  result<api::trace> trace(std::string_view id, const parameters& query);
  result<api::proof_text> operation_proof(std::string_view id, const parameters& query = {});
  /// Of the erasures that this operation has ordered.
  result<api::erasure_certificate> erasure(std::string_view id);
  result<api::proof_text> row_proof(std::string_view table, const row_key& key);
  /// One proof of up to 1,000 operations of this account that are in one block.
  result<api::proof_text> own_proof(const std::vector<std::string>& ids);
  result<api::discrepancy_details> discrepancy(std::string_view id,
                                               const parameters& query = {});
  result<api::row_page> row_page(std::string_view table, const parameters& query);
  result<api::change_page> changes(std::string_view table, const parameters& query);
  /// A row with its last change.
  result<api::row_entry> row_details(std::string_view table, const row_key& key,
                                     const parameters& query = {});
  result<api::change_page> history(std::string_view table, const row_key& key,
                                   const parameters& query = {});
  /// The rights of an account to a row, or with an empty key to the table. An empty `account`
  /// is that of the token.
  result<api::access_report> access(std::string_view table, const row_key& key,
                                    std::string_view account);
  result<api::key_survey> encryption();
  result<api::disclosure> disclose(std::string_view table, const row_key& key,
                                   const parameters& query);
  /// The disclosure as the chain has it. The reason is "mismatch" if its key opens nothing.
  result<api::disclosure> check_disclosure(const api::disclosure_claim& claim);
  result<api::table_digests> digests() { return digests_at({}, {}); }
  /// Joins all pages of GET /v1/digest. `on_page` can be empty.
  result<api::table_digests>
  digests_at(std::optional<std::uint64_t> height,
             const std::function<void(const api::digest_page&)>& on_page);
  /// An encoded table_page.
  result<std::string> snapshot_page(std::string_view table, const parameters& query);
  /// Sends an encoded comparison::question, and returns the encoded answer. `height`: that of
  /// the question.
  result<std::string> compare(std::string_view table, std::string question,
                              std::uint64_t height);

  // --- What only one node has. These requests go to the first gateway.

  /// A page of the node's inbox. Waits up to `wait` for new deliveries.
  result<api::delivery_page> deliveries(parameters query, std::chrono::milliseconds wait);
  /// Waits until the acknowledgement of these deliveries is final.
  result<receipt> acknowledge(const std::vector<std::int64_t>& numbers);
  result<api::webhook> add_webhook(std::string_view url, const event_filter& filter);
  result<api::login_link> new_login_link();
  result<api::new_token> new_token(std::string_view account, const parameters& query);
  result<api::login_link> invite(std::string_view account);
  result<api::nothing> reset_login(std::string_view account);
  result<api::credential_list> credentials();
  /// A page of the data keys that a reader lacks. `gives`: also share them.
  result<api::share_page> share_keys(std::string_view reader, const parameters& query,
                                     bool gives);
  result<api::nothing> record_comparison(std::string_view name,
                                         const api::comparison_report& report);
  result<api::nothing> report_comparison(std::string_view table,
                                         const api::comparison_result& compared);
  result<api::audit_page> audit_entries(const parameters& query);
  result<api::audit_verification> verify_audit_log(const std::optional<std::string>& after);
  result<api::audit_file_list> audit_files();
  /// Up to 4 MiB from the byte `start`.
  result<std::string> audit_file(std::string_view name, std::uint64_t start);
  result<api::sync_list> syncs();
  /// Those of all parties, as far as the account may know of them.
  result<api::copy_list> copies();
  result<api::sync_requests> report_sync(std::string_view name, const api::sync_report& report);
  result<api::nothing> remove_sync(std::string_view name);
  result<api::webhook_list> webhooks();
  result<api::webhook> remove_webhook(std::string_view id);
  result<api::webhook> replay_webhook(std::string_view id, const parameters& query);
  result<api::webhook> rotate_webhook(std::string_view id);
  result<api::webhook_test> test_webhook(std::string_view id);

  /// Any other query of the chain. A timeout of zero means that of the options.
  result<json::value> get(const std::string& path, const parameters& query = {},
                          std::chrono::milliseconds timeout = {});

private:
  enum class retry { anywhere, at_first, never };
  static constexpr std::chrono::seconds scan_timeout{120};

  static std::string table_path(std::string_view table, const row_key& key = {});
  static std::string webhook_path(std::string_view id) {
    return "/v1/webhooks/" + url_encoded(id);
  }

  /// Calls `attempt` until it succeeds, fails for good, or the time is over.
  result<void> repeat(retry policy, std::chrono::milliseconds timeout,
                      const std::function<result<void>(http_client&)>& attempt);
  /// Returns the body of a successful response.
  result<std::string> exchange(http_request request, retry policy);
  // `Body` is a struct of messages/api.
  template <class Body>
  result<Body> call(const http_request& request, retry policy);
  template <class Body>
  result<Body> read(const std::string& path, const parameters& query = {},
                    std::chrono::milliseconds timeout = {});
  template <class Body>
  result<Body> administer(const std::string& path, const parameters& query = {},
                          std::chrono::milliseconds timeout = {});
  /// A query about the node itself, which it answers however old its tables are.
  template <class Body>
  result<Body> diagnose(const std::string& path);
  /// The path with its query, and with how fresh the answer must be.
  std::string read_path(const std::string& path, parameters query) const;
  result<receipt> wait_for_receipt(const http_request& request, const std::string& id,
                                   retry policy);

  connection_options options_;
  std::vector<http_client> gateways_;
  std::size_t current_ = 0;
  std::uint64_t min_height_ = 0;
};

} // namespace tallymesh::client
