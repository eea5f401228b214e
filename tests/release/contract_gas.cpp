// Runs the tests in contract files, and prints the outcome and the gas of each, so that two
// processors can be compared.
#include "contracts/execution/test_runner.hpp"
#include "messages/base/keys.hpp"

#include <cstdint>
#include <fstream>
#include <iostream>
#include <iterator>
#include <string>

int main(int argc, char** argv) {
  tallymesh::initialise_crypto();
  for (int i = 1; i < argc; ++i) {
    std::ifstream file(argv[i]);
    const std::string source{std::istreambuf_iterator<char>(file), {}};
    const auto runner = tallymesh::contracts::test_runner::make(source, argv[i]);
    if (!runner) {
      std::cerr << runner.error().context << '\n';
      return 1;
    }
    for (const auto& name : (*runner)->declared().tests) {
      std::uint64_t gas_left = UINT64_MAX;
      const auto outcome = (*runner)->run(name, gas_left);
      std::cout << (outcome.ok() ? "passed " : "failed ") << UINT64_MAX - gas_left << ' '
                << name << ' ' << outcome.text << '\n';
    }
  }
}
