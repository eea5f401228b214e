// The table `erasure.erased_rows` says when a row was last erased, and `anonymised_rows` which
// fields a row has lost. The built-in contract `erasure` writes them, and execution reads them
// to keep erased values from coming back. Pure; one thread.
#pragma once

#include "contracts/model/contract_set.hpp"
#include "contracts/rows/overlay.hpp"

namespace tallymesh::contracts {

constexpr std::string_view erased_rows_table = "erasure.erased_rows";
constexpr std::string_view anonymised_rows_table = "erasure.anonymised_rows";

/// The key in `erased_rows_table`. `table`: "contract.table"; `key`: encoded.
value erased_row_id(std::string_view table, bytes_view key);

// These read one or two short rows and charge no gas, so call them at most once for each row
// that an operation names or pays for.

/// The height of the last order for this key; 0 if there was none.
block_height erased_height(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table, bytes_view key);
/// The changes of this key before this place are erased. It is erasure_reach::before of the
/// last order that has named the key itself, and not as an earlier key of a row that has moved.
change_place erased_before(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table, bytes_view key);
/// The present names of the fields that the row with this identity has lost. Ascending.
std::vector<std::string> anonymised_fields(const contract_set& rules, const overlay& over,
                                           const table_source& below, const table& table,
                                           change_place created);
/// Whether values that are meant for this key can be erased ones: there was an order for the
/// key, or an anonymised row has moved there.
bool has_lost_values(const contract_set& rules, const overlay& over, const table_source& below,
                     std::string_view table, const bytes& key);

// For readers that have no table_source.

/// The key in `anonymised_rows_table` for the row with this identity. Its entry there is called
/// its guard: it lists the fields that must stay without a value.
bytes guard_key(const contract_set& rules, change_place created);
/// As `anonymised_fields`. `guard`: the stored row with that key.
std::vector<std::string> guarded_fields(const table& table, bytes_view guard);

/// The names in a text that has spaces between them.
std::vector<std::string> names_listed_in(std::string_view text);

} // namespace tallymesh::contracts
