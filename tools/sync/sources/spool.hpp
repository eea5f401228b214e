// The changes of a transaction that is too large for memory. Nothing of it may be sent before
// all of it is known, so they wait in a file without a name, which ends with the process.
// Errors: unavailable. One thread.
#pragma once

#include "tools/sync/machines/streaming/logged_change.hpp"

#include <cstdio>
#include <filesystem>
#include <memory>

namespace tallymesh::tally::sync {

class spool {
public:
  /// In the folder for temporary files, if `folder` takes none.
  static result<spool> create(const std::filesystem::path& folder);

  /// Only before the first `rewind`.
  result<void> append(std::vector<streaming::logged_change> segment);
  result<void> rewind();
  bool has_more() const { return read_ < written_; }
  result<std::vector<streaming::logged_change>> next_segment();

private:
  struct closer {
    void operator()(std::FILE* file) const { std::fclose(file); }
  };

  std::unique_ptr<std::FILE, closer> file_;
  std::uint64_t written_ = 0, read_ = 0; ///< segments
};

} // namespace tallymesh::tally::sync
