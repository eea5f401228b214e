// The table of `tally bench large`: its rows, its writes, and the versions of its contract. A
// row or a write depends only on its number, so each system and each run gets the same. Any
// thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>

namespace tallymesh::tally::bench {

/// Keys ascend with the number; the other values are random.
struct subscriber {
  explicit subscriber(std::uint64_t number);
  std::string to_json() const;

  std::string id, phone, province, plan, balance;
};

/// What the migration puts before each phone number. Doing so twice would show.
constexpr char country_code[] = "+86";

/// One of the steady writes: a new row between two others, or a new balance of an odd row.
struct subscriber_write {
  /// `rows`: how many were loaded.
  subscriber_write(std::uint64_t number, std::uint64_t rows);

  bool is_insert;
  subscriber row;
};
bool is_inserted_key(const std::string& id);

// `rows`: how many were loaded.

/// Up to 1,000 even rows at random places. No other client gets any of them.
std::set<std::string> keys_to_update(std::size_t client, std::size_t clients,
                                     std::uint64_t request, std::uint64_t rows);
std::string key_to_read(std::uint64_t request, std::uint64_t rows);
/// Up to 1,000 even rows, spread over the table.
std::set<std::string> keys_to_erase(std::uint64_t rows);

/// A version of the contract `crm`. All writes fit all versions.
struct subscriber_contract {
  std::string source() const;

  int version = 1;
  bool has_email = false;
  std::string indexed_field{}; ///< empty: no index
  bool migrates = false;       ///< from the previous version
};

} // namespace tallymesh::tally::bench
