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

/// The height of the row's last erasure; 0 if there was none. It reads one short row and
/// charges no gas, so call it at most once for each row that an operation names or pays for.
/// `only_whole`: an erasure does not count if this was only an earlier key of its row.
block_height erased_height(const contract_set& rules, const overlay& over,
                           const table_source& below, std::string_view table, bytes_view key,
                           bool only_whole = false);

/// The present names of the fields that the row has lost. `created`: the change that has
/// created it. It charges no gas either.
std::vector<std::string> anonymised_fields(const contract_set& rules, const overlay& over,
                                           const table_source& below, const table& table,
                                           change_place created);

/// The names in a text that has spaces between them.
std::vector<std::string> names_listed_in(std::string_view text);

} // namespace tallymesh::contracts
