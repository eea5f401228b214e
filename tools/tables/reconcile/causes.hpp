// Why two values differ, in the terms of somebody who exports data from another system. Pure
// functions; any thread.
#pragma once

#include "messages/encoding/value.hpp"

#include <string>
#include <string_view>

namespace tallymesh::tally {

enum class cause : std::uint8_t {
  other_value,
  missing_in_yours,
  missing_on_chain,
  whitespace,    ///< only at the beginning and the end
  letter_case,   ///< ABC and abc
  width,         ///< full-width and half-width characters: ＡＢＣ and ABC
  composition,   ///< one character written as several: NFC and NFD
  spelling,      ///< several of the four above, or whitespace in the middle
  leading_zeros, ///< 007 and 7
  undecryptable  ///< the chain's value has no key here, or is invalid
};
constexpr std::size_t cause_count = 10;
/// "only the letter case differs", for a summary.
std::string_view to_string(cause reason);

std::string_view without_leading_zeros(std::string_view text);

/// `yours` and `chain` are not equal.
cause cause_of(const value& yours, const value& chain);

} // namespace tallymesh::tally
