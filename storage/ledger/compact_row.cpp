#include "storage/ledger/compact_row.hpp"

#include "messages/base/digest.hpp"
#include "messages/encoding/encoding_archive.hpp"

namespace tallymesh::storage {

namespace {

constexpr std::size_t max_names_bytes = 16 * 1024;
/// Null, bool, int64 and decimal, whose sizes are in `scalar_bytes`, and then text and bytes,
/// which are encoded with a length.
constexpr std::size_t scalar_types = std::size(scalar_bytes) + 2;

std::size_t take_length(field_reader& in) {
  const auto raw = in.take(4);
  return in.ok ? read_little_endian<std::uint32_t>(raw.data()) : 0;
}

/// Returns the offset of `name` in `names`, and appends it if it is new; none if there is no
/// room. `names` has a length u8 before each name. Most rows of a table have the same fields,
/// so we first try `expected`, the offset after the name of the previous field.
std::optional<std::size_t> offset_of(bytes_view name, bytes& names, std::size_t expected) {
  const auto is_at = [&](std::size_t at) {
    field_reader in{bytes_view(names).subspan(at)};
    return as_text(in.take(in.integer<std::uint8_t>())) == as_text(name) && in.ok;
  };
  if (is_at(expected)) return expected;
  for (std::size_t at = 0; at < names.size(); at += 1u + names[at])
    if (is_at(at)) return at;
  const auto end = names.size();
  if (name.size() > UINT8_MAX || end > max_names_bytes) return std::nullopt;
  names.push_back(static_cast<std::uint8_t>(name.size()));
  put_bytes(names, name);
  return end;
}

bool is_salt_or_empty(bytes_view rest) {
  return rest.empty() || rest.size() == sizeof(content_salt);
}

bool compact_fields(field_reader in, bytes& names, bytes& out) {
  auto count = take_length(in);
  put_varint(out, count);
  for (std::size_t expected = 0; count > 0; --count) {
    const auto name = in.take(take_length(in));
    const auto type = in.integer<std::uint8_t>();
    const auto content =
        in.take(type < std::size(scalar_bytes) ? scalar_bytes[type] : take_length(in));
    if (!in.ok || type >= scalar_types) return false;
    const auto offset = offset_of(name, names, expected);
    if (!offset) return false;
    expected = *offset + 1 + name.size();
    put_varint(out, *offset);
    // Length and type share one number, which takes a single byte for short values.
    put_varint(out, content.size() * scalar_types + type);
    put_bytes(out, content);
  }
  put_bytes(out, in.rest);
  return in.ok && is_salt_or_empty(in.rest);
}

} // namespace

bool compact_row(bytes_view row, bytes& names, bytes& out) {
  const auto before = out.size();
  if (compact_fields({row}, names, out)) return true;
  out.resize(before);
  return false;
}

std::optional<shared_bytes> expand_row(bytes_view compact, bytes_view names) {
  field_reader in{compact};
  encoding_writer out;
  auto count = static_cast<std::uint32_t>(in.varint());
  out.length(count);
  for (; count > 0; --count) {
    field_reader name_reader{names};
    name_reader.take(in.varint());
    const auto name = name_reader.take(name_reader.integer<std::uint8_t>());
    const auto form = in.varint();
    const auto content = in.take(form / scalar_types);
    if (!in.ok || !name_reader.ok) return std::nullopt;
    out.length(name.size());
    out.raw(name);
    out.integer(static_cast<std::uint8_t>(form % scalar_types));
    if (form % scalar_types >= std::size(scalar_bytes)) out.length(content.size());
    out.raw(content);
  }
  if (!in.ok || !is_salt_or_empty(in.rest)) return std::nullopt;
  out.raw(in.rest);
  return shared_bytes(out.written());
}

} // namespace tallymesh::storage
