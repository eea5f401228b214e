// Replaces the file of a store by a copy without its free pages, while the store is read and
// written. LMDB does not overwrite deleted data, so this is the only way to remove it
// (README.md, "Rewriting"). It also converts a store to another format. Owned by the
// maintenance actor; one thread. The store must outlive it.
//
// Without it, a node would confirm an erasure while the erased values can still be read from
// the free pages of data.mdb. file_copy.hpp explains how the copy follows the writes.
#pragma once

#include "messages/base/result.hpp"
#include "messages/protocol/release.hpp"

#include <memory>
#include <optional>

namespace tallymesh::storage {

class environment;
class file_copy;

struct rewrite_progress {
  enum class stage {
    copying,
    awaits_backup, ///< the copy is complete, but another process has the old file open
    freeing,       ///< the copy is in use, and the old file shrinks
    done,          ///< nothing is left of what was erased before the rewrite began
  };
  stage now = stage::copying;
  int copied_percent = 0;
};

class rewrite {
public:
  /// At most one for a store. If `version` has a later format than the store, this is a
  /// conversion, and continues an interrupted one. Errors: too_large (the disk has no room for
  /// the copy), storage.
  static result<std::unique_ptr<rewrite>> begin(environment& store,
                                                std::optional<mesh_version> version = {});
  /// Removes an incomplete copy, unless a conversion can continue with it.
  ~rewrite();

  /// Copies or frees one part; `max_bytes` is what it copies besides new writes. After an
  /// error, the rewrite cannot continue. With too_large (the disk became full), the store is
  /// as it was. Other errors: damaged, storage.
  result<rewrite_progress> advance(std::size_t max_bytes);

private:
  explicit rewrite(std::shared_ptr<file_copy> copy) : copy_(std::move(copy)) {}
  const std::shared_ptr<file_copy> copy_;
};

} // namespace tallymesh::storage
