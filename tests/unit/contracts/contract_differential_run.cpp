// One process of the differential test: runs the random contracts with the seeds FIRST to LAST
// and writes one line with the result of each. With NOISE, it runs other contracts before each
// of them, in the same Lua states and in others.
// For another processor, `print` writes the contracts and `read` runs those of its input: there
// the generator makes others, because the compiler evaluates operands in another order.
#include "tests/unit/contracts/memory_host.hpp"
#include "tests/unit/contracts/random_contract.hpp"

#include <clocale>
#include <cstdio>
#include <cstdlib>
#include <iostream>

using namespace tallymesh;
using namespace tallymesh::contracts;

namespace {

void show(const value& value, std::string& into) {
  into += value.type_name();
  if (const auto* list = value.as<value_list>())
    for (const auto& each : *list)
      show(each, into);
  else if (const auto* map = value.as<value_map>())
    for (const auto& [name, each] : *map) {
      into += name;
      show(each, into);
    }
  else if (const auto* text = value.as<std::string>())
    into += *text;
  else if (const auto* raw = value.as<bytes>())
    into += to_hex(*raw);
  else if (const auto* number = value.as<std::int64_t>())
    into += std::to_string(*number);
  else if (const auto* exact = value.as<decimal>())
    into += exact->to_text() + "/" + std::to_string(exact->scale);
  else if (const auto* truth = value.as<bool>())
    into += *truth ? "true" : "false";
}

/// Outcome, gas, and a digest of everything that the run did.
std::string outcome_line(program& code, std::int64_t n, memory_host& host) {
  value_map params;
  put(params, "n", n);
  put(params, "s", "Äpfel und Öl 10 9 z-a _x " + std::to_string(n));
  const auto end = code.run("go", params, host);
  std::string done = end.text;
  show(end.returned, done);
  for (const auto& [table, rows] : host.rows)
    for (const auto& [key, row] : rows) {
      done += to_hex(key);
      show(row, done);
    }
  for (const auto& [name, fields] : host.events)
    show(fields, done);
  for (const auto& each : host.effects)
    done += each;
  return std::string(to_string(end.why)) + " " + end.detail + " "
         + std::to_string(host.gas.used) + " "
         + hash(digest_kind::record, as_bytes(done)).short_hex();
}

void make_noise(program& code, std::uint64_t seed) {
  for (std::uint64_t i = 0; i < seed % 4; ++i) {
    memory_host other(code.declared());
    other.gas.limit = 1000 * (1 + seed % 7) * (i + 1);
    outcome_line(code, static_cast<std::int64_t>(seed * i), other);
  }
}

} // namespace

int main(int argc, char** argv) {
  const std::string_view mode = argc > 1 ? argv[1] : "";
  if (mode == "print" || mode == "read") {
    --argc;
    ++argv;
  }
  if (argc < 3) {
    std::fprintf(stderr, "usage: contract_differential_run [print|read] FIRST LAST [NOISE]\n");
    return 64;
  }
  std::setlocale(LC_ALL, "");
  // Shows the decimal point of the locale in the log.
  if (mode != "print") std::printf("# locale: %.1f\n", 0.5);
  const auto first = std::strtoull(argv[1], nullptr, 10),
             last = std::strtoull(argv[2], nullptr, 10);
  std::vector<std::unique_ptr<program>> kept; // so that later states have other addresses
  for (auto seed = first; seed <= last; ++seed) {
    auto source = random_contract(seed).source();
    if (mode == "print") {
      std::cout << source << '\0';
      continue;
    }
    if (mode == "read" && !std::getline(std::cin, source, '\0')) return 1;
    auto compiled = program::make(source, "random.lua");
    if (!compiled) {
      std::printf("%llu refused: %s\n", static_cast<unsigned long long>(seed),
                  compiled.error().context.c_str());
      continue;
    }
    if (argc > 3) make_noise(**compiled, seed);
    for (const std::int64_t n : {0, 7, 1000}) {
      memory_host host((*compiled)->declared());
      host.gas.limit = seed % 5 == 0 ? 200'000 : 5'000'000;
      std::printf("%llu %s\n", static_cast<unsigned long long>(seed),
                  outcome_line(**compiled, n, host).c_str());
    }
    if (argc > 3 && seed % 3 == 0) kept.push_back(std::move(*compiled));
    if (kept.size() > 20) kept.clear();
  }
  return 0;
}
