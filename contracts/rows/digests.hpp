// A condition can name a long value by its digest: "sha256(FIELD)", with 64 lower-case
// hexadecimal digits. So an operation need not hold the old value beside the new one. Any
// thread.
#pragma once

#include "contracts/model/contract.hpp"

namespace tallymesh::contracts {

/// The field in such a name; nothing for other names.
inline std::optional<std::string> digested_field(std::string_view name) {
  constexpr std::string_view start = "sha256(";
  if (!name.starts_with(start) || !name.ends_with(')')) return std::nullopt;
  return std::string(name.substr(start.size(), name.size() - start.size() - 1));
}

/// The digest of an encrypted value would be on the chain for everybody.
inline bool has_digest(const field& declared) {
  using enum field_kind;
  return !declared.is_encrypted
         && (declared.kind == text || declared.kind == bytes || declared.kind == json);
}

/// The bytes to hash: the UTF-8 of a text, or the bytes themselves. Nothing for other values.
inline std::optional<bytes_view> digested_bytes(const value& content) {
  if (const auto* text = content.as<std::string>()) return as_bytes(*text);
  if (const auto* raw = content.as<bytes>()) return bytes_view(*raw);
  return std::nullopt;
}

} // namespace tallymesh::contracts
