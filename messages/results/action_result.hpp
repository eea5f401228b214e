// What an action has returned to its author. A receipt has it as its last event, which has no
// name, so it is stored, fetched and erased with the events. Parts of it can be replaced by
// hashes without changing a digest (../proofs/README.md). Pure functions; any thread.
#pragma once

#include "messages/results/receipt.hpp"

#include <set>

namespace tallymesh {

constexpr std::size_t max_result_bytes = 16 * 1024; ///< encoded
/// A result names up to this many rows as its sources. For further rows, it names their whole
/// table.
constexpr std::size_t max_source_rows = 32;

/// Names a row that an action has read; with an empty key, all rows of the table. The erasure
/// of a source removes the result.
bytes result_source(std::string_view table, bytes_view key);

/// `secret`: the result gets a salt that derives from it.
void add_result(receipt& executed, value returned, const std::set<bytes>& sources,
                const digest& secret);

/// The events without the result.
std::span<const event> emitted_events(const std::vector<event>& events);
/// Null if there is no result, or if it is concealed.
const value* result_among(const std::vector<event>& events);
bool has_concealed_result(const std::vector<event>& events);
/// Empty if they are concealed. Valid until `events` changes.
std::vector<bytes_view> sources_of_result(const std::vector<event>& events);
/// Whether there is a result that lacks its value or its sources.
bool has_partial_result(const std::vector<event>& events);

/// Replaces the sources by a digest, because even the author may not be allowed to know their
/// keys.
void conceal_sources(std::vector<event>& events);
/// Leaves only a salted digest. False if there was nothing to conceal.
bool conceal_result(std::vector<event>& events);
/// For the receipts that others than the author get. Changes the digest.
void remove_result(receipt& executed);

} // namespace tallymesh
