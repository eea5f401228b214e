#include "contracts/execution/builtins.hpp"

#include "contracts/builtin/audit.hpp"
#include "contracts/builtin/distribution.hpp"
#include "contracts/builtin/encryption.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/builtin/mesh/lifecycle.hpp"
#include "contracts/builtin/reconciliation.hpp"
#include "contracts/builtin/settlement/settlement.hpp"

#include <cstdio>
#include <cstdlib>

namespace tallymesh::contracts {

std::span<const builtin> builtins() {
  // Guards are called in this order, so new contracts go to the end.
  static const std::vector<builtin> all{
      settlement::contract(), distribution::contract(),   lifecycle::contract(),
      erasure::contract(),    reconciliation::contract(), encryption::contract_of_keys(),
      audit::contract()};
  return all;
}

const builtin* find_builtin(std::string_view name) {
  for (const auto& each : builtins())
    if (each.name == name) return &each;
  return nullptr;
}

const native_effects& native() {
  static const native_effects all{.distribute = distribution::distribute_by_operation,
                                  .erase = erasure::perform,
                                  .settle_for = settlement::settle_for,
                                  .distribute_for = distribution::distribute_for,
                                  .erase_for = erasure::erase};
  return all;
}

static contract_entry entry_of(const builtin& built_in) {
  auto declared = parse(built_in.source, "built-in contract " + std::string(built_in.name), {},
                        {.builtin = true});
  if (!declared || declared->name != built_in.name) {
    std::fprintf(stderr, "%s\n",
                 declared ? "a built-in contract declares another name"
                          : declared.error().context.c_str());
    std::abort();
  }
  return {std::move(*declared), std::string(built_in.source), &built_in};
}

std::vector<contract_entry> builtin_entries() {
  static const auto entries = [] {
    std::vector<contract_entry> all;
    for (const auto& each : builtins())
      all.push_back(entry_of(each));
    return all;
  }();
  return entries;
}

} // namespace tallymesh::contracts
