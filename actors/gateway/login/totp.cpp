#include "actors/gateway/login/totp.hpp"

#include "messages/base/result.hpp"

#include <array>
#include <liboath/oath.h>
#include <qrcodegen.h>
#include <sodium.h>

namespace tallymesh::gateway::login {

std::string new_totp_key() {
  std::string key(32, ' '); // 160 bits
  for (auto& letter : key)
    letter = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[randombytes_uniform(32)];
  return key;
}

std::string totp_code(const std::string& key, std::int64_t step) {
  constexpr unsigned digits = 6;
  static const bool is_ready = oath_init() == OATH_OK;
  char* raw = nullptr;
  std::size_t raw_bytes = 0;
  if (!is_ready || oath_base32_decode(key.data(), key.size(), &raw, &raw_bytes) != OATH_OK)
    return {};
  std::array<char, digits + 1> code{};
  const int status =
      oath_hotp_generate(raw, raw_bytes, static_cast<std::uint64_t>(step), digits, false,
                         OATH_HOTP_DYNAMIC_TRUNCATION, code.data());
  std::free(raw);
  return status == OATH_OK ? code.data() : "";
}

std::optional<std::int64_t> totp_step_of(const std::string& key, std::string_view code,
                                         std::int64_t now_ms) {
  std::optional<std::int64_t> found;
  const auto present = now_ms / totp_step_ms;
  for (const auto step : {present - 1, present, present + 1}) {
    const auto expected = totp_code(key, step);
    if (!code.empty() && code.size() == expected.size()
        && sodium_memcmp(code.data(), expected.data(), code.size()) == 0)
      found = step;
  }
  return found;
}

std::vector<std::string> totp_qr_code(const std::string& key, const std::string& account) {
  const auto uri =
      "otpauth://totp/Tallymesh:" + account + "?secret=" + key + "&issuer=Tallymesh";
  std::array<std::uint8_t, qrcodegen_BUFFER_LEN_MAX> scratch{}, symbol{};
  const bool fits = qrcodegen_encodeText(uri.c_str(), scratch.data(), symbol.data(),
                                         qrcodegen_Ecc_MEDIUM, qrcodegen_VERSION_MIN,
                                         qrcodegen_VERSION_MAX, qrcodegen_Mask_AUTO, true);
  TALLYMESH_INVARIANT(fits); // names are short
  const int size = qrcodegen_getSize(symbol.data());
  std::vector<std::string> rows;
  for (int y = 0; y < size; ++y) {
    auto& row = rows.emplace_back();
    for (int x = 0; x < size; ++x)
      row += qrcodegen_getModule(symbol.data(), x, y) ? '1' : '0';
  }
  return rows;
}

} // namespace tallymesh::gateway::login
