// Cursors of lists: the position at which the next page begins. It may contain a key or an
// index value that the reader must not see, so cursors are encrypted and authenticated
// (XChaCha20-Poly1305). Any thread.
#pragma once

#include "messages/base/result.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh::gateway {

using cursor_key = std::array<std::uint8_t, 32>;
cursor_key random_cursor_key();

/// `binding` identifies the list, selection and account for which the cursor is valid.
std::string make_cursor(const cursor_key& key, bytes_view position, bytes_view binding);
/// Errors: malformed, also if `binding` differs.
result<bytes> read_cursor(const cursor_key& key, std::string_view text, bytes_view binding);

/// RFC 4648 base64url without padding. Each byte string has exactly one valid encoding.
std::string to_base64url(bytes_view raw);
std::optional<bytes> from_base64url(std::string_view text);

} // namespace tallymesh::gateway
