// Unpacks a gzip file, or a ZIP archive that holds one file. Bounds what a hostile archive can
// cost. Main thread.
#pragma once

#include "messages/base/result.hpp"

#include <functional>
#include <optional>
#include <string>

namespace tallymesh::tally {

using unpacked_sink = std::function<result<void>(std::string_view block)>;

/// Returns the name of the packed file, which is empty for gzip. Nothing if `path` is no such
/// archive; a workbook is none. Errors: malformed, too_large, and those of `write`.
result<std::optional<std::string>> unpack(const std::string& path, const unpacked_sink& write);

struct plain_file {
  std::string path; ///< can be read at any place, and again
  std::string name; ///< without directories
};

/// The file itself, or what is packed in it. An archive is unpacked to a temporary file in
/// TMPDIR when it is first named. Errors: those of unpack and text::seekable_path.
result<plain_file> plain_file_of(const std::string& file);

} // namespace tallymesh::tally
