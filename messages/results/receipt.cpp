#include "messages/results/receipt.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/results/action_result.hpp"
#include "messages/results/prefetch.hpp"

#include <charconv>

namespace tallymesh {

struct outcome_text {
  std::string_view name, description;
};
/// In the order of the enum.
static constexpr outcome_text outcome_texts[] = {
    {"done", "executed; the change is in the tables"},
    {"malformed_arguments", "the arguments do not match this action"},
    {"unknown_contract", "the mesh has no contract with this name"},
    {"unknown_action", "the contract has no action with this name"},
    {"unknown_table", "the contract has no table with this name"},
    {"unknown_account", "there is no such account, or it is disabled"},
    {"forbidden", "the contract does not give the author this right"},
    {"expired", "it was ordered after its valid_until time; send it again with a new id"},
    {"unknown_field", "the table has no field with this name"},
    {"missing_field", "a required field is missing"},
    {"wrong_type", "a value does not have the type that the field declares"},
    {"out_of_range", "a value is outside the limits that the field declares"},
    {"not_found", "there is no row with this key"},
    {"unsigned_operation", "the author's signature is missing or invalid"},
    {"key_too_long",
     "a key is too long: encoded, a row's has at most 255 bytes, an index's 253"},
    {"no_change", "the row already has these values"},
    {"too_large", "the row would be longer than 256 KiB"},
    {"block_full", "its block already changes too much; send it again with a new id"},
    {"refused_by_contract", "a condition of the contract is not met"},
    {"out_of_gas", "it needs more gas than an operation may use; split it into several"},
    {"out_of_memory", "the action needs more memory than it may use"},
    {"contract_error", "the action failed because of an error in the contract"},
    {"too_deep", "too many nested calls between contracts"},
    {"not_unique", "another row already has these values"},
    {"missing_reference", "the row that it refers to does not exist"},
    {"referenced", "other rows refer to this row; delete them first"},
    {"check_failed", "the row does not pass the table's check"},
    {"limit_exceeded", "a node would exceed its credit limit"},
    {"settled", "the row is settled; dispute its entry before changing it"},
    {"period_closed", "the settlement period is closed, or none is open"},
    {"wrong_state", "the current state does not allow this"},
    {"frozen", "the contract is frozen; its tables can still be read"},
    {"valid_too_long", "valid_until is more than a day after the time of the block"},
    {"conflict", "the row is not as expected; someone may have changed it"},
    {"breaks_next_version", "the row does not fit the next version of the contract, which is "
                            "being activated"},
    {"retired", "the row is older than the table keeps its rows"},
    {"missing_scope",
     "the account lacks a scope, which an administrator of its node can grant"},
};
static_assert(std::size(outcome_texts) == static_cast<std::size_t>(last_outcome) + 1);

static outcome_text text_of(outcome code) {
  return known(code) ? outcome_texts[static_cast<std::size_t>(code)]
                     : outcome_text{"unknown", "unknown"};
}
std::string_view to_string(outcome code) { return text_of(code).name; }
std::string_view describe(outcome code) { return text_of(code).description; }

std::string to_text(change_place place) {
  return std::to_string(place.height) + "-" + std::to_string(place.index);
}

std::optional<change_place> change_place_from_text(std::string_view text) {
  change_place place;
  const auto* end = text.data() + text.size();
  const auto height = std::from_chars(text.data(), end, place.height);
  if (height.ptr != end) std::from_chars(height.ptr + 1, end, place.index);
  // Errors of from_chars need no check: only a valid text comes back unchanged.
  return to_text(place) == text ? std::optional(place) : std::nullopt;
}

std::string detail_with_step(const receipt& executed) {
  if (executed.step == 0) return executed.detail;
  return "step " + std::to_string(executed.step)
         + (executed.detail.empty() ? "" : ": " + executed.detail);
}

void prefetch_after(std::span<const receipt> all, std::size_t index) {
  if (index + 4 < all.size()) prefetch(all.subspan(index + 4, 1));
}

void prefetch_after(std::span<const change> all, std::size_t index) {
  // Two stages: first a change itself, and later, when it has arrived, the memory that it
  // points to.
  if (index + 8 >= all.size()) return;
  prefetch(all.subspan(index + 8, 1));
  const auto& near = all[index + 4];
  prefetch(near.key);
  if (near.after) prefetch(*near.after);
}

result<value_map> decode_row(bytes_view row) {
  try {
    encoding_reader in(row);
    value_map fields;
    in(fields);
    if (in.left() != 0 && in.left() != sizeof(content_salt))
      throw malformed_bytes{"trailing bytes"};
    return fields;
  } catch (malformed_bytes& refused) {
    return std::move(refused.why);
  }
}

bytes_view without_salt(bytes_view row) { return row.first(map_view(row).encoded_size()); }

digest row_digest(bytes_view row) { return hash(digest_kind::row, row); }

bool erase_rows(change& row_change) {
  const bool had_rows = row_change.before || row_change.after;
  if (row_change.before) row_change.before_erased = row_digest(*row_change.before);
  if (row_change.after) row_change.after_erased = row_digest(*row_change.after);
  row_change.before.reset();
  row_change.after.reset();
  return had_rows;
}

/// A result is hashed in its concealed form, so the digest stays the same when a node conceals
/// it (action_result.cpp).
digest events_digest(const std::vector<event>& events) {
  if (result_among(events) == nullptr) return hash(digest_kind::event, encode_all(events));
  auto concealed = events;
  conceal_result(concealed);
  return events_digest(concealed);
}

bool erase_events(receipt& executed) {
  if (executed.events.empty()) return false;
  executed.events_erased = events_digest(executed.events);
  executed.events.clear();
  return true;
}

std::uint32_t erased_parts(const execution& executed) {
  std::uint32_t found = 0;
  for (const auto& each : executed.receipts)
    if (each.events_erased || has_partial_result(each.events)) ++found;
  for (const auto& each : executed.changes) {
    if (each.before_erased) ++found;
    if (each.after_erased) ++found;
  }
  return found;
}

void merge_erased(execution& target, execution other) {
  TALLYMESH_INVARIANT(target.receipts.size() == other.receipts.size()
                      && target.changes.size() == other.changes.size());
  for (std::size_t i = 0; i < target.receipts.size(); ++i) {
    auto &mine = target.receipts[i], &theirs = other.receipts[i];
    if ((mine.events_erased || has_partial_result(mine.events)) && !theirs.events_erased) {
      mine.events = std::move(theirs.events);
      mine.events_erased.reset();
    }
  }
  for (std::size_t i = 0; i < target.changes.size(); ++i) {
    auto &mine = target.changes[i], &theirs = other.changes[i];
    if (mine.before_erased && !theirs.before_erased) {
      mine.before = std::move(theirs.before);
      mine.before_erased.reset();
    }
    if (mine.after_erased && !theirs.after_erased) {
      mine.after = std::move(theirs.after);
      mine.after_erased.reset();
    }
  }
}

digest genesis_execution(const digest& chain) {
  return hash(digest_kind::execution, {chain.raw});
}

TALLYMESH_ENCODING(receipt);
TALLYMESH_ENCODING(change);
TALLYMESH_ENCODING(change_place);
TALLYMESH_ENCODING(std::vector<change_place>);
TALLYMESH_ENCODING(execution);
TALLYMESH_ENCODING(node_usage);

} // namespace tallymesh
