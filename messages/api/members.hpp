// The types that members of requests and responses can have, besides bool, integers, strings,
// vectors and other described structs. An empty std::optional is left out of its object. Value
// types; any thread.
#pragma once

#include "messages/encoding/value.hpp"

#include <algorithm>
#include <array>
#include <boost/describe/class.hpp>
#include <boost/json/value.hpp>
#include <optional>

namespace tallymesh::api {

/// Always present, and null if it is empty.
template <class T>
struct nullable : std::optional<T> {
  using std::optional<T>::optional;
  nullable(std::optional<T> content) : std::optional<T>(std::move(content)) {}
};

/// An object whose keys are data, in their order.
template <class T>
using named = std::vector<std::pair<std::string, T>>;

template <std::size_t Size>
struct literal {
  constexpr literal(const char (&source)[Size]) { std::copy_n(source, Size, letters); }
  char letters[Size];
};

/// A text out of a closed set. A set that later releases may extend is a std::string.
template <literal... Choices>
struct one_of : std::string {
  static constexpr std::array<std::string_view, sizeof...(Choices)> choices{Choices.letters...};

  one_of() : std::string(choices.front()) {}
  one_of(const char* choice) : std::string(choice) {}
  one_of(std::string_view choice) : std::string(choice) {}
  one_of(const std::string& choice) : std::string(choice) {}
};

/// So many bytes, as lower-case hexadecimal digits.
template <std::size_t Bytes>
struct hex : std::string {
  static constexpr std::size_t digits = 2 * Bytes;

  hex() = default;
  hex(std::string content) : std::string(std::move(content)) {}
};

/// What a contract declares, so that no struct can. The sender sets one of the two members, and
/// the receiver gets `json`. Thus a node writes its rows without building a tree.
template <class Typed>
struct dynamic {
  Typed typed{};
  boost::json::value json{};
};

using row_fields = dynamic<value_map>;
using row_or_null = dynamic<std::optional<value_map>>;
using key_values = dynamic<value_list>;
/// Null if the key does not fit the present declaration of its table.
using key_or_null = dynamic<std::optional<value_list>>;
using any_value = dynamic<value>;

/// The activation of this version has made the change. `operation` is the vote or step that ran
/// it. `author` has stored the values before; for a new or deleted row it is the proposer.
struct migration {
  std::string contract;
  std::int64_t version = 0;
  std::string proposal;
};
BOOST_DESCRIBE_STRUCT(migration, (), (contract, version, proposal))

/// The values are those of an earlier version of the contract, which had other fields.
struct earlier_form {
  std::int64_t version = 0;
  std::string digest; ///< Of its source, which is in mesh.sources
  /// Fields of the present version that then had another type or meaning, or did not exist
  std::vector<std::string> changed;
  /// Fields that were removed since. No account has a right to them, so rows leave them out
  std::vector<std::string> withheld;
  /// True if steps were still converting the rows, so some have an even earlier form
  std::optional<bool> mixed;
};
BOOST_DESCRIBE_STRUCT(earlier_form, (), (version, digest, changed, withheld, mixed))

/// The body `{}`.
struct nothing {};
BOOST_DESCRIBE_STRUCT(nothing, (), ())

} // namespace tallymesh::api
