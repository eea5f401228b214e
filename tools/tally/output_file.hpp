// Keeps a command from overwriting a file that it reads, which can be the user's only copy of
// the data. Commands call it before they do anything else that has an effect.
// Main thread.
#pragma once

#include "tools/common/cli.hpp"

#include <filesystem>
#include <initializer_list>
#include <string>

namespace tallymesh::tally {

/// `option` has named the file `output`. An input "-" is standard input, and empty names are
/// ignored. Another path or a link to the same file is recognised. Errors: bad_config.
inline result<void> check_not_input(const std::string& option, const std::string& output,
                                    std::initializer_list<std::string> inputs) {
  for (const auto& input : inputs) {
    std::error_code ignored; // a file that does not exist is equivalent to no other
    if (std::filesystem::equivalent(output, input == "-" ? "/dev/stdin" : input, ignored))
      return make_error(errc::bad_config, option + " would overwrite " + output
                                              + ", which is an input; choose another name");
  }
  return {};
}

} // namespace tallymesh::tally
