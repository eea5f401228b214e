// Validates and encodes rows and keys by a table's declaration. internals.md, "Key encoding",
// describes the format of keys. Pure functions; any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "contracts/rows/given.hpp"
#include "contracts/rows/row_view.hpp"
#include "messages/encoding/value.hpp"
#include "messages/results/receipt.hpp"

#include <forward_list>
#include <span>

namespace tallymesh::contracts {

/// Why an operation is refused, as stored in its receipt.
struct refusal {
  outcome why{};
  std::string detail;     ///< for example the field or table; at most 64 bytes
  std::uint16_t step = 0; ///< of a transaction, from 1

  bool operator==(const refusal&) const = default;
};
[[gnu::cold]] refusal refuse(outcome why, std::string_view about);

[[noreturn]] void throw_exception_from_error(const refusal& failure,
                                             const boost::source_location&);

/// Converts a value to the field's type: an int64 or a text can become a decimal, and
/// other values get their canonical text. Refusals: wrong_type, out_of_range.
result<value, refusal> convert(const field& field, const value& given);
/// `given` stays as it is if it is refused.
result<void, refusal> convert_in_place(const field& field, value& given);

/// Like `convert`, for a value in an operation on the chain. There, an encrypted field takes a
/// ciphertext.
result<value, refusal> convert_stored(const field& field, const value& given);

/// The type of the number that a store can add to this field. It has the scale of the field,
/// but not its limits.
field addend_of(const field& field);

/// `left` plus `sign` times `right`, as a value of addend_of(field). Null counts as 0. Nothing
/// if that does not fit, or one of them is no such number.
std::optional<value> sum_of(const field& field, const value& left, const value& right,
                            int sign = 1);

/// Gives the fields of a row their new names, unless the row has such a field too.
void rename_fields(const name_map& new_names, value_map& row);

/// The length of the longest text of a value, or of its bytes.
std::size_t max_content_bytes(const field& field);

/// A ciphertext has this overhead, and its value with 1 to `padding_bytes` of padding.
constexpr std::size_t ciphertext_overhead_bytes = 80, padding_bytes = 32;
/// Whether the ciphertext of a value of this type can have this length (encryption.md).
bool is_ciphertext_size(const field& field, std::size_t size_bytes);

/// Parses a value from a URL, a command line or a CSV cell: bool as true or false, bytes as
/// hexadecimal. An empty text is null if the field `takes_blank_as_null`. Errors: malformed.
result<value> value_from_text(const field& field, std::string_view text);

using moved_entries = boost::container::small_vector<index_change, 4>;

/// Merges given fields into a stored row, in encoded form, and computes the index changes.
///
/// Each store runs this, so it never decodes the row. A first pass checks the given fields,
/// finds the origin of each value, and adds up the size. A second one writes the new row into
/// one buffer. If all values keep their length, it copies the old row and overwrites the given
/// ones.
class row_merge {
public:
  /// `table` must outlive this object.
  explicit row_merge(const table& table) : table_(table) {}
  row_merge(const row_merge&) = delete;
  row_merge& operator=(const row_merge&) = delete;

  /// Null removes an optional field. Without `before`, all required fields must be given or
  /// have a default. Called once; the arguments must outlive this object. Refusals:
  /// unknown_field, missing_field, wrong_type, out_of_range, key_too_long (of an index).
  result<void, refusal> apply(given_row input, const std::optional<shared_bytes>& before);

  const shared_bytes& after() const { return after_; }
  /// The index entries to remove and add, as `index_changes` returns them.
  moved_entries entries_moved(const bytes& row_key) const;
  /// Moves `after` out. Nothing else may be called afterwards.
  shared_bytes take() { return std::move(after_); }

  /// Where a field's new value comes from; `converted`: a given decimal, in `units`.
  enum class source : std::uint8_t { none, kept, given, converted };
  /// The encoded values of one declared field; empty if the row does not have it.
  struct forms {
    bytes_view before, after;
    const given_value* given = nullptr;
    std::int64_t units = 0;
    source origin = source::none;
  };

private:
  result<void, refusal> gather(given_row input, const std::optional<shared_bytes>& before);
  result<void, refusal> take_given(const field& declared, forms& form);
  const given_value* keep(value content);
  void count(const field& declared, const forms& form);
  void write_whole(std::uint8_t* to);
  void write_over(bytes_view before, std::uint8_t* to);
  result<void, refusal> check_width() const;

  const table& table_;
  bool replaces_ = false;     ///< the row existed before
  bool same_offsets_ = false; ///< all values have the same length as before
  std::uint32_t present_ = 0; ///< fields
  std::size_t size_ = 4;      ///< of the encoded row, which begins with the number of fields
  shared_bytes after_;
  boost::container::small_vector<forms, 24> forms_;       ///< as the table's fields
  std::forward_list<std::pair<value, given_value>> made_; ///< defaults and canonical texts
};

/// Returns only the encoded row. Also refuses unsorted names (malformed_arguments).
result<shared_bytes, refusal> merge(const table& table, const value_map& given,
                                    const std::optional<shared_bytes>& before);

/// The encoded key of a row. Refusals: missing_field, wrong_type, out_of_range, key_too_long.
result<bytes, refusal> key_of(const table& table, given_row row);
/// Also refuses unsorted names (malformed_arguments).
result<bytes, refusal> key_of(const table& table, const value_map& row);
/// From the key's values in declared order. Also refuses a wrong number of values
/// (malformed_arguments).
result<bytes, refusal> key_of(const table& table, std::span<const value> values);
result<bytes, refusal> key_of(const table& table, std::initializer_list<given_value> values);

// --- ordered encoding: the bytes sort like the values

/// Encodes values of the first of `fields`: all for a key, fewer for a prefix. The values must
/// come from `convert`; null only for optional fields.
bytes encode_key(const table& table, std::span<const field_number> fields,
                 std::span<const value> values);
/// Whether a key of this index can be too long, so that its row is refused.
bool is_wide_index(const table& table, std::span<const field_number> index);

/// The index key of a stored row. Missing optional fields sort first.
bytes index_key(const table& table, std::span<const field_number> index, const row_view& row);
/// Errors: malformed.
result<value_list> decode_key(const table& table, std::span<const field_number> fields,
                              bytes_view raw);

/// The values of an encoded key that decide rights. None if it is no key of the table.
value_map owners_in(const table& table, bytes_view key);

/// Parses a key or a prefix of one from texts in a URL. Errors: malformed.
result<bytes> key_from_text(const table& table, std::span<const field_number> fields,
                            std::span<const std::string> texts);

/// Splits a key such as "2026,17" at commas; "\\," is a comma inside a part. Returns only the
/// first `max_parts`.
std::vector<std::string> key_parts(std::string_view key, std::size_t max_parts = SIZE_MAX);
/// Adds a part to a key that key_parts can split.
void append_key_part(std::string& key, bool is_first, std::string_view part);

/// Whether a stored row has exactly these fields, which come from `merge`. The stored row can
/// end with a salt, which `fields` lacks, so only its start is compared.
inline bool has_same_fields(bytes_view stored, bytes_view fields) {
  return as_text(stored).starts_with(as_text(fields)); // no map is the start of another one
}

/// Decodes a stored row. Invalid bytes end the process.
value_map stored_row(bytes_view raw);

} // namespace tallymesh::contracts
