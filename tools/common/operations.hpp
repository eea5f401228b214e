// What many commands do with the client library: call an action, and read the fields of rows.
// Main thread.
#pragma once

#include "tools/client/declaration.hpp"
#include "tools/common/mesh.hpp"

namespace tallymesh::tally {

/// Like connection::submit. If the operation may still be executed, the error says how to find
/// out.
result<client::receipt> perform(client::connection& client, const client::operation& request);

/// Adds a text for each NAME=VALUE. Errors: bad_config.
result<void> add_assignments(json::object& arguments, const std::vector<std::string>& texts);

/// For the options --bytes-per-day and --gas-per-second, of which one can be empty. Errors:
/// bad_config, malformed.
result<json::object> limit_arguments(const std::string& bytes_per_day,
                                     const std::string& gas_per_second);
/// Such as "500.0 MiB/day, 1,000 gas/s".
std::string limits_text(std::optional<std::int64_t> bytes_per_day,
                        std::optional<std::int64_t> gas_per_second);

/// Calls an action and prints the result.
exit_code act(const gateway_options& where, std::string_view contract, std::string_view action,
              json::object arguments, const invocation& args);
exit_code act(client::connection& client, const client::operation& request,
              const invocation& args);

/// The fields of the rows that `conditions` select, as in connection::each_row. All are of one
/// block, unless an index selects them.
result<std::vector<json::value>> list_table(client::connection& client, std::string_view table,
                                            const client::parameters& conditions = {},
                                            std::size_t max_rows = SIZE_MAX);
/// The fields of one row, or nothing if it does not exist.
result<std::optional<json::value>>
find_fields(client::connection& client, std::string_view table, const client::row_key& key);

} // namespace tallymesh::tally
