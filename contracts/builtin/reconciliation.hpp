// The built-in contract `reconciliation`: discrepancies between a node's own data and the
// chain, and certificates of consistency, which the nodes sign
// (actors/maintenance/attestations/certifying.cpp). reconciliation.lua declares it. Pure; one
// thread.
//
// A discrepancy is between the party that opens it and the one that it asks. It is `open`, then
// `answered`, and `corrected` once a party has linked operations that correct it. It ends as
// `closed` when both have agreed, or as `withdrawn` by the opener. The asked party alone cannot
// close it, or it could declare its own mistake resolved.
#pragma once

#include "contracts/execution/builtins.hpp"

namespace tallymesh::contracts::reconciliation {

constexpr std::string_view discrepancies_table = "reconciliation.discrepancies";
constexpr std::string_view attachments_table = "reconciliation.attachments";
constexpr std::string_view certificates_table = "reconciliation.certificates";
constexpr std::string_view signatures_table = "reconciliation.signatures";
/// The subject of a certificate that covers all tables, for `tally compare`.
constexpr std::string_view all_tables = "*.*";
/// The indexes of `certificates_table`.
constexpr std::uint8_t by_quota = 0, by_account = 1;
/// Nodes begin to work on an order during this time.
constexpr std::int64_t max_order_ms = 3'600'000;
/// Orders of one node. Its administrators have a reserve that other accounts cannot use up.
constexpr std::size_t max_orders_per_hour = 300, reserved_orders_per_hour = 60;

/// The field `row` of `attachments_table`, for an encoded key.
value attached_row(bytes_view row_key);

/// Discrepancies that one node may have open. Its accounts share them (has_used_share).
constexpr std::size_t max_open = 1000;

/// The events `opened` and `ordered` have the id of a new discrepancy or certificate
/// (row_id.hpp).
///
/// Its actions refuse with forbidden (it is for the other node to do this, or the account has
/// no right on the subject), unknown_table, not_found,
/// wrong_state (it has ended), and refused_by_contract with one of these codes:
///
/// | code          | cause                                                       |
/// |---------------|-------------------------------------------------------------|
/// | unknown_party | there is no such party, or it is one's own                  |
/// | too_many      | the account has used its share of max_open                  |
/// | id_taken      | this operation has already opened one                       |
/// | not_answered  | `link` and `close` need an answer                           |
/// | busy          | a quorum has not signed this account's last certificate yet |
/// | too_often     | the account has used its share of max_orders_per_hour       |
builtin contract();

} // namespace tallymesh::contracts::reconciliation
