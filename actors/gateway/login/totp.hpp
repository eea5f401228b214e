// One-time codes of authenticator apps (RFC 6238): six digits, SHA-1, steps of 30 seconds. Keys
// are in base32. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tallymesh::gateway::login {

inline constexpr std::int64_t totp_step_ms = 30'000;

std::string new_totp_key();
/// Empty if the key is invalid.
std::string totp_code(const std::string& key, std::int64_t step);
/// The step of a code, if it is the present one or next to it.
std::optional<std::int64_t> totp_step_of(const std::string& key, std::string_view code,
                                         std::int64_t now_ms);
/// What an app scans, as rows of 0 and 1.
std::vector<std::string> totp_qr_code(const std::string& key, const std::string& account);

} // namespace tallymesh::gateway::login
