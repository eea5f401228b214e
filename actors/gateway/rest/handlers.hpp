// The handlers of the REST interface, by the file that defines them. routes.cpp has their
// paths. They run on the gateway's workers.
#pragma once

#include "actors/gateway/routing/route.hpp"
#include "messages/api/accounts.hpp"
#include "messages/api/block_operations.hpp"
#include "messages/api/chain.hpp"
#include "messages/api/copies.hpp"
#include "messages/api/erasures.hpp"
#include "messages/api/events.hpp"
#include "messages/api/local_data.hpp"
#include "messages/api/node.hpp"

namespace tallymesh::gateway::rest {

// monitoring.cpp
sync_handler<> is_alive, is_ready;
sync_handler<api::status> get_status;
sync_handler<api::usage> get_usage;

// metrics.cpp
sync_handler<> get_metrics;

// mesh.cpp
sync_handler<api::link_matrix> get_links;
sync_handler<api::load_history> get_load;

// import.cpp
async_handler<> import_operations;

// operations.cpp
async_handler<> submit_operations, get_receipt;
workload submission_workload(const call& handled);

// tables.cpp
sync_handler<> get_rows, get_snapshot, compare_table;
sync_handler<api::table_list> get_tables;
sync_handler<api::row_entry> get_one_row;
sync_handler<api::access_report> get_access;
sync_handler<api::change_page> get_history, get_changes;
sync_handler<api::digest_page> get_digests;
sync_handler<api::search_result> get_search;

// chain.cpp
sync_handler<api::block> get_block;
sync_handler<api::block_page> get_blocks;
sync_handler<api::block_operation_page> get_block_operations;
sync_handler<api::epoch_page> get_epochs;
sync_handler<api::trace> get_trace;

// erasures.cpp
sync_handler<api::erasure_certificate> get_erasure;

// proofs.cpp
sync_handler<api::proof_text> get_operation_proof, get_row_proof;
body_handler<api::proof_text, api::proof_request> post_proofs;

// contracts.cpp
sync_handler<api::contract_list> get_contracts;
sync_handler<api::contract_with_source> get_contract;

// accounts.cpp
sync_handler<api::session> get_session;
sync_handler<api::account_list> get_accounts;
async_handler<api::new_token> renew_token;

// parties.cpp
sync_handler<api::party_list> get_parties;

// encryption.cpp
sync_handler<api::key_survey> get_encryption;
sync_handler<api::share_page> get_share_plan;
async_handler<api::share_page> post_share;
sync_handler<api::disclosure> get_disclosure;
body_handler<api::disclosure, api::disclosure_claim> check_disclosure;

// discrepancies.cpp
sync_handler<api::discrepancy_page> get_discrepancies;
sync_handler<api::discrepancy_details> get_one_discrepancy;
body_handler<api::nothing, api::comparison_report> post_comparison;
sync_handler<api::nothing> delete_comparison;

// audit.cpp
sync_handler<api::audit_page> get_audit_entries;
sync_handler<api::audit_file_list> get_audit_files;
sync_handler<> get_audit_file;
sync_handler<api::audit_verification> verify_audit_log;
body_handler<api::nothing, api::comparison_result> post_comparison_result;

// copies.cpp
sync_handler<api::copy_list> get_copies;
/// What an account may know of all copies.
result<api::copy_list> copies_seen_by(const query_context& context);
/// Keeps what a report of `tally sync` says about its copy, if the caller is its account.
result<void> observe_copy(const call& handled, const api::sync_report& report);

// syncs.cpp
sync_handler<api::sync_list> get_syncs;
body_handler<api::sync_requests, api::sync_report> post_sync;
body_handler<response, api::sync_decision_request> post_sync_decision;
sync_handler<api::nothing> delete_sync;

// deliveries.cpp
async_handler<api::delivery_page> poll_deliveries;
async_handler<> acknowledge_deliveries;
sync_handler<api::lateness> get_lateness;
sync_handler<api::row_deliveries> get_row_deliveries;

// events.cpp
sync_handler<> stream_events;
async_handler<api::event_page> poll_events;
async_handler<api::webhook_list> get_webhooks;
async_handler<> post_webhook;
async_handler<api::webhook> delete_webhook, replay, rotate_key;
async_handler<api::webhook_test> send_test;

} // namespace tallymesh::gateway::rest
