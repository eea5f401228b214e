#include "tools/common/operations.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

result<client::receipt> perform(client::connection& client, const client::operation& request) {
  auto receipt = client.submit(request);
  if (receipt) return receipt;
  auto failure = receipt.error();
  // A node's own "unavailable" has the status 503, and so the code `overloaded`.
  if (failure.code != errc::unavailable && failure.reason != "unavailable") return failure;
  // The operation may have arrived. Sending it with a new id could execute it twice.
  failure.context += failure.reason == "pending"
                         ? "; check it later with"
                         : "; to see whether operation " + request.id + " was executed, run";
  failure.context += ": tally history operation " + request.id;
  return failure;
}

result<void> add_assignments(json::object& arguments, const std::vector<std::string>& texts) {
  for (const auto& text : texts) {
    const auto equals = text.find('=');
    if (equals == std::string::npos || equals == 0)
      return make_error(errc::bad_config, "'" + printable(text.substr(0, 60))
                                              + "' is not a parameter, expected NAME=VALUE");
    const auto name = text.substr(0, equals);
    if (arguments.contains(name))
      return make_error(errc::bad_config, printable(name) + " is given twice");
    arguments[name] = text.substr(equals + 1);
  }
  return {};
}

result<json::object> limit_arguments(const std::string& bytes_per_day,
                                     const std::string& gas_per_second) {
  // An empty option is not sent. "none" is sent as 0, which stands for no limit.
  json::object limits;
  if (!bytes_per_day.empty()) {
    TALLYMESH_TRY(limits["bytes_per_day"],
                  bytes_per_day == "none" ? 0 : bytes_in(bytes_per_day));
  }
  if (!gas_per_second.empty()) // the gateway checks the number
    limits["gas_per_second"] = gas_per_second == "none" ? "0" : gas_per_second;
  if (!limits.empty()) return limits;
  return make_error(errc::bad_config,
                    "give --bytes-per-day or --gas-per-second; `tally account list` and `tally "
                    "party list` show the limits");
}

std::string limits_text(std::optional<std::int64_t> bytes_per_day,
                        std::optional<std::int64_t> gas_per_second) {
  std::vector<std::string> limits;
  if (bytes_per_day > 0) limits.push_back(bytes_text(*bytes_per_day) + "/day");
  if (gas_per_second > 0) limits.push_back(grouped(*gas_per_second) + " gas/s");
  return joined(limits);
}

exit_code act(const gateway_options& where, std::string_view contract, std::string_view action,
              json::object arguments, const invocation& args) {
  const auto at = find_gateway(where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  return act(client, {std::string(contract), std::string(action), std::move(arguments)}, args);
}

exit_code act(client::connection& client, const client::operation& request,
              const invocation& args) {
  const auto receipt = perform(client, request);
  if (!receipt) {
    report(receipt.error());
    const auto code = receipt.error().code;
    const bool is_refused_by_gateway =
        code == errc::malformed || code == errc::forbidden || code == errc::unauthenticated;
    return is_refused_by_gateway ? exit_code::differs : exit_code::failed;
  }
  const bool done = receipt->ok;
  if (args.json()) {
    print_json(*receipt);
  } else if (done) {
    std::cout << "done at height " << receipt->height << ", operation "
              << printable(receipt->id) << '\n';
  } else {
    std::cout << painted(colour::red, "refused: " + printable(receipt->explanation())) << '\n';
  }
  return done ? exit_code::ok : exit_code::differs;
}

result<std::vector<json::value>> list_table(client::connection& client, std::string_view table,
                                            const client::parameters& conditions,
                                            std::size_t max_rows) {
  std::vector<json::value> all;
  api::row_page page;
  do {
    auto query = conditions;
    query.emplace_back("limit",
                       std::min(client::connection::max_page_rows, max_rows - all.size()));
    // The first page has neither. Later pages are read at its height, so that sums add up.
    query.emplace_back("after", page.next);
    query.emplace_back("at", page.height);
    TALLYMESH_TRY(page, client.row_page(table, query));
    for (auto& entry : page.rows)
      all.push_back(std::move(entry.row.json));
  } while (page.next && all.size() < max_rows);
  return all;
}

result<std::optional<json::value>>
find_fields(client::connection& client, std::string_view table, const client::row_key& key) {
  TALLYMESH_TRY(auto row, client.find_row(table, key));
  return row ? std::optional(std::move(row->fields)) : std::nullopt;
}

} // namespace tallymesh::tally
