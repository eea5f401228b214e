// Decides whether two decimal numbers are close enough, however many decimals they have. Pure
// functions; any thread.
#pragma once

#include <string_view>

namespace tallymesh::tally {

/// Whether the text is written like -12.505, with at most 19 digits before the point.
bool is_decimal_text(std::string_view text);

/// Whether `a` and `b` differ by no more than `tolerance`. False unless all three are decimal
/// texts. It is also false if the answer depends on digits after the 18th decimal.
bool is_within(std::string_view a, std::string_view b, std::string_view tolerance);

} // namespace tallymesh::tally
