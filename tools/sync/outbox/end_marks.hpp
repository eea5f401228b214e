// R2.7: a transaction that is too large for one operation goes in parts, and an end mark
// follows them. The mark is an entry of the outbox, so it is sent exactly once like any other.
// Errors are those of the database. The sender's thread.
#pragma once

#include "tools/sync/local_database.hpp"

namespace tallymesh::tally::sync {

class end_marks {
public:
  /// `local` must outlive it. `instance`: of the database.
  end_marks(local_database& local, std::string instance)
      : local_(local), instance_(std::move(instance)) {}

  /// Within the transaction that stores this entry. If it is the first part, all entries of its
  /// transaction become parts, also those that the sender has not read yet.
  result<void> add_for(const entry& part);
  /// Makes the marks pending whose parts all have their outcome. Returns whether there was one.
  result<bool> release();
  /// After a transaction that was rolled back.
  void forget() { waiting_.reset(); }

private:
  result<void> load();
  result<void> name_counted_entries(const entry& part);

  local_database& local_;
  const std::string instance_;
  /// By transaction, the number of its mark.
  std::optional<std::map<std::string, std::uint64_t>> waiting_;
};

} // namespace tallymesh::tally::sync
