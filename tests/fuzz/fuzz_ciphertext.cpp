// Encrypted values. The input is a ciphertext, and also what a faulty author has encrypted. A
// reader gets nothing, or a value of the declared type with exactly this content.
#include "contracts/encryption/cipher.hpp"
#include "contracts/rows/row.hpp"

using namespace tallymesh;
using namespace tallymesh::contracts;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const auto chain = (initialise_crypto(), digest());
  const encryption::place where{chain, "crm.customers", "phone", {}};
  const encryption::data_key key;
  const bytes input(data, data + size);
  const auto valid = encrypt(key, where, input, {});
  for (auto kind = 0; kind <= static_cast<int>(field_kind::json); ++kind) {
    const field type{.kind = static_cast<field_kind>(kind),
                     .optional = true,
                     .scale = 2,
                     .max = kind == static_cast<int>(field_kind::long_decimal) ? 38 : 100,
                     .choices = {"a"}};
    if (is_ciphertext_size(type, size))
      TALLYMESH_INVARIANT(!encryption::decrypt({}, where, type, input));
    const auto clear = decrypt(value_key_of(key, where, valid), where, type, valid);
    if (!clear) continue;
    TALLYMESH_INVARIANT(convert(type, *clear).has_value());
    TALLYMESH_INVARIANT(encrypt(key, where, *clear, {}) == valid);
  }
  return 0;
}
