#include "messages/text/converter.hpp"

#include <algorithm>
#include <cerrno>
#include <iconv.h>

namespace tallymesh::text {

void converter::closer::operator()(void* descriptor) const { ::iconv_close(descriptor); }

result<converter> converter::open(const std::string& encoding) {
  auto* const descriptor = ::iconv_open("UTF-8", encoding.c_str());
  if (descriptor == reinterpret_cast<void*>(-1)) // NOLINT: iconv's own way to report an error
    return error{errc::bad_config,
                 "unknown encoding " + encoding.substr(0, 40)
                     + "; `iconv --list` prints all names",
                 "unclear_encoding"};
  return converter(descriptor);
}

result<converter> converter::from(const std::string& encoding) {
  // An encoding has many names, so we ask iconv for the size of a code unit: of seven zero
  // bytes, UTF-16 leaves one, and UTF-32 three. That takes a converter of its own, because only
  // the first bytes of a text can be a byte order mark.
  TALLYMESH_TRY(auto probe, open(encoding));
  const std::string zeros(7, '\0');
  std::string ignored;
  const auto left = zeros.size() - probe.convert(zeros, /*at_end=*/false, ignored);
  auto opened = open(encoding);
  if (opened) opened->unit_bytes_ = left + 1;
  return opened;
}

std::size_t converter::convert(std::string_view input, bool at_end, std::string& out) {
  // iconv takes a pointer to char, but does not change the text.
  char* from = const_cast<char*>(input.data());
  std::size_t left = input.size();
  std::size_t used = out.size();
  while (left > 0) {
    // This size is a guess. If it is too small, iconv reports E2BIG, and the loop goes on.
    out.resize(used + 2 * left + 16);
    char* to = out.data() + used;
    std::size_t room = out.size() - used;
    const auto done = ::iconv(descriptor_.get(), &from, &left, &to, &room);
    const int why = errno;
    used = out.size() - room;
    if (done != static_cast<std::size_t>(-1) || why == E2BIG) continue;
    // EINVAL means that the input ends inside a character.
    if (why == EINVAL && !at_end) break;
    // After a part of a code unit, all following characters would be misread.
    const auto skipped = std::min(unit_bytes_, left);
    invalid_bytes_ += skipped;
    out.resize(used);
    out += '\xFF';
    ++used;
    from += skipped;
    left -= skipped;
  }
  out.resize(used);
  return input.size() - left;
}

} // namespace tallymesh::text
