// The rows that all systems store: call records of about 130 bytes as JSON. A record depends
// only on its number, so every system and every run gets the same ones. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tallymesh::tally::bench {

/// The records, or operations, with the numbers from `first` to `first + count - 1`.
struct record_range {
  std::uint64_t first = 0, count = 0;
  std::uint64_t among = 0; ///< keys fall between those of so many first records; 0: they ascend

  std::uint64_t end() const { return first + count; }
};

/// All fields end with a null character.
struct record {
  explicit record(std::uint64_t number, std::uint64_t among = 0);
  /// Takes the key and the indexed field of another record.
  void make_change_of(const record& row);
  void append_json(std::string& out) const;
  /// An array, in the order of `field_names`.
  void append_values(std::string& out) const;
  static constexpr char field_names[] =
      R"(["id","province","caller","callee","seconds","place"])";

  char id[19]{}, province[3]{}, caller[12]{}, callee[12]{}, seconds[5]{}, place[19]{};
};

/// A pseudo-random permutation (SplitMix64).
std::uint64_t scramble(std::uint64_t number);
/// Appends 32 hexadecimal digits. Like `new_operation_id`, but without a system call.
/// `is_random`: it does not begin with the time.
void append_operation_id(std::string& out, std::uint64_t number, bool is_random = false);

} // namespace tallymesh::tally::bench
