// The canonical encoding of everything that is sent, signed, hashed or stored. Each value has
// exactly one encoding; README.md describes the format. To make a type encodable, give it a
// member
//   template <class Archive> void serialize(Archive& a) { a(first, second); }
// and add TALLYMESH_ENCODING(type) to its source file, see encoding_archive.hpp. Any thread.
#pragma once

#include "messages/base/bytes.hpp"
#include "messages/base/result.hpp"

namespace tallymesh {

/// In a serialize(): an enum for which `known(E)` says which values are valid. Decoding refuses
/// all others.
template <class E>
struct closed_enum {
  E& value;
};
template <class E>
closed_enum<E> closed(E& value) {
  return {value};
}

/// In a serialize(): content that can be erased. Then `content` is empty and `erased` is
/// encoded instead.
template <class T, class Erased>
struct erasable {
  T& content;
  std::optional<Erased>& erased;
};

template <class T>
bytes encode(const T& object);

/// Allocates at most `raw.size()` times a constant, whatever lengths the input claims.
/// Errors: malformed, too_large.
template <class T>
result<T> decode(bytes_view raw);

} // namespace tallymesh
